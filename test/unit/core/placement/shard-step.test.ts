// Stepwise shard reconfiguration while brokers die, return and are drained. No step may lose the
// quorum, and the group must converge on the target membership.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type Prng, prng } from '../../../../src/base/prng.ts'
import { type ShardStep, shardSteps } from '../../../../src/core/placement/shard-step.ts'
import { applyMembersChange } from '../../../../src/core/raft/members.ts'
import type { Members } from '../../../../src/model/cluster/raft.ts'
import { shardPlan } from '../../../../src/model/cluster/ring.ts'
import { type NodeId, nodeId } from '../../../../src/model/ids.ts'
import { seedCount } from '../../../support/seed-count.ts'

const COPIES = 3
const NO_ZONES = { perZone: COPIES, zoneOf: (): string => '' }
const IDS: readonly NodeId[] = Array.from({ length: 6 }, (_, i) => nodeId(`${i + 1}`.repeat(32)))

interface World {
  members: Members
  leader: NodeId
  readonly alive: Set<NodeId>
  readonly gone: Set<NodeId>
}

function wanted({ alive, gone }: World): readonly NodeId[] {
  const nodes = IDS.filter((id) => alive.has(id) && !gone.has(id))
  const ring = nodes.map((node) => ({ node, hostLabel: node, rackLabel: '' }))
  return shardPlan(ring, 1, COPIES, 16)[0] ?? []
}

function steps(world: World): readonly ShardStep[] {
  return shardSteps({
    members: world.members,
    self: world.leader,
    target: wanted(world),
    replicationFactor: COPIES,
    alive: (node) => world.alive.has(node),
    ...NO_ZONES,
    mustLeave: (node) => world.gone.has(node),
  })
}

function living({ members, alive }: World): number {
  return members.voters.filter((node) => alive.has(node)).length
}

function hasQuorum(world: World): boolean {
  return living(world) > world.members.voters.length / 2
}

function take(world: World, step: ShardStep): void {
  if (step.kind === 'hand-over') {
    assert.ok(world.members.voters.includes(step.node) && world.alive.has(step.node))
    world.leader = step.node
    return
  }
  const next = applyMembersChange(world.members, step)
  assert.ok(next !== undefined, `${step.kind} ${step.node} makes sense`)
  assert.ok(step.kind !== 'remove' || step.node !== world.leader, 'a leader hands over first')
  const before = spare(world)
  world.members = next
  assert.ok(hasQuorum(world), `${step.kind} leaves a quorum`)
  const spares = step.kind !== 'remove' || world.gone.has(step.node) || allLive(world)
  assert.ok(spares || spare(world) >= Math.min(1, before), `${step.kind} leaves one to lose`)
}

function spare(world: World): number {
  return living(world) - Math.floor(world.members.voters.length / 2) - 1
}

function allLive(world: World): boolean {
  return living(world) === world.members.voters.length
}

function trouble(world: World, chance: Prng): void {
  const node = IDS[chance.below(IDS.length)] as NodeId
  const kind = chance.below(6)
  if (kind < 2) world.alive.add(node)
  else if (kind < 4) {
    const dies = world.alive.delete(node)
    // Reconfiguration cannot recover from losing more than a minority at once.
    if (dies && !hasQuorum(world)) world.alive.add(node)
  } else if (kind === 4 && world.gone.size < 2) world.gone.add(node)
  else world.gone.delete(node)
  if (!world.alive.has(world.leader)) {
    world.leader = world.members.voters.find((voter) => world.alive.has(voter)) as NodeId
  }
}

test('shard reconfiguration keeps a live quorum at every step and reaches the target members', () => {
  for (let seed = 1; seed <= seedCount(400); seed++) {
    const chance = prng(seed)
    const [first] = IDS as [NodeId]
    const world: World = {
      members: { voters: [first], learners: [] },
      leader: first,
      alive: new Set(IDS.slice(0, 1 + chance.below(6))),
      gone: new Set(),
    }
    for (let i = 0; i < 60; i++) {
      if (chance.below(4) === 0) trouble(world, chance)
      const possible = steps(world)
      if (possible.length > 0) take(world, possible[chance.below(possible.length)] as ShardStep)
    }
    for (let i = 0; i < 30; i++) {
      const [best] = steps(world)
      if (best === undefined) break
      take(world, best)
    }
    assert.deepEqual(steps(world), [], `seed ${seed} comes to an end`)
    const want = wanted(world)
    // A sole voter promotes no learner until it has two.
    if (want.length < COPIES && world.members.voters.length === 1) continue
    for (const node of want)
      assert.ok(world.members.voters.includes(node), `seed ${seed}: a holder votes`)
    if (want.length === COPIES) {
      assert.equal(world.members.voters.length, COPIES, `seed ${seed}`)
      assert.equal(world.leader, want[0])
    }
    for (const node of world.members.voters) {
      const left = world.gone.has(node)
      assert.ok(
        !left ||
          !hasQuorum({
            ...world,
            members: { voters: world.members.voters.filter((v) => v !== node), learners: [] },
          }),
        `seed ${seed}: who is gone votes no more`,
      )
    }
  }
})

test('a shard keeps its live voters while a dead one remains and another failure would lose quorum', () => {
  const [a, b, c, d, e] = IDS as [NodeId, NodeId, NodeId, NodeId, NodeId]
  const members = { voters: [a, b, c, d, e], learners: [] }
  const facts = { members, self: a, replicationFactor: COPIES, ...NO_ZONES, mustLeave: () => false }
  const alive = (node: NodeId): boolean => node !== c
  assert.deepEqual(shardSteps({ ...facts, target: [a, b, c], alive }), [])
  assert.deepEqual(shardSteps({ ...facts, target: [a, b, d], alive })[0], {
    kind: 'remove',
    node: c,
  })
  assert.deepEqual(shardSteps({ ...facts, target: [a, b, c], alive: () => true })[0], {
    kind: 'remove',
    node: d,
  })
})

test('a dead shard voter is removed only once it has been replaced', () => {
  const [a, b, c, d] = IDS as [NodeId, NodeId, NodeId, NodeId]
  const members = { voters: [a, b, c], learners: [] }
  const alive = new Set([a, b])
  const facts = { members, self: a, replicationFactor: COPIES, ...NO_ZONES, mustLeave: () => false }
  const isAlive = (node: NodeId): boolean => alive.has(node)
  assert.deepEqual(shardSteps({ ...facts, target: [a, b], alive: isAlive }), [])
  alive.add(d)
  assert.deepEqual(shardSteps({ ...facts, target: [a, b, d], alive: isAlive }), [
    { kind: 'add-learner', node: d },
  ])
  const four = { voters: [a, b, c, d], learners: [] }
  assert.deepEqual(shardSteps({ ...facts, members: four, target: [a, b, d], alive: isAlive }), [
    { kind: 'remove', node: c },
  ])
})
