// A producer sends the batches for one leader in one request.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { delayBrokerLinks } from '../../links.ts'
import { TOPIC, withCluster } from '../maintenance/support.ts'

const LATENCY_MS = 330

test('a partition that waits for its followers does not delay the others in its request', () =>
  withCluster({ brokers: 3 }, async (cluster) => {
    const { admin } = cluster
    const leaderOf = async (topic: string): Promise<string | undefined> =>
      (await admin.describeTopic(topic)).ranges[0]?.segments[0]?.replicas[0]
    let local = ''
    for (let i = 0; local === ''; i++) {
      await admin.createTopic(`local-${i}`, { policy: { partitions: 1, replicationFactor: 1 } })
      if ((await leaderOf(`local-${i}`)) === (await leaderOf(TOPIC))) local = `local-${i}`
    }
    await using producer = cluster.client.producer()
    const sendBoth = (): Promise<{ offset: number; ms: number }[]> => {
      const startMs = cluster.now
      return Promise.all(
        [TOPIC, local].map(async (topic) => {
          const { offset } = await producer.send({ topic, value: 'v' })
          return { offset, ms: cluster.now - startMs }
        }),
      )
    }
    await sendBoth()
    delayBrokerLinks(cluster, () => [LATENCY_MS, LATENCY_MS])
    const [slow, fast] = await sendBoth()
    assert.deepEqual([slow?.offset, fast?.offset], [1, 1])
    assert.ok((slow?.ms ?? 0) >= 2 * LATENCY_MS, `the replicated batch took ${slow?.ms} ms`)
    assert.ok((fast?.ms ?? Infinity) < LATENCY_MS, `the local batch took ${fast?.ms} ms`)
  }))
