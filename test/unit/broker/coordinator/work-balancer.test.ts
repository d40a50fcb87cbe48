// One broker's meter, reports and balancer, with stubs for the topics and the other brokers.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { WorkBalancer } from '../../../../src/broker/coordinator/placement/work-balancer.ts'
import { WorkReports } from '../../../../src/broker/coordinator/placement/work-reports.ts'
import type { ControlOptions } from '../../../../src/broker/coordinator/types.ts'
import type { SegmentLoad } from '../../../../src/broker/metadata/segment-load.ts'
import { RangeWorkMeter } from '../../../../src/broker/range/range-work-meter.ts'
import type { TopicRuntime } from '../../../../src/broker/range/topic-runtime.ts'
import type { NodeId, TopicId } from '../../../../src/model/ids.ts'
import { POLICY_DEFAULTS, type TopicPolicy } from '../../../../src/model/topic/policy.ts'
import { simLog } from '../../../../src/sim/ports/log.ts'
import { simMetrics } from '../../../../src/sim/ports/metrics.ts'
import type { SegmentMessage, WorkOffer } from '../../../../src/wire/peer/segments.ts'
import { numbers } from '../../../support/groups/records.ts'

const [A, B, C, D] = ['a', 'b', 'c', 'd'] as [NodeId, NodeId, NodeId, NodeId]
const SAMPLE_MS = 2000
/** In each sampling period. */
const REQUESTS = 2400
const ALL = numbers(12)

/** Broker A. Each topic has one range of twelve partitions. */
class Leader {
  load = 0.95
  autoBalance = true
  readonly others = new Map([
    [B, 0.2],
    [C, 0.3],
  ])
  readonly sent: { to: NodeId; message: SegmentMessage; atMs: number }[] = []
  readonly replicas = new Map<string, readonly NodeId[]>()
  private nowMs = 0
  private busyMs = 0
  readonly meter = new RangeWorkMeter(() => this.busyMs)
  readonly reports: WorkReports
  readonly balancer: WorkBalancer

  constructor() {
    const options = {
      nodeId: A,
      ports: { clock: { monotonic: () => this.nowMs }, log: simLog(), metrics: simMetrics() },
      metadata: { state: { nodes: new Set([A, B, C, D]) } },
      shards: { count: 1, leaderOf: () => ({ node: C }) },
      autoBalance: () => this.autoBalance,
    } as unknown as ControlOptions
    const segments = {
      openSegment: (id: string) => ({
        key: keyOf(id.slice(0, -2)),
        replicas: this.replicas.get(id),
      }),
    } as unknown as SegmentLoad
    this.reports = new WorkReports(options, segments)
    this.balancer = new WorkBalancer(
      options,
      segments,
      this.reports,
      (to, message) => this.sent.push({ to, message, atMs: this.nowMs }),
      () => [A, B, C, D].map((node) => ({ node, host: '', rack: '', freeBytes: 1 })),
    )
  }

  topic(name: string, changes: Partial<TopicPolicy> = {}): TopicRuntime {
    const id = `${name}/0`
    this.replicas.set(id, [A, B, C])
    const topic = { name, policy: { ...POLICY_DEFAULTS, ...changes }, active: [{}] }
    const leader = {
      replica: { key: keyOf(name), topic, status: 'live', range: { firstPartition: 0 } },
    }
    const leaderOf = (): unknown => (this.replicas.get(id)?.[0] === A ? leader : undefined)
    return { leaderOf } as unknown as TopicRuntime
  }

  produce(runtime: TopicRuntime, partitions: readonly number[]): void {
    for (const [at, partition] of partitions.entries()) {
      this.meter.onBatch(runtime, partition, 800, at > 0)
      if (runtime.leaderOf(partition) !== undefined) this.meter.onAppended(800, 0)
    }
  }

