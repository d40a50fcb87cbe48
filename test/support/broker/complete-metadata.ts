// The topic lookups of a metadata log that has every topic.

import {
  ifPresent,
  type TopicLookup,
  type TopicRef,
} from '../../../src/broker/metadata/topic-lookup.ts'
import type { MetadataListener } from '../../../src/broker/metadata/types.ts'
import type { MetadataView, Topic } from '../../../src/core/metadata/types.ts'
import type { TopicId } from '../../../src/model/ids.ts'

/** Its members are properties, so that a test can replace them. */
export class CompleteMetadata<State extends Pick<MetadataView, 'topics' | 'topicsByName'>> {
  readonly state: State
  shardCount = 1
  isCollectionSuspended = false
  protected readonly listeners = new Set<MetadataListener>()

  constructor(state: State) {
    this.state = state
  }

  topic = (topicId: TopicId): TopicLookup => this.state.topics.get(topicId) ?? 'absent'
  topicNamed = (name: string): TopicLookup => this.state.topicsByName.get(name) ?? 'absent'
  reservation = (_ref: TopicRef) => undefined
  localTopics = () => this.state.topics
  watch = (ref: TopicRef) =>
    ref.name === undefined ? this.topic(ref.topicId) : this.topicNamed(ref.name)
  load = async (ref: TopicRef): Promise<Topic | undefined> => ifPresent(this.watch(ref))
  whileKnown = <T>(_ref: TopicRef, work: () => Promise<T>) => work()
  readBarrier = (ref: TopicRef) => this.load(ref)
  readBarrierOnAll = async (): Promise<void> => {}
  refuseAfterStall = (): void => {}
  isComplete = (_shard: number) => true
  reportedTotals = (_shard: number): Uint8Array | undefined => undefined
  serveTotals = (_totalsOf: (shard: number) => Uint8Array | undefined): void => {}
  shardOf = (_topicId: TopicId): number => 0
  onChange = (listener: MetadataListener): (() => void) => {
    this.listeners.add(listener)
    return () => this.listeners.delete(listener)
  }
}
