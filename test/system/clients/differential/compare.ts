// Compares two responses field by field. Ids that each broker invents are paired when they first
// appear, and must stay paired. The wording of errors and readings of the clock are not compared.

import { fromUtf8, putI64, toHex } from '../../../../src/base/bytes.ts'
import { batchesIn, LOG_APPEND_TIME, readRecords } from '../../../../src/model/batch/decode.ts'
import {
  attributes,
  BATCH_HEADER_BYTES,
  baseOffset,
  baseSequence,
  batchCodec,
  isTransactional,
  maxTimestamp,
  producerEpoch,
  producerId,
  recordCount,
  setBatchCrc,
} from '../../../../src/model/batch/header.ts'
import { ZERO_UUID } from '../../../../src/wire/kafka/schema.ts'

export type Struct = Readonly<Record<string, unknown>>

export interface Mismatch {
  /** The names of the fields that lead to the value, such as `topics.partitions.errorCode`. */
  readonly path: string
  readonly kafka: unknown
  readonly eastguard: unknown
  /** The structs around Kafka's value, innermost first. */
  readonly within: readonly Struct[]
}

const ID_FIELDS =
  /^(topicId|memberId|leader|clusterId|producerId|v3AndBelowProducerId|producerIdFilters|host|port)$/
const EPOCH_FIELDS = /^(leaderEpoch|currentLeaderEpoch|lastFetchedEpoch)$/
const WORDING = /^(errorMessage|batchIndexErrorMessage|documentation)$/
const SET_FIELDS = /^(partitions|subscribedTopicNames)$/
/** Kafka lists most things in hash order. */
const SORT_FIELDS = [
  'name',
  'topic',
  'topicName',
  'resourceType',
  'resourceName',
  'groupId',
  'key',
  'apiKey',
  'partitionIndex',
  'partitionId',
  'partition',
  'index',
  'producerId',
  'topicId',
  'memberId',
  'errorCode',
]
const PRODUCER_ID_AT = 43
const STARTED_AT_MS = Date.now()
const NO_ID: readonly unknown[] = ['', ZERO_UUID, null, -1]

/** Tests speak in Kafka's ids. */
export class Ids {
  private readonly toEastGuard = new Map<unknown, unknown>()
  private readonly toKafka = new Map<unknown, unknown>()
  /** By topic name and by EastGuard's topic id: its epoch before the first. */
  private readonly epochBases = new Map<unknown, number>()

  /** Only the first call for a topic id counts, so a later rise of its epoch is a difference. */
  learnEpoch(name: string | null, topicId: string, leaderEpoch: number): void {
    if (this.epochBases.has(topicId)) return
    this.epochBases.set(topicId, leaderEpoch - 1).set(name, leaderEpoch - 1)
  }

  /** For a struct of Kafka's that names a topic. */
  epochBaseOf({ name, topic, topicId }: Struct): number | undefined {
    return this.epochBases.get(name || topic || this.toEastGuard.get(topicId))
  }

  /** Whether the two values stand for the same thing. */
  pair(kafka: unknown, eastguard: unknown): boolean {
    if (kafka === eastguard) return true
    if (NO_ID.includes(kafka) || NO_ID.includes(eastguard)) return false
    if (!this.toEastGuard.has(kafka) && !this.toKafka.has(eastguard)) {
      this.toEastGuard.set(kafka, eastguard)
      this.toKafka.set(eastguard, kafka)
    }
    return this.toEastGuard.get(kafka) === eastguard
  }

  inKafka(field: string, value: unknown): unknown {
    return ID_FIELDS.test(field) ? (this.toKafka.get(value) ?? value) : value
  }

  /** The same request for EastGuard, whose leader epochs start higher. */
  translate<T>(value: T, field: string = '', epochBase: number = 0): T {
    if (Array.isArray(value))
      return value.map((item) => this.translate(item, field, epochBase)) as T
    if (field === 'records' && value instanceof Uint8Array) return this.translateBatch(value) as T
    if (isStruct(value)) {
      const base = this.epochBaseOf(value) ?? epochBase
      const entries = Object.entries(value).map(([key, item]) => [
        key,
        this.translate(item, key, base),
      ])
      return Object.fromEntries(entries) as T
    }
    if (EPOCH_FIELDS.test(field) && typeof value === 'number' && value >= 0)
      return (value + epochBase + 1) as T
    return ID_FIELDS.test(field) ? ((this.toEastGuard.get(value) ?? value) as T) : value
  }

  /** Only transactional batches have a producer id that a broker chose. */
  private translateBatch(batch: Uint8Array): Uint8Array {
    if (batch.length < BATCH_HEADER_BYTES || !isTransactional(batch)) return batch
    const copy = Uint8Array.from(batch)
    putI64(copy, PRODUCER_ID_AT, this.translate(producerId(batch), 'producerId'))
    setBatchCrc(copy)
    return copy
  }
}

/** A log append time, for example. Tests write only older timestamps. */
export function isClockReading(value: unknown): boolean {
  return typeof value === 'number' && value >= STARTED_AT_MS && value <= Date.now()
}

