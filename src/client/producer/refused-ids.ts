// A leader refuses a whole batch for the deduplication ids of some of its records. Those records are
// then settled, and the others go into a new batch, which takes the old one's place in its queue.

import { EastGuardError } from '../../base/errors.ts'
import { readRecords } from '../../model/batch/decode.ts'
import {
  CONFLICT,
  conflictError,
  type DuplicateRecord,
  endsWithIdHeader,
  NEW_BATCH,
} from '../../model/batch/deduplication.ts'
import { BatchBuilder } from '../../model/batch/encode.ts'
import { BATCH_HEADER_BYTES } from '../../model/batch/header.ts'
import type { RecordPlace } from '../api.ts'
import { ProducerBatch } from './batch.ts'
import type { Completion } from './pending-send.ts'

/** Whether the error refuses only the records with ids. */
export function refusesIds({ code }: EastGuardError): boolean {
  return code === 'DEDUPLICATION_DISABLED' || code === 'DEDUPLICATION_FULL'
}

/** Returns the batches of the other records. */
export function withoutDuplicates(
  batch: ProducerBatch,
  partition: number,
  duplicates: readonly DuplicateRecord[],
): ProducerBatch[] {
  const { completions } = batch
  const batchStarts = new Set<number>()
  for (const { index, offset } of duplicates) {
    const completion = completions[index] as Completion
    const { timestamp } = completion
    if (offset >= 0) completion.stored({ partition, offset, timestamp, duplicate: true })
    else if (offset === NEW_BATCH) batchStarts.add(index)
    else if (offset === CONFLICT) completion.failed(conflictError())
    else completions[-1 - offset] = withRepeat(completions[-1 - offset] as Completion, completion)
  }
  const indexes = new Set(duplicates.map(({ index }) => index))
  return moveOut(batch, (index) => batchStarts.has(index) || !indexes.has(index), batchStarts)
}

/** Fails the records that have ids. Returns the batch of the others, if there are any. */
export function withoutIds(batch: ProducerBatch, error: EastGuardError): ProducerBatch[] {
  const rest = moveOut(batch, (_, hasId) => !hasId)
  batch.failed(error)
  return rest
}

/** A record whose id the batch repeats, and the repeats, which share its outcome. */
class Repeated implements Completion {
  readonly timestamp: number
  readonly round: Completion['round']
  readonly repeats: Completion[] = []
  private readonly first: Completion

  constructor(first: Completion) {
    this.first = first
    this.timestamp = first.timestamp
    this.round = first.round
  }

  stored(place: RecordPlace): void {
    this.first.stored(place)
    for (const each of this.repeats)
      each.stored({ duplicate: true, ...place, timestamp: each.timestamp })
  }

  failed(error: EastGuardError): void {
    for (const each of [this.first, ...this.repeats]) each.failed(error)
  }
}

function withRepeat(first: Completion, repeat: Completion): Completion {
  const repeated = first instanceof Repeated ? first : new Repeated(first)
  repeated.repeats.push(repeat)
  return repeated
}

function moveOut(
  batch: ProducerBatch,
  isMoved: (index: number, hasId: boolean) => boolean,
  batchStarts?: ReadonlySet<number>,
): ProducerBatch[] {
  const batches: ProducerBatch[] = []
  let rest: ProducerBatch | undefined
  const completions = batch.completions.splice(0)
  for (const [index, record] of readRecords(batch.bytes(undefined)).entries()) {
    const { key, value, headers, timestamp } = record
    const completion = completions[index] as Completion
    const hasId = endsWithIdHeader(headers)
    if (!isMoved(index, hasId)) {
      batch.completions.push(completion)
      continue
    }
    if (rest === undefined || batchStarts?.has(index) === true) {
      rest = emptyCopy(batch, 1 + (batchStarts?.size ?? 0))
      batches.push(rest)
    }
    rest.builder.append(key, value, headers, timestamp)
    rest.completions.push(completion)
    rest.hasIds ||= hasId
  }
  if (rest !== undefined) {
    rest.reservedBytes = batch.reservedBytes
    batch.reservedBytes = 0
  }
  return batches
}

function emptyCopy(batch: ProducerBatch, parts: number): ProducerBatch {
  const builder = new BatchBuilder(
    BATCH_HEADER_BYTES + Math.ceil(batch.builder.recordsSize / parts),
  )
  // With another base, the records' timestamps could take more bytes than the batch has room for.
  builder.baseTimestamp = batch.builder.baseTimestamp
  const copy = new ProducerBatch(builder, 'none', batch.dueMs, batch.deadlineMs)
  copy.order = batch.order
  copy.leastKeyHash = batch.leastKeyHash
  copy.greatestKeyHash = batch.greatestKeyHash
  return copy
}
