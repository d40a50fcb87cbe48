import assert from 'node:assert/strict'
import { test } from 'node:test'
import { CODECS } from '../../../src/base/compression/codecs.ts'
import type { EastGuardError, ErrorCode } from '../../../src/base/errors.ts'
import { prng } from '../../../src/base/prng.ts'
import type { RecordPlace } from '../../../src/client/api.ts'
import { readRecords } from '../../../src/model/batch/decode.ts'
import { producerEpoch, recordCount } from '../../../src/model/batch/header.ts'
import { partitionOf } from '../../../src/model/topic/partitioner.ts'
import { ACKS } from '../../../src/model/topic/policy.ts'
import { code } from '../../support/client/error-code.ts'
import type { Fate } from '../../support/client/fake-broker.ts'
import { FakePartition, type FakeTopic } from '../../support/client/fake-log.ts'
import { readAll } from '../../support/client/read.ts'
import { topicWorld, type World, world } from '../../support/client/world.ts'
import { fc } from '../../support/fast-check.ts'
import { seedCount } from '../../support/seed-count.ts'

test('send resolves to the position of the record, which is stored with all its fields', async () => {
  await using w = await topicWorld(4)
  const producer = w.client.producer()
  const place = await w.until(
    producer.send({
      topic: 't',
      key: 'k',
      value: 'v',
      headers: { a: 'b', none: null },
      timestamp: 12_345,
    }),
  )
  const partition = partitionOf(Buffer.from('k'), 4)
  assert.deepEqual(place, { partition, offset: 0, timestamp: 12_345 })
  const { batch } = (w.topic.partitions[partition] as FakePartition).batches[0] as {
    batch: Uint8Array
  }
  const [record] = readRecords(batch)
  assert.equal(Buffer.from(record?.key ?? []).toString(), 'k')
  assert.equal(Buffer.from(record?.value ?? []).toString(), 'v')
  assert.equal(record?.headers.length, 2)
  assert.equal(record?.headers[1]?.value, null)
})

test('consumed headers, including repeated keys, can be sent again unchanged', async () => {
  await using w = await topicWorld(1)
  const headers = ['a', 'b', 'a'].map((key, i) => ({ key, value: Buffer.from(`${i}`) }))
  const producer = w.client.producer()
  await w.until(producer.send({ topic: 't', value: 'first', headers }))
  const [first] = await w.until(readAll(w.client, 't'))
  assert.ok(first !== undefined)
  await w.until(producer.send({ topic: 't', value: 'second', headers: first.headers }))
  const seen = (await w.until(readAll(w.client, 't'))).map((record) =>
    record.headers.map(({ key, value }) => `${key}${Buffer.from(value ?? []).toString()}`),
  )
  assert.deepEqual(seen, [
    ['a0', 'b1', 'a2'],
    ['a0', 'b1', 'a2'],
  ])
})

test('records sent together leave in one frame with one batch per partition', async () => {
  await using w = await topicWorld(4)
  const producer = w.client.producer()
  const sends = Array.from({ length: 400 }, (_, i) =>
    producer.send({ topic: 't', value: `${i}`, partition: i % 4 }),
  )
  await w.until(Promise.all(sends))
  assert.equal(w.broker.produceFrames, 1)
  for (const partition of w.topic.partitions) assert.equal(partition.batches.length, 1)
})

test('records without a key stick to one partition per batch and spread over batches', async () => {
  await using w = await topicWorld(4)
  const producer = w.client.producer({ maxBatchRecords: 10 })
  const sends = Array.from({ length: 400 }, (_, i) => producer.send({ topic: 't', value: `${i}` }))
  await w.until(Promise.all(sends))
  for (const { batches } of w.topic.partitions) {
    assert.equal(batches.length, 10)
    for (const { batch } of batches) assert.equal(recordCount(batch), 10)
  }
})

test('a batch is sent when it reaches maxBatchBytes, maxBatchRecords or lingerMs', async () => {
  await using w = await topicWorld(1)
  const batches = (): number => (w.topic.partitions[0] as FakePartition).batches.length
  const long = w.client.producer({ lingerMs: 10_000, maxBatchRecords: 3, maxBatchBytes: 1000 })
  const first = long.send({ topic: 't', value: 'x' })
  await w.pass(1000)
  assert.equal(batches(), 0)
  const second = long.sendBatch([
    { topic: 't', value: 'x' },
    { topic: 't', value: 'x' },
  ])
  await w.until(Promise.all([first, second]))
  assert.equal(batches(), 1)
  const large = Array.from({ length: 2 }, () => long.send({ topic: 't', value: 'x'.repeat(700) }))
  await w.pass(1000)
  assert.equal(batches(), 2, 'the second did not fit beside the first')
  await w.pass(10_000)
  await w.until(Promise.all(large))
  assert.equal(batches(), 3)
})

