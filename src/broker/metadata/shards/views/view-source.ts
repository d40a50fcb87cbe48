// The subscriptions to one shard. A subscriber gets a topic's whole metadata when it first watches
// or holds the topic, and only the topic's commands from then on. A command costs nothing for the
// subscribers that do not cover its topic.

import { EMPTY } from '../../../../base/bytes.ts'
import { ByteWriter } from '../../../../base/cursor.ts'
import { decodeCommand, encodeCommand } from '../../../../core/metadata/command-codec.ts'
import { emptyState, putTopic } from '../../../../core/metadata/machine.ts'
import { encodeSnapshot } from '../../../../core/metadata/snapshot.ts'
import type { Topic } from '../../../../core/metadata/types.ts'
import type { Entry, Members } from '../../../../model/cluster/raft.ts'
import { hashOfTopic } from '../../../../model/cluster/shards.ts'
import type { NodeId, TopicId } from '../../../../model/ids.ts'
import { VIEW_CHANGE, type ViewRequest } from '../../../../wire/peer/shards.ts'
import type { ShardStateMachine } from '../shard-state-machine.ts'
import { holdersOfChanges, isHeldBy } from './holders.ts'

export interface Subscriber {
  readonly source: ViewSource
  readonly node: NodeId
  readonly id: number
  lastRequestMs: number
  /** The number of the next update. */
  sequence: number
  /** Whether a request has not been answered yet. */
  isWaiting: boolean
  /** The unsent part of a large change. */
  rest: Uint8Array
  /** The topic name hashes whose commands the subscriber gets. */
  readonly covered: Set<number>
  /** This field and the next two hold the contents of the subscriber's next change. */
  entries: Entry[]
  readonly added: Set<number>
  isReset: boolean
  /** This field and the following ones hold the values that were last sent to the subscriber. */
  index: number
  members: Members | undefined
  totals: Uint8Array | undefined
  leaderTerm: number
}

export class ViewSource {
  readonly machine: ShardStateMachine
  readonly subscribers: Map<NodeId, Subscriber> = new Map()
  private readonly byHash = new Map<number, Set<Subscriber>>()
  private readonly topicIds = new Map<number, readonly TopicId[]>()
  private readonly onNews: (subscriber: Subscriber) => void

  /** `onNews` is called for a subscriber that needs an update without delay. */
  constructor(machine: ShardStateMachine, onNews: (subscriber: Subscriber) => void) {
    this.machine = machine
    this.onNews = onNews
    for (const topicId of machine.topics.keys()) this.updateIndex(topicId)
  }

  /** `missed` has all entries after the view's index; undefined if they are not available. */
  subscribe(
    node: NodeId,
    id: number,
    start: NonNullable<ViewRequest['start']>,
    missed: readonly Entry[] | undefined,
  ): Subscriber {
    this.unsubscribe(node)
    const subscriber: Subscriber = {
      source: this,
      node,
      id,
      lastRequestMs: 0,
      sequence: 0,
      isWaiting: true,
      rest: EMPTY,
      covered: new Set(),
      entries: [],
      added: new Set(),
      isReset: missed === undefined,
      index: start.index,
      members: undefined,
      totals: undefined,
      leaderTerm: 0,
    }
    this.subscribers.set(node, subscriber)
    for (const hash of start.covered) {
      if (missed === undefined) subscriber.added.add(hash)
      else this.cover(subscriber, hash)
    }
    subscriber.entries = (missed ?? [])
      .filter((entry) => isFor(subscriber, entry))
      .map((entry) => this.withEpochBase(entry))
    for (const topic of this.machine.topics.values()) {
      if (isHeldBy(topic, node)) this.watch(subscriber, hashOfTopic(topic.topicId))
    }
    return subscriber
  }

  unsubscribe(node: NodeId): void {
    const subscriber = this.subscribers.get(node)
    if (subscriber === undefined) return
    this.subscribers.delete(node)
    for (const hash of subscriber.covered) {
      const all = this.byHash.get(hash)
      if (all?.delete(subscriber) === true && all.size === 0) this.byHash.delete(hash)
    }
  }

  watch(subscriber: Subscriber, hash: number): void {
    if (subscriber.covered.has(hash)) return
    subscriber.added.add(hash)
    this.onNews(subscriber)
  }

