import assert from 'node:assert/strict'
import { describe, it, test } from 'node:test'
import { SEGMENT_TIMING } from '../../../../src/core/segment/types.ts'
import type { TopicId } from '../../../../src/model/ids.ts'
import type { SegmentKey } from '../../../../src/model/segment/key.ts'
import { node } from '../../../support/metadata.ts'
import { World, withTopic } from './world.ts'

const { leaseGraceMs, leaseTtlMs, fenceWaitMs } = SEGMENT_TIMING

function keyOf(world: World, topicId: TopicId): SegmentKey {
  return { topicId, range: 0, segment: world.open({ topicId })?.segment ?? -1 }
}

function leased(world: World, number: number, topicId: TopicId): boolean {
  return world.machine(number).control?.leased(keyOf(world, topicId)) ?? false
}

describe('a segment leader', () => {
  it('gets a lease at once and keeps it while it can reach its coordinator', async () => {
    const world = new World(2)
    await world.run(20)
    const topicId = world.create('a', [2])
    assert.equal(leased(world, 2, topicId), false)
    await world.run(10)
    assert.equal(leased(world, 2, topicId), true)
    assert.equal(leased(world, 1, topicId), false)
    await world.run(5000)
    assert.equal(leased(world, 2, topicId), true)
    assert.deepEqual(world.rolls, [])
    world.cut.add(node(2))
    await world.run(leaseTtlMs)
    assert.equal(leased(world, 2, topicId), false)
  })

  it('that reports its segment end gets a successor segment within 10 ms', async () => {
    const world = new World(1)
    const topicId = world.create('a', [1])
    const machine = world.machine(1)
    machine.entries.set(`${topicId}/0/1`, 7)
    await world.run(500)
    machine.giveEnd(keyOf(world, topicId), 0, 'full')
    await world.run(10)
    assert.equal(world.rolls.length, 1)
    assert.deepEqual(world.open({ topicId })?.firstOffsets, [7, 7])
  })

  it('is replaced once its metadata has lagged for longer than a lease', async () => {
    const { world, topicId } = await withTopic(2, [2, 1])
    world.machine(2).stalledAtIndex = world.state.appliedIndex
    await world.run(3 * leaseGraceMs)
    assert.deepEqual(world.rolls, [], 'an idle log leaves nothing to apply')
    world.create('b', [1])
    await world.run(leaseTtlMs + leaseGraceMs + 1000)
    assert.equal(world.replicasOf(topicId)[0], 1)
  })

  it('whose disk sync is stuck loses its lease and is replaced', async () => {
    const { world, topicId } = await withTopic(2, [2, 1])
    world.machine(2).oldestSyncMs = SEGMENT_TIMING.replicaAckTimeoutMs + 1
    await world.run(leaseTtlMs)
    assert.equal(leased(world, 2, topicId), false)
    await world.run(1000)
    assert.deepEqual(world.replicasOf(topicId)[0], 1)
  })
})

