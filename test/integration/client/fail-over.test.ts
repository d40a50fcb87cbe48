// A consumer that changes broker while it has prefetched records.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { unsecured } from '../../support/setups.ts'
import { simulate } from '../../support/simulate.ts'

const RECORDS = 200

test('a consumer that uses up its prefetched records while it connects to the next replica reads on', () =>
  simulate(unsecured(3), async (cluster) => {
    const { network } = cluster.world
    await cluster.admin.createTopic('t', { policy: { partitions: 1, replicationFactor: 3 } })
    const producer = cluster.client.producer()
    for (let i = 0; i < RECORDS; i++) await producer.send({ topic: 't', value: 'v'.repeat(50) })
    const consumer = cluster.client.consumer({
      topic: 't',
      stopAtEnd: true,
      prefetchBytes: 4096,
      idleTimeoutMs: 30_000,
    })
    let count = 0
    for await (const { offset } of consumer) {
      assert.equal(offset, count++)
      if (offset > 0) continue
      await cluster.sleep(100)
      network.resetConnections('client')
      // Connecting takes as long as with TLS and a login.
      for (const { host } of cluster.machines)
        network.change('client', host, { latencyMs: [100, 100] })
      await cluster.sleep(50)
    }
    assert.equal(count, RECORDS)
  }))
