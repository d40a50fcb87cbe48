// A topic grows and shrinks by itself on real brokers, one of which is killed meanwhile.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { fromUtf8 } from '../../../src/base/bytes.ts'
import { EastGuard } from '../../../src/index.ts'
import { nodeStreams } from '../../../src/io/tcp/node-streams.ts'
import { batchesIn, readRecords } from '../../../src/model/batch/decode.ts'
import { startCluster, type TestClusterBroker } from '../../../src/testing.ts'
import { FETCH } from '../../../src/wire/kafka/messages/fetch.ts'
import { RawClient } from '../../support/kafka/raw-client.ts'
import { runNode } from '../../support/run-node.ts'
import { pause, within } from '../../support/time.ts'

const topic = 'orders'
const KEYS = 64
const WAIT_MS = 120_000
const EMPTY = new Uint8Array(0)
const policy = {
  partitions: 32,
  replicationFactor: 3,
  splitBytesPerSecond: 2048,
  splitWindowMs: 2000,
  mergeWindowMs: 4000,
  maxRanges: 8,
}

/** Checks that the values of each key count up from 0. */
class History {
  readonly faults: string[] = []
  count = 0
  private readonly next = new Map<string, number>()

  add(record: { readonly key: Uint8Array | null; readonly value: Uint8Array | null }): void {
    const key = fromUtf8(record.key ?? EMPTY)
    const value = Number(fromUtf8(record.value ?? EMPTY))
    const expected = this.next.get(key) ?? 0
    if (value !== expected) this.faults.push(`${key}: ${value} instead of ${expected}`)
    this.next.set(key, value + 1)
    this.count++
  }
}

/** Uses the Kafka protocol, which has no redirects, so one broker must serve everything. */
async function readThrough({ host, ports }: TestClusterBroker): Promise<History> {
  const address = { host, port: ports['kafka_port'] ?? 0 }
  const kafka = new RawClient(await nodeStreams.connect(address, { timeoutMs: WAIT_MS }))
  const history = new History()
  for (let partition = 0; partition < policy.partitions; partition++) {
    for (let fetchOffset = 0, end = 1; fetchOffset < end; ) {
      const topics = [
        { topic, partitions: [{ partition, fetchOffset, partitionMaxBytes: 2 ** 20 }] },
      ]
      const { responses } = await kafka.call(FETCH, { minBytes: 1, maxWaitMs: 200, topics }, 12)
      const fetched = responses[0]?.partitions[0]
      assert.equal(fetched?.errorCode, 0)
      const records = batchesIn(fetched.records ?? EMPTY).flatMap((batch) => readRecords(batch))
      for (const record of records) history.add(record)
      fetchOffset += records.length
      end = fetched.highWatermark
    }
  }
  return history
}

test('a topic grows to 8 ranges and returns to 1 without losing or repeating a record', async () => {
  await using cluster = await startCluster({ kafka: true })
  await using client = new EastGuard({ seeds: cluster.seeds })
  await client.admin().createTopic(topic, { policy })
  const ranges = async (): Promise<number> =>
    (await client.admin().describeTopic(topic)).ranges.filter(({ state }) => state === 'active')
      .length

  const consumed = new History()
  // Sessions outlast a fail-over, so the group has no reason to deliver a record twice.
  const members = [0, 1].map(() => client.consumer({ topic, group: 'g', sessionTimeoutMs: 60_000 }))
  const consuming = members.map(async (member) => {
    for await (const record of member) consumed.add(record)
  })
  let loaded = true
  let sent = 0
  const producing = ['a', 'b'].map(async (name) => {
    const producer = client.producer()
    for (let round = 0; loaded; round++) {
      const value = String(round).padEnd(500)
      const sends = Array.from({ length: KEYS }, (_, n) =>
        producer.send({ topic, key: name + n, value }),
      )
      sent += KEYS
      await Promise.all([...sends, pause(100)])
    }
  })

  await within(WAIT_MS, 'there are 3 ranges', async () => (await ranges()) >= 3)
  await cluster.broker(0).kill()
  await within(WAIT_MS, 'there are 8 ranges', async () => (await ranges()) >= 8)
  loaded = false
  await Promise.all(producing)
  await cluster.broker(0).restart()
  await within(WAIT_MS, 'there is 1 range', async () => (await ranges()) === 1)
  await within(WAIT_MS, 'the group has read everything', () => consumed.count >= sent)
  await Promise.all([...members.map((member) => member.close()), ...consuming])

  await cluster.healthy()
  for (const { faults, count } of [
    consumed,
    ...(await Promise.all(cluster.brokers.map(readThrough))),
  ]) {
    assert.deepEqual({ faults, count }, { faults: [], count: sent })
  }
})

test('examples/elastic grows to 8 ranges, shrinks to 1 and receives every record', async () => {
  const { failure, output } = await runNode(['examples/elastic/main.mjs'], 2 * WAIT_MS)
  assert.equal(failure, undefined, output)
  assert.match(output, /ranges: 8[^]*ranges: 1[^]* (\d+) records sent, \1 received/)
})
