import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EastGuardError } from '../../../src/base/errors.ts'
import { StallReporter } from '../../../src/client/network/stall-reporter.ts'
import { SimClock } from '../../../src/sim/ports/clock.ts'
import { simLog } from '../../../src/sim/ports/log.ts'

const LOST = new EastGuardError('CONNECTION_LOST', 'the connection was lost')

test('stalled partitions are logged together, and their recovery is logged once', async () => {
  const clock = new SimClock()
  const lines: string[] = []
  const log = simLog(({ level, message }) => lines.push(`${level} ${message}`))
  const patience = new StallReporter(clock, log, 'orders', 'written')
  const told = (): string[] => lines.splice(0)
  const failing = async (from: number, to: number, ms: number): Promise<void> => {
    for (let passed = 0; passed < ms; passed += 500) {
      for (let one = from; one < to; one++) patience.onFailure(one, LOST)
      await clock.advance(500, async () => {})
    }
  }

  await failing(0, 64, 5000)
  assert.deepEqual(told(), [], 'a fail-over is over before that')
  await failing(0, 64, 2000)
  assert.deepEqual(told(), [
    "warn 64 partitions of 'orders' could not be written for 5 s, still retrying: the connection was lost",
  ])
  await failing(0, 66, 6000)
  assert.deepEqual(told(), [
    "warn 2 more partitions of 'orders' could not be written for 5 s, still retrying: the connection was lost",
  ])
  for (let one = 0; one < 65; one++) patience.onSuccess(one)
  assert.deepEqual(told(), [], 'one is still in trouble')
  patience.onSuccess(65)
  assert.deepEqual(told(), ["info recovered: 'orders' can be written again"])

  await failing(7, 8, 6000)
  assert.deepEqual(told(), [
    "warn partition 7 of 'orders' could not be written for 5 s, still retrying: the connection was lost",
  ])
})
