// Fencing: determines the end of a segment whose leader failed (docs/internals/replication.md).
//
// The coordinator sends a fence to each replica until it responds with its end and high watermark.
// A response is "sure" unless local damage may have removed entries. The segment ends at the
// greatest sure response, and the replicas that gave it are the holders.
//
// Every sure response covers all acknowledged entries, so one is enough; the greatest discards the
// least. If any replica saw a high watermark above that end, readable entries are missing and no
// end is chosen.
//
// A disk that has lost synced writes in a power cut looks intact after the restart. The response of
// a restarted broker therefore proves an end only together with others: see `proves`.
//
// A damaged replica's response may include unreadable entries, because counting them would delay its
// high watermark. They are counted later, and only if the segment is stuck.
//
// A response is valid only while its sender is alive and has not restarted.

import type { NodeId } from '../../model/ids.ts'
import type { FenceAnswer, Forceable, SegmentTiming } from './types.ts'

interface Answered {
  readonly answer: FenceAnswer
  readonly firstMs: number
}

export interface FencedEnd {
  readonly end: number
  /** Replicas with a sure response of exactly this end, in replica set order. */
  readonly holders: readonly NodeId[]
}

export class Fencing {
  readonly sinceMs: number
  private readonly answers = new Map<NodeId, Answered>()
  private readonly intactCounts = new Map<NodeId, number>()
  private readonly replicas: readonly NodeId[]
  private readonly sent = new Map<NodeId, { firstMs: number; atMs: number; times: number }>()

  constructor(replicas: readonly NodeId[], nowMs: number) {
    this.replicas = replicas
    this.sinceMs = nowMs
  }

  /** Records a response. Returns false if the sender is not a replica. */
  onAnswer(from: NodeId, answer: FenceAnswer, nowMs: number): boolean {
    if (!this.replicas.includes(from)) return false
    const earlier = this.answers.get(from)
    // Only damage lowers a replica's end within a boot, so any other lower one is a reordered response.
    const isLower = earlier?.answer.boot === answer.boot && earlier.answer.end > answer.end
    if (isLower && answer.unsure === undefined) return true
    this.answers.set(from, { answer, firstMs: earlier?.firstMs ?? nowMs })
    return true
  }

  /** Records how many entries a replica can read. It must come from the boot that responded. */
  onIntactCount(from: NodeId, entries: number): void {
    if (this.answers.has(from)) this.intactCounts.set(from, entries)
  }

  /** The unsure replicas whose end may include unreadable entries. */
  uncounted(): readonly NodeId[] {
    return this.replicas.filter(
      (node) => this.answers.get(node)?.answer.unsure !== undefined && !this.intactCounts.has(node),
    )
  }

  has(node: NodeId): boolean {
    return this.answers.has(node)
  }

  /** Discards a response from an earlier boot of the broker. */
  setBoot(node: NodeId, boot: number): void {
    const stored = this.answers.get(node)
    if (stored === undefined || stored.answer.boot >= boot) return
    this.answers.delete(node)
    this.intactCounts.delete(node)
    this.sent.delete(node)
  }

  /** For a replica that could not respond before. It gets the fence at once, and a whole wait. */
  askAgain(node: NodeId): void {
    this.sent.delete(node)
  }

  /** Returns the replicas to send a fence to now. Retries back off but never stop. */
  due(nowMs: number, timing: SegmentTiming): readonly NodeId[] {
    const due: NodeId[] = []
    for (const node of this.replicas) {
      if (this.answers.has(node)) continue
      const sent = this.sent.get(node)
      const pause = sent === undefined ? 0 : Math.min(1000, timing.retryMs * sent.times)
      if (sent !== undefined && nowMs - sent.atMs < pause) continue
      this.sent.set(node, {
        firstMs: sent?.firstMs ?? nowMs,
        atMs: nowMs,
        times: (sent?.times ?? 0) + 1,
      })
      due.push(node)
    }
    return due
  }

  /** Whether all expected replicas responded, or the wait since the first sure one is over. */
  isWaitOver(expected: (node: NodeId) => boolean, nowMs: number, timing: SegmentTiming): boolean {
    const missing = this.replicas.filter((node) => !this.answers.has(node) && expected(node))
    if (missing.length === 0) return true
    const reliable = [...this.answers.values()].filter(
      (answer) => answer.answer.unsure === undefined,
    )
    const first = Math.min(...reliable.map((answer) => answer.firstMs))
    const askedMs = missing.map((node) => this.sent.get(node)?.firstMs ?? this.sinceMs)
    return nowMs - Math.max(first, ...askedMs) >= timing.fenceWaitMs
  }

  /** The greatest sure end among replicas accepted by `counts`; undefined if there is none. */
  end(counts: (node: NodeId) => boolean): FencedEnd | undefined {
    let end = -1
    for (const [node, { answer }] of this.answers) {
      if (answer.unsure === undefined && counts(node)) end = Math.max(end, answer.end)
    }
    if (end < 0) return undefined
    const holders = this.replicas.filter((node) => {
      const answer = this.answers.get(node)?.answer
      return answer?.unsure === undefined && answer?.end === end && counts(node)
    })
    return { end, holders }
  }

  /**
   * Whether the responses show that no acknowledged entry lies at or above `end`, even if as many
   * disks have lost writes as the topic tolerates. It also holds once no further response can come.
   */
  proves(end: number, minInsyncReplicas: number, isRemoved: (node: NodeId) => boolean): boolean {
    const sure = [...this.answers.values()].filter(({ answer }) => answer.unsure === undefined)
    const witnesses = sure.filter(({ answer }) => answer.end <= end)
    if (witnesses.some(({ answer }) => answer.hasRestarted !== true)) return true
    // [I1] tolerates the loss of fewer than `min_insync_replicas` disks, and only of a minority.
    const needed = Math.min(minInsyncReplicas, Math.max(2, Math.ceil(this.replicas.length / 2)))
    return witnesses.length >= needed || this.awaited(end, isRemoved).length === 0
  }

  /** The replicas that may have entries at or above `end`, and may yet return. */
  private awaited(end: number, isRemoved: (node: NodeId) => boolean): readonly NodeId[] {
    return this.replicas.filter((node) => {
      const answer = this.answers.get(node)?.answer
      const mayHaveMore = answer === undefined || (answer.unsure === undefined && answer.end > end)
      return mayHaveMore && !isRemoved(node)
    })
  }

  /** The reported ends, including unsure ones, without the entries that were found unreadable. */
  reportedEnds(counts: (node: NodeId) => boolean): Forceable['answers'] {
    return [...this.answers].flatMap(([node, { answer }]) => {
      const end = Math.min(answer.end, this.intactCounts.get(node) ?? Infinity)
      return counts(node) ? [{ node, end, unsure: answer.unsure }] : []
    })
  }

  hasRestarted(node: NodeId): boolean {
    return this.answers.get(node)?.answer.hasRestarted === true
  }

  /** Describes each replica's response for the log. */
  describeAnswers(): Readonly<Record<string, string>> {
    const descriptions: Record<string, string> = {}
    for (const node of this.replicas) {
      const answer = this.answers.get(node)?.answer
      descriptions[node] = answer === undefined ? 'no answer' : describe(answer)
    }
    return descriptions
  }
}

function describe({ end, unsure, hasRestarted }: FenceAnswer): string {
  if (unsure !== undefined) return `${end} entries, unsure: ${unsure}`
  return hasRestarted ? `${end} entries after a restart` : `${end} entries`
}
