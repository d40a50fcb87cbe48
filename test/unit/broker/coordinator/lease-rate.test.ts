import assert from 'node:assert/strict'
import { test } from 'node:test'
import { prng } from '../../../../src/base/prng.ts'
import { Scope } from '../../../../src/base/scope.ts'
import { LeaseRenewer } from '../../../../src/broker/control/lease-renewer.ts'
import type { ControlOptions } from '../../../../src/broker/coordinator/types.ts'
import { SEGMENT_TIMING } from '../../../../src/core/segment/types.ts'
import { SimClock } from '../../../../src/sim/ports/clock.ts'
import { simRandom } from '../../../../src/sim/ports/random.ts'
import { node } from '../../../support/metadata.ts'
import { settle } from '../../../support/virtual-time.ts'
import { World } from './world.ts'

async function requestsIn(world: World, ms: number): Promise<number> {
  const { sent } = world.machine(2)
  sent.length = 0
  await world.run(ms)
  return sent.filter(({ message }) => message.kind === 'lease-request').length
}

test('an idle lease is renewed at the full rate only while renewals fail', async () => {
  const world = new World(2)
  world.create('a', [2])
  await world.run(1050)
  assert.equal(await requestsIn(world, 2000), 5)
  world.unsure.add(node(1))
  await world.run(600)
  assert.equal(await requestsIn(world, 600), 6)
  world.unsure.clear()
  await world.run(600)
  assert.equal(await requestsIn(world, 2000), 5)
  world.machine(2).isWriting = true
  await world.run(200)
  assert.equal(await requestsIn(world, 2000), 20)
  assert.deepEqual(world.rolls, [])
})

test('an idle leader that is cut off is replaced on time, and only after its lease ends', async () => {
  for (let phaseMs = 10; phaseMs < 400; phaseMs += 95) {
    const world = new World(3)
    const topicId = world.create('a', [2, 3])
    await world.run(2000 + phaseMs)
    world.cut.add(node(2))
    let waitedMs = 0
    for (; world.rolls.length === 0 && waitedMs < 5000; waitedMs += 10) await world.run(10)
    assert.ok(waitedMs <= SEGMENT_TIMING.leaseGraceMs + 150, `${waitedMs} ms`)
    assert.equal(world.machine(2).control?.leased({ topicId, range: 0, segment: 1 }), false)
  }
})

/** For the renewal rate of a lease with writes, by the number of coordinators in the cluster. */
class ActiveLeader {
  coordinators = 32
  oldestSyncMs = 0
  isAnswered = true
  readonly renewer: LeaseRenewer
  private readonly clock = new SimClock()
  private requests = 0

  constructor() {
    const options = {
      scope: new Scope(this.clock),
      ports: { clock: this.clock, random: simRandom(prng(1)) },
      boot: 1,
      metadata: { onChange: () => () => {} },
      shards: {
        count: 64,
        onNewTerm: () => {},
        leaderOf: (shard: number) => ({ node: node(1 + (shard % this.coordinators)), term: 1 }),
      },
      timing: SEGMENT_TIMING,
      leaseSyncMs: 100,
      oldestSyncMs: () => this.oldestSyncMs,
      diskFull: () => false,
      replicas: {
        ledShards: () => [{ shard: 0, index: 1 }],
        unfitSegments: () => [],
        isActive: () => true,
      },
    }
    this.renewer = new LeaseRenewer(options as unknown as ControlOptions, (to, request) => {
      assert.ok(request.kind === 'lease-request')
      this.requests++
      const { seq, shards } = request
      if (this.isAnswered)
        this.renewer.onResponse(to, { kind: 'lease-answer', seq, shards, withheld: [] })
    })
  }

  /** Requests in two seconds, once the rate has settled. */
  async rate(): Promise<number> {
    await this.clock.advance(2450, settle)
    this.requests = 0
    await this.clock.advance(2000, settle)
    return this.requests
  }
}

test('with over 32 coordinators, an active lease is renewed at the idle interval', async () => {
  const leader = new ActiveLeader()
  assert.equal(await leader.rate(), 20)
  leader.coordinators = 33
  assert.equal(await leader.rate(), 5)
  assert.ok(leader.renewer.hasAllLeases())
  leader.coordinators = 32
  assert.equal(await leader.rate(), 20)
})

test('in a large cluster, a slow sync or a failed renewal restores the full rate', async () => {
  const leader = new ActiveLeader()
  leader.coordinators = 33
  leader.oldestSyncMs = SEGMENT_TIMING.replicaAckTimeoutMs
  assert.equal(await leader.rate(), 20)
  leader.oldestSyncMs = 0
  assert.equal(await leader.rate(), 5)
  leader.isAnswered = false
  assert.equal(await leader.rate(), 20)
})

test('a leader whose requests arrive but that cannot be reached is replaced', async () => {
  const world = new World(3)
  const topicId = world.create('a', [2, 3])
  await world.run(2000)
  world.unreachable.add(node(2))
  await world.run(SEGMENT_TIMING.leaseGraceMs + 500)
  assert.equal(world.replicasOf(topicId)[0], 3)
})

test('a segment that opens shortly before the lease of its leader expires fails over too', async () => {
  const world = new World(3)
  const topicId = world.create('a', [2, 3])
  await world.run(2000)
  world.machine(2).stageMs = 1000
  world.machine(2).giveEnd({ topicId, range: 0, segment: 1 }, 0, 'full')
  world.unreachable.add(node(2))
  await world.run(1500)
  assert.deepEqual([world.open({ topicId })?.segment, world.replicasOf(topicId)[0]], [2, 2])
  await world.run(SEGMENT_TIMING.leaseGraceMs + 500)
  assert.equal(world.replicasOf(topicId)[0], 3)
})
