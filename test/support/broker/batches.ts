// Writes and reads batches on one simulated broker, without a client that would retry or redirect.

import assert from 'node:assert/strict'
import { EastGuardError } from '../../../src/base/errors.ts'
import { prng } from '../../../src/base/prng.ts'
import { requestContext } from '../../../src/broker/api.ts'
import type { Topic } from '../../../src/core/metadata/types.ts'
import { BatchBuilder, NOT_IDEMPOTENT } from '../../../src/model/batch/encode.ts'
import { BATCH_HEADER_BYTES } from '../../../src/model/batch/header.ts'
import type { TopicId } from '../../../src/model/ids.ts'
import type { Machine } from '../../../src/sim/machine.ts'
import { produceRequest } from './produce-request.ts'

export async function makeTopic(
  { internals: broker }: Machine,
  name: string,
  policy: Partial<Topic['policy']>,
): Promise<TopicId> {
  const request = { name, policy, creationToken: '', ifNotExists: false }
  const { topic } = await broker.api.topics.create(requestContext(), request)
  return topic.topicId
}

/** A valid batch of about `bytes` bytes, without a producer id. */
export function plainBatch(
  bytes: number,
  records: number,
  timestamp: number,
  fill: number,
): Uint8Array {
  const recordOverhead = 7
  const valueBytes = Math.floor((bytes - BATCH_HEADER_BYTES) / records) - recordOverhead
  const value = new Uint8Array(valueBytes).fill(fill)
  const builder = new BatchBuilder()
  for (let i = 0; i < records; i++) builder.append(null, value, [], timestamp)
  return builder.finish(NOT_IDEMPOTENT)
}

/** Resolves with the batch's offset when it is acknowledged. */
export function produce(
  { internals: broker }: Machine,
  topicId: TopicId,
  partition: number,
  batch: Uint8Array,
): Promise<number> {
  return new Promise((resolve, reject) => {
    const sink = {
      produced: (_slot: number, offset: number) => resolve(offset),
      refused: (_slot: number, code: EastGuardError['code'], message: string) =>
        reject(new EastGuardError(code, message)),
    }
    broker.partitions.produce(produceRequest(topicId, partition, batch, sink))
    broker.api.records.commit()
  })
}

/** A batch as it lies in the log, at its offset. */
export interface ReadBatch {
  readonly offset: number
  readonly records: number
  readonly hex: string
}

export interface ReadPartition {
  readonly batches: readonly ReadBatch[]
  /** Why reading ended before the high watermark. */
  readonly error: EastGuardError | undefined
  readonly end: number
}

/** Everything in [offset, until), as far as it can be read. Other errors than an EastGuardError are thrown. */
export async function readAll(
  { internals: broker }: Machine,
  topicId: TopicId,
  partition: number,
  offset: number = 0,
  until: number = Number.POSITIVE_INFINITY,
): Promise<ReadPartition> {
  const batches: ReadBatch[] = []
  let end = -1
  try {
    const cursor = broker.partitions.cursor(topicId, partition, offset)
    if (cursor instanceof EastGuardError) throw cursor
    end = await cursor.highWatermark()
    for (;;) {
      if (cursor.offset >= until) return { batches, error: undefined, end }
      const entries = await cursor.next(1 << 20)
      if (entries.length === 0) return { batches, error: undefined, end }
      cursor.advance(entries)
      for (const { baseOffset, recordCount, batch } of entries) {
        const hex = Buffer.from(batch).toString('hex')
        batches.push({ offset: baseOffset, records: recordCount, hex })
      }
    }
  } catch (error) {
    if (!(error instanceof EastGuardError)) throw error
    return { batches, error, end }
  }
}

/** What a topic holds, read while all was well. */
export interface Expected {
  readonly topicId: TopicId
  readonly name: string
  /** By partition: all batches, and where the next one goes. */
  readonly batches: readonly (readonly ReadBatch[])[]
  readonly ends: readonly number[]
}

export async function fill(
  machine: Machine,
  topicId: TopicId,
  partitions: number,
  batches: number,
): Promise<void> {
  const chance = prng(batches)
  for (let i = 0; i < batches; i++) {
    const batch = plainBatch(90 + chance.below(60), 1 + (i % 3), 1000 + i, i + 1)
    await produce(machine, topicId, chance.below(partitions), batch)
  }
}

export async function expectedOf(
  machine: Machine,
  name: string,
  topicId: TopicId,
  partitions: number,
): Promise<Expected> {
  const batches: (readonly ReadBatch[])[] = []
  const ends: number[] = []
  for (let p = 0; p < partitions; p++) {
    const read = await readAll(machine, topicId, p)
    assert.equal(read.error, undefined)
    assert.ok(read.batches.length > 0)
    batches.push(read.batches)
    ends.push(read.end)
  }
  return { topicId, name, batches, ends }
}
