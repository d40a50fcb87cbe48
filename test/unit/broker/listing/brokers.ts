// Brokers that apply the same shard logs, each only as far as the test lets it. Broker 0 is a member
// of shard 0 alone, and brokers 1 to 3 are the members of the other shards.

import assert from 'node:assert/strict'
import { EastGuardError } from '../../../../src/base/errors.ts'
import { sleep } from '../../../../src/base/timing.ts'
import type { ListingDeps } from '../../../../src/broker/listing/sources.ts'
import { TopicList } from '../../../../src/broker/listing/topic-list.ts'
import type { MetadataListener } from '../../../../src/broker/metadata/types.ts'
import { decodeBody, encodeBody } from '../../../../src/broker/rpc/method.ts'
import { apply, emptyState } from '../../../../src/core/metadata/machine.ts'
import type { Topic } from '../../../../src/core/metadata/types.ts'
import { newTopicId, shardOfName, shardOfTopic } from '../../../../src/model/cluster/shards.ts'
import type { MemberState } from '../../../../src/model/cluster/swim.ts'
import { clusterId, type TopicId } from '../../../../src/model/ids.ts'
import { simWorld } from '../../../../src/sim/world.ts'
import { createTopic, node, placement, policy } from '../../../support/metadata.ts'
import { driven } from '../../../support/virtual-time.ts'

const SHARDS = 4
const TEMPLATE = emptyState()
apply(TEMPLATE, createTopic({ placement: [placement('', [node(7)])] }), 1)

export function nameIn(shard: number, prefix: string): string {
  for (let i = 0; ; i++) if (shardOfName(`${prefix}${i}`, SHARDS) === shard) return `${prefix}${i}`
}

export class FakeBroker {
  readonly topics = new Map<TopicId, Topic>()
  readonly byName = new Map<string, Topic>()
  readonly applied: number[] = Array(SHARDS).fill(0)
  readonly complete: Set<number>
  readonly handlers = new Map<string, (body: Uint8Array) => Promise<Uint8Array>>()
  readonly deps: ListingDeps
  readonly list: TopicList
  state: MemberState = 'alive'
  isSilent = false
  /** The changes that it has not applied. Undefined while it keeps up. */
  backlog: (() => void)[] | undefined
  private readonly listeners = new Set<MetadataListener>()

  constructor(world: Brokers, self: number) {
    this.complete = new Set(self === 0 ? [0] : [0, 1, 2, 3])
    const missing = (shard: number) => (this.complete.has(shard) ? 'absent' : 'unknown')
    const shardOf = (topicId: TopicId) => shardOfTopic(topicId, SHARDS)
    const from = node(self)
    this.deps = {
      clock: world.clock,
      metadata: {
        state: { ...emptyState(), cluster: world.cluster },
        topic: (topicId) => this.topics.get(topicId) ?? missing(shardOf(topicId)),
        topicNamed: (name) => this.byName.get(name) ?? missing(shardOfName(name, SHARDS)),
        localTopics: () => this.topics,
        isComplete: (shard) => this.complete.has(shard),
        appliedOf: (shard) => this.applied[shard] ?? 0,
        shardOf,
        onChange: (listener) => {
          this.listeners.add(listener)
          return () => this.listeners.delete(listener)
        },
      },
      options: {
        shards: () =>
          world.leaders.map((leader) => ({
            leader: leader === undefined ? undefined : node(leader),
            members: [1, 2, 3].map(node),
          })),
        others: () =>
          world.all.flatMap(({ state }, i) => (i === self ? [] : { nodeId: node(i), state })),
      },
      calls: {
        register: (method, handler) =>
          void this.handlers.set(method.name, async (body) => {
            const request = decodeBody(method.request, body)
            return encodeBody(method.response, await handler(request, { from, timeoutMs: 0 }))
          }),
        call: async (to, method, request, timeoutMs) => {
          const target = world.at(Number(to))
          const call = { to: Number(to), bytes: 0 }
          world.calls.push(call)
          world.beforeCall()
          await sleep(world.clock, target.isSilent ? timeoutMs : 1)
          if (target.isSilent) throw new EastGuardError('TIMEOUT', 'no response')
          const handler = target.handlers.get(method.name) ?? assert.fail()
          const body = await handler(encodeBody(method.request, request))
          call.bytes = body.length
          await sleep(world.clock, 1)
          return decodeBody(method.response, body)
        },
      },
    }
    this.list = new TopicList(this.deps)
  }

  apply(topic: Topic, exists: boolean): void {
    if (this.backlog !== undefined) return void this.backlog.push(() => this.apply(topic, exists))
    const shard = shardOfTopic(topic.topicId, SHARDS)
    this.applied[shard] = (this.applied[shard] ?? 0) + 1
    if (this.complete.has(shard) || this.topics.has(topic.topicId)) this.set(topic, exists)
  }

  set(topic: Topic, isLocal: boolean): void {
    if (isLocal) {
      this.topics.set(topic.topicId, topic)
      this.byName.set(topic.name, topic)
    } else {
      this.topics.delete(topic.topicId)
      this.byName.delete(topic.name)
    }
    for (const listener of this.listeners) listener([topic.topicId], 0)
  }

  catchUp(): void {
    const { backlog = [] } = this
    this.backlog = undefined
    for (const change of backlog) change()
  }
}

export class Brokers {
  readonly clock = simWorld(1).clock
  readonly cluster = {
    clusterId: clusterId('c'.repeat(32)),
    shards: SHARDS,
    foundedAtMs: 0,
    featureLevel: 2,
  }
  readonly leaders: (number | undefined)[] = [1, 1, 1, 2]
  readonly topics = new Map<string, Topic>()
  readonly calls: { readonly to: number; bytes: number }[] = []
  readonly all: readonly FakeBroker[] = [0, 1, 2, 3].map((i) => new FakeBroker(this, i))
  beforeCall = (): void => {}

  at(index: number): FakeBroker {
    return this.all[index] ?? assert.fail()
  }

  create(name: string, changes: Partial<Topic> = {}): Topic {
    const template = TEMPLATE.topicsByName.get('events') ?? assert.fail()
    const topicId = newTopicId(name, new Uint8Array(12))
    const topic = { ...template, name, topicId, ...changes }
    this.topics.set(name, topic)
    for (const broker of this.all) broker.apply(topic, true)
    return topic
  }

  createMany(count: number): void {
    const shared = { policy: policy({ partitions: 8 }) }
    for (let i = 0; i < count; i++) this.create(`t${i}`, shared)
  }

  delete(name: string): void {
    for (const broker of this.all) broker.apply(this.topics.get(name) ?? assert.fail(), false)
    this.topics.delete(name)
  }

  names(): string[] {
    return [...this.topics.keys()].sort()
  }

  /** The listing of broker 0. */
  async listed(): Promise<string[]> {
    return (await this.at(0).list.read()).map(({ name }) => name)
  }

  /** The brokers that were called since the last use. */
  takeCalls(): number[] {
    return this.calls.splice(0).map(({ to }) => to)
  }
}

export function withBrokers(topics: number, body: (world: Brokers) => Promise<void>) {
  return (): Promise<void> => {
    const world = new Brokers()
    world.createMany(topics)
    return driven(world.clock, () => body(world))
  }
}
