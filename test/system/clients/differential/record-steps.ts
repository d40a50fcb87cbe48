// Requests that write, read and delete records.

import { gzipSync } from 'node:zlib'
import { concatBytes, putI64, putU16, putU32, utf8 } from '../../../../src/base/bytes.ts'
import {
  BatchBuilder,
  type BatchFinish,
  NOT_IDEMPOTENT,
} from '../../../../src/model/batch/encode.ts'
import { BATCH_HEADER_BYTES, recordCount, setBatchCrc } from '../../../../src/model/batch/header.ts'
import { DELETE_RECORDS } from '../../../../src/wire/kafka/messages/delete-records.ts'
import { DESCRIBE_PRODUCERS } from '../../../../src/wire/kafka/messages/describe-producers.ts'
import { FETCH } from '../../../../src/wire/kafka/messages/fetch.ts'
import { INIT_PRODUCER_ID } from '../../../../src/wire/kafka/messages/init-producer-id.ts'
import { LIST_OFFSETS } from '../../../../src/wire/kafka/messages/list-offsets.ts'
import { OFFSET_FOR_LEADER_EPOCH } from '../../../../src/wire/kafka/messages/offset-for-leader-epoch.ts'
import { PRODUCE } from '../../../../src/wire/kafka/messages/produce.ts'
import type { Sequence } from './sequence.ts'
import { type Step, topicPartitions, UNKNOWN_TOPIC_ID } from './topic-steps.ts'

/** Recent enough for retention, and the same for every seed of a run. */
const START_MS = Date.now() - 60_000
const TWO_DAYS_MS = 2 * 86_400_000

function resealed(change: (batch: Uint8Array) => void): (batch: Uint8Array) => Uint8Array {
  return (batch) => {
    change(batch)
    setBatchCrc(batch)
    return batch
  }
}

const DAMAGE = {
  checksum: (batch) => batch.fill(0, 17, 21),
  truncated: (batch) => batch.subarray(0, -1),
  headerOnly: (batch) => batch.subarray(0, 30),
  empty: (batch) => batch.subarray(0, 0),
  twoBatches: (batch) => concatBytes([batch, batch]),
  magic: (batch) => batch.fill(3, 16, 17),
  control: resealed((batch) => putU16(batch, 21, 0x20)),
  codec: resealed((batch) => putU16(batch, 21, 7)),
  baseOffset: resealed((batch) => putI64(batch, 0, 5)),
  lastOffsetDelta: resealed((batch) => putU32(batch, 23, 9)),
  noRecords: resealed((batch) => putU32(batch, 57, 0)),
  maxTimestamp: resealed((batch) => putI64(batch, 35, START_MS - 1)),
  firstRecord: resealed((batch) => batch.fill(0x7f, BATCH_HEADER_BYTES, BATCH_HEADER_BYTES + 1)),
} satisfies Record<string, (batch: Uint8Array) => Uint8Array>

function newBatch(run: Sequence, producer: BatchFinish, isLarge: boolean = false): Uint8Array {
  const builder = new BatchBuilder()
  for (const key of run.some(4, () => run.mostly(utf8(run.pick(['a', 'b', ''])), null))) {
    const value = isLarge
      ? run.random.bytes(3000).map((byte) => byte & 0x7f)
      : run.mostly(utf8('value'), null)
    const headers = run.mostly([], [{ key: 'h', value: utf8('v') }], [{ key: '', value: null }])
    builder.append(
      key,
      value,
      headers,
      START_MS + run.random.below(20) - (run.chance(0.05) ? TWO_DAYS_MS : 0),
    )
  }
  if (run.chance(0.75)) return builder.finish(producer)
  return builder.finish({
    ...producer,
    codec: 'gzip',
    compressedRecords: gzipSync(builder.records()),
  })
}

function produce(run: Sequence): Promise<unknown> {
  const topicData = topicPartitions(run).map(({ name, partitionIndexes }) => ({
    name,
    partitionData: partitionIndexes.map((index) => ({
      index,
      records: [newBatch(run, NOT_IDEMPOTENT, run.chance(0.1))],
    })),
  }))
  return run.ask(PRODUCE, {
    acks: run.mostly(run.pick([1, -1]), 2, -2),
    timeoutMs: 30_000,
    topicData,
  })
}

function produceDamaged(run: Sequence): Promise<unknown> {
  const name = run.pick([...run.topics.keys()])
  const [damage, apply] = run.pick(Object.entries(DAMAGE))
  const partitionData = [{ index: 0, records: [apply(newBatch(run, NOT_IDEMPOTENT))] }]
  // `damage` is not sent. It is there for the report.
  const request = { damage, acks: -1, timeoutMs: 30_000, topicData: [{ name, partitionData }] }
  return run.ask(PRODUCE, request)
}