for (const codec of CODECS) {
  test(`batches compressed with ${codec} are consumed unchanged`, async () => {
    await using w = await topicWorld(1)
    const producer = w.client.producer({ codec })
    const values = Array.from({ length: 500 }, (_, i) => `the value of record ${i}`)
    await w.until(producer.sendBatch(values.map((value) => ({ topic: 't', value }))))
    const stored = w.topic.partitions[0]?.batches[0]?.batch as Uint8Array
    if (codec !== 'none') assert.ok(stored.length < 12_000, `${stored.length} bytes`)
    const read = await w.until(readAll(w.client, 't'))
    const texts = read.map(({ value }) => Buffer.from(value ?? []).toString())
    assert.deepEqual(texts, values)
  })
}

interface Sent {
  readonly value: string
  settled: number
  place?: RecordPlace
  error?: EastGuardError
}

interface Plan {
  readonly seed: number
  readonly records: number
  readonly deliveryTimeoutMs: number
  /** How often, of 100 frames or batches, each goes wrong. */
  readonly resets: number
  readonly silences: number
  /** The batch is stored, but the response reports too few replicas. */
  readonly few: number
  readonly refusals: number
  readonly fatal: number
  readonly quietAfterMs: number
}

/** Sends under faults; checks what must hold whatever happens, and gives back what was sent. */
async function underFaults(plan: Plan): Promise<Sent[]> {
  const chance = prng(plan.seed)
  const w = await world(plan.seed, { requestTimeoutMs: 400 })
  const topic = w.broker.create('t', 3)
  const faulty = (): boolean => w.clock.monotonic() < plan.quietAfterMs
  w.broker.fate = (): Fate => {
    const dice = faulty() ? chance.below(100) : 100
    if (dice < plan.resets) return { kind: 'reset', stored: chance.below(2) === 0 }
    if (dice < plan.resets + plan.silences) {
      return { kind: 'silence', stored: chance.below(2) === 0 }
    }
    if (dice < plan.resets + plan.silences + plan.few) return { kind: 'too few replicas' }
    return { kind: 'answer', delayMs: chance.below(4) }
  }
  w.broker.refuse = () => {
    const dice = faulty() ? chance.below(100) : 100
    if (dice < plan.refusals) return 'STORAGE_FULL'
    if (dice < plan.refusals + plan.fatal) return 'BATCH_TOO_LARGE'
    return undefined
  }
  const { deliveryTimeoutMs } = plan
  const producer = w.client.producer({ maxBatchRecords: 4, lingerMs: 1, deliveryTimeoutMs })
  const all: Sent[] = []
  const sends: Promise<void>[] = []
  for (let i = 0; i < plan.records; i++) {
    const sent: Sent = { value: `${i}`, settled: 0 }
    all.push(sent)
    sends.push(
      producer.send({ topic: 't', value: sent.value, partition: chance.below(3) }).then(
        (place) => {
          sent.settled++
          sent.place = place
        },
        (error: EastGuardError) => {
          sent.settled++
          sent.error = error
        },
      ),
    )
    if (chance.below(3) === 0) await w.pass(chance.below(5))
  }
  await w.until(producer.close())
  await w.until(Promise.all(sends))
  judge(w, topic, all)
  await w.until(w.client.close())
  return all
}

function judge(w: World, topic: FakeTopic, all: readonly Sent[]): void {
  const stored = new Map<string, number>()
  for (const [partition, state] of topic.partitions.entries()) {
    const values = w.broker.values(topic, partition)
    assert.ok(state.unansweredMost <= 5, `${state.unansweredMost} batches in flight`)
    for (const [offset, value] of values.entries()) {
      assert.ok(!stored.has(value), `record ${value} is stored twice`)
      stored.set(value, offset)
      const before = values[offset - 1]
      assert.ok(before === undefined || Number(before) < Number(value), `${value} behind ${before}`)
    }
  }
  for (const sent of all) {
    assert.equal(sent.settled, 1, `record ${sent.value} settled ${sent.settled} times`)
    const offset = stored.get(sent.value)
    if (sent.place !== undefined) assert.equal(sent.place.offset, offset)
    else if (sent.error?.detail['maybeStored'] !== true) {
      assert.equal(offset, undefined, `record ${sent.value} failed for sure, but is stored`)
    }
  }
}

const SEED = fc.integer({ min: 0, max: 2 ** 31 })

