// Writes fired records to their target as pipeline batches. A record's position is the offset of the
// command that fired it, and its place among that command's records. Each partition accepts only
// later positions than it has, so a delivery may be repeated at any time, by any broker.

import { utf8 } from '../../base/bytes.ts'
import { appendTo } from '../../base/collections/maps.ts'
import { forEachConcurrently } from '../../base/concurrently.ts'
import { hasCode } from '../../base/has-code.ts'
import { allocTransient } from '../../base/slab.ts'
import { nextTurn } from '../../base/timing.ts'
import { mix } from '../../core/producers/producer-table.ts'
import type { Firing } from '../../core/schedules/schedule-index.ts'
import type { StoredRecord } from '../../model/batch/decode.ts'
import {
  BatchBuilder,
  NOT_IDEMPOTENT,
  type RecordHeaderBytes,
  recordBytesMax,
} from '../../model/batch/encode.ts'
import {
  encodeSpan,
  PIPELINE_EPOCH,
  SOURCE_HEADER,
  type SourcePosition,
} from '../../model/group/source-span.ts'
import { deliverySource } from '../../model/schedule/commands.ts'
import { DELIVERED_HEADER, isScheduleHeader, requestOf } from '../../model/schedule/headers.ts'
import { partitionOf } from '../../model/topic/partitioner.ts'
import type { Router } from '../forwarding/router.ts'
import type { TopicRuntime } from '../range/topic-runtime.ts'
import type { Uses } from '../rpc/service-parts.ts'
import { appendOwn } from './appends.ts'
import { type LogReplica, withHeaders } from './log-replica.ts'

const PARTITIONS_AT_ONCE = 64
const BATCH_BYTES = 64 * 1024
/** The batch's header, and the header with its positions. */
const BATCH_OVERHEAD_BYTES = 200
/** Consecutive records without a key share a partition, and so a batch. */
const KEYLESS_RUN = 64

const DUE_KEY = utf8(DELIVERED_HEADER.dueMs)
const ID_KEY = utf8(DELIVERED_HEADER.scheduleId)
const SOURCE_KEY = utf8(SOURCE_HEADER)
const REPLACED_HEADERS = new Set<string>([SOURCE_HEADER, ...Object.values(DELIVERED_HEADER)])

export interface DeliveryDeps extends Uses<'ports' | 'metadata'> {
  readonly router: Router
}

interface Body {
  readonly key: Uint8Array | null
  readonly value: Uint8Array | null
  readonly headers: readonly RecordHeaderBytes[]
  readonly partition: number | undefined
  /** Undefined for a recurring schedule. */
  readonly dueMs: number | undefined
  readonly bytes: number
}

interface Outgoing extends SourcePosition {
  readonly body: Body
  readonly dueMs: number
}

/** Resolves with the number of records once the target has all of them. */
export async function deliver(
  deps: DeliveryDeps,
  log: LogReplica,
  target: TopicRuntime,
  firings: readonly Firing[],
): Promise<number> {
  const bodies = new Map<number, Body>()
  await log.reader.fetch(
    firings.flatMap(({ offsets }) => offsets),
    (record, reader) => bodies.set(record.offset, bodyOf(withHeaders(record, reader))),
  )
  const existing = await partitionCount(deps, target, firings, bodies)
  const byPartition = new Map<number, Outgoing[]>()
  let count = 0
  for (const { offset, offsets, partitions, dueMs } of firings) {
    for (const [index, at] of offsets.entries()) {
      const body = bodies.get(at)
      if (body === undefined) continue
      const partition =
        body.partition ??
        (body.key === null
          ? (mix(Math.floor(index / KEYLESS_RUN), offset) >>> 0) % partitions
          : partitionOf(body.key, partitions))
      const outgoing = { offset, index, body, dueMs: body.dueMs ?? dueMs }
      appendTo(byPartition, partition % existing, outgoing)
      count++
    }
    if (offsets.length > KEYLESS_RUN) await nextTurn(deps.ports.clock)
  }
  const source = deliverySource(log.runtime.topic.topicId)
  await forEachConcurrently([...byPartition], PARTITIONS_AT_ONCE, async ([partition, records]) => {
    const ref = { runtime: target, partition }
    const send = async (part: readonly Outgoing[]): Promise<void> => {
      try {
        await appendOwn(deps.router, ref, batchOf(source, part, deps.ports.clock.wall()))
      } catch (error) {
        if (!hasCode(error, 'PARTIAL_DUPLICATE') || part.length === 1) throw error
        await send(part.slice(0, part.length >> 1))
        await send(part.slice(part.length >> 1))
      }
    }
    const bytesMax = Math.min(BATCH_BYTES, target.topic.policy.maxMessageBytes)
    for (const part of inParts(records, bytesMax - BATCH_OVERHEAD_BYTES)) await send(part)
  })
  return count
}