  /** Returns the handovers that were offered meanwhile. */
  run(ms: number, request: (n: number) => void, requests = REQUESTS): WorkOffer['handovers'] {
    const before = this.sent.length
    for (let left = ms; left > 0; left -= SAMPLE_MS) {
      for (let n = 0; n < requests; n++) request(n)
      this.nowMs += SAMPLE_MS
      this.busyMs += SAMPLE_MS * this.load
      for (const [node, load] of this.others)
        this.reports.onReport(node, { kind: 'broker-work', loadPermille: 1000 * load, ranges: [] })
      const sample = this.meter.sample(SAMPLE_MS) ?? assert.fail()
      this.reports.onSample(sample)
      this.balancer.onSample(sample, this.nowMs)
    }
    return this.sent
      .slice(before)
      .flatMap(({ message }) => (message.kind === 'work-offer' ? message.handovers : []))
  }

  /** Single-record requests to the topics and their partitions in turn. */
  runSingles(
    ms: number,
    topics: readonly TopicRuntime[],
    requests?: number,
  ): WorkOffer['handovers'] {
    const send = (n: number): void =>
      this.produce(topics[n % topics.length] as TopicRuntime, [Math.floor(n / topics.length) % 12])
    return this.run(ms, send, requests)
  }
}

function keyOf(name: string): WorkOffer['handovers'][number]['key'] {
  return { topicId: name as TopicId, range: 0, segment: 0 }
}

test('after 30 s of saturation, a part of the only busy range is offered to the broker with most room', () => {
  const leader = new Leader()
  const topic = leader.topic('t')
  assert.deepEqual(leader.runSingles(30_000, [topic]), [])
  const offered = leader.runSingles(2000, [topic])
  assert.deepEqual(
    offered.map(({ replicas, split }) => [replicas, split]),
    [[[B, A, C], { at: 6, side: 'right' }]],
  )
})

for (const [what, change] of Object.entries<(leader: Leader) => Partial<TopicPolicy> | void>({
  'range_mode is fixed': () => ({ rangeMode: 'fixed' }),
  'split_bytes_per_second is -1': () => ({ splitBytesPerSecond: -1 }),
  'max_ranges is reached': () => ({ maxRanges: 1 }),
  'split_window_ms has not passed': () => ({ splitWindowMs: 600_000 }),
  'the leader has spare capacity': (leader) => void Object.assign(leader, { load: 0.7 }),
  'no other broker has room': (leader) => void leader.others.set(B, 0.8).set(C, 0.8),
  'no other broker reports its load': (leader) => leader.others.clear(),
})) {
  test(`the only busy range is neither split nor moved if ${what}`, () => {
    const leader = new Leader()
    assert.deepEqual(leader.runSingles(60_000, [leader.topic('t', change(leader) ?? {})]), [])
  })
}

test('a range is not moved whole to followers that seem idle', () => {
  const leader = new Leader()
  leader.others.set(B, 0)
  assert.deepEqual(leader.runSingles(60_000, [leader.topic('t', { rangeMode: 'fixed' })]), [])
})

test('a load that so few requests cannot explain moves nothing', () => {
  const leader = new Leader()
  assert.deepEqual(leader.runSingles(60_000, [leader.topic('t'), leader.topic('u')], 48), [])
})

test('a range is not split for a producer that batches over all its partitions', () => {
  const leader = new Leader()
  const topic = leader.topic('t')
  assert.deepEqual(
    leader.run(60_000, () => leader.produce(topic, ALL), 400),
    [],
  )
})

test('producers that each batch over their own partitions are separated between those', () => {
  const leader = new Leader()
  const topic = leader.topic('t')
  const [offer] = leader.run(32_000, (n) => leader.produce(topic, n % 2 ? [0, 1, 2] : [3, 7, 11]))
  assert.equal(offer?.split?.at, 3)
})

test('Kafka fetches split a range only if they return few of its partitions', () => {
  const splitsFor = (partitionsOf: (n: number) => readonly number[]): number => {
    const leader = new Leader()
    const runtime = leader.topic('t')
    const connection = {}
    leader.meter.onKafkaConnection(connection)
    return leader.run(32_000, (n) => {
      for (const partition of partitionsOf(n))
        leader.meter.onRead(connection, { runtime, partition }, 1, 800, false)
      leader.meter.endRequest()
    }).length
  }
  assert.deepEqual([splitsFor((n) => [n % 12]), splitsFor(() => ALL)], [1, 0])
})