test('property: under transient faults every record is stored once, in order, at the offset that send returned', async () => {
  await fc.assert(
    fc.asyncProperty(SEED, async (seed) => {
      const all = await underFaults({
        seed,
        records: 120,
        deliveryTimeoutMs: 60_000,
        resets: 8,
        silences: 4,
        few: 10,
        refusals: 10,
        fatal: 0,
        quietAfterMs: 3000,
      })
      for (const sent of all) assert.ok(sent.place !== undefined, sent.error?.message)
    }),
    { numRuns: seedCount(40, 10), includeErrorInReport: true },
  )
})

test('property: rejected and expired batches leave gaps, but nothing is duplicated, reordered or reported twice', async () => {
  await fc.assert(
    fc.asyncProperty(SEED, async (seed) => {
      await underFaults({
        seed,
        records: 120,
        deliveryTimeoutMs: 300 + (seed % 900),
        resets: 10,
        silences: 10,
        few: 10,
        refusals: 10,
        fatal: 10,
        quietAfterMs: 5000,
      })
    }),
    { numRuns: seedCount(40, 10), includeErrorInReport: true },
  )
})

test('the producer bumps its epoch when the broker has lost its state, and loses no records', async () => {
  await using w = await topicWorld(1)
  const log = w.topic.partitions[0] as FakePartition
  const producer = w.client.producer()
  await w.until(producer.send({ topic: 't', value: '0' }))
  log.producers.clear()
  const place = await w.until(producer.send({ topic: 't', value: '1' }))
  assert.equal(place.offset, 1)
  assert.equal(producerEpoch(log.batches[1]?.batch as Uint8Array), 1)
  assert.deepEqual(w.broker.values(w.topic, 0), ['0', '1'])
})

test('a send fails after a few attempts if the broker refuses every sequence number', async () => {
  await using w = await topicWorld(1)
  w.broker.refuse = () => 'OUT_OF_ORDER_SEQUENCE'
  const producer = w.client.producer()
  const sent = producer.send({ topic: 't', value: '0' })
  await assert.rejects(w.until(sent), code('OUT_OF_ORDER_SEQUENCE', false))
  assert.ok(w.broker.produceFrames <= 5, `${w.broker.produceFrames} attempts`)
})

test('a batch whose answer was lost is never sent under a new epoch', async () => {
  await using w = await topicWorld(1, { requestTimeoutMs: 200 })
  const log = w.topic.partitions[0] as FakePartition
  const producer = w.client.producer()
  await w.until(producer.send({ topic: 't', value: '0' }))
  const fates: Fate[] = [{ kind: 'silence', stored: true }]
  w.broker.fate = () => fates.shift() ?? { kind: 'answer' }
  const doubtful = producer.send({ topic: 't', value: '1' })
  doubtful.catch(() => undefined)
  await w.pass(100)
  // Stored, but the broker no longer knows by whom: it would take a renumbered copy.
  log.producers.clear()
  await assert.rejects(w.until(doubtful), code('OUT_OF_ORDER_SEQUENCE', true))
  await w.until(producer.send({ topic: 't', value: '2' }))
  assert.deepEqual(w.broker.values(w.topic, 0), ['0', '1', '2'])
})

test('a batch that fails after an earlier batch timed out reports the error from the broker', async () => {
  // Short back-offs, so that the second batch is sent before the first one times out.
  await using w = await topicWorld(1, { backoffMaxMs: 100 })
  const producer = w.client.producer({ deliveryTimeoutMs: 1000 })
  await w.until(producer.send({ topic: 't', value: '0' }))
  w.broker.refuse = () => 'NOT_ENOUGH_REPLICAS'
  producer.send({ topic: 't', value: '1' }).catch(() => undefined)
  await w.pass(500)
  const behind = producer.send({ topic: 't', value: '2' })
  await assert.rejects(w.until(behind), /may or may not be stored.*ended with NOT_ENOUGH_REPLICAS/)
})

test('a record above the batch size limit is rejected at once', async () => {
  await using w = await world()
  w.broker.create('t', 1, { maxMessageBytes: 2048 })
  const producer = w.client.producer({ maxBatchBytes: 4096 })
  const big = (bytes: number): Promise<RecordPlace> =>
    producer.send({ topic: 't', value: Buffer.alloc(bytes) })
  await assert.rejects(big(5000), code('RECORD_TOO_LARGE', false))
  await assert.rejects(w.until(big(3000)), code('RECORD_TOO_LARGE', false))
  await w.until(big(1900))
  assert.equal(w.broker.produceFrames, 1)
})

