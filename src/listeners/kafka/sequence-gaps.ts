// Keeps a producer's batches in order although an unknown producer may start at any sequence.
//
// If a producer's first batch fails with a retriable error, the second one, already in flight,
// would be accepted as the first, and the retry of the first would then be rejected. A connection
// therefore remembers the failed sequence, and lets the producer start only with that one.

import { baseSequence, producerEpoch, producerId } from '../../model/batch/header.ts'
import { SEQUENCE_GAP_TTL_MS } from './timings.ts'

interface Gap {
  readonly sequence: number
  readonly expiresAt: number
}

export interface SequencedBatch {
  readonly topic: string
  readonly partition: number
  readonly batch: Uint8Array
}

export class SequenceGaps {
  /** Oldest first. */
  private readonly gaps = new Map<string, Gap>()

  get size(): number {
    return this.gaps.size
  }

  /** Whether a batch of the same producer and partition has failed, and none was stored since. */
  has(sent: SequencedBatch): boolean {
    return this.gaps.size > 0 && this.gaps.has(keyOf(sent))
  }

  /** Whether an earlier batch of the same producer and partition awaits its retry. */
  isAfterGap(sent: SequencedBatch, nowMs: number): boolean {
    const gap = this.gaps.size === 0 ? undefined : this.gaps.get(keyOf(sent))
    if (gap === undefined || gap.expiresAt <= nowMs) return false
    // Sequences wrap at 2^31.
    return (baseSequence(sent.batch) - gap.sequence) << 1 > 0
  }

  onRetriableError(sent: SequencedBatch, nowMs: number): void {
    if (producerId(sent.batch) < 0 || this.isAfterGap(sent, nowMs)) return
    for (const [key, { expiresAt }] of this.gaps) {
      if (expiresAt > nowMs) break
      this.gaps.delete(key)
    }
    this.gaps.delete(keyOf(sent))
    this.gaps.set(keyOf(sent), {
      sequence: baseSequence(sent.batch),
      expiresAt: nowMs + SEQUENCE_GAP_TTL_MS,
    })
  }

  /** The partition now knows the producer and checks its sequences itself. */
  onStored(sent: SequencedBatch): void {
    if (this.gaps.size > 0) this.gaps.delete(keyOf(sent))
  }
}

function keyOf({ topic, partition, batch }: SequencedBatch): string {
  return `${producerId(batch)} ${producerEpoch(batch)} ${partition} ${topic}`
}