/** An inconsistent backup can have a log from after partitions were added to its target. */
async function partitionCount(
  { metadata }: DeliveryDeps,
  { topic: { topicId, policy } }: TopicRuntime,
  firings: readonly Firing[],
  bodies: ReadonlyMap<number, Body>,
): Promise<number> {
  const exists =
    firings.every(({ partitions }) => partitions <= policy.partitions) &&
    [...bodies.values()].every(({ partition = 0 }) => partition < policy.partitions)
  if (exists) return policy.partitions
  return (await metadata.readBarrier({ topicId }))?.policy.partitions ?? Infinity
}

/** The fields are copied, so that they do not keep the whole read alive. */
function bodyOf(record: StoredRecord): Body {
  const request = requestOf(record)
  const headers: RecordHeaderBytes[] = ownHeaders(record).map(({ key, value }) => ({
    key: utf8(key),
    value: copy(value),
  }))
  if (request.id !== undefined) headers.push({ key: ID_KEY, value: utf8(request.id) })
  const [key, value] = [copy(record.key), copy(record.value)]
  return {
    key,
    value,
    headers,
    partition: request.kind === 'cancel' ? undefined : request.partition,
    dueMs: request.kind === 'once' ? request.dueMs : undefined,
    bytes: recordBytesMax(key, value, headers) + 2 * DUE_KEY.length,
  }
}

/** The headers that the record keeps when it is delivered. */
export function ownHeaders({ headers }: StoredRecord): StoredRecord['headers'] {
  return headers.filter(({ key }) => !isScheduleHeader(key) && !REPLACED_HEADERS.has(key))
}

export function copy(bytes: Uint8Array | null): Uint8Array | null {
  if (bytes === null) return null
  const copied = allocTransient(bytes.length)
  copied.set(bytes)
  return copied
}

function* inParts(records: readonly Outgoing[], bytesMax: number): Generator<readonly Outgoing[]> {
  let [from, bytes] = [0, 0]
  for (const [at, { body }] of records.entries()) {
    if (at > from && bytes + body.bytes > bytesMax) {
      yield records.slice(from, at)
      from = at
      bytes = 0
    }
    bytes += body.bytes
  }
  yield records.slice(from)
}

function batchOf(source: string, records: readonly Outgoing[], nowMs: number): Uint8Array {
  const [first, last] = [records[0] as Outgoing, records.at(-1) as Outgoing]
  const capacity = records.reduce((sum, { body }) => sum + body.bytes, BATCH_OVERHEAD_BYTES)
  const builder = new BatchBuilder(capacity, allocTransient)
  for (const record of records) {
    const { key, value, headers: own } = record.body
    const headers = [...own, { key: DUE_KEY, value: utf8(String(record.dueMs)) }]
    if (record === first)
      headers.push({ key: SOURCE_KEY, value: encodeSpan({ source, first, last }) })
    builder.append(key, value, headers, nowMs)
  }
  return builder.finish({ ...NOT_IDEMPOTENT, producerEpoch: PIPELINE_EPOCH })
}