describe('a broker whose disk is full', () => {
  it('is removed from open segments, and is added back once it has space', async () => {
    const world = new World(3)
    const led = world.create('led', [2, 1, 3], 2)
    const followed = world.create('followed', [1, 3, 2], 2)
    await world.run(500)
    const machine = world.machine(2)
    machine.diskFull = true
    await world.run(1000)
    for (const topicId of [led, followed]) {
      assert.deepEqual(new Set(world.replicasOf(topicId)), new Set([1, 3]))
    }
    const rolls = world.rolls.length
    await world.run(20_000)
    assert.equal(world.rolls.length, rolls, 'nothing moves while it is full')
    const said = (number: number): boolean | undefined =>
      world.machine(1).control?.conditionOf(node(number)).isFull
    assert.deepEqual([1, 2, 3].map(said), [false, true, false])
    machine.diskFull = false
    await world.run(10_000)
    assert.equal(said(2), false)
    for (const topicId of [led, followed]) {
      assert.deepEqual(new Set(world.replicasOf(topicId)), new Set([1, 2, 3]))
    }
  })

  it('counts as a replica of its sealed segments until its replacement has copied them', async () => {
    const { world, topicId } = await withTopic(4, [1, 2, 3], 2)
    world.machine(1).giveEnd(keyOf(world, topicId), 0, 'full')
    await world.run(3000)
    assert.equal(world.sealed(topicId)?.digest, 'd')
    assert.equal(world.sealed(topicId)?.bytes, 77)
    world.machine(2).diskFull = true
    await world.run(500)
    world.machine(4).lacks.add(`${topicId}/0/1`)
    world.command({ kind: 'SetNodeRole', nodeId: node(3), role: 'draining' })
    await world.run(20_000)
    assert.deepEqual(world.sealed(topicId)?.replicas.map(Number), [1, 2, 3, 4])
    world.machine(4).lacks.clear()
    await world.run(20_000)
    assert.deepEqual(world.sealed(topicId)?.replicas.map(Number), [1, 2, 4])
  })

  it('keeps its open segments if the other brokers are too few or also full', async () => {
    const world = new World(3)
    world.create('two', [1, 2, 3], 3)
    await world.run(500)
    world.machine(2).diskFull = true
    await world.run(5000)
    assert.deepEqual(world.rolls, [])
    const all = world.create('all', [1, 2, 3], 1)
    for (const machine of world.machines) machine.diskFull = true
    await world.run(200)
    const [first] = world.replicasOf(all)
    await world.run(5000)
    const rolls = world.rolls.length
    await world.run(20_000)
    assert.equal(world.rolls.length, rolls, 'nothing moves while all are full')
    assert.equal(world.replicasOf(all)[0], first)
  })
})

describe('a coordinator', () => {
  it('that may have been deposed renews no leases', async () => {
    const { world, topicId } = await withTopic(2, [1])
    world.unsure.add(node(1))
    await world.run(leaseTtlMs)
    assert.equal(leased(world, 1, topicId), false)
  })

  it('does not fence a leader whose lease it was unable to renew', async () => {
    const { world, topicId } = await withTopic(2, [2, 1])
    world.unsure.add(node(1))
    await world.run(2 * leaseGraceMs)
    world.unsure.clear()
    await world.run(1000)
    assert.deepEqual(world.fenced(2), [])
    assert.deepEqual(world.rolls, [])
    assert.equal(leased(world, 2, topicId), true)
  })

  it('gives a new segment leader time to request its first lease before fencing it', async () => {
    const world = new World(2)
    await world.run(leaseGraceMs * 2)
    world.cut.add(node(2))
    world.create('a', [2, 1])
    await world.run(leaseTtlMs)
    world.cut.delete(node(2))
    await world.run(1000)
    assert.deepEqual(world.fenced(1), [])
  })

  it('renews no lease for a segment that it has fenced', async () => {
    const { world, topicId } = await withTopic(2, [2])
    world.cut.add(node(2))
    await world.run(leaseGraceMs + 300)
    assert.deepEqual(new Set(world.fenced(1)), new Set([`${topicId}/0/1`]))
    world.cut.delete(node(2))
    const fenced = keyOf(world, topicId)
    while (world.rolls.length === 0) {
      assert.equal(world.machine(2).control?.leased(fenced), false)
      await world.run(1)
    }
  })

  it('that was paused does not treat brokers that sent requests meanwhile as unresponsive', async () => {
    const { world } = await withTopic(3, [2, 3])
    const machine = world.machine(1)
    machine.paused = true
    await world.run(leaseGraceMs * 2)
    world.resume(machine)
    await world.run(1000)
    assert.deepEqual(world.fenced(1), [])
  })

  it('that is deposed stops fencing, and the new coordinator takes over', async () => {
    const { world } = await withTopic(3, [2])
    world.cut.add(node(2))
    await world.run(leaseGraceMs + 300)
    world.elect(3)
    await world.run(100)
    const before = world.fenced(1).length
    await world.run(leaseGraceMs + 3000)
    assert.equal(world.fenced(1).length, before)
    assert.ok(world.fenced(3).length > 0)
  })

  it('fences at most 384 segments at a time, and eventually all of them', async () => {
    const world = new World(2)
    for (let i = 0; i < 500; i++) world.create(`t${i}`, [2])
    await world.run(500)
    world.cut.add(node(2))
    while (world.fenced(1).length === 0) await world.run(1)
    assert.ok(world.fenced(1).length <= 384, `${world.fenced(1).length} at once`)
    // A request that cannot be served does not block the others.
    await world.run(10_000)
    assert.equal(new Set(world.fenced(1)).size, 500)
  })

  it('limits concurrent staging, so each segment is staged once and no broker is fenced as slow', async () => {
    const world = new World(2)
    const stageMs = 200
    const topics = Array.from({ length: 200 }, (_, i) => world.create(`t${i}`, [2, 1]))
    await world.run(500)
    const machine = world.machine(2)
    machine.stageMs = stageMs
    const began = world.clock.monotonic()
    while (world.rolls.length < topics.length) {
      for (const key of machine.led()) if (key.segment === 1) machine.giveEnd(key, 0, 'full')
      await world.run(100)
      const tookMs = world.clock.monotonic() - began
      assert.ok(tookMs < 1.2 * topics.length * stageMs, `${world.rolls.length} rolls`)
    }
    assert.equal(machine.ordered.size, topics.length)
    assert.deepEqual(world.fenced(1), [])
  })
})

