// Placement and balance where each broker has only the topics that it holds or coordinates.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ByteWriter } from '../../../../src/base/cursor.ts'
import { prng } from '../../../../src/base/prng.ts'
import { BrokerStatusTracker } from '../../../../src/broker/coordinator/broker-status-tracker.ts'
import { placeByReports } from '../../../../src/broker/coordinator/placement/new-ranges.ts'
import { Placer } from '../../../../src/broker/coordinator/placement/placer.ts'
import type { ControlOptions } from '../../../../src/broker/coordinator/types.ts'
import { rangeId, SegmentLoad } from '../../../../src/broker/metadata/segment-load.ts'
import type { Topic } from '../../../../src/core/metadata/types.ts'
import { LoadTable } from '../../../../src/core/placement/load-table.ts'
import { MovePlanner } from '../../../../src/core/placement/move-planner.ts'
import { RecentPlacements } from '../../../../src/core/placement/recent-placements.ts'
import { newTopicId, shardOfTopic } from '../../../../src/model/cluster/shards.ts'
import type { NodeId, TopicId } from '../../../../src/model/ids.ts'
import { writeMessage } from '../../../../src/wire/peer/codec.ts'
import type { SegmentMessage } from '../../../../src/wire/peer/segments.ts'
import { node, policy } from '../../core/metadata/support.ts'
import { keptLog } from '../../storage/support/ports.ts'

const SHARDS = 64
const RATE = 100_000

class Cluster {
  readonly dead = new Set<NodeId>()
  readonly nodes: readonly NodeId[]
  readonly brokers: ReturnType<Cluster['start']>[]
  readonly open = new Map<TopicId, { segment: number; replicas: readonly NodeId[] }>()
  sent = { messages: 0, bytes: 0 }
  moves = 0
  private nowMs = 0
  private readonly queue: [NodeId, NodeId, SegmentMessage][] = []
  private readonly chance = prng(1)

  constructor(count: number) {
    this.nodes = Array.from({ length: count }, (_, i) => node(i + 1))
    this.brokers = this.nodes.map((nodeId) => this.start(nodeId))
  }

  /** The last broker coordinates nothing, so that it can be down. */
  private coordinator(shard: number): NodeId {
    return node(1 + (shard % (this.nodes.length - 1)))
  }

  private seen() {
    return this.nodes.map((node) => {
      return { node, hostLabel: node, rackLabel: '', alive: !this.dead.has(node), boot: 1 }
    })
  }

  private start(nodeId: NodeId) {
    const topics = new Map<TopicId, Topic>()
    const listeners: ((changed: TopicId[]) => void)[] = []
    const nodes = new Map(this.nodes.map((id, number) => [id, { number, role: 'member' as const }]))
    const isComplete = (shard: number) => this.coordinator(shard) === nodeId
    const options = {
      nodeId,
      ports: { clock: { monotonic: () => this.nowMs, wall: () => this.nowMs }, log: keptLog() },
      metadata: {
        state: { nodes, cluster: { featureLevel: 2 } },
        localTopics: () => topics,
        topic: (topicId: TopicId) => topics.get(topicId) ?? 'unknown',
        isComplete,
        onChange: (listener: (changed: TopicId[]) => void) => listeners.push(listener),
      },
      shards: {
        count: SHARDS,
        leads: (shard: number) => (isComplete(shard) ? 1 : undefined),
        leaderOf: (shard: number) => ({ node: this.coordinator(shard), term: 1 }),
      },
      timing: { replicaAckTimeoutMs: 1000 },
      brokers: () => this.seen(),
      oldestSyncMs: () => 0,
      diskUsage: () => ({ freeBytes: 2 ** 30, storedBytes: 1 }),
      autoBalance: true,
      replicas: {
        sampleRates: () =>
          [...this.open].flatMap(([topicId, { segment, replicas }]) =>
            replicas[0] === nodeId ? { key: { topicId, range: 0, segment }, rate: RATE } : [],
          ),
      },
    } as unknown as ControlOptions
    const status = new BrokerStatusTracker({
      seen: () => this.seen(),
      nodes: () => nodes,
      nowMs: 0,
    })
    const load = new SegmentLoad(options.metadata)
    const placer = new Placer(options, status, load, (to, message) => {
      this.queue.push([nodeId, to, message])
    })
    return { nodeId, topics, listeners, status, load, placer, recent: new RecentPlacements() }
  }

  private broker(nodeId: NodeId) {
    return this.brokers[Number(nodeId) - 1] ?? assert.fail()
  }

