// The cluster's topics, and each broker's view of them, which may be behind.

import { EastGuardError } from '../../../../../../src/base/errors.ts'
import type {
  Listing,
  TopicSource,
} from '../../../../../../src/broker/groups/kafka/topic-changes.ts'
import type { TopicRef } from '../../../../../../src/broker/metadata/topic-lookup.ts'
import { type MetadataView } from '../../../../../../src/core/metadata/types.ts'
import type { TopicId } from '../../../../../../src/model/ids.ts'
import { SYSTEM_PARTITIONS } from '../../../../../../src/model/segment/state-section.ts'
import type { TopicSummary } from '../../../../../../src/model/topic/summary.ts'
import { OFFSETS_TOPIC } from '../../../../../../src/model/topic/system-topics.ts'
import { CompleteMetadata } from '../../../../../support/broker/complete-metadata.ts'
import type { Run } from './run.ts'

const WATCH_MS = 1500

export interface Topic {
  readonly name: string
  readonly topicId: TopicId
  /** 0: deleted. */
  readonly partitions: number
}

export class Topics {
  readonly current = new Map<string, Topic>()
  readonly changes: Topic[] = []
  /** The names that have been deleted at least once. */
  readonly deleted = new Set<string>()

  /** Creates the topic, or adds to it. */
  grow(name: string, count: number): void {
    const newId = String(this.changes.length + 1).padStart(32, '0') as TopicId
    const { topicId = newId, partitions = 0 } = this.current.get(name) ?? {}
    const topic = { name, topicId, partitions: partitions + count }
    this.current.set(name, topic)
    this.changes.push(topic)
  }

  delete(name: string): void {
    const topic = this.current.get(name)
    if (topic === undefined) return
    this.current.delete(name)
    this.deleted.add(name)
    this.changes.push({ ...topic, partitions: 0 })
  }

  nameOf(topicId: string): string {
    return this.changes.find((topic) => topic.topicId === topicId)?.name ?? topicId
  }
}

export class TopicView {
  private readonly run: Run
  private readonly topics = new Map<TopicId, { readonly name: string }>()
  private readonly topicsByName = new Map<string, object>()
  private readonly listeners = new Set<(changed: TopicId[]) => void>()
  /** Unless the view is partial, every name is known without a watch. */
  private readonly watched = new Set<string>([OFFSETS_TOPIC])
  private applied = 0

  constructor(run: Run) {
    this.run = run
  }

  get source(): TopicSource {
    const { run, topics, topicsByName, listeners } = this
    const complete = new CompleteMetadata({ topics, topicsByName } as unknown as MetadataView)
    const { topic, topicNamed } = complete
    const named = (name: string) => (this.knows(name) ? topicNamed(name) : 'unknown')
    const fetch = async ({ name = '' }: TopicRef, isFresh: boolean) => {
      const { length } = run.topics.changes
      await this.ask()
      if (isFresh) this.applyUpTo(length)
      this.watch(name)
      return topicsByName.get(name)
    }
    return Object.assign(complete, {
      onChange(listener: (changed: TopicId[]) => void) {
        listeners.add(listener)
        return () => listeners.delete(listener)
      },
      topic: (id: TopicId) => (this.knows(run.topics.nameOf(id)) ? topic(id) : 'unknown'),
      topicNamed: named,
      localTopics: () => new Map([...topics].filter(([, { name }]) => this.knows(name))),
      load: (ref: TopicRef) => fetch(ref, false),
      readBarrier: (ref: TopicRef) => fetch(ref, true),
    }) as unknown as TopicSource
  }

  get listing(): Listing {
    return {
      isAllLocal: () => !this.run.isPartial,
      read: async () => {
        const topics = [...this.topics.values()]
        await this.ask()
        return topics as TopicSummary[]
      },
    }
  }

  private async ask(): Promise<void> {
    const { run } = this
    await run.sleep(1 + run.rng.below(run.isFaulty(4) ? 3000 : 30))
    if (run.isFaulty(4) || !run.hasMetadata)
      throw new EastGuardError('METADATA_UNAVAILABLE', 'simulated')
  }

  private knows(name: string): boolean {
    return !this.run.isPartial || this.watched.has(name)
  }

  private watch(name: string): void {
    if (this.knows(name)) return
    const announce = (): void => {
      const changed = [...this.topics].flatMap(([id, topic]) => (topic.name === name ? id : []))
      for (const listener of this.listeners) listener(changed)
    }
    this.watched.add(name)
    announce()
    this.run.world.clock.after(WATCH_MS, () => {
      this.watched.delete(name)
      announce()
    })
  }

  /** Gives the offsets topic one range, with a segment for each of these leaders. */
  applyLeaders(leaders: readonly number[]): void {
    const segments = leaders.map((leader, segment) => ({
      segment,
      state: segment === leaders.length - 1 ? 'open' : 'sealed',
      replicas: [leader],
      firstOffsets: [],
    }))
    const active = [{ firstPartition: 0, endPartition: SYSTEM_PARTITIONS, parents: [], segments }]
    this.topicsByName.set(OFFSETS_TOPIC, { active, policy: { partitions: SYSTEM_PARTITIONS } })
    for (const listener of this.listeners) listener([])
  }

  applyUpTo(length: number): void {
    for (const { name, topicId, partitions } of this.run.topics.changes.slice(
      this.applied,
      length,
    )) {
      const topic = { name, topicId, policy: { partitions } }
      if (partitions === 0) {
        this.topics.delete(topicId)
        this.topicsByName.delete(name)
      } else {
        this.topics.set(topicId, topic)
        this.topicsByName.set(name, topic)
      }
      this.applied++
      if (this.knows(name)) for (const listener of this.listeners) listener([topicId])
    }
  }
}
