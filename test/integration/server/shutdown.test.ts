// Graceful shutdown with a slow disk.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { numbers } from '../../support/groups/records.ts'
import { shutDown, simulate, timed } from '../../support/simulate.ts'

const RANGES = 12
/** Less than a lease lasts. */
const LONGEST_MS = 1500

test('a stopping broker hands over coordination before it flushes, so a slow disk stalls no write', () =>
  simulate({ settings: { drainTimeoutMs: 3000 } }, async (cluster) => {
    const { client, sleep } = cluster
    await client.admin().createTopic('t', {
      policy: { partitions: RANGES, ranges: RANGES, rangeMode: 'fixed', replicationFactor: 3 },
    })
    const producer = client.producer({ lingerMs: 0, acks: 'all' })
    const partitions = numbers(RANGES)
    const write = (): Promise<unknown> =>
      Promise.all(
        partitions.map((partition) => producer.send({ topic: 't', partition, value: 'v' })),
      )
    await write()
    // Every broker leads some of the shards.
    await sleep(10_000)
    cluster.machine().slowDown(200, 300_000)
    const began = cluster.now
    let stopped = false
    void cluster.stop(0).then(() => {
      stopped = true
    })
    let longestMs = 0
    while (!stopped) {
      longestMs = Math.max(longestMs, await timed(cluster, write))
      await sleep(100)
    }
    assert.ok(cluster.now - began > 2 * LONGEST_MS, 'it takes its time')
    assert.ok(longestMs < LONGEST_MS, `a write took ${longestMs} ms`)
    await shutDown(cluster)
  }))
