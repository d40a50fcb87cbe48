// An attempt at an administrative change that got no answer can still take effect for a while, and
// undo a later change of the same topic, user, group, broker or configuration. Two waits prevent that:
//
// - A client does not send a change that one of its own unanswered attempts could undo.
// - After a broker has stayed silent, a call returns only when the attempt can no longer take
//   effect, as far as its time-out allows. This protects the changes of other clients.

import { EastGuardError } from '../../base/errors.ts'
import { aborted, type Deadline, within } from '../../base/timing.ts'
import { CHANGE_MS_MAX } from '../../model/limits.ts'
import type { Clock } from '../../ports/clock.ts'
import { OPERATION } from '../../wire/native/operations.ts'

const { ALTER_TOPIC, CREATE_TOPIC, DELETE_TOPIC } = OPERATION

/** The fields by which the requests of ORDERED_CHANGES name what they change. */
const TARGET_FIELDS = ['name', 'user', 'group', 'nodeId']

/** The later operations on a topic that a late one can undo. On other targets, any can undo any. */
const UNDOES: ReadonlyMap<number, readonly number[]> = new Map([
  [CREATE_TOPIC, [DELETE_TOPIC]],
  [DELETE_TOPIC, [CREATE_TOPIC]],
  [ALTER_TOPIC, [ALTER_TOPIC, CREATE_TOPIC]],
])

export interface Change {
  readonly operation: number
  readonly target: string
  /** A change with the same operation and content is a repetition, which needs no order. */
  readonly content: string
}

export function changeOf(operation: number, request: unknown): Change {
  return {
    operation,
    target: JSON.stringify(request, TARGET_FIELDS),
    content: JSON.stringify(request),
  }
}

export class UnansweredChanges {
  private readonly clock: Clock
  /** Until when each change can take effect. */
  private readonly pending = new Map<Change, number>()
  private allUntilMs = 0
  /** Until then, an attempt at a broker that stayed silent can still take effect. */
  private silentUntilMs = 0
  private readonly waiting = new Set<() => void>()
  private closed = false

  constructor(clock: Clock) {
    this.clock = clock
  }

  add(change: Change, sentMs: number, wasSilent: boolean): void {
    const untilMs = sentMs + CHANGE_MS_MAX
    this.pending.set(change, untilMs)
    this.allUntilMs = Math.max(this.allUntilMs, untilMs)
    if (wasSilent) this.silentUntilMs = Math.max(this.silentUntilMs, untilMs)
  }

  /** Resolves when `change` may be sent. Rejects with TIMEOUT or ABORTED if the call ends before that. */
  async awaitTurn(what: string, change: Change, { atMs, signal }: Deadline): Promise<void> {
    const nowMs = this.clock.monotonic()
    let turnMs = -Infinity
    for (const [earlier, untilMs] of this.pending) {
      if (untilMs <= nowMs) this.pending.delete(earlier)
      else if (canUndo(earlier, change)) turnMs = Math.max(turnMs, untilMs)
    }
    await this.waitUntil(Math.min(turnMs, atMs), signal)
    if (signal?.aborted === true) throw aborted(signal, what)
    if (turnMs < atMs || this.closed) return
    const seconds = Math.max(1, Math.ceil((turnMs - atMs) / 1000))
    throw new EastGuardError(
      'TIMEOUT',
      `${what} timed out, because an earlier change by this client got no answer and could undo it for another ${seconds} s; nothing was changed`,
      { hint: 'repeat the call, or give it a longer timeoutMs' },
    )
  }

  /** Resolves once no attempt can take effect, or on an abort or close. */
  allSettled(signal: AbortSignal | undefined): Promise<void> {
    return this.waitUntil(this.allUntilMs, signal)
  }

  /** Like `allSettled`, but only for the attempts at silent brokers, and until `limitMs` at most. */
  silentSettled(signal: AbortSignal | undefined, limitMs: number): Promise<void> {
    return this.waitUntil(Math.min(this.silentUntilMs, limitMs), signal)
  }

  close(): void {
    this.closed = true
    for (const end of this.waiting) end()
  }

  private async waitUntil(atMs: number, signal: AbortSignal | undefined): Promise<void> {
    if (atMs <= this.clock.monotonic() || this.closed) return
    let end!: () => void
    const closed = new Promise<void>((resolve) => {
      end = resolve
    })
    this.waiting.add(end)
    await within(this.clock, { atMs, signal }, 'a pause', closed).catch(() => {})
    this.waiting.delete(end)
  }
}

function canUndo(earlier: Change, later: Change): boolean {
  if (earlier.target !== later.target) return false
  if (earlier.operation === later.operation && earlier.content === later.content) return false
  return UNDOES.get(earlier.operation)?.includes(later.operation) ?? true
}