describe('lease expiry', () => {
  it('a leader that is cut off is replaced only after its lease has expired', async () => {
    const world = new World(3)
    const topicId = world.create('a', [2, 1, 3], 2)
    await world.run(1000)
    world.cut.add(node(2))
    await world.run(leaseTtlMs)
    assert.equal(leased(world, 2, topicId), false)
    assert.deepEqual(world.rolls, [])
    world.dead.add(node(2))
    await world.run(leaseGraceMs - leaseTtlMs + fenceWaitMs + 500)
    assert.equal(world.rolls.length, 1)
    const replicas = world.replicasOf(topicId)
    assert.ok(!replicas.includes(2), String(replicas))
    assert.equal(replicas.length, 2)
    await world.run(200)
    assert.equal(leased(world, replicas[0] as number, topicId), true)
  })

  it('a reachable leader keeps its segments when the coordinator changes', async () => {
    const world = new World(3)
    const topicId = world.create('a', [2, 3], 1)
    await world.run(1000)
    world.elect(3)
    await world.run(5000)
    assert.deepEqual(world.rolls, [])
    assert.equal(leased(world, 2, topicId), true)
  })

  it('a new coordinator waits a full lease grace period before replacing a silent leader', async () => {
    const world = new World(3)
    world.create('a', [2, 3], 1)
    await world.run(1000)
    world.cut.add(node(2))
    await world.run(1500)
    const elected = world.clock.monotonic()
    world.elect(3)
    await world.run(5000)
    const [roll] = world.rolls
    assert.ok(roll !== undefined && roll.atMs >= elected + leaseGraceMs, JSON.stringify(roll))
    assert.equal(roll.by, node(3))
  })
})

describe('a restarted broker', () => {
  it('has its segments rolled in batches, starting with those that have waiting requests', async () => {
    const world = new World(2)
    const topics = Array.from({ length: 300 }, (_, i) => world.create(`t${i}`, [2, 1]))
    await world.run(1000)
    const machine = world.machine(2)
    world.restart(machine)
    const waited = topics.at(-1) as TopicId
    machine.waited.add(`${waited}/0/1`)
    machine.control?.hooks.onProducerBlocked(keyOf(world, waited))
    await world.run(20)
    assert.ok(world.rolls.length > 0 && world.rolls.length <= 128, `${world.rolls.length} rolls`)
    assert.equal(world.rolls[0]?.key.topicId, waited)
    await world.run(10_000)
    assert.equal(world.rolls.length, 300)
  })
})

describe('a coordinator that is deposed', () => {
  it('does not complete a pending roll, and the new coordinator performs it', async () => {
    const { world, topicId } = await withTopic(3, [2])
    world.machine(2).giveEnd(keyOf(world, topicId), 0, 'full')
    // It has been staged, and is being proposed.
    await world.run(9)
    world.elect(3)
    await world.run(20)
    assert.deepEqual(world.rolls, [])
    world.machine(2).giveEnd(keyOf(world, topicId), 0, 'full')
    await world.run(30)
    assert.deepEqual(
      world.rolls.map(({ by }) => by),
      [node(3)],
    )
  })
})