test('streams, which read from any replica, split a range only towards a broker without one', () => {
  const leader = new Leader()
  const runtime = leader.topic('t')
  const read = (n: number): void =>
    leader.meter.onRead(leader, { runtime, partition: n % 12 }, 4, 3200, false)
  assert.deepEqual(leader.run(40_000, read, 4 * REQUESTS), [])
  leader.others.set(D, 0.4)
  assert.deepEqual(leader.run(20_000, read, 4 * REQUESTS)[0]?.replicas, [D, B, C])
})

test('the light side moves away from a hot partition', () => {
  const leader = new Leader()
  const topic = leader.topic('t')
  const [offer] = leader.run(32_000, (n) => leader.produce(topic, [n % 4 === 0 ? 0 : 11]))
  assert.deepEqual(offer?.split, { at: 11, side: 'left' })
})

test('of many busy topics, just enough move, and none splits', () => {
  const leader = new Leader()
  const offered = leader.runSingles(
    32_000,
    numbers(10).map((n) => leader.topic(`t${n}`)),
  )
  assert.deepEqual(
    offered.map(({ split }) => split),
    numbers(5).map(() => undefined),
  )
  assert.deepEqual(leader.sent.map(({ to }) => to).sort(), [B, C])
})

test('no leader moves with auto_balance off, or if it rotates', () => {
  for (const autoBalance of [false, true]) {
    const leader = Object.assign(new Leader(), { autoBalance })
    const policy = { leaderRotation: autoBalance ? 'round-robin' : 'sticky' } as const
    assert.deepEqual(
      leader.runSingles(
        60_000,
        numbers(10).map((n) => leader.topic(`t${n}`, policy)),
      ),
      [],
    )
  }
})

test('a range that has come back is not moved again for ten minutes', () => {
  const leader = new Leader()
  const topics = [leader.topic('t', { rangeMode: 'fixed' }), leader.topic('__eastguard_offsets')]
  assert.equal(leader.runSingles(32_000, topics).length, 1)
  leader.replicas.set('t/0', [B, A, C])
  leader.runSingles(22_000, topics)
  leader.replicas.set('t/0', [A, B, C])
  assert.deepEqual(leader.runSingles(590_000, topics, 480), [])
  assert.equal(leader.runSingles(30_000, topics, 480).length, 1)
})

test('offers without effect are repeated ever less often', () => {
  const leader = new Leader()
  leader.runSingles(400_000, [leader.topic('t')], 720)
  const times = leader.sent.map(({ atMs }) => atMs / 1000)
  assert.deepEqual(times, [32, 52, 92, 152, 252])
})

test('requests that are forwarded to a new leader are no reason to hand over more', () => {
  const leader = new Leader()
  const topics = [leader.topic('t'), leader.topic('moved')]
  leader.replicas.set('moved/0', [B, A, C])
  assert.deepEqual(leader.runSingles(60_000, topics), [])
})

test('a broker accepts only one of two offers that assume the same room', () => {
  const leader = Object.assign(new Leader(), { load: 0.2 })
  leader.run(10_000, () => {})
  for (const name of ['t', 'u']) {
    const handovers = [{ key: keyOf(name), replicas: [A, B], split: undefined, workPermille: 300 }]
    leader.balancer.onOffer({
      kind: 'work-offer',
      loadPermille: 900,
      assumedPermille: 200,
      handovers,
    })
  }
  assert.deepEqual(
    leader.sent.map(({ to, message }) => [to, message.kind]),
    [[C, 'work-move']],
  )
})

test('the balancer may give a broker ranges with work only until that would be busy', () => {
  const leader = Object.assign(new Leader(), { load: 0.4 })
  leader.run(10_000, () => {})
  const names = ['t', 'u', 'idle']
  for (const name of names) leader.replicas.set(`${name}/0`, [B, A, C])
  const ranges = names.slice(0, 2).map((name) => ({ key: keyOf(name), workPermille: 150 }))
  leader.reports.onReport(B, { kind: 'broker-work', loadPermille: 400, ranges })
  const refused = names.map((name) => {
    const isRefused = leader.reports.wouldOverload(A, `${name}/0`)
    if (!isRefused) leader.reports.onPlanned({ id: `${name}/0`, replicas: [A, B, C] })
    return isRefused
  })
  assert.deepEqual(refused, [false, true, false])
})
