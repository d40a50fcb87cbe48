// Some topics of a shard. For each name hash that it covers, the view has exactly the topics that
// the shard had at `appliedIndex`. It covers every topic that this broker holds at that index.
//
// A command reads only the topics and reservations of its own hash, so it has the same result here.
// The state is private, so that it cannot become a Raft snapshot or be served to another broker.

import { Truncated } from '../../../../base/cursor.ts'
import { decodeCommand } from '../../../../core/metadata/command-codec.ts'
import type { Command } from '../../../../core/metadata/commands.ts'
import { apply, emptyState, putTopic } from '../../../../core/metadata/machine.ts'
import { decodeSnapshot } from '../../../../core/metadata/snapshot.ts'
import type { MetadataView, Topic } from '../../../../core/metadata/types.ts'
import type { Members, ProposalId } from '../../../../model/cluster/raft.ts'
import { hashOfTopic } from '../../../../model/cluster/shards.ts'
import type { TopicId } from '../../../../model/ids.ts'
import type { ViewChange } from '../../../../wire/peer/shards.ts'
import type { AppliedShard, ShardListener } from '../shard-state-machine.ts'

interface DecodedEntry {
  readonly index: number
  readonly id: ProposalId
  readonly command: Command
}

/** A change that `decode` has checked against the view. */
export interface DecodedChange extends Omit<ViewChange, 'entries' | 'topics'> {
  readonly entries: readonly DecodedEntry[]
  readonly topics: ReadonlyMap<TopicId, Topic>
  readonly reservations: MetadataView['reservations']
}

const NO_TOPICS: readonly TopicId[] = []
const NOTHING_ADDED: MetadataView = emptyState()

export class PartialView implements AppliedShard {
  readonly shard: number
  appliedTerm: number
  members: Members | undefined
  /** The topic name hashes that this broker has asked for and that the view does not cover yet. */
  readonly wanted: Set<number> = new Set()
  private readonly state = emptyState()
  /** The topics of each covered hash. */
  private readonly covered = new Map<number, readonly TopicId[]>()
  private readonly listener: ShardListener

  /** Starts with all topics of a full copy, and also covers `hashes`. */
  constructor(full: AppliedShard, hashes: Iterable<number>, listener: ShardListener) {
    this.shard = full.shard
    this.state.appliedIndex = full.appliedIndex
    this.appliedTerm = full.appliedTerm
    this.members = full.members
    this.listener = listener
    for (const hash of hashes) this.covered.set(hash, NO_TOPICS)
    for (const topic of full.topics.values()) this.put(topic)
    this.takeReservations(this.covered.keys(), full)
  }

  get appliedIndex(): number {
    return this.state.appliedIndex
  }

  get topics(): ReadonlyMap<TopicId, Topic> {
    return this.state.topics
  }

  get reservations(): MetadataView['reservations'] {
    return this.state.reservations
  }

  hashes(): IterableIterator<number> {
    return this.covered.keys()
  }

  covers(hash: number): boolean {
    return this.covered.has(hash)
  }

  topicsOf(hash: number): readonly Topic[] {
    return (this.covered.get(hash) ?? NO_TOPICS).flatMap((id) => this.state.topics.get(id) ?? [])
  }

  /** Throws Truncated if the change cannot be read, or does not continue this view. */
  decode(change: ViewChange): DecodedChange {
    let last = this.appliedIndex
    if (change.from !== last)
      throw new Truncated(`a change from ${change.from} follows index ${last}`)
    const entries = change.entries.map(({ index, payload }): DecodedEntry => {
      if (index <= last) throw new Truncated(`entry ${index} follows entry ${last}`)
      if (payload.kind !== 'command') throw new Truncated(`entry ${index} is not a command`)
      const command = decodeCommand(payload.data)
      if (!('topicId' in command && this.covers(hashOfTopic(command.topicId)))) {
        throw new Truncated(`entry ${index} is for a topic outside the view`)
      }
      last = index
      return { index, id: payload.id, command }
    })
    if (change.index < last) throw new Truncated(`index ${change.index} follows index ${last}`)
    const added = change.topics.length > 0 ? decodeSnapshot(change.topics) : NOTHING_ADDED
    return { ...change, entries, topics: added.topics, reservations: added.reservations }
  }

  apply(change: DecodedChange): void {
    const before = this.appliedIndex
    for (const { index, id, command } of change.entries) {
      const { result, changed } = apply(this.state, command, index)
      for (const topicId of changed) this.updateIndex(topicId)
      if (changed.length > 0) this.listener.changed(this, changed)
      this.listener.applied(this, id, result)
    }
    this.state.appliedIndex = change.index
    this.appliedTerm = change.term
    this.members = change.members ?? this.members
    this.takeReservations(change.added, change)
    this.add(change.added, change.topics)
    if (change.index > before) this.listener.advanced(this, change.isReset)
  }

  private takeReservations(
    hashes: Iterable<number>,
    from: Pick<AppliedShard, 'reservations'>,
  ): void {
    for (const hash of hashes) {
      const reservations = from.reservations.get(hash)
      if (reservations === undefined) this.state.reservations.delete(hash)
      else this.state.reservations.set(hash, reservations)
    }
  }

  private add(hashes: readonly number[], topics: ReadonlyMap<TopicId, Topic>): void {
    const changed: TopicId[] = []
    for (const hash of hashes) {
      this.wanted.delete(hash)
      if (!this.covers(hash)) this.covered.set(hash, NO_TOPICS)
      for (const topic of this.topicsOf(hash)) {
        if (topics.has(topic.topicId)) continue
        this.remove(topic)
        changed.push(topic.topicId)
      }
    }
    for (const topic of topics.values()) {
      if (this.state.topics.get(topic.topicId)?.version === topic.version) continue
      this.put(topic)
      changed.push(topic.topicId)
    }
    if (changed.length > 0) this.listener.changed(this, changed)
  }

  /** Stops covering the hashes. Their topics become unknown, not absent. */
  evict(hashes: readonly number[]): void {
    const changed: TopicId[] = []
    for (const hash of hashes) {
      for (const topic of this.topicsOf(hash)) {
        this.remove(topic)
        changed.push(topic.topicId)
      }
      this.state.reservations.delete(hash)
      this.covered.delete(hash)
      this.wanted.delete(hash)
    }
    if (changed.length > 0) this.listener.changed(this, changed)
  }

  private put(topic: Topic): void {
    putTopic(this.state, topic)
    this.updateIndex(topic.topicId)
  }

  private remove({ topicId, name }: Topic): void {
    this.state.topics.delete(topicId)
    this.state.topicsByName.delete(name)
    this.updateIndex(topicId)
  }

  private updateIndex(topicId: TopicId): void {
    const hash = hashOfTopic(topicId)
    const ids = this.covered.get(hash) ?? NO_TOPICS
    const exists = this.state.topics.has(topicId)
    if (exists === ids.includes(topicId)) return
    this.covered.set(hash, exists ? [...ids, topicId] : ids.filter((id) => id !== topicId))
  }
}
