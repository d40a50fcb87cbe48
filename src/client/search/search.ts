// Implements Client.search with consumers that stop at the end.

import { Buffer } from 'node:buffer'
import * as z from 'zod'
import { deadlineIn } from '../../base/timing.ts'
import { type Selector, selectorOf } from '../../model/search/filter.ts'
import type { Spans } from '../../model/search/match-index.ts'
import { oldestFirst } from '../../model/search/place.ts'
import { inTimeOrder } from '../../model/search/time-order.ts'
import { MIB } from '../../model/topic/policy.ts'
import type { Bytes, Consumer, ConsumerOptions, ConsumerRecord } from '../api.ts'
import {
  type ConsumerSettings,
  consumerSettings,
  TRANSACTION_READ_OPTIONS,
} from '../consumer/settings.ts'
import type { Cluster } from '../network/cluster.ts'
import {
  type AnyDeserializers,
  type AnyRecord,
  DESERIALIZER_OPTIONS,
  deserializeRecord,
  hasDeserializer,
  SERIALIZER_OPTIONS,
  serializerError,
} from '../record-conversion.ts'
import type { AsyncSerializer } from '../serialization.ts'
import { invalidArgument, timeArgument } from '../validation/arguments.ts'
import { callback, checkOptions, whole } from '../validation/options.ts'
import type { Search, SearchOptions } from './api.ts'

/** For the matches that wait to be sorted. A search that has more reads them twice. */
const KEPT_BYTES: number = 64 * MIB
const RECORD_OVERHEAD_BYTES = 400
const BATCH_RECORDS = 1000

/** Each is checked by the consumer, or below. */
const UNCHECKED = [
  'topic',
  'partitions',
  'onUnreadable',
  'unavailableTimeoutMs',
  'signal',
  ...TRANSACTION_READ_OPTIONS,
  'key',
  'start',
  'end',
] as const

const OPTIONS = z.object({
  ...(Object.fromEntries(UNCHECKED.map((name) => [name, z.unknown().optional()])) as Record<
    (typeof UNCHECKED)[number],
    z.ZodOptional<z.ZodUnknown>
  >),
  ...DESERIALIZER_OPTIONS,
  keySerializer: SERIALIZER_OPTIONS.keySerializer,
  limit: whole(1, Number.MAX_SAFE_INTEGER).optional(),
  onProgress: callback<SearchOptions['onProgress']>().optional(),
})

export class TopicSearch implements Search<unknown, unknown> {
  private readonly open: (settings: ConsumerSettings) => Consumer
  private readonly cluster: Cluster
  private readonly reading: ConsumerSettings
  private readonly selector: () => Promise<Selector>
  private readonly limit: number | undefined
  private readonly onProgress: SearchOptions['onProgress']
  private readonly deserializers: AnyDeserializers