function isStruct(value: unknown): value is Struct {
  return (
    typeof value === 'object' &&
    value !== null &&
    !(value instanceof Uint8Array) &&
    !Array.isArray(value)
  )
}

function isPlainList(value: unknown): value is readonly unknown[] {
  return Array.isArray(value) && !value.some(isStruct)
}

export function compare(ids: Ids, kafka: unknown, eastguard: unknown): Mismatch[] {
  const found: Mismatch[] = []
  const walk = (
    path: readonly string[],
    within: readonly Struct[],
    a: unknown,
    b: unknown,
  ): void => {
    const field = path.at(-1) ?? ''
    const differ = (): void =>
      void found.push({ path: path.join('.'), kafka: a, eastguard: b, within })
    if (WORDING.test(field) || (isClockReading(a) && isClockReading(b))) return
    if (a instanceof Uint8Array && b instanceof Uint8Array) {
      if (field === 'records') walk([...path, 'batches'], within, batchesOf(a), batchesOf(b))
      else if (toHex(a) !== toHex(b)) differ()
    } else if (SET_FIELDS.test(field) && isPlainList(a) && isPlainList(b)) {
      if (a.map(String).sort().join() !== b.map(String).sort().join()) differ()
    } else if (Array.isArray(a) && Array.isArray(b)) {
      for (const [left, right] of align(ids, field === 'responses' ? mergeTopics(a) : a, b))
        walk(path, within, left, right)
    } else if (isStruct(a) && isStruct(b)) {
      // The other fields follow from the error code.
      const fields = a['errorCode'] === b['errorCode'] ? Object.keys(a) : ['errorCode']
      for (const key of fields) walk([...path, key], [a, ...within], a[key], b[key])
    } else if (field === 'leaderEpoch' && typeof b === 'number' && b > 0) {
      const [base = 0] = within.flatMap((struct) => ids.epochBaseOf(struct) ?? [])
      found.push({ path: path.join('.'), kafka: a, eastguard: b - base, within })
    } else if (ID_FIELDS.test(field) ? !ids.pair(a, b) : a !== b) differ()
  }
  walk([], [], kafka, eastguard)
  return found
}

/** A Fetch response may list a topic again, for its unknown partitions. */
function mergeTopics(items: readonly Struct[]): Struct[] {
  const merged: Struct[] = []
  for (const item of items) {
    const at = merged.findIndex(
      ({ topic, topicId }) =>
        topic !== undefined && topic === item['topic'] && topicId === item['topicId'],
    )
    if (at < 0) merged.push(item)
    else
      merged[at] = { ...item, partitions: [merged[at]?.['partitions'], item['partitions']].flat() }
  }
  return merged
}

/** Pairs the items with the same name or number, then the others in order. */
function align(
  ids: Ids,
  kafka: readonly unknown[],
  eastguard: readonly unknown[],
): [unknown, unknown][] {
  const keyOf = (item: unknown, fields: readonly string[], isOurs: boolean): string => {
    if (!isStruct(item)) return ''
    // A transaction's producer id may not be paired yet.
    const values = fields.map((field) => (isOurs ? ids.inKafka(field, item[field]) : item[field]))
    return JSON.stringify(item['transactionalId'] ?? values)
  }
  const pairs: [unknown, unknown][] = []
  let [left, right] = [[...kafka], [...eastguard]]
  for (const dropped of [0, 1, 3]) {
    const fields = SORT_FIELDS.slice(0, SORT_FIELDS.length - dropped)
    const candidates = new Map<string, number[]>()
    for (const [at, item] of right.entries()) {
      const key = keyOf(item, fields, true)
      candidates.set(key, [...(candidates.get(key) ?? []), at])
    }
    const taken = new Set<number>()
    left = left.filter((item) => {
      const at = candidates.get(keyOf(item, fields, false))?.shift()
      if (at === undefined) return true
      pairs.push([item, right[at]])
      taken.add(at)
      return false
    })
    right = right.filter((_, at) => !taken.has(at))
  }
  for (const item of left) pairs.push([item, undefined])
  for (const item of right) pairs.push([undefined, item])
  return pairs
}

/** Log append times are left out, because the brokers read their clocks at different moments. */
function batchesOf(bytes: Uint8Array): Struct[] {
  const text = (value: Uint8Array | null): string | null => value && fromUtf8(value)
  return batchesIn(bytes).map((batch) => {
    const hasOwnTimes = (attributes(batch) & LOG_APPEND_TIME) === 0
    const records = batchCodec(batch) === 'none' ? readRecords(batch) : []
    return {
      index: baseOffset(batch),
      attributes: attributes(batch),
      count: recordCount(batch),
      maxTimestamp: hasOwnTimes && maxTimestamp(batch),
      [isTransactional(batch) ? 'producerId' : 'chosenProducerId']: producerId(batch),
      producer: `${producerEpoch(batch)} ${baseSequence(batch)}`,
      content: JSON.stringify(
        records.map(({ offset, timestamp, key, value, headers }) => [
          offset,
          hasOwnTimes && !isClockReading(timestamp) && timestamp,
          text(key),
          text(value),
          headers.map((header) => [header.key, text(header.value)]),
        ]),
      ),
    }
  })
}
