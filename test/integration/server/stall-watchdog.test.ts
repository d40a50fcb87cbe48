import assert from 'node:assert/strict'
import { test } from 'node:test'
import { sleep } from '../../../src/base/timing.ts'
import { reportStalls } from '../../../src/server/lifecycle/stall-watchdog.ts'
import { simWorld } from '../../../src/sim/world.ts'
import { driven } from '../../support/virtual-time.ts'

test('the stall watchdog reports a recovery only while it makes no progress', async () => {
  const world = simWorld(1)
  const broker = { ports: world.process('broker').ports, notReady: '' }
  const recover = async (): Promise<void> => {
    for (const [step, ms] of [20_000, 20_000, 55_000].entries()) {
      broker.notReady = `step ${step}`
      await sleep(world.clock, ms)
    }
  }
  await driven(world.clock, async () => {
    await reportStalls(broker, 'recovery', recover())
    await sleep(world.clock, 100_000)
  })
  assert.match(await broker.ports.metrics.render(), /\{state="recovery"\} 1\n/)
})