describe('a broker that dies and returns', () => {
  it('leaves and rejoins the replica set without moving the other replicas', async () => {
    const { world, topicId } = await withTopic(3, [1, 2, 3], 2)
    world.lose(3)
    await world.run(2000)
    assert.deepEqual(world.replicasOf(topicId), [1, 2])
    world.cut.delete(node(3))
    world.dead.delete(node(3))
    await world.run(5000)
    assert.deepEqual(world.replicasOf(topicId), [1, 2, 3])
  })
})

describe('a sealed segment', () => {
  async function rolled(brokers: number) {
    const { world, topicId } = await withTopic(brokers, [1, 2, 3], 2)
    world.machine(1).giveEnd(keyOf(world, topicId), 0, 'full')
    await world.run(50)
    return { world, topicId }
  }

  it('is settled when all of its replicas have it', async () => {
    const { world, topicId } = await rolled(3)
    const { lacks } = world.machine(3)
    lacks.add(`${topicId}/0/1`)
    await world.run(1000)
    assert.equal(world.sealed(topicId)?.digest, '')
    lacks.clear()
    await world.run(3000)
    assert.equal(world.sealed(topicId)?.digest, 'd')
  })

  it('is not settled by a response from a previous run of a replica', async () => {
    const { world, topicId } = await rolled(3)
    const restarted = world.machine(3)
    restarted.lacks.add(`${topicId}/0/1`)
    world.restart(restarted)
    await world.run(1000)
    const key = { topicId, range: 0, segment: 1 }
    const answer = { kind: 'whole', digest: 'd' } as const
    const said = { kind: 'inspect-answer', key, answer } as const
    const { control } = world.machine(1)
    control?.receive(restarted.node, [{ ...said, boot: 1 }])
    await world.run(20)
    assert.equal(world.sealed(topicId)?.digest, '')
    control?.receive(restarted.node, [{ ...said, boot: 2 }])
    await world.run(20)
    assert.equal(world.sealed(topicId)?.digest, 'd')
  })

  it('gets a replacement for a dead replica only after the repair delay', async () => {
    const { world, topicId } = await rolled(4)
    await world.run(3000)
    world.lose(3)
    world.machine(4).lacks.add(`${topicId}/0/1`)
    await world.run(SEGMENT_TIMING.repairDelayMs - 1000)
    assert.deepEqual(world.sealed(topicId)?.replicas.map(Number), [1, 2, 3])
    await world.run(30_000)
    assert.deepEqual(world.sealed(topicId)?.replicas.map(Number), [1, 2, 3, 4])
    world.machine(4).lacks.clear()
    await world.run(30_000)
    assert.deepEqual(world.sealed(topicId)?.replicas.map(Number), [1, 2, 4])
  })

  it('is moved off a draining broker, as is the open segment', async () => {
    const { world, topicId } = await rolled(4)
    await world.run(3000)
    world.command({ kind: 'SetNodeRole', nodeId: node(2), role: 'draining' })
    await world.run(30_000)
    for (const { replicas } of world.state.topics.get(topicId)?.ranges[0]?.segments ?? []) {
      assert.deepEqual(new Set(replicas.map(Number)), new Set([1, 3, 4]))
    }
  })
})

describe('a sealed segment with a lost replica and no replacement broker', () => {
  it('is settled by the remaining replicas', async () => {
    const { world, topicId } = await withTopic(3, [1, 2, 3], 2)
    world.lose(3)
    await world.run(3000)
    assert.deepEqual(world.replicasOf(topicId), [1, 2])
    await world.run(100_000)
    assert.equal(world.sealed(topicId)?.digest, 'd')
  })

  it('does not delay the settling of other segments', async () => {
    const world = new World(3)
    const topics = Array.from({ length: 100 }, (_, i) => world.create(`t${i}`, [1, 2, 3], 2))
    await world.run(500)
    for (const topicId of topics) {
      world.machine(3).lacks.add(`${topicId}/0/1`)
      world.machine(1).giveEnd({ topicId, range: 0, segment: 1 }, 0, 'full')
    }
    await world.run(10_000)
    world.lose(3)
    await world.run(70_000)
    const other = world.create('other', [1, 2], 2)
    await world.run(500)
    world.machine(1).giveEnd({ topicId: other, range: 0, segment: 1 }, 0, 'full')
    await world.run(10_000)
    assert.equal(world.sealed(other)?.digest, 'd')
  })
})

