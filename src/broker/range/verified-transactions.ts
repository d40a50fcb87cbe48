// The transactions that a leader has verified with their coordinators. A batch or a marker may have
// been delayed for any time, so it is checked against them at the moment when it is appended:
//
//   a batch needs a verified transaction; otherwise it could begin one that no marker ends
//   a marker ends only its own transaction; otherwise it could commit or abort a part of the next
//
// This knowledge is not replicated. A new leader asks the coordinators again.

import { firstDirtyOffset } from '../../core/metadata/compaction.ts'
import type { RangeState } from '../../core/producers/range-state.ts'
import type { Verdict } from '../../core/producers/types.ts'
import { baseSequence, producerEpoch, producerId } from '../../model/batch/header.ts'
import { maySpanGap } from '../../model/segment/lost.ts'
import type { ProduceRequest } from '../common/sinks.ts'
import { checkSequence } from './produce-checks.ts'
import type { RangeReplica } from './range-replica.ts'

/** Answers a marker whose transaction has already ended here. */
const ALREADY_ENDED: Verdict = { baseOffset: -1, pendingEntry: undefined }

export interface Verified {
  readonly serial: number
  /** The producer that may write. Undefined if only the marker is left to append. */
  readonly writer?: { readonly transactionalId: string; readonly epoch: number }
}

/** A question to a coordinator. An answer is outdated if its transaction has ended meanwhile. */
interface Question {
  readonly partition: number
  endedSerial: number
}

export class VerifiedTransactions {
  private readonly replica: RangeReplica
  /** By partition, then by producer id. */
  private readonly verified = new Map<number, Map<number, Verified>>()
  /** By producer id. */
  private readonly questions = new Map<number, Set<Question>>()
  private segment: number

  constructor(replica: RangeReplica) {
    this.replica = replica
    this.segment = replica.open.segment
  }

  /** If a segment was skipped, another broker may have appended markers. */
  onSegmentOpened(): void {
    const before = this.segment
    this.segment = this.replica.open.segment
    if (this.segment <= before + 1) return
    this.verified.clear()
    for (const questions of this.questions.values())
      for (const question of questions) question.endedSerial = Infinity
  }

  find(partition: number, id: number): Verified | undefined {
    return this.verified.get(partition)?.get(id)
  }

  /** Whether the batch belongs to a verified transaction. */
  covers({ partition, batch, transaction }: ProduceRequest): boolean {
    const writer = this.find(partition, producerId(batch))?.writer
    return (
      writer?.epoch === producerEpoch(batch) &&
      writer.transactionalId === transaction?.transactionalId
    )
  }

  /** Records the answer of `ask`, unless it is outdated. */
  async verify(
    partition: number,
    id: number,
    ask: () => Promise<Verified | undefined>,
  ): Promise<Verified | undefined> {
    const question = { partition, endedSerial: -1 }
    const questions = this.questions.get(id) ?? new Set()
    this.questions.set(id, questions.add(question))
    try {
      const answer = await ask()
      const known = Math.max(question.endedSerial, this.find(partition, id)?.serial ?? -1)
      if (answer !== undefined && answer.serial > known) {
        const ofPartition = this.verified.get(partition) ?? new Map<number, Verified>()
        this.verified.set(partition, ofPartition.set(id, answer))
      }
      return answer
    } finally {
      questions.delete(question)
      if (questions.size === 0) this.questions.delete(id)
    }
  }

  check(request: ProduceRequest, state: RangeState): Verdict {
    const { partition, batch, markerSerial } = request
    const id = producerId(batch)
    const section = state.transactionsOf(partition)
    const open = section?.open.get(id)
    if (markerSerial !== undefined) {
      const serial = this.find(partition, id)?.serial
      if (serial === undefined) return open === undefined ? 'accept' : 'CONCURRENT_TRANSACTIONS'
      return markerSerial < serial ? ALREADY_ENDED : 'accept'
    }
    if (!this.covers(request)) return 'CONCURRENT_TRANSACTIONS'
    // The coordinator has lost the earlier transaction, whose records must not join this one.
    if (open !== undefined && open.epoch !== producerEpoch(batch))
      return 'INVALID_TRANSACTION_STATE'
    // The marker of a transaction from before a recovery's gap may have been lost there.
    if (open !== undefined && maySpanGap(open.firstOffset, state.committedOffset(partition)))
      return 'INVALID_TRANSACTION_STATE'
    const { topic, isSystem } = this.replica
    if (open === undefined && section !== undefined) {
      const unsettled = Math.max(
        0,
        (this.verified.get(partition)?.size ?? 0) - section.open.size - 1,
      )
      if (!section.hasRoom(topic.policy.partitions, unsettled, firstDirtyOffset(topic, partition)))
        return 'TRANSACTION_LIMIT'
    }
    if (isSystem && baseSequence(batch) < 0) return 'accept'
    return checkSequence(state, request)
  }

  onMarkerAppended(
    { partition, batch }: Pick<ProduceRequest, 'partition' | 'batch'>,
    serial: number,
  ): void {
    const id = producerId(batch)
    const ofPartition = this.verified.get(partition)
    ofPartition?.delete(id)
    if (ofPartition?.size === 0) this.verified.delete(partition)
    for (const question of this.questions.get(id) ?? []) {
      if (question.partition === partition)
        question.endedSerial = Math.max(question.endedSerial, serial)
    }
  }
}
