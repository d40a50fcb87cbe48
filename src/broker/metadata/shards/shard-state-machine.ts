// The applied metadata of one shard. Entries come from Raft on members and from a feed elsewhere.
// Both deliver the same committed log, so either may advance the state.

import { Truncated } from '../../../base/cursor.ts'
import { EastGuardError } from '../../../base/errors.ts'
import { decodeCommand } from '../../../core/metadata/command-codec.ts'
import type { Command, Result } from '../../../core/metadata/commands.ts'
import { apply, emptyState } from '../../../core/metadata/machine.ts'
import { decodeSnapshot } from '../../../core/metadata/snapshot.ts'
import type { MetadataState, Topic } from '../../../core/metadata/types.ts'
import type { Entry, Members, ProposalId, Snapshot } from '../../../model/cluster/raft.ts'
import type { NodeId, TopicId } from '../../../model/ids.ts'

export interface StateMachineListener {
  /** These topics were created, changed or deleted. */
  changed(stateMachine: ShardStateMachine, topics: readonly TopicId[]): void
  /** A proposal was applied with this result. */
  applied(stateMachine: ShardStateMachine, id: ProposalId, result: Result): void
  /** `appliedIndex` advanced. `jumped` means that a snapshot skipped entries. */
  advanced(stateMachine: ShardStateMachine, jumped: boolean): void
}

/** The brokers that must learn of some entries without delay. */
export type Affected = readonly NodeId[] | 'all'

export class ShardStateMachine {
  readonly shard: number
  state: MetadataState = emptyState()
  /** The term of the entry at `appliedIndex`. */
  appliedTerm = 0
  /** Raft membership at `appliedIndex`; undefined until known. */
  members: Members | undefined
  private readonly listener: StateMachineListener

  constructor(shard: number, listener: StateMachineListener) {
    this.shard = shard
    this.listener = listener
  }

  get appliedIndex(): number {
    return this.state.appliedIndex
  }

  /** Applies committed entries in order, skipping those already applied. Throws DAMAGED. */
  apply(entries: readonly Entry[]): Affected {
    const before = this.appliedIndex
    let holders: NodeId[] | undefined = []
    for (const entry of entries) {
      const command = entry.index > this.appliedIndex ? this.applyEntry(entry) : undefined
      // Only the replicas of a new topic have to act on it.
      if (command?.kind !== 'CreateTopic' || command.system) holders = undefined
      else for (const { replicas } of command.placement) holders?.push(...replicas)
    }
    if (this.appliedIndex > before) this.listener.advanced(this, false)
    return holders ?? 'all'
  }

  private applyEntry({ index, term, payload }: Entry): Command | undefined {
    this.appliedTerm = term
    if (payload.kind !== 'command') {
      if (payload.kind === 'members') this.members = payload.members
      this.state.appliedIndex = index
      return undefined
    }
    const command = this.command(payload.data)
    const { result, changed } = apply(this.state, command, index)
    if (changed.length > 0) this.listener.changed(this, changed)
    this.listener.applied(this, payload.id, result)
    return command
  }

  private command(data: Uint8Array): Command {
    try {
      return decodeCommand(data)
    } catch (error) {
      throw this.unreadable('an entry', error)
    }
  }

  /** Installs a snapshot if it is ahead of the state. Throws DAMAGED. */
  install({ index, term, members, data }: Snapshot): void {
    if (index <= this.appliedIndex) return
    const before = this.state
    this.state = this.decoded(data)
    // The encoded index may not cover entries that carry no command.
    this.state.appliedIndex = index
    this.appliedTerm = term
    this.members = members
    const changed = differing(before.topics, this.state.topics)
    if (changed.length > 0) this.listener.changed(this, changed)
    this.listener.advanced(this, true)
  }

  private decoded(data: Uint8Array): MetadataState {
    try {
      return decodeSnapshot(data)
    } catch (error) {
      throw this.unreadable('the snapshot', error)
    }
  }

  private unreadable(what: string, error: unknown): unknown {
    if (!(error instanceof Truncated)) return error
    const message = `${what} of metadata shard ${this.shard} cannot be read: ${error.message}`
    return new EastGuardError('DAMAGED', message, { cause: error })
  }
}

function differing(
  before: ReadonlyMap<TopicId, Topic>,
  after: ReadonlyMap<TopicId, Topic>,
): readonly TopicId[] {
  const changed: TopicId[] = []
  for (const [id, topic] of after) {
    // Versions grow with every change of a topic.
    if (before.get(id)?.version !== topic.version) changed.push(id)
  }
  for (const id of before.keys()) if (!after.has(id)) changed.push(id)
  return changed
}
