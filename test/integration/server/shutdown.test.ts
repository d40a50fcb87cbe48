// Graceful shutdown with a slow disk.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EastGuardClient } from '../../../src/client/client.ts'
import type { RunningBroker } from '../../../src/server/types.ts'
import { simWorld } from '../../../src/sim/world.ts'
import { driven } from '../../support/virtual-time.ts'
import { threeBrokers } from './brokers.ts'

const RANGES = 12
/** Less than a lease lasts. */
const LONGEST_MS = 1500

test('a stopping broker hands over coordination before it flushes, so a slow disk stalls no write', async () => {
  const world = simWorld(1)
  const pause = (ms: number): Promise<void> =>
    new Promise((resolve) => {
      world.clock.after(ms, resolve)
    })
  await driven(world.clock, async () => {
    const timings = [0, 1, 2].map(() => ({ latencyMs: 1 }))
    const brokers = await threeBrokers(world, timings, { drainTimeoutMs: 3000 }, assert.fail)
    const seeds = brokers.map(({ client: { host, port } }) => `${host}:${port}`)
    const client = new EastGuardClient({ seeds }, world.process('client').ports)
    await client.admin().createTopic('t', {
      policy: { partitions: RANGES, ranges: RANGES, rangeMode: 'fixed', replicationFactor: 3 },
    })
    const producer = client.producer({ lingerMs: 0, acks: 'all' })
    const partitions = Array.from({ length: RANGES }, (_, partition) => partition)
    const write = (): Promise<unknown> =>
      Promise.all(
        partitions.map((partition) => producer.send({ topic: 't', partition, value: 'v' })),
      )
    await write()
    // Every broker leads some of the shards.
    await pause(10_000)
    const [first, ...others] = brokers as [RunningBroker, ...RunningBroker[]]
    const [timing] = timings as [{ latencyMs: number }]
    timing.latencyMs = 200
    const began = world.clock.monotonic()
    let stopped = false
    void first.stop().then(() => {
      stopped = true
    })
    let longestMs = 0
    while (!stopped) {
      const at = world.clock.monotonic()
      await write()
      longestMs = Math.max(longestMs, world.clock.monotonic() - at)
      await pause(100)
    }
    assert.ok(world.clock.monotonic() - began > 2 * LONGEST_MS, 'it takes its time')
    assert.ok(longestMs < LONGEST_MS, `a write took ${longestMs} ms`)
    await client.close()
    await Promise.all(others.map((broker) => broker.stop()))
  })
})
