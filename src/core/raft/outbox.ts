// Buffers a Raft member's effects until the driver takes them.

import type { Entry, HardState, Message } from '../../model/cluster/raft.ts'
import type { RaftLog } from './log.ts'
import type { Effects, ReadAnswer } from './types.ts'

export class RaftOutbox {
  private messages: Message[] = []
  private messagesAfterSync: Message[] = []
  private hardStateChanged = false
  private unpersistedFrom: number | undefined
  private truncatedFrom: number | undefined
  private newSnapshot = false
  private installed = false
  private reads: ReadAnswer[] = []

  get isEmpty(): boolean {
    return (
      this.messages.length === 0 &&
      this.messagesAfterSync.length === 0 &&
      this.unpersistedFrom === undefined &&
      !this.hardStateChanged &&
      !this.newSnapshot &&
      this.truncatedFrom === undefined &&
      this.reads.length === 0
    )
  }

  send(message: Message): void {
    this.messages.push(message)
  }

  sendAfterSync(message: Message): void {
    this.messagesAfterSync.push(message)
  }

  answerRead(answer: ReadAnswer): void {
    this.reads.push(answer)
  }

  changeHardState(): void {
    this.hardStateChanged = true
  }

  /** Marks the entry at `index` as needing to be persisted. */
  append(index: number): void {
    this.unpersistedFrom = Math.min(this.unpersistedFrom ?? index, index)
  }

  /** Records that the log was truncated from `index` on. */
  truncate(index: number): void {
    this.truncatedFrom = Math.min(this.truncatedFrom ?? index, index)
    if (this.unpersistedFrom !== undefined && this.unpersistedFrom >= index) {
      this.unpersistedFrom = undefined
    }
  }

  compact(): void {
    this.newSnapshot = true
  }

  /** Records that a snapshot at `index` replaced the whole log. */
  install(index: number): void {
    this.newSnapshot = true
    this.installed = true
    this.truncatedFrom = index + 1
    this.unpersistedFrom = undefined
  }

  take(log: RaftLog, hardState: HardState, committed: readonly Entry[]): Effects {
    const { lastIndex, lastTerm } = log
    const from = this.unpersistedFrom
    // After a term or vote change, all messages wait until the hard state is durable.
    const [now, later] = this.hardStateChanged
      ? [[], [...this.messages, ...this.messagesAfterSync]]
      : [this.messages, this.messagesAfterSync]
    const effects: Effects = {
      messages: now,
      hardState: this.hardStateChanged ? hardState : undefined,
      snapshot: this.newSnapshot ? log.snapshot : undefined,
      installed: this.installed,
      truncatedFrom: this.truncatedFrom,
      entries: from === undefined ? [] : log.slice(from, lastIndex, Number.POSITIVE_INFINITY),
      messagesAfterSync: later,
      committed,
      reads: this.reads,
      mark: { index: lastIndex, term: lastTerm },
    }
    this.messages = []
    this.messagesAfterSync = []
    this.hardStateChanged = false
    this.unpersistedFrom = undefined
    this.truncatedFrom = undefined
    this.newSnapshot = false
    this.installed = false
    this.reads = []
    return effects
  }
}
