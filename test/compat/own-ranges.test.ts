// A released SDK beside a topic that gets a range per partition when Kafka's retention.bytes is set.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import kafkajs from 'kafkajs'
import { startBroker } from '../../src/testing.ts'
import { within } from '../support/time.ts'
import { previousSdk } from './checkout.ts'

const topic = 'events'
const PARTITIONS = [0, 1, 2, 3]
const BUSY = 1
const LARGE = 'x'.repeat(50_000)
const KEPT_RECORDS = 44
const TIMEOUT_MS = 60_000

test('the previous SDK writes and reads while retention.bytes converts a topic', async (t) => {
  const old = await previousSdk()
  await using broker = await startBroker({ kafka: true, config: { retention_check_ms: 100 } })
  await using client = new old.EastGuard({ seeds: [broker.address] })
  const admin = client.admin()
  await admin.createTopic(topic, {
    policy: { partitions: PARTITIONS.length, ranges: 1, segmentBytes: 2 ** 20 },
  })
  const kafka = new kafkajs.Kafka({
    brokers: broker.kafkaBrokers,
    logLevel: kafkajs.logLevel.NOTHING,
  }).admin()
  t.after(() => kafka.disconnect())

  /** By partition, each record's offset and key. */
  const sent = PARTITIONS.map((): string[] => [])
  await using producer = client.producer({ codec: 'none' })
  const send = async (partition: number, value: string): Promise<void> => {
    const offset = sent[partition]?.length
    sent[partition]?.push(`${offset} ${offset}`)
    await producer.send({ topic, partition, key: `${offset}`, value })
  }
  const round = (value: string = '') => Promise.all(PARTITIONS.map((each) => send(each, value)))
  // By default, a consumer fails at lost records.
  const read = async (options: { stopAtEnd?: true; group?: string }): Promise<string[][]> => {
    const found = PARTITIONS.map((): string[] => [])
    let ended = 0
    for await (const record of client.consumer({ topic, from: 'earliest', ...options })) {
      found[record.partition]?.push(`${record.offset} ${Buffer.from(record.key ?? []).toString()}`)
      if (record.value?.length === 1 && ++ended === PARTITIONS.length && !options.stopAtEnd) break
    }
    return found
  }

  const followed = Promise.all([read({}), read({ group: 'readers' })])
  for (let i = 0; i < 30; i++) await Promise.all([round(), send(BUSY, LARGE)])
  const configEntries = [{ name: 'retention.bytes', value: `${KEPT_RECORDS * LARGE.length}` }]
  const resources = [{ type: kafkajs.ConfigResourceTypes.TOPIC, name: topic, configEntries }]
  await kafka.alterConfigs({ validateOnly: false, resources })
  await within(TIMEOUT_MS, 'a range per partition', async () => {
    await round()
    const { ranges } = await admin.describeTopic(topic)
    return ranges.filter(({ state }) => state === 'active').length === PARTITIONS.length
  })
  await round('.')
  assert.deepEqual(await followed, [sent, sent])

  // The busy partition's log now starts in its own range, and the others' in the shared one.
  const ownFrom = sent[BUSY]?.length ?? 0
  for (let i = 0; i < 100; i++) await send(BUSY, LARGE)
  const lastStart = ownFrom + 100 - KEPT_RECORDS
  let from = 0
  await within(TIMEOUT_MS, 'retention has nothing left to drop', async () => {
    const { ranges, logStartOffsets } = await admin.describeTopic(topic)
    from = logStartOffsets[BUSY] ?? 0
    const own = ranges.find((one) => one.state === 'active' && one.firstPartition === BUSY)
    const starts = own?.segments.flatMap(({ firstOffsets }) => firstOffsets) ?? []
    return from > ownFrom && !starts.some((offset) => offset > from && offset <= lastStart)
  })
  assert.ok(from <= lastStart, `the log starts at ${from}`)
  const kept = await read({ stopAtEnd: true })
  assert.deepEqual(
    kept,
    sent.map((all, partition) => all.slice(partition === BUSY ? from : 0)),
  )
})