test('send gives typed errors for unknown topics and partitions, bad arguments and a closed producer', async () => {
  const w = await topicWorld(1)
  const producer = w.client.producer()
  const fails = (send: Promise<unknown>, expected: ErrorCode): Promise<void> =>
    assert.rejects(w.until(send), code(expected, false))
  await fails(producer.send({ topic: 'nobody', value: '' }), 'UNKNOWN_TOPIC')
  await fails(producer.send({ topic: 't', value: '', partition: 1 }), 'UNKNOWN_PARTITION')
  await fails(producer.send({ topic: 't', value: '', partition: -1 }), 'INVALID_ARGUMENT')
  await fails(producer.send({ topic: 't', value: '', timestamp: 0.5 }), 'INVALID_ARGUMENT')
  await fails(producer.send({ topic: '', value: '' }), 'INVALID_ARGUMENT')
  await w.until(producer.close())
  await fails(producer.send({ topic: 't', value: '' }), 'CLOSED')
  await w.until(w.client.close())
  assert.throws(() => w.client.producer(), code('CLOSED'))
})

test('a producer discovers an added partition and keeps the order of records sent to it', async () => {
  await using w = await topicWorld(1)
  const producer = w.client.producer()
  await w.until(producer.send({ topic: 't', value: '', partition: 0 }))
  w.topic.policy = { ...w.topic.policy, partitions: 3 }
  w.topic.partitions.push(new FakePartition(), new FakePartition())
  const places = await w.until(
    Promise.all([0, 1, 2].map(() => producer.send({ topic: 't', value: '', partition: 2 }))),
  )
  assert.deepEqual(
    places.map(({ offset }) => offset),
    [0, 1, 2],
  )
  await assert.rejects(
    w.until(producer.send({ topic: 't', value: '', partition: 3 })),
    code('UNKNOWN_PARTITION', false),
  )
})

test('deleting a topic fails its pending and later sends, until its name is created again', async () => {
  await using w = await topicWorld(1)
  const producer = w.client.producer()
  await w.until(producer.send({ topic: 't', value: '0' }))
  const pending = producer.send({ topic: 't', value: 'pending' })
  w.broker.delete('t')
  await assert.rejects(w.until(pending), code('UNKNOWN_TOPIC'))
  await assert.rejects(w.until(producer.send({ topic: 't', value: '1' })), code('UNKNOWN_TOPIC'))
  const again = w.broker.create('t', 1)
  await w.until(producer.send({ topic: 't', value: '2' }))
  assert.deepEqual(w.broker.values(again, 0), ['2'])
})

test('flush sends lingering records at once, and close sends all remaining records', async () => {
  const w = await topicWorld(2)
  const producer = w.client.producer({ lingerMs: 100_000 })
  const settled: number[] = []
  const send = (i: number): void => {
    void producer.send({ topic: 't', value: `${i}`, partition: i % 2 }).then(() => settled.push(i))
  }
  for (let i = 0; i < 10; i++) send(i)
  await w.until(producer.flush())
  assert.equal(settled.length, 10)
  assert.ok(w.clock.monotonic() < 1000)
  for (let i = 10; i < 20; i++) send(i)
  await w.until(w.client.close())
  assert.equal(settled.length, 20)
  assert.equal(w.broker.values(w.topic, 0).length + w.broker.values(w.topic, 1).length, 20)
})

test('a send with acks=0 resolves with offset -1, and the record is stored', async () => {
  await using w = await topicWorld(1)
  const producer = w.client.producer({ acks: '0' })
  const places = await w.until(
    producer.sendBatch([
      { topic: 't', value: 'a' },
      { topic: 't', value: 'b' },
    ]),
  )
  assert.deepEqual(
    places.map(({ offset }) => offset),
    [-1, -1],
  )
  await w.pass(10)
  assert.deepEqual(w.broker.values(w.topic, 0), ['a', 'b'])
})

test('a producer with acks=1 keeps the record order across retries without sequence numbers', async () => {
  await using w = await topicWorld(1)
  let refusals = 3
  w.broker.refuse = () => (refusals-- > 0 ? 'NOT_READY' : undefined)
  const producer = w.client.producer({ acks: '1', maxBatchRecords: 1 })
  const values = Array.from({ length: 20 }, (_, i) => `${i}`)
  await w.until(Promise.all(values.map((value) => producer.send({ topic: 't', value }))))
  assert.deepEqual(w.broker.values(w.topic, 0), values)
})

const ON_THE_WIRE = { '0': 0, '1': 1, all: 255 }

test('a producer uses its configured acks, or otherwise the default of each topic', async () => {
  await using w = await world()
  for (const acksDefault of ACKS) w.broker.create(acksDefault, 1, { acksDefault })
  for (const acks of [undefined, ...ACKS]) {
    const producer = w.client.producer(acks === undefined ? {} : { acks })
    for (const topic of ACKS) {
      const { offset } = await w.until(producer.send({ topic, value: 'v' }))
      await w.pass(10)
      assert.equal(w.broker.acks, ON_THE_WIRE[acks ?? topic])
      assert.equal(offset === -1, (acks ?? topic) === '0')
    }
  }
})
