// Answers idempotent batches that are not appended (docs/internals/replication.md). Rejected
// batches and duplicates of committed entries are answered at once. A duplicate of an uncommitted
// entry waits for that entry's outcome.

import { unreachable } from '../../base/assert.ts'
import { ERRORS } from '../../base/errors.ts'
import type { Duplicate, Verdict } from '../../core/producers/types.ts'
import type { ProduceSink } from '../common/sinks.ts'

const BATCH_CONFLICT =
  'the batch is not stored, because one of its records has the deduplication id and key of an earlier record, but another value; from release 0.5.0, the SDK fails only that record'

interface Retry {
  readonly entryNumber: number
  readonly verdict: Duplicate
  readonly sink: ProduceSink
  readonly slot: number
}

export class DuplicateBatchWaiters {
  private waiting: Retry[] = []

  answer(
    verdict: Exclude<Verdict, 'accept' | 'DEDUPLICATION_FULL'>,
    logTimeMs: number,
    sink: ProduceSink,
    slot: number,
  ): void {
    if (typeof verdict !== 'string') {
      const { pendingEntry } = verdict
      if (pendingEntry === undefined) answerDuplicate(verdict, logTimeMs, sink, slot)
      else this.waiting.push({ entryNumber: pendingEntry, verdict, sink, slot })
      return
    }
    switch (verdict) {
      case 'DUPLICATE_SEQUENCE':
        sink.refused(
          slot,
          verdict,
          "the batch is a duplicate older than the producer's last five batches",
        )
        return
      case 'OUT_OF_ORDER_SEQUENCE':
        sink.refused(slot, verdict, "the sequence number does not follow the producer's last batch")
        return
      case 'UNKNOWN_PRODUCER_ID':
        sink.refused(slot, verdict, 'the producer id expired because it was idle for too long')
        return
      case 'PRODUCER_FENCED':
        sink.refused(slot, verdict, 'the producer was fenced by a newer epoch')
        return
      case 'CORRUPT_BATCH':
        sink.refused(slot, verdict, 'the pipeline batch has no valid source position')
        return
      case 'INVALID_TRANSACTION_STATE':
        sink.refused(slot, verdict, 'the producer has another open transaction in this partition')
        return
      case 'TRANSACTION_LIMIT':
        sink.refused(slot, verdict, 'the partition has too many open or aborted transactions')
        return
      case 'CONCURRENT_TRANSACTIONS':
      case 'DEDUPLICATION_DISABLED':
      case 'PARTIAL_DUPLICATE':
      case 'TOO_MANY_SOURCES':
        sink.refused(slot, verdict, ERRORS[verdict].meaning)
        return
      default:
        unreachable(verdict)
    }
  }

  /** Answers the duplicates of entries below `end`, which are now committed. */
  onCommitted(end: number, logTimeMs: number): void {
    if (this.waiting.length === 0) return
    const { waiting } = this
    this.waiting = waiting.filter((retry) => retry.entryNumber >= end)
    for (const { entryNumber, verdict, sink, slot } of waiting) {
      if (entryNumber < end) answerDuplicate(verdict, logTimeMs, sink, slot)
    }
  }

  clear(fail: (sink: ProduceSink, slot: number) => void): void {
    const { waiting } = this
    this.waiting = []
    for (const { sink, slot } of waiting) fail(sink, slot)
  }
}

function answerDuplicate(
  { baseOffset, duplicates, isConflict }: Duplicate,
  logTimeMs: number,
  sink: ProduceSink,
  slot: number,
): void {
  if (isConflict) sink.refused(slot, 'DEDUPLICATION_CONFLICT', BATCH_CONFLICT)
  else if (duplicates === undefined) sink.produced(slot, baseOffset, logTimeMs)
  else sink.refused(slot, 'DUPLICATE_IDS', ERRORS.DUPLICATE_IDS.meaning, undefined, duplicates)
}
