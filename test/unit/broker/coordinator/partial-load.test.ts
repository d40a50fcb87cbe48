// Placement and balance where each broker has only the topics that it holds or coordinates.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ByteWriter } from '../../../../src/base/cursor.ts'
import { prng } from '../../../../src/base/prng.ts'
import { DegradedBrokers } from '../../../../src/broker/common/degraded-brokers.ts'
import { BrokerStatusTracker } from '../../../../src/broker/coordinator/broker-status-tracker.ts'
import { placeByReports } from '../../../../src/broker/coordinator/placement/new-ranges.ts'
import { Placer } from '../../../../src/broker/coordinator/placement/placer.ts'
import type { ControlOptions } from '../../../../src/broker/coordinator/types.ts'
import { rangeId, SegmentLoad } from '../../../../src/broker/metadata/segment-load.ts'
import type { Topic } from '../../../../src/core/metadata/types.ts'
import { RecentPlacements } from '../../../../src/core/placement/recent-placements.ts'
import { newTopicId, shardOfTopic } from '../../../../src/model/cluster/shards.ts'
import type { NodeId, TopicId } from '../../../../src/model/ids.ts'
import { simLog } from '../../../../src/sim/ports/log.ts'
import { simMetrics } from '../../../../src/sim/ports/metrics.ts'
import { writeMessage } from '../../../../src/wire/peer/codec.ts'
import type { SegmentMessage } from '../../../../src/wire/peer/segments.ts'
import { node, policy } from '../../../support/metadata.ts'

const SHARDS = 64
const RATE = 100_000

class Cluster {
  readonly dead = new Set<NodeId>()
  /** Brokers with a stalled disk, which send no reports. */
  readonly stalled = new Set<NodeId>()
  readonly kinds = new Set<string>()
  readonly nodes: readonly NodeId[]
  /** Called for each message. It is lost if the result is false. */
  passes: (from: NodeId, to: NodeId, message: SegmentMessage) => boolean = () => true
  readonly brokers: ReturnType<Cluster['start']>[]
  readonly open = new Map<TopicId, { segment: number; replicas: readonly NodeId[] }>()
  sent = { messages: 0, bytes: 0 }
  moves = 0
  private nowMs = 0
  private firstCoordinator = node(1)
  private readonly queue: [NodeId, NodeId, SegmentMessage][] = []
  private readonly chance = prng(1)

  constructor(count: number) {
    this.nodes = Array.from({ length: count }, (_, i) => node(i + 1))
    this.brokers = this.nodes.map((nodeId) => this.start(nodeId))
  }

  /** The last broker coordinates nothing, so that it can be down. */
  coordinator(shard: number): NodeId {
    const at = shard % (this.nodes.length - 1)
    return at === 0 ? this.firstCoordinator : node(1 + at)
  }