  private roll(topicId: TopicId, replicas: readonly NodeId[]): void {
    const old = this.open.get(topicId)
    const segment = (old?.segment ?? 0) + 1
    this.open.set(topicId, { segment, replicas })
    const segments = [{ segment, attempt: 0, replicas, state: 'open' }]
    const ranges = [{ range: 0, state: 'active', segments }]
    const topic = { topicId, name: 't', policy: policy(), ranges, active: ranges }
    const coordinator = this.coordinator(shardOfTopic(topicId, SHARDS))
    for (const { nodeId, topics, listeners } of this.brokers) {
      if (![coordinator, ...replicas, ...(old?.replicas ?? [])].includes(nodeId)) {
        if (!topics.delete(topicId)) continue
      } else topics.set(topicId, topic as unknown as Topic)
      for (const listener of listeners) listener([topicId])
    }
  }

  /** Creates topics through the first `creators` brokers. */
  create(count: number, creators: number): void {
    const live = this.seen().filter(({ alive }) => alive)
    for (let i = 0; i < count; i++) {
      const { placer, recent } = this.broker(node(1 + this.chance.below(creators)))
      const topicId = newTopicId(`t${this.open.size}`, this.chance.bytes(12))
      recent.fade(this.nowMs, 2000)
      const [replicas] = placeByReports(1, 3, live, (n) => placer.cluster.of(n), topicId, recent)
      this.roll(topicId, replicas ?? [])
    }
  }

  run(ms: number): void {
    for (const endMs = this.nowMs + ms; this.nowMs < endMs; this.nowMs += 200) {
      for (const { nodeId, status, placer } of this.brokers) {
        if (this.dead.has(nodeId)) continue
        status.refresh(this.nowMs)
        placer.tick()
      }
      for (const [from, to, message] of this.queue) this.deliver(from, to, message)
      this.queue.length = 0
    }
  }

  private deliver(from: NodeId, to: NodeId, message: SegmentMessage): void {
    const w = new ByteWriter()
    writeMessage(w, message)
    if (from !== to) this.sent.messages++
    if (from !== to) this.sent.bytes += w.finish().length
    if (message.kind !== 'ask-end') return this.broker(to).placer.receive(from, message as never)
    this.moves++
    const replicas = this.broker(from).load.reservation(rangeId(message.key))
    this.roll(message.key.topicId, replicas ?? assert.fail())
  }

  /** Per broker, the ranges in which it is among the first `places` replicas. */
  shares(places: number): number[] {
    const all = [...this.open.values()].flatMap(({ replicas }) => replicas.slice(0, places))
    return this.nodes.map((nodeId) => all.filter((one) => one === nodeId).length)
  }

  gap(places: number): number {
    return Math.max(...this.shares(places)) - Math.min(...this.shares(places))
  }
}

for (const size of [10, 50]) {
  for (const creators of [1, size]) {
    test(`3,000 topics created through ${creators} of ${size} brokers spread evenly`, (t) => {
      const cluster = new Cluster(size)
      cluster.run(3000)
      for (let i = 0; i < 30; i++) {
        cluster.create(100, creators)
        cluster.run(200)
      }
      t.diagnostic(`gaps: ${cluster.gap(3)} replicas, ${cluster.gap(1)} leaders`)
      assert.equal(cluster.moves, 0)
      assert.ok(cluster.gap(3) <= (0.25 * 9000) / size)
      assert.ok(cluster.gap(1) <= (0.5 * 3000) / size)
    })
  }

  test(`the last of ${size} brokers gets its share within a minute, and moves then stop`, (t) => {
    const cluster = new Cluster(size)
    cluster.dead.add(node(size))
    cluster.run(3000)
    cluster.create(20 * size, size - 1)
    cluster.run(4000)
    cluster.dead.clear()
    cluster.run(60_000)
    t.diagnostic(`${cluster.moves} moves; gaps: ${cluster.gap(3)}, ${cluster.gap(1)}`)
    // The margin is 10 % of the mean write rate, which is that of 60 replicas.
    assert.ok(cluster.gap(3) <= 6 && cluster.gap(1) <= 2)
    const table = new LoadTable()
    for (const [id, { replicas }] of cluster.open)
      table.set(id, { replicas, rate: RATE, rotates: false })
    const planner = new MovePlanner(table)
    const all = cluster.nodes.map((node) => ({ node, host: node, rack: '', freeBytes: 1 }))
    for (let round = 0; round < 4; round++)
      assert.deepEqual(planner.plan(all, 0), [], 'a planner that sees every range finds a move')
    const { moves } = cluster
    cluster.sent = { messages: 0, bytes: 0 }
    cluster.run(60_000)
    assert.equal(cluster.moves, moves)
    const { messages, bytes } = cluster.sent
    t.diagnostic(`per broker and second: ${messages / size / 60} messages, ${bytes / size / 60} B`)
    assert.ok(messages / size / 60 <= 25 && bytes / size / 60 <= 2000)

    // Every broker knows every broker's share, also of one that is down.
    cluster.dead.add(node(size))
    cluster.run(9000)
    const expected = cluster.shares(3)
    for (const { placer } of cluster.brokers.slice(0, -1)) {
      assert.deepEqual(
        cluster.nodes.map((nodeId) => placer.cluster.of(nodeId).held),
        expected,
      )
    }
  })
}