  private cover(subscriber: Subscriber, hash: number): void {
    subscriber.covered.add(hash)
    this.byHash.set(hash, (this.byHash.get(hash) ?? new Set<Subscriber>()).add(subscriber))
  }

  onEntry(entry: Entry, topicId: TopicId | undefined, before: Topic | undefined): void {
    if (topicId === undefined) {
      // An entry without a topic starts a new term or changes the members, which concerns every
      // subscriber.
      for (const subscriber of this.subscribers.values()) this.onNews(subscriber)
      return
    }
    const hash = hashOfTopic(topicId)
    for (const subscriber of this.byHash.get(hash) ?? []) {
      subscriber.entries.push(before === undefined ? this.withEpochBase(entry) : entry)
      this.onNews(subscriber)
    }
    const topic = this.machine.topics.get(topicId)
    if (topic === before) return
    this.updateIndex(topicId)
    for (const node of topic === undefined ? [] : holdersOfChanges(topic, before)) {
      const holder = this.subscribers.get(node)
      if (holder !== undefined) this.watch(holder, hash)
    }
  }

  /**
   * Adds the epoch base to a command that creates a topic. A partial view cannot derive it, because
   * it depends on deleted topics that the view does not cover.
   */
  private withEpochBase(entry: Entry): Entry {
    const { payload } = entry
    if (payload.kind !== 'command' || this.machine.state.deletedEpoch === 0) return entry
    const command = decodeCommand(payload.data)
    if (command.kind !== 'CreateTopic' && !('topic' in command)) return entry
    const epochBase = this.machine.topics.get(command.topicId)?.epochBase
    if (epochBase === undefined) return entry
    return { ...entry, payload: { ...payload, data: encodeCommand({ epochBase, ...command }) } }
  }

  private updateIndex(topicId: TopicId): void {
    const hash = hashOfTopic(topicId)
    const others = (this.topicIds.get(hash) ?? []).filter((id) => id !== topicId)
    if (this.machine.topics.has(topicId)) this.topicIds.set(hash, [...others, topicId])
    else if (others.length > 0) this.topicIds.set(hash, others)
    else this.topicIds.delete(hash)
  }

  /** Encodes what the subscriber lacks, and counts it as sent. Empty if it lacks nothing. */
  takeChange(subscriber: Subscriber, totals: Uint8Array | undefined): Uint8Array {
    const { appliedIndex: index, appliedTerm: term, members } = this.machine
    const { entries, isReset } = subscriber
    const added = [...subscriber.added]
    const news = {
      members: members === subscriber.members ? undefined : members,
      totals: totals === subscriber.totals ? undefined : totals,
    }
    const hasNews = news.members !== undefined || news.totals !== undefined
    if (index === subscriber.index && added.length === 0 && !hasNews) return EMPTY
    const w = new ByteWriter(256)
    const topics = this.valuesOf(added)
    VIEW_CHANGE.write(w, {
      from: subscriber.index,
      index,
      term,
      entries,
      isReset,
      added,
      topics,
      ...news,
    })
    for (const hash of added) this.cover(subscriber, hash)
    subscriber.added.clear()
    subscriber.entries = []
    subscriber.isReset = false
    subscriber.index = index
    subscriber.members = members
    subscriber.totals = totals
    return w.finish()
  }

  private valuesOf(hashes: readonly number[]): Uint8Array {
    if (hashes.length === 0) return EMPTY
    const topics = hashes
      .flatMap((hash) => this.topicIds.get(hash) ?? [])
      .flatMap((topicId) => this.machine.topics.get(topicId) ?? [])
    const part = emptyState()
    for (const topic of topics) putTopic(part, topic)
    for (const hash of hashes) {
      const reservations = this.machine.reservations.get(hash)
      if (reservations !== undefined) part.reservations.set(hash, reservations)
    }
    return topics.length + part.reservations.size === 0 ? EMPTY : encodeSnapshot(part)
  }
}

function isFor({ covered }: Subscriber, { payload }: Entry): boolean {
  if (payload.kind !== 'command' || covered.size === 0) return false
  const command = decodeCommand(payload.data)
  return 'topicId' in command && covered.has(hashOfTopic(command.topicId))
}
