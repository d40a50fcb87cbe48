import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Scope } from '../../../../../src/base/scope.ts'
import { DegradedBrokers } from '../../../../../src/broker/common/degraded-brokers.ts'
import {
  ShardRebalancer,
  type ShardRebalancerOptions,
} from '../../../../../src/broker/metadata/shards/shard-rebalancer.ts'
import type { ShardView } from '../../../../../src/broker/metadata/shards/types.ts'
import { shardPlan } from '../../../../../src/model/cluster/ring.ts'
import type { NodeId } from '../../../../../src/model/ids.ts'
import { simLog } from '../../../../../src/sim/ports/log.ts'
import { node } from '../../../../support/metadata.ts'
import { type ManualClock, manualClock } from '../../../../support/storage/ports.ts'

const VNODES = 8

interface Told
  extends Pick<ShardRebalancerOptions, 'nodeId'>,
    Partial<Pick<ShardRebalancerOptions['shards'], 'change' | 'transferLeadership'>> {
  /** Default: those that are there. */
  readonly registered?: readonly NodeId[]
  readonly there: readonly NodeId[]
  readonly voters: readonly NodeId[]
  readonly learners?: readonly NodeId[]
  /** Of shards, all alike. */
  readonly count?: number
}

/** The keeper of shards that it leads, in a cluster that is still. */
function startRebalancer(
  clock: ManualClock,
  told: Told,
  overrides: Partial<ShardRebalancerOptions> = {},
): ShardRebalancer {
  const { nodeId, there, registered = there, voters, learners = [], count = 1 } = told
  const { change = () => 'no-such-member', transferLeadership = () => 'not-caught-up' } = told
  const nodes = new Map(registered.map((id, number) => [id, { number, role: 'member' as const }]))
  const view: ShardView = {
    members: { voters, learners },
    settled: true,
    leader: nodeId,
    term: 1,
    role: 'leader',
    commit: 1,
    appliedIndex: 1,
  }
  const brokers = there.map((node) => ({ node, hostLabel: node, rackLabel: '' }))
  return new ShardRebalancer({
    scope: new Scope(clock),
    clock,
    log: simLog(),
    shards: { count, view: () => view, change, transferLeadership, readBarrier: async () => {} },
    nodeId,
    replicationFactor: 3,
    vnodes: VNODES,
    stableMs: 0,
    replaceMs: 10_000,
    liveBrokers: () => ({ stableSince: 0, brokers }),
    hasTopics: () => true,
    hasLocalTopics: () => false,
    mayLead: () => true,
    degraded: new DegradedBrokers(),
    registry: { nodes, cluster: undefined },
    setVoters: async () => {},
    ...overrides,
  })
}

async function run(clock: ManualClock, ms: number): Promise<void> {
  clock.advance(500)
  await Promise.resolve()
  for (let at = 0; at < ms; at += 500) clock.advance(500)
}

test('repeated leadership transfers of the same shard back off exponentially', async () => {
  const clock = manualClock()
  const there = [1, 2, 3].map(node)
  const ring = there.map((id) => ({ node: id, hostLabel: id, rackLabel: '' }))
  const [wanted = []] = shardPlan(ring, 1, 3, VNODES)
  const [best, self] = wanted
  assert.ok(best !== undefined && self !== undefined)
  const handedAtMs: number[] = []
  startRebalancer(clock, {
    nodeId: self,
    there,
    voters: wanted,
    transferLeadership: (_, to) => {
      assert.equal(to, best)
      handedAtMs.push(clock.monotonic())
      return undefined
    },
    registered: wanted,
  })
  await run(clock, 60_000)
  const pauses = handedAtMs.slice(1).map((at, i) => at - (handedAtMs[i] ?? 0))
  assert.deepEqual(pauses.slice(0, 5), [2000, 4000, 8000, 10_000, 10_000])
})

test('a newly started rebalancer gives unseen members the same grace period as members that disappear', async () => {
  const clock = manualClock()
  const all = [1, 2, 3, 4].map(node)
  const [self = node(1)] = all
  const changedAtMs: number[] = []
  startRebalancer(clock, {
    nodeId: self,
    there: all.slice(0, 3),
    // The fourth should stay: it only has not come yet.
    voters: [self, node(2), node(4)],
    change: () => {
      changedAtMs.push(clock.monotonic())
      return undefined
    },
    registered: all,
  })
  await run(clock, 15_000)
  assert.equal(changedAtMs[0], 10_500)
})

test('one rebalancer tick adds at most 32 learners, but promotes all existing learners', async () => {
  const there = [1, 2, 3].map(node)
  for (const [learners, kind, times] of [
    [[], 'add-learner', 32],
    [[node(3)], 'promote', 256],
  ] as const) {
    const clock = manualClock()
    const begun: string[] = []
    startRebalancer(clock, {
      nodeId: node(1),
      there,
      voters: [node(1), node(2)],
      learners,
      count: 256,
      change: (_, change) => void begun.push(change.kind),
    })
    await run(clock, 500)
    assert.deepEqual(begun, Array(times).fill(kind))
  }
})

/** The times of the steps that the leader of 256 shards takes in a three-broker cluster. */
async function stepTimes(
  voters: readonly NodeId[],
  overrides: Partial<ShardRebalancerOptions>,
): Promise<number[]> {
  const clock = manualClock()
  const there = [1, 2, 3].map(node)
  const times: number[] = []
  startRebalancer(
    clock,
    {
      nodeId: node(1),
      there,
      voters,
      count: 256,
      change: () => void times.push(clock.monotonic()),
    },
    overrides,
  )
  while (clock.monotonic() < 3000) {
    clock.advance(50)
    await Promise.resolve()
  }
  return times
}

test('the rebalancer moves empty shards several steps per tick, within a larger budget', async () => {
  const times = await stepTimes([node(1)], { hasTopics: () => false })
  const firstTick = times.filter((at) => at < 1500)
  assert.equal(firstTick.length, 1024)
  assert.deepEqual([...new Set(firstTick)], [1000, 1050, 1100, 1150])
})

test('only a sole voter rebalances before membership has been stable for the full period', async () => {
  assert.equal((await stepTimes([node(1)], { stableMs: 2000 }))[0], 1000)
  assert.equal((await stepTimes([node(1), node(2)], { stableMs: 2000 }))[0], 2500)
})