  /** Throws INVALID_ARGUMENT. */
  constructor(cluster: Cluster, open: (settings: ConsumerSettings) => Consumer, options: unknown) {
    const {
      key,
      start,
      end,
      limit,
      onProgress,
      keySerializer,
      keyDeserializer,
      valueDeserializer,
      ...reading
    } = checkOptions('a search', OPTIONS, options)
    const startMs = timeIn('start', start)
    const span = { start: startMs, end: timeIn('end', end) }
    const isSerialized = keySerializer !== undefined && key !== undefined
    const selects = selectorOf({ ...span, key: isSerialized ? undefined : keyIn(key) })
    this.selector = async () =>
      isSerialized ? selectorOf({ ...span, key: await serialized(key, keySerializer) }) : selects
    this.reading = consumerSettings({
      ...(reading as ConsumerOptions),
      from: startMs === undefined ? 'earliest' : { timestampMs: startMs },
      stopAtEnd: true,
      // Retention may remove records during a long search.
      onOffsetOutOfRange: 'earliest',
    })
    this.cluster = cluster
    this.open = open
    this.limit = limit
    this.onProgress = onProgress
    this.deserializers = { keyDeserializer, valueDeserializer } as AnyDeserializers
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<AnyRecord> {
    for await (const records of this.sorted())
      for (const record of records) yield deserializeRecord(record, this.deserializers)
  }

  async *batches(): AsyncGenerator<readonly AnyRecord[]> {
    const { deserializers } = this
    for await (const records of this.sorted()) {
      yield hasDeserializer(deserializers)
        ? await Promise.all(
            records.map(async (each) => await deserializeRecord(each, deserializers)),
          )
        : records
    }
  }

  private async *sorted(): AsyncGenerator<readonly ConsumerRecord[]> {
    const selects = await this.selector()
    const { cluster, reading } = this
    const deadline = deadlineIn(
      cluster.ports.clock,
      cluster.settings.requestTimeoutMs,
      reading.signal,
    )
    // The offsets of one round must not be applied to a topic that was created again.
    const { topicId } = (await cluster.freshRoute(reading.topic, deadline)).view
    const progress = { scanned: 0 }
    const source = {
      read: (spans: Spans | undefined) =>
        this.read({ ...reading, topicId, ...(spans && withinSpans(spans)) }, selects, progress),
      sizeOf,
      detach,
    }
    const order = { compare: oldestFirst, bytesMax: KEPT_BYTES, limit: this.limit }
    for await (const { records, matched } of inTimeOrder(source, order)) {
      this.onProgress?.({ scanned: progress.scanned, matched })
      for (let at = 0; at < records.length; at += BATCH_RECORDS)
        yield records.slice(at, at + BATCH_RECORDS)
    }
  }

  private async *read(
    settings: ConsumerSettings,
    selects: Selector,
    progress: { scanned: number },
  ): AsyncGenerator<readonly ConsumerRecord[]> {
    await using consumer = this.open(settings)
    for await (const { records } of consumer.batches()) {
      if (settings.endOffsets === undefined) progress.scanned += records.length
      yield records.filter(selects)
    }
  }
}

function timeIn(name: string, value: unknown): number | undefined {
  if (typeof value === 'string')
    throw invalidArgument(name, value, 'a Date, or milliseconds since 1970, are needed')
  return value === undefined ? undefined : timeArgument(name, value, Number.MAX_SAFE_INTEGER)
}

function keyIn(key: unknown): Uint8Array | undefined {
  if (typeof key === 'string') return Buffer.from(key)
  if (key === undefined || key instanceof Uint8Array) return key
  throw invalidArgument('key', key, 'a string or a Uint8Array is needed')
}

async function serialized(
  key: unknown,
  serializer: AsyncSerializer<unknown>,
): Promise<Uint8Array | undefined> {
  try {
    // Without a result, the search would match every key.
    return keyIn((await serializer.serialize(key)) ?? null)
  } catch (cause) {
    throw serializerError(cause)
  }
}

function withinSpans(spans: Spans): Partial<ConsumerSettings> {
  const all = [...spans]
  return {
    partitions: [...spans.keys()],
    from: { offsets: Object.fromEntries(all.map(([partition, { from }]) => [partition, from])) },
    endOffsets: Object.fromEntries(all.map(([partition, { to }]) => [partition, to])),
  }
}

function sizeOf({ key, value, headers }: ConsumerRecord): number {
  let size = RECORD_OVERHEAD_BYTES + (key?.length ?? 0) + (value?.length ?? 0)
  for (const header of headers)
    size += RECORD_OVERHEAD_BYTES / 2 + header.key.length + (header.value?.length ?? 0)
  return size
}

function detach({
  topic,
  partition,
  offset,
  timestamp,
  key,
  value,
  headers,
}: ConsumerRecord): ConsumerRecord {
  return {
    topic,
    partition,
    offset,
    timestamp,
    key: copyOf(key),
    value: copyOf(value),
    headers: headers.map((header) => ({ key: header.key, value: copyOf(header.value) })),
  }
}

function copyOf(bytes: Bytes | null): Bytes | null {
  return bytes && Buffer.from(bytes)
}