/** Follows one producer through retries, gaps and new epochs. */
async function produceInSequence(run: Sequence): Promise<void> {
  const name = run.anyTopic()
  const producerId = 1_000_000 + run.random.below(1_000_000)
  let [epoch, next] = [0, 0]
  const sent: Uint8Array[] = []
  for (let left = 2 + run.random.below(8); left > 0; left--) {
    const producerEpoch = run.mostly(epoch, epoch + 1, Math.max(0, epoch - 1))
    const baseSequence = run.mostly(producerEpoch === epoch ? next : 0, next + 1, 0, -1)
    const isRetry = sent.length > 0 && run.chance(0.25)
    const batch = isRetry
      ? run.pick(sent)
      : newBatch(run, { producerId, producerEpoch, baseSequence })
    const topicData = [{ name, partitionData: [{ index: 0, records: [batch] }] }]
    const request = {
      isRetry,
      producerEpoch,
      baseSequence,
      stored: sent.length,
      acks: -1,
      timeoutMs: 30_000,
      topicData,
    }
    const response = await run.ask(PRODUCE, request)
    if (isRetry || response?.responses[0]?.partitionResponses[0]?.errorCode !== 0) continue
    sent.push(batch)
    epoch = producerEpoch
    next = baseSequence + recordCount(batch)
  }
}

function anyOffset(run: Sequence): number {
  return run.mostly(run.pick([0, 0, 1, 2, 4]), -1, -2, 1000)
}

function anyEpoch(run: Sequence): number {
  return run.mostly(run.pick([-1, 0]), 1)
}

function fetchRecords(run: Sequence): Promise<unknown> {
  const topics = topicPartitions(run).map(({ name, partitionIndexes }) => ({
    topic: name,
    topicId: run.topics.get(name)?.topicId ?? UNKNOWN_TOPIC_ID,
    partitions: partitionIndexes.map((partition) => ({
      partition,
      fetchOffset: anyOffset(run),
      currentLeaderEpoch: anyEpoch(run),
      partitionMaxBytes: run.mostly(2 ** 20, 1),
    })),
  }))
  const session = run.mostly(
    {},
    { sessionEpoch: 0 },
    { sessionId: 5, sessionEpoch: 1 },
    { sessionId: 5, sessionEpoch: -1 },
  )
  // With limits that cut the response, its content depends on the order of the partitions.
  const isCut = topics.some(({ partitions }) =>
    partitions.some((each) => each.partitionMaxBytes === 1),
  )
  const cut = topics
    .slice(0, 1)
    .map((topic) => ({ ...topic, partitions: topic.partitions.slice(0, 1) }))
  const distinct = [...new Map(topics.map((topic) => [topic.topicId, topic])).values()]
  return run.ask(FETCH, {
    topics: isCut ? cut : distinct,
    isolationLevel: run.pick([0, 1]),
    maxWaitMs: run.pick([0, 5]),
    minBytes: run.pick([0, 1]),
    ...session,
  })
}

function listOffsets(run: Sequence): Promise<unknown> {
  const topics = run
    .some(2, () => run.anyTopic())
    .map((name) => ({
      name,
      partitions: run.some(2, () => ({
        partitionIndex: run.partitionOf(name),
        currentLeaderEpoch: anyEpoch(run),
        timestamp: run.mostly(
          run.pick([-1, -2, -3, -4, 0, START_MS + run.random.below(22)]),
          -5,
          -9,
          2 ** 50,
        ),
      })),
    }))
  return run.ask(LIST_OFFSETS, { replicaId: -1, isolationLevel: run.pick([0, 1]), topics })
}

function offsetForLeaderEpoch(run: Sequence): Promise<unknown> {
  const topics = topicPartitions(run).map(({ name, partitionIndexes }) => ({
    topic: name,
    partitions: partitionIndexes.map((partition) => ({
      partition,
      currentLeaderEpoch: anyEpoch(run),
      leaderEpoch: run.mostly(0, -1, 3),
    })),
  }))
  return run.ask(OFFSET_FOR_LEADER_EPOCH, { replicaId: -1, topics })
}

function deleteRecords(run: Sequence): Promise<unknown> {
  const topics = topicPartitions(run).map(({ name, partitionIndexes }) => ({
    name,
    partitions: [...partitionIndexes, ...run.mostly([], partitionIndexes)].map(
      (partitionIndex) => ({
        partitionIndex,
        offset: anyOffset(run),
      }),
    ),
  }))
  return run.ask(DELETE_RECORDS, { topics, timeoutMs: 30_000 })
}

function initProducerId(run: Sequence): Promise<unknown> {
  const previous = run.mostly(
    {},
    { producerId: 5, producerEpoch: 0 },
    { producerId: 5 },
    { producerEpoch: 0 },
  )
  return run.ask(INIT_PRODUCER_ID, {
    transactionalId: run.mostly(null, ''),
    transactionTimeoutMs: 1000,
    ...previous,
  })
}

export const RECORD_STEPS: readonly Step[] = [
  produce,
  produce,
  produce,
  produceDamaged,
  produceDamaged,
  produceInSequence,
  fetchRecords,
  fetchRecords,
  fetchRecords,
  listOffsets,
  listOffsets,
  listOffsets,
  offsetForLeaderEpoch,
  deleteRecords,
  initProducerId,
  (run) => run.ask(DESCRIBE_PRODUCERS, { topics: topicPartitions(run) }),
]
