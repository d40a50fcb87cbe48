import assert from 'node:assert/strict'
import { test } from 'node:test'
import { reportStalls } from '../../../src/server/lifecycle/stall-watchdog.ts'
import { driven } from '../../support/virtual-time.ts'
import { SecuredCluster } from '../auth/support.ts'

test('the stall watchdog reports a recovery only while it makes no progress', async () => {
  const cluster = new SecuredCluster()
  const broker = { ports: cluster.world.process('broker').ports, notReady: '' }
  const recover = async (): Promise<void> => {
    for (const [step, ms] of [20_000, 20_000, 55_000].entries()) {
      broker.notReady = `step ${step}`
      await cluster.pause(ms)
    }
  }
  await driven(cluster.world.clock, async () => {
    await reportStalls(broker, 'recovery', recover())
    await cluster.pause(100_000)
  })
  assert.match(await broker.ports.metrics.render(), /\{state="recovery"\} 1\n/)
})