  /** Gives the first broker's shards, including shard 0, to another. */
  failOver(to: NodeId): void {
    this.firstCoordinator = to
    for (const topicId of this.open.keys()) this.publish(topicId, [])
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
      ports: {
        clock: { monotonic: () => this.nowMs, wall: () => this.nowMs },
        log: simLog(),
        metrics: simMetrics(),
      },
      metadata: {
        state: { nodes },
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
      oldestSyncMs: () => (this.stalled.has(nodeId) ? 1000 : 0),
      diskUsage: () => ({ freeBytes: 2 ** 30, storedBytes: 1 }),
      autoBalance: () => true,
      degraded: new DegradedBrokers(),
      replicas: {
        sampleWork: () => undefined,
        sampleRates: () =>
          [...this.open].flatMap(([topicId, { segment, replicas }]) =>
            replicas[0] === nodeId ? { key: { topicId, range: 0, segment }, rate: RATE } : [],
          ),
      },
    } as unknown as ControlOptions
    const status = new BrokerStatusTracker({
      seen: () => this.seen(),
      nodes: () => nodes,
      degraded: new DegradedBrokers(),
      isSilent: () => false,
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

  roll(topicId: TopicId, replicas: readonly NodeId[]): void {
    const old = this.open.get(topicId)
    const segment = (old?.segment ?? 0) + 1
    this.open.set(topicId, { segment, replicas })
    this.publish(topicId, old?.replicas ?? [])
  }

  private publish(topicId: TopicId, previous: readonly NodeId[]): void {
    const { segment, replicas } = this.open.get(topicId) ?? assert.fail()
    const segments = [{ segment, attempt: 0, replicas, state: 'open' }]
    const ranges = [{ range: 0, state: 'active', segments }]
    const topic = { topicId, name: 't', policy: policy(), ranges, active: ranges }
    const coordinator = this.coordinator(shardOfTopic(topicId, SHARDS))
    for (const { nodeId, topics, listeners } of this.brokers) {
      if (![coordinator, ...replicas, ...previous].includes(nodeId)) {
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
    if (!this.passes(from, to, message) || this.dead.has(to)) return
    this.kinds.add(message.kind)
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

  /** The replicas per broker, as `observer` sees them. */
  sharesSeenBy(observer: NodeId): number[] {
    return this.nodes.map((nodeId) => this.broker(observer).placer.cluster.of(nodeId).held)
  }

  gap(places: number): number {
    return Math.max(...this.shares(places)) - Math.min(...this.shares(places))
  }
}

for (const size of [10, 50]) {
  for (const creators of [1, size]) {
    test(`3,000 topics created through ${creators} of ${size} brokers spread evenly [long]`, (t) => {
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

  test(`the last of ${size} brokers gets its share within a minute, and moves then stop [long]`, (t) => {
    const cluster = new Cluster(size)
    cluster.dead.add(node(size))
    cluster.run(3000)
    cluster.create(20 * size, size - 1)
    cluster.run(4000)
    cluster.dead.clear()
    cluster.run(60_000)
    t.diagnostic(`${cluster.moves} moves; gaps: ${cluster.gap(3)}, ${cluster.gap(1)}`)
    // The margin is 10 % of the mean write rate, which is that of 60 replicas.
    assertEven(cluster)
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
    for (const observer of cluster.nodes.slice(0, -1))
      assert.deepEqual(cluster.sharesSeenBy(observer), expected)
  })
}

/** Has 20 ranges per broker, and none on the last, which has just started. */
function grown(size: number, prepare?: (cluster: Cluster) => void): Cluster {
  const cluster = new Cluster(size)
  prepare?.(cluster)
  cluster.dead.add(node(size))
  cluster.run(3000)
  cluster.create(20 * size, size - 1)
  cluster.run(9000)
  cluster.dead.clear()
  return cluster
}

function assertEven(cluster: Cluster): void {
  assert.ok(cluster.gap(3) <= 6 && cluster.gap(1) <= 2, cluster.shares(3).join())
}

test('a broker that never reports gets no moves, and does not look idle [long]', () => {
  const cluster = grown(10)
  cluster.stalled.add(node(10))
  cluster.run(60_000)
  assert.equal(cluster.shares(3).at(-1), 0)
  for (let i = 0; i < 30; i++) {
    cluster.create(20, 9)
    cluster.run(1000)
  }
  assert.ok(cluster.gap(3) <= 40, cluster.shares(3).join())
  cluster.run(60_000)
  assert.deepEqual(cluster.sharesSeenBy(node(1)), cluster.shares(3))
})

test('a broker whose reports are lost on the way to one broker does not look idle there [long]', () => {
  const cluster = new Cluster(10)
  cluster.run(3000)
  cluster.create(2000, 10)
  cluster.run(3000)
  cluster.passes = (from, to) => from !== node(10) || to !== node(2)
  cluster.run(9000)
  assert.deepEqual(cluster.sharesSeenBy(node(2)), cluster.shares(3))
})

test('the counts of a stalled broker fall to zero as its ranges fail over', () => {
  const cluster = new Cluster(10)
  cluster.run(3000)
  cluster.create(200, 10)
  cluster.run(3000)
  cluster.stalled.add(node(10))
  cluster.run(9000)
  for (const [topicId, { replicas }] of cluster.open)
    cluster.roll(
      topicId,
      replicas.filter((one) => one !== node(10)),
    )
  cluster.run(3000)
  assert.equal(cluster.sharesSeenBy(node(2)).at(-1), 0)
})

test('balancing continues when shard 0 changes its leader during a turn [long]', () => {
  const cluster = grown(10)
  while (!cluster.kinds.has('balance-turn')) cluster.run(200)
  cluster.failOver(node(4))
  assert.ok(cluster.gap(3) > 6)
  cluster.run(60_000)
  assertEven(cluster)
})

test('the other brokers get their turns if one never answers', () => {
  const cluster = grown(10)
  let deaf: NodeId | undefined
  cluster.passes = (_from, to, { kind }) => {
    if (kind !== 'balance-turn') return true
    deaf ??= to
    return to !== deaf
  }
  cluster.run(90_000)
  assert.ok((cluster.shares(3).at(-1) ?? 0) >= 54, cluster.shares(3).join())
})

test('50 brokers that place by the same stale totals do not overload an empty broker [long]', () => {
  const cluster = grown(50)
  cluster.run(4000)
  cluster.create(1000, 50)
  const shares = cluster.shares(3)
  const last = shares.pop() ?? 0
  // The mean is 120. Without a preference it would get 60, and as everyone's choice 1,000.
  assert.ok(last >= 90 && last <= 150, `${last} replicas; the others have ${shares.join()}`)
})

test('with 120 brokers, each gets at most 25 reports a second, and none expires [long]', () => {
  const cluster = new Cluster(120)
  cluster.run(12_000)
  cluster.sent = { messages: 0, bytes: 0 }
  for (let second = 0; second < 12; second++) {
    cluster.run(1000)
    for (const { placer } of cluster.brokers) assert.ok(placer.cluster.reportOf(node(1)))
  }
  assert.ok(cluster.sent.messages / 120 / 12 <= 25)
})
