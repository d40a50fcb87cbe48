import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EastGuardError } from '../../../src/base/errors.ts'
import { StallReporter, StallWarningLimit } from '../../../src/client/network/stall-reporter.ts'
import { SimClock } from '../../../src/sim/ports/clock.ts'
import { simLog } from '../../../src/sim/ports/log.ts'

const LOST = new EastGuardError('CONNECTION_LOST', 'the connection was lost')

test('stalled partitions are logged together, and their recovery is logged once', async () => {
  const clock = new SimClock()
  const lines: string[] = []
  const log = simLog(({ level, message }) => lines.push(`${level} ${message}`))
  const client = { ports: { clock, log }, stallWarnings: new StallWarningLimit() }
  const patience = new StallReporter(client, 'orders', 'written')
  const told = (): string[] => lines.splice(0)
  const failing = async (from: number, to: number, ms: number): Promise<void> => {
    for (let passed = 0; passed < ms; passed += 500) {
      for (let one = from; one < to; one++) patience.onFailure(one, () => LOST)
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

test('a thousand stalled topics cause five warnings a second', async () => {
  const clock = new SimClock()
  let warnings = 0
  const log = simLog(() => warnings++)
  const client = { ports: { clock, log }, stallWarnings: new StallWarningLimit() }
  const reporters = Array.from(
    { length: 1000 },
    (_, i) => new StallReporter(client, `t${i}`, 'read'),
  )
  for (let passedMs = 0; passedMs < 7000; passedMs += 500) {
    for (const reporter of reporters) reporter.onFailure(0, () => LOST)
    await clock.advance(500, async () => {})
  }
  assert.equal(warnings, 10)
})
