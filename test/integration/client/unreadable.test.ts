import assert from 'node:assert/strict'
import { test } from 'node:test'
import { gzipSync } from 'node:zlib'
import type { EastGuardClient } from '../../../src/client/client.ts'
import { type ConsumerOptions } from '../../../src/index.ts'
import type { Cluster } from '../../../src/sim/cluster.ts'
import { expandingBatch, gzipBatch } from '../../support/batches.ts'
import { LONE, loseBatches, rawClient } from '../../support/broker/lone-broker.ts'
import { batchOf, slotOf } from '../../support/broker/raw-client.ts'
import { simulate } from '../../support/simulate.ts'

interface Fixture {
  readonly client: EastGuardClient
  /** Values and warnings, in order. */
  readonly events: string[]
  read(options?: Partial<ConsumerOptions>): Promise<void>
}

/** Topic t holds 'a' at offset 0 and 'b' at 3. Offsets 1-2 and 4-5 are `bad`, or else holes. */
async function fixture(cluster: Cluster, bad: Uint8Array | undefined): Promise<Fixture> {
  const events: string[] = []
  const push = (message: string): void => void events.push(message)
  const log = { debug() {}, info() {}, warn: push, error: push }
  const client = cluster.connect({}, { ...cluster.clientPorts(), log })
  const raw = await rawClient(cluster)
  const topic = await raw.createTopic('t', { partitions: 1 })
  for (const value of ['a', 'b']) {
    await raw.send(topic, 0, value)
    await raw.produce([slotOf(topic, 0, bad ?? batchOf(['lost', 'y']))])
  }
  if (bad === undefined) await loseBatches(cluster, 'lost')
  const read: Fixture['read'] = async (options) => {
    for await (const { value } of client.consumer({ topic: 't', stopAtEnd: true, ...options })) {
      push(Buffer.from(value ?? []).toString())
    }
  }
  return { client, events, read }
}

const CASES = [
  ['invalid gzip', 'DECODE_FAILED', gzipBatch((records) => records)],
  [
    'a truncated record',
    'DECODE_FAILED',
    gzipBatch((records) => gzipSync(records.subarray(0, -1))),
  ],
  ['a hole', 'RECORDS_LOST', undefined],
] as const

for (const [name, code, bad] of CASES) {
  test(`${name} fails the consumer by default and names the offsets`, () =>
    simulate(LONE, async (cluster) => {
      const f = await fixture(cluster, bad)
      await assert.rejects(f.read(), {
        code,
        detail: { topic: 't', partition: 0, offset: 1, nextOffset: 3 },
      })
      assert.deepEqual(f.events, ['a'])
    }))

  test(`${name} is passed to onUnreadable in offset order, then skipped`, () =>
    simulate(LONE, async (cluster) => {
      const f = await fixture(cluster, bad)
      await f.read({
        onUnreadable: async ({ offset, nextOffset, error }) => {
          await cluster.sleep(1)
          f.events.push(`${error.code} ${offset} ${nextOffset}`)
        },
      })
      assert.deepEqual(f.events, ['a', `${code} 1 3`, 'b', `${code} 4 6`])
    }))

  test(`${name} is logged and skipped when the consumer starts inside it`, () =>
    simulate(LONE, async (cluster) => {
      const f = await fixture(cluster, bad)
      await f.read({ onUnreadable: 'skip', from: { offset: 2 }, prefetchBytes: 1 })
      assert.match(f.events.join('\n'), /^skipped offsets 2 to 2 .*\nb\nskipped offsets 4 to 5 .*$/)
    }))

  test(`${name} is not skipped when onUnreadable throws`, () =>
    simulate(LONE, async (cluster) => {
      const { client } = await fixture(cluster, bad)
      const onUnreadable = (): Promise<void> => Promise.reject(new Error('stop'))
      const consumer = client.consumer({ topic: 't', from: { offset: 1 }, onUnreadable })
      const records = consumer[Symbol.asyncIterator]()
      await assert.rejects(records.next(), /stop/)
      await assert.rejects(records.next(), /stop/)
      assert.equal(consumer.position(0), 1)
    }))
}

test('a seek from onUnreadable takes precedence over skipping the unreadable records', () =>
  simulate(LONE, async (cluster) => {
    const { client } = await fixture(cluster, undefined)
    const consumer = client.consumer({
      topic: 't',
      from: { offset: 1 },
      onUnreadable: (): void => consumer.seek(0, 0),
    })
    const first = await consumer[Symbol.asyncIterator]().next()
    assert.ok(first.done !== true)
    assert.equal(first.value.offset, 0)
  }))

test('a batch above the decompression limit fails with an error that names the limit [long]', () =>
  simulate(LONE, async (cluster) => {
    const f = await fixture(cluster, expandingBatch(257))
    await assert.rejects(f.read(), /offsets 1 to 2 .* decompression limit of 256 MiB/)
  }))
