// The subscriptions of a consumer group and the topics that they select. Members with equal
// subscriptions share one entry, so a new topic changes the assignment once.

import { assert } from '../../../base/assert.ts'
import type {
  ConsumerGroupSnapshot,
  SubscribedTopic,
  Subscription,
} from '../../../model/group/consumer-group.ts'

/** A topic as this broker knows it, which may be out of date. */
export type TopicLookup = (name: string) => SubscribedTopic | undefined

export interface SharedSubscription extends Subscription {
  readonly key: string
  matches: readonly string[]
  members: number
}

export class Subscriptions {
  /** Of all subscribed topics. */
  partitions = 0
  private readonly lookUp: TopicLookup
  private readonly byKey = new Map<string, SharedSubscription>()
  /** Undefined for a name without a topic. */
  private byName = new Map<string, SubscribedTopic | undefined>()

  constructor(lookUp: TopicLookup, topics: ConsumerGroupSnapshot['topics']) {
    this.lookUp = lookUp
    for (const { name, ...topic } of topics) this.setTopic(name, topic)
  }

  get topics(): ReadonlyMap<string, SubscribedTopic | undefined> {
    return this.byName
  }

  all(): SharedSubscription[] {
    return [...this.byKey.values()]
  }

  /** The entry for this subscription. A new one is not part of the group until `retain`. */
  find({ topics, pattern, user }: Subscription): SharedSubscription {
    const fields = { topics: [...new Set(topics)].sort(), pattern, user: pattern && user }
    const key = JSON.stringify(fields)
    return this.byKey.get(key) ?? { ...fields, key, matches: [], members: 0 }
  }

  retain(entry: SharedSubscription): void {
    if (entry.members++ > 0) return
    this.byKey.set(entry.key, entry)
    this.addTopics(namesOf(entry))
  }

  release(entry: SharedSubscription): void {
    assert(entry.members > 0, 'a subscription is released once per member')
    if (--entry.members > 0) return
    this.byKey.delete(entry.key)
    this.dropUnusedTopics()
  }

  /** Returns whether they changed. A topic that is missing here stays until its deletion is confirmed. */
  setMatches(entry: SharedSubscription, found: readonly string[]): boolean {
    if (found === entry.matches) return false
    const unconfirmed = entry.matches.filter(
      (name) => this.byName.get(name) !== undefined && this.lookUp(name) === undefined,
    )
    const matches = unconfirmed.length === 0 ? found : [...new Set([...found, ...unconfirmed])]
    const before = new Set(entry.matches)
    entry.matches = matches
    if (matches.length === before.size && matches.every((name) => before.has(name))) return false
    this.addTopics(matches)
    this.dropUnusedTopics()
    return true
  }

  /** Returns whether a subscribed topic has changed. */
  updateTopic(name: string, topic: SubscribedTopic | undefined): boolean {
    const known = this.byName.get(name)
    const isSame = known?.topicId === topic?.topicId && known?.partitions === topic?.partitions
    if (isSame || !this.byName.has(name)) return false
    this.setTopic(name, topic)
    return true
  }

  topicOf(name: string): SubscribedTopic | undefined {
    return this.byName.has(name) ? this.byName.get(name) : this.lookUp(name)
  }

  topicsOf(entry: SharedSubscription): SubscribedTopic[] {
    return [...new Set(namesOf(entry))].flatMap((name) => this.byName.get(name) ?? [])
  }

  existingTopics(): ConsumerGroupSnapshot['topics'] {
    return [...this.byName].flatMap(([name, topic]) => (topic ? { name, ...topic } : []))
  }

  /** Adds a stored subscription without a lookup, because the stored assignment has none of its missing topics. */
  restore(stored: ConsumerGroupSnapshot['subscriptions'][number]): SharedSubscription {
    const entry = this.find(stored)
    entry.matches = stored.matches
    for (const name of namesOf(entry)) if (!this.byName.has(name)) this.byName.set(name, undefined)
    this.byKey.set(entry.key, entry)
    return entry
  }

  private addTopics(names: readonly string[]): void {
    for (const name of names) if (!this.byName.has(name)) this.setTopic(name, this.lookUp(name))
  }

  private setTopic(name: string, topic: SubscribedTopic | undefined): void {
    this.partitions += (topic?.partitions ?? 0) - (this.byName.get(name)?.partitions ?? 0)
    this.byName.set(name, topic)
  }

  private dropUnusedTopics(): void {
    const known = this.byName
    this.byName = new Map()
    this.partitions = 0
    for (const name of this.all().flatMap(namesOf)) this.setTopic(name, known.get(name))
  }
}

function namesOf({ topics, matches }: SharedSubscription): string[] {
  return [...topics, ...matches]
}