describe('a replica that gets a repeated inspect request while it reads a segment', () => {
  it('responds that it is still reading, and reads the segment only once', async () => {
    const world = new World(2)
    const topicId = world.create('a', [1, 2], 2)
    const machine = world.machine(2)
    let reads = 0
    machine.inspect = () => new Promise(() => void reads++)
    await world.run(500)
    world.machine(1).giveEnd({ topicId, range: 0, segment: 1 }, 0, 'full')
    await world.run(2000)
    const said = machine.sent.flatMap(({ message }) =>
      message.kind === 'inspect-answer' ? [message.answer] : [],
    )
    assert.deepEqual(said.at(-1), { kind: 'reading', digested: 0 })
    assert.equal(reads, 1)
  })
})

describe('altering a topic policy', () => {
  it('unblocks a range with too few brokers when min_insync_replicas is lowered', async () => {
    const { world, topicId } = await withTopic(2, [1, 2], 2)
    world.lose(2)
    await world.run(5000)
    assert.deepEqual(world.rolls, [])
    world.command({ kind: 'AlterTopic', topicId, changes: { minInsyncReplicas: 1 } })
    await world.run(5000)
    assert.deepEqual(world.replicasOf(topicId), [1])
  })

  it('adds replicas to open and recently sealed segments when the replication factor is raised', async () => {
    const { world, topicId } = await withTopic(3, [1, 2], 2)
    world.machine(1).giveEnd({ topicId, range: 0, segment: 1 }, 0, 'full')
    await world.run(3000)
    world.command({ kind: 'AlterTopic', topicId, changes: { replicationFactor: 3 } })
    await world.run(60_000)
    assert.deepEqual(new Set(world.replicasOf(topicId)), new Set([1, 2, 3]))
    assert.deepEqual(new Set(world.sealed(topicId)?.replicas.map(Number)), new Set([1, 2, 3]))
  })

  it('settles a segment with too few live replicas when min_insync_replicas is lowered', async () => {
    const { world, topicId } = await withTopic(2, [1, 2], 2)
    world.machine(2).lacks.add(`${topicId}/0/1`)
    world.machine(1).giveEnd({ topicId, range: 0, segment: 1 }, 0, 'full')
    await world.run(3000)
    world.lose(2)
    await world.run(70_000)
    assert.equal(world.sealed(topicId)?.digest, '')
    world.command({ kind: 'AlterTopic', topicId, changes: { minInsyncReplicas: 1 } })
    await world.run(30_000)
    assert.equal(world.sealed(topicId)?.digest, 'd')
  })
})

function logged(world: World, line: string): void {
  const lines = world.machine(1).log.lines.map(({ message }) => message)
  assert.ok(lines.includes(line), `'${line}' is not among:\n${lines.join('\n')}`)
}

test('a planned roll and each replica change of the sealed segment are logged with a reason', async () => {
  const { world, topicId } = await withTopic(3, [2])
  world.machine(2).giveEnd({ topicId, range: 0, segment: 1 }, 0, 'old')
  await world.run(1000)
  logged(world, 'rolled a segment: old')
  world.command({ kind: 'AlterTopic', topicId, changes: { replicationFactor: 2 } })
  await world.run(5000)
  logged(world, 'adding a replica to a sealed segment: it is on 1 of 2 brokers')
  world.command({ kind: 'SetNodeRole', nodeId: node(2), role: 'draining' })
  await world.run(3000)
  logged(world, `adding a replica to a sealed segment: ${node(2)} is drained or removed`)
  logged(world, `removing a replica from a sealed segment: ${node(2)} is drained or removed`)
})

test('a fail-over is logged with the reason why the leader failed', async () => {
  const { world } = await withTopic(2, [2, 1])
  world.cut.add(node(2))
  await world.run(4000)
  logged(world, 'fencing a segment because its leader failed: its lease expired')
  logged(world, 'rolled a segment: leader-failed')
})
