// Hash table of topic runtimes. Produce requests look up the raw 16-byte topic id, which avoids
// allocating a string. The id starts with a hash of the name (model/cluster/shards.ts), which serves as the
// key; collisions are chained.
//
// A topic with no open segment on this broker gets its runtime on the first lookup.

import { getU32, toHex } from '../../base/bytes.ts'
import { appendTo } from '../../base/collections/maps.ts'
import type { Topic } from '../../core/metadata/types.ts'
import type { TopicId } from '../../model/ids.ts'
import type { TopicRuntime } from './topic-runtime.ts'

export class TopicRuntimes {
  private readonly byId = new Map<TopicId, TopicRuntime>()
  private readonly byHead = new Map<number, TopicRuntime[]>()
  private readonly unloaded = new Map<TopicId, Topic>()
  private readonly create: (topic: Topic) => TopicRuntime

  constructor(create: (topic: Topic) => TopicRuntime) {
    this.create = create
  }

  get(id: TopicId): TopicRuntime | undefined {
    return this.byId.get(id) ?? this.load(id)
  }

  /** The topic as last applied, without creating its runtime. */
  topicOf(id: TopicId): Topic | undefined {
    return this.byId.get(id)?.topic ?? this.unloaded.get(id)
  }

  /** Whether a client has used the topic since the previous call. */
  takeUse(id: TopicId): boolean {
    return this.byId.get(id)?.takeUse() === true
  }

  /** The runtimes created so far. They include every topic with an open segment here. */
  all(): IterableIterator<TopicRuntime> {
    return this.byId.values()
  }

  /** Finds the topic whose id starts at `bytes[at]`. */
  find(bytes: Uint8Array, at: number): TopicRuntime | undefined {
    const chain = this.byHead.get(getU32(bytes, at) | 0)
    if (chain !== undefined) {
      for (const runtime of chain) if (sameId(runtime.idBytes, bytes, at)) return runtime
    }
    return this.load(toHex(bytes.subarray(at, at + 16)) as TopicId)
  }

  /** Adds or updates a topic without creating its runtime. It has no new open segment here. */
  update(topic: Topic): void {
    const runtime = this.byId.get(topic.topicId)
    if (runtime === undefined) this.unloaded.set(topic.topicId, topic)
    else runtime.update(topic)
  }

  private load(id: TopicId): TopicRuntime | undefined {
    const topic = this.unloaded.get(id)
    if (topic === undefined) return undefined
    this.unloaded.delete(id)
    const runtime = this.create(topic)
    this.add(runtime)
    return runtime
  }

  add(runtime: TopicRuntime): void {
    this.byId.set(runtime.topic.topicId, runtime)
    const head = getU32(runtime.idBytes, 0) | 0
    appendTo(this.byHead, head, runtime)
  }

  /** Returns the removed runtime, if the topic had one. */
  remove(id: TopicId): TopicRuntime | undefined {
    this.unloaded.delete(id)
    const runtime = this.byId.get(id)
    if (runtime === undefined) return undefined
    this.byId.delete(id)
    const head = getU32(runtime.idBytes, 0) | 0
    const rest = (this.byHead.get(head) ?? []).filter((other) => other !== runtime)
    if (rest.length === 0) this.byHead.delete(head)
    else this.byHead.set(head, rest)
    return runtime
  }
}

function sameId(id: Uint8Array, bytes: Uint8Array, at: number): boolean {
  for (let i = 4; i < 16; i++) if (id[i] !== bytes[at + i]) return false
  return true
}
