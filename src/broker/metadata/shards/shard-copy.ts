// This broker's copy of one shard: a full state machine, or a partial view.
//
//   full ──no longer a member──> view ──Raft has reached the view's index──> full
//
// While there is a view, the state machine is empty, or it catches up without telling the listener.

import type { RaftLog } from '../../../core/raft/log.ts'
import type { Effects } from '../../../core/raft/types.ts'
import {
  type Affected,
  type AppliedShard,
  differing,
  ShardStateMachine,
  type StateMachineListener,
} from './shard-state-machine.ts'
import { PartialView } from './views/partial-view.ts'

export interface ShardCopyListener extends StateMachineListener {
  /** The full copy is in use again. */
  onViewReplaced(view: PartialView): void
}

export class ShardCopy {
  /** Incomplete or stale while there is a view. */
  readonly full: ShardStateMachine
  view: PartialView | undefined
  /** When Raft last delivered entries or a snapshot. */
  replicatedMs: number = Number.NEGATIVE_INFINITY
  private readonly listener: ShardCopyListener

  constructor(shard: number, listener: ShardCopyListener) {
    this.listener = listener
    const active = (): ShardCopyListener | undefined => (this.view ? undefined : listener)
    this.full = new ShardStateMachine(shard, {
      changed: (copy, topics) => active()?.changed(copy, topics),
      applied: (copy, id, result) => active()?.applied(copy, id, result),
      advanced: (copy, jumped) => active()?.advanced(copy, jumped),
      onEntry: (entry, topicId, before) => active()?.onEntry?.(entry, topicId, before),
    })
  }

  /** The copy that lookups, proposals, read barriers and leases use. */
  get current(): AppliedShard {
    return this.view ?? this.full
  }

  /** Replaces the full copy with a view of all its topics that also covers `hashes`. */
  startView(hashes: Iterable<number>): PartialView {
    this.view = new PartialView(this.full, hashes, this.listener)
    this.full.clear()
    return this.view
  }

  /** Applies what Raft has committed. Throws DAMAGED. */
  applyCommitted({ installed, snapshot, committed }: Effects, log: RaftLog, now: number): Affected {
    const { full, view } = this
    if (installed || committed.length > 0) this.replicatedMs = now
    if (installed && snapshot !== undefined) full.install(snapshot)
    if (view === undefined) return full.apply(committed)
    const [first] = committed
    if (first === undefined && !installed) return []
    if (first !== undefined) this.rebuild(log, first.index - 1)
    full.apply(committed.filter(({ index }) => index <= view.appliedIndex))
    if (full.appliedIndex < view.appliedIndex) return 'all'
    this.replaceView(view)
    full.apply(committed)
    return 'all'
  }

  /** Applies the entries again that Raft had delivered before the state machine was cleared. */
  private rebuild(log: RaftLog, upTo: number): void {
    const { full } = this
    if (full.appliedIndex >= upTo) return
    if (log.snapshot !== undefined) full.install(log.snapshot)
    full.members ??= log.membersAt(full.appliedIndex)
    full.apply(log.slice(full.appliedIndex + 1, upTo, Number.POSITIVE_INFINITY))
  }

  private replaceView(view: PartialView): void {
    const { full, listener } = this
    this.view = undefined
    listener.onViewReplaced(view)
    const changed = differing(view.topics, full.topics)
    if (changed.length > 0) listener.changed(full, changed)
    if (full.appliedIndex > view.appliedIndex) listener.advanced(full, true)
  }
}
