// Segment replication on three brokers: follower appends, acknowledgements, sealing and repair.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EastGuardError } from '../../../../src/base/errors.ts'
import { requestContext } from '../../../../src/broker/api.ts'
import { ACKS_LEADER } from '../../../../src/broker/common/sinks.ts'
import { RangeFollower } from '../../../../src/broker/range/follower.ts'
import { MIB } from '../../../../src/model/topic/policy.ts'
import type { Cluster } from '../../../../src/sim/cluster.ts'
import { expireLeases, holdWal } from '../../../support/broker/faults.ts'
import { numbers } from '../../../support/groups/records.ts'
import {
  A,
  B,
  brokerAt,
  C,
  commit,
  cutReplication,
  entriesAt,
  idsOf,
  keyOf,
  pauseRolls,
  placeOn,
  produce,
  produceMany,
  read,
  reportedEnds,
  rollFirstSegment,
  sealAt,
  segmentsIn,
  stopInspections,
  storeAt,
  untilReadable,
  untilSegments,
  withReplicas,
} from './support.ts'

test('a batch is acknowledged only once all replicas have synced it, and becomes readable from each', () =>
  withReplicas({}, async (cluster) => {
    for (const [offset, slow] of [A, B, C].entries()) {
      const release = holdWal(cluster.machine(slow))
      let isAnswered = false
      const answer = produce(cluster, A, 'one').finally(() => (isAnswered = true))
      await cluster.sleep(100)
      assert.ok(!isAnswered)
      release()
      assert.deepEqual(await answer, { offset, code: undefined })
    }
    for (const id of [A, B, C]) await untilReadable(cluster, id, 3)
  }))

test('an entry that one follower has not synced is neither acknowledged to acks=all nor readable', () =>
  withReplicas({}, async (cluster) => {
    await produce(cluster, A, 'before')
    await untilReadable(cluster, B, 1)
    const release = holdWal(cluster.machine(C))
    const all = produce(cluster, A, 'slow')
    assert.equal((await produce(cluster, A, 'leader only', ACKS_LEADER)).offset, 2)
    await cluster.until('C has it', () => entriesAt(cluster, C, 1) === 3)
    for (const id of [A, B]) assert.deepEqual(await read(cluster, id), [0])
    release()
    assert.equal((await all).offset, 1)
  }))

test('a full segment rolls while producers wait, and offsets stay contiguous', () =>
  withReplicas({ segmentEntries: 3 }, async (cluster) => {
    const answers = await Promise.all(
      Array.from({ length: 10 }, (_, i) => produce(cluster, A, `${i}`)),
    )
    assert.deepEqual(
      answers.map(({ offset }) => offset),
      numbers(10),
    )
    assert.equal(segmentsIn(cluster).length, 4)
    for (const id of [A, B, C]) await untilReadable(cluster, id, 10)
  }))

test('an unreachable follower is excluded: the roll acknowledges the batch, and the follower is repaired later', () =>
  withReplicas({}, async (cluster) => {
    await produce(cluster, A, 'before')
    placeOn(cluster, [A, B])
    cutReplication(cluster, A, C)
    cutReplication(cluster, B, C)
    assert.equal((await produce(cluster, A, 'meanwhile')).offset, 1)
    assert.deepEqual(segmentsIn(cluster).at(-1)?.replicas, idsOf(cluster, [A, B]))
    assert.equal(entriesAt(cluster, C, 1), 1)
    cluster.world.network.calm()
    await cluster.until('C has the rest', () => entriesAt(cluster, C, 1) === 2)
    await untilReadable(cluster, C, 2)
    assert.equal(await read(cluster, C, 2), 'NOT_REPLICA')
  }))

test('after an unreachable leader is fenced, a follower leads and the old leader acknowledges nothing', () =>
  withReplicas({}, async (cluster) => {
    await produce(cluster, A, 'before')
    pauseRolls(cluster)
    cutReplication(cluster, A, B)
    cutReplication(cluster, A, C)
    await expireLeases(cluster, A)
    const key = keyOf(cluster)
    const answers = await Promise.all([B, C].map((id) => brokerAt(cluster, id).replicas.fence(key)))
    assert.deepEqual(
      answers.map(({ end, unsure }) => [end, unsure]),
      [
        [1, undefined],
        [1, undefined],
      ],
    )
    await sealAt(cluster, B, 1, [B, C])
    assert.equal((await produce(cluster, B, 'after')).offset, 1)
    assert.equal((await produce(cluster, A, 'lost')).code, 'NOT_LEADER')
  }))

test('a fenced follower accepts no more entries from its leader', () =>
  withReplicas({}, async (cluster) => {
    const ends = reportedEnds(cluster)
    await produce(cluster, A, 'before')
    const resumeRolls = pauseRolls(cluster)
    await brokerAt(cluster, B).replicas.fence(keyOf(cluster))
    const lost = produce(cluster, A, 'behind the fence')
    await cluster.until('A gives an end', () => ends.length > 0)
    assert.equal(entriesAt(cluster, B, 1), 1)
    const [given] = ends
    assert.deepEqual([given?.end, given?.failed.map(({ node }) => node)], [2, idsOf(cluster, [B])])
    placeOn(cluster, [A, C])
    resumeRolls()
    assert.equal((await lost).offset, 1)
  }))

test('a replica responds to a fence only after its in-flight entries are durable', () =>
  withReplicas({}, async (cluster) => {
    await produce(cluster, A, 'before')
    pauseRolls(cluster)
    const releases = [B, C].map((id) => holdWal(cluster.machine(id)))
    // The leader is not fenced, because only its followers can reach it.
    const inFlight = produce(cluster, A, 'in flight')
    for (const id of [B, C])
      await cluster.until('it is in flight', () => entriesAt(cluster, id, 1) === 2)
    const ends: number[] = []
    const answers = [B, C].map(async (id) => {
      const { end } = await brokerAt(cluster, id).replicas.fence(keyOf(cluster))
      ends.push(end)
    })
    await cluster.sleep(10)
    assert.deepEqual(ends, [])
    for (const release of releases) release()
    await Promise.all(answers)
    assert.deepEqual(ends, [2, 2])
    // It may be acknowledged now: the end is above it.
    assert.ok((await inFlight).offset < Math.max(...ends))
  }))

test('a follower appends only the next expected entry, and only from its leader', () =>
  withReplicas({}, async (cluster) => {
    await produce(cluster, A, 'one')
    const follower = brokerAt(cluster, B)
      .runtimes.get(keyOf(cluster).topicId)
      ?.replicaOfRange(0)?.role
    assert.ok(follower instanceof RangeFollower)
    const [taken] = storeAt(cluster, B).find(keyOf(cluster))?.readEntries(0, MIB) ?? []
    assert.ok(taken !== undefined)
    const next = { ...taken, entryNumber: 1, baseOffset: 1 }
    const refused = [
      follower.append(cluster.broker(C).nodeId, [next]),
      follower.append(cluster.broker(A).nodeId, [taken]),
      follower.append(cluster.broker(A).nodeId, [{ ...next, entryNumber: 2 }]),
      follower.append(cluster.broker(A).nodeId, [{ ...next, baseOffset: 0 }]),
      follower.append(cluster.broker(A).nodeId, [{ ...next, baseOffset: 2 }]),
      follower.append(cluster.broker(A).nodeId, [{ ...next, partition: 2 }]),
    ]
    for (const why of refused) assert.ok(why !== undefined)
    assert.equal(entriesAt(cluster, B, 1), 1)
    assert.equal(follower.append(cluster.broker(A).nodeId, [next]), undefined)
    assert.equal(entriesAt(cluster, B, 1), 2)
  }))

test('a follower opens a channel only for its leader, with the committed token and the same boot count', (t) =>
  withReplicas({}, async (cluster) => {
    await produce(cluster, A, 'one')
    const key = keyOf(cluster)
    const send = t.mock.method(brokerAt(cluster, B).parts.data, 'send', () => true)
    const asked = async (from: number, boot: number, token: string): Promise<string> => {
      send.mock.resetCalls()
      const open = { kind: 'open', channel: 77, key, token, end: 1, highWatermark: 0 } as const
      brokerAt(cluster, B).onDataMessage(cluster.broker(from).nodeId, boot, open)
      return cluster.until(
        'B answers',
        () =>
          send.mock.calls.flatMap(({ arguments: [, sent] }) =>
            sent?.kind === 'opened' && sent.channel === 77 ? sent.result.kind : [],
          )[0],
      )
    }
    assert.equal(await asked(A, 1, ''), 'ready')
    assert.equal(await asked(A, 2, ''), 'refused')
    assert.equal(await asked(A, 1, 'another'), 'refused')
    assert.equal(await asked(C, 1, ''), 'refused')
    await brokerAt(cluster, B).replicas.fence(key)
    assert.equal(await asked(A, 1, ''), 'refused')
  }))

test('a broker reports a fenced segment until it has a successor, in case the coordinator failed', () =>
  withReplicas({}, async (cluster) => {
    await produce(cluster, A, 'before')
    pauseRolls(cluster)
    const key = keyOf(cluster)
    const saidBy = (id: number): readonly string[] => {
      return [...brokerAt(cluster, id).replicas.unfitSegments(10)].map(({ why }) => why)
    }
    for (const id of [A, B]) {
      assert.deepEqual(saidBy(id), [])
      await brokerAt(cluster, id).replicas.fence(key)
      assert.deepEqual(saidBy(id), ['fenced'])
    }
    await sealAt(cluster, A, 1, [A, B, C])
    for (const id of [A, B]) assert.deepEqual(saidBy(id), [])
  }))

test('a leader without a lease appends nothing, and the produce times out', () =>
  withReplicas({}, async (cluster) => {
    await expireLeases(cluster, A)
    const answer = produce(cluster, A, 'too early')
    assert.equal((await answer).code, 'TIMEOUT')
    assert.equal(entriesAt(cluster, A, 1), 0)
  }))

test('an isolated leader fails in-flight produces with NOT_LEADER within five seconds', () =>
  withReplicas({}, async (cluster) => {
    await produce(cluster, A, 'before')
    pauseRolls(cluster)
    cutReplication(cluster, A, B)
    cutReplication(cluster, A, C)
    const beganMs = cluster.now
    const inFlight = produce(cluster, A, 'in flight')
    await expireLeases(cluster, A)
    assert.equal((await inFlight).code, 'NOT_LEADER')
    assert.ok(cluster.now - beganMs < 5000)
  }))

test('acks=all is refused while a segment has fewer replicas than min_insync_replicas, until a roll adds more', () =>
  withReplicas({}, async (cluster) => {
    placeOn(cluster, [A, B])
    const key = keyOf(cluster)
    brokerAt(cluster, A).replicas.requestRoll(key, 0, 'policy')
    await cluster.until('two hold it', () => segmentsIn(cluster).at(-1)?.replicas.length === 2)
    assert.equal((await produce(cluster, A, 'two are enough')).offset, 0)
    const { topicId } = key
    await commit(cluster, { kind: 'AlterTopic', topicId, changes: { minInsyncReplicas: 3 } })
    assert.equal((await produce(cluster, A, 'too few')).code, 'NOT_ENOUGH_REPLICAS')
    assert.equal((await produce(cluster, A, 'leader only', ACKS_LEADER)).offset, 1)
    placeOn(cluster, [A, B, C])
    brokerAt(cluster, A).replicas.requestRoll(keyOf(cluster), 0, 'under-replicated')
    await cluster.until('three hold it', () => segmentsIn(cluster).at(-1)?.replicas.length === 3)
    assert.equal((await produce(cluster, A, 'three are enough')).offset, 2)
  }))

test('when the coordinator refuses a roll, waiting and new requests are rejected', () =>
  withReplicas({}, async (cluster) => {
    const ends = reportedEnds(cluster)
    await produce(cluster, A, 'before')
    const resumeRolls = pauseRolls(cluster)
    cutReplication(cluster, A, B)
    const inFlight = produce(cluster, A, 'in flight')
    await cluster.until('A gives an end', () => ends.length > 0)
    const held = produce(cluster, A, 'held')
    brokerAt(cluster, A).replicas.onRollRefused(
      keyOf(cluster),
      'NOT_ENOUGH_REPLICAS',
      'one broker is left',
    )
    assert.equal((await inFlight).code, 'NOT_ENOUGH_REPLICAS')
    assert.equal((await held).code, 'NOT_ENOUGH_REPLICAS')
    assert.equal((await produce(cluster, A, 'meanwhile')).code, 'NOT_ENOUGH_REPLICAS')
    placeOn(cluster, [A, C])
    resumeRolls()
    await untilSegments(cluster, 2)
    assert.equal((await produce(cluster, A, 'after')).offset, 2)
  }))

test('a leader that reported its segment end holds new batches until the roll is cancelled', () =>
  withReplicas({ segmentEntries: 2 }, async (cluster) => {
    const ends = reportedEnds(cluster)
    pauseRolls(cluster)
    await Promise.all([produce(cluster, A, '0'), produce(cluster, A, '1')])
    await cluster.until('it gives an end', () => ends.length > 0)
    const waits = produce(cluster, A, '2')
    await cluster.until('it says so again', () => ends.length > 2)
    assert.equal(entriesAt(cluster, A, 1), 2)
    const { topicId, range, segment } = keyOf(cluster)
    await commit(cluster, { kind: 'CancelEnd', topicId, range, segment, attempt: 0 })
    assert.equal((await waits).offset, 2)
  }))

test('a restarted follower reports its restart and rejoins only in the next segment', () =>
  withReplicas({}, async (cluster) => {
    const ends = reportedEnds(cluster)
    await produce(cluster, A, 'before')
    const resumeRolls = pauseRolls(cluster)
    cluster.kill(C)
    await cluster.start(C)
    const again = brokerAt(cluster, C)
    assert.deepEqual(
      [...again.replicas.unfitSegments(10)].map(({ why }) => why),
      ['restarted'],
    )
    assert.deepEqual((await again.replicas.fence(keyOf(cluster))).boot, 2)
    const answer = produce(cluster, A, 'after')
    await cluster.until('A gives an end', () => ends.length > 0)
    assert.deepEqual(
      ends[0]?.failed.map(({ node }) => node),
      idsOf(cluster, [C]),
    )
    placeOn(cluster, [A, B, C])
    resumeRolls()
    assert.equal((await answer).offset, 1)
    assert.equal((await produce(cluster, A, 'all three again')).offset, 2)
    await cluster.until('C has it', () => entriesAt(cluster, C, 2) === 1)
  }))

test('a follower returns an empty read, not OFFSET_OUT_OF_RANGE, past its end', () =>
  withReplicas({}, async (cluster) => {
    await produce(cluster, A, 'one')
    assert.equal(await read(cluster, A, 5), 'OFFSET_OUT_OF_RANGE')
    assert.deepEqual(await read(cluster, B, 5), [])
  }))

test('a leader that reported its segment end returns no out-of-range error, since the segment may be sealed', () =>
  withReplicas({ segmentEntries: 2 }, async (cluster) => {
    const ends = reportedEnds(cluster)
    pauseRolls(cluster)
    await Promise.all([produce(cluster, A, '0'), produce(cluster, A, '1')])
    await cluster.until('it gives an end', () => ends.length > 0)
    assert.deepEqual(await read(cluster, A, 5), [])
  }))

test('a follower whose open segment is damaged is reported as failed, and writes continue', () =>
  withReplicas({}, async (cluster) => {
    const ends = reportedEnds(cluster)
    await produce(cluster, A, 'before')
    await untilReadable(cluster, B, 1)
    const log = storeAt(cluster, B).find(keyOf(cluster))
    assert.ok(log !== undefined)
    Object.assign(log, { damage: 'a bit has flipped' })
    placeOn(cluster, [A, C])
    await read(cluster, B)
    assert.equal((await produce(cluster, A, 'after')).offset, 1)
    assert.deepEqual(
      ends[0]?.failed.map(({ node }) => node),
      idsOf(cluster, [B]),
    )
  }))

test('a staged tail is deleted when its segment is settled', () =>
  withReplicas({}, async (cluster) => {
    stopInspections(cluster)
    await produce(cluster, A, 'before')
    placeOn(cluster, [A, B])
    cutReplication(cluster, A, C)
    assert.equal((await produce(cluster, A, 'in the tail')).offset, 1)
    const tails = async (): Promise<number> => (await storeAt(cluster, B).staged()).tails.length
    assert.equal(await tails(), 1)
    const { topicId, range } = keyOf(cluster)
    const answer = await brokerAt(cluster, A).replicas.inspect(keyOf(cluster, 1))
    assert.equal(answer.kind, 'whole')
    const digest = answer.kind === 'whole' ? answer.digest : ''
    await commit(cluster, { kind: 'SettleSegment', topicId, range, segment: 1, digest })
    await cluster.until('the tail is gone', async () => (await tails()) === 0)
  }))

test('a reassigned replica is deleted only after the reassignment is confirmed', () =>
  withReplicas({ segmentEntries: 2, retentionMs: -1 }, async (cluster) => {
    stopInspections(cluster)
    await produceMany(cluster, 3)
    const broker = brokerAt(cluster, B)
    const store = storeAt(cluster, B)
    const key = keyOf(cluster, 1)
    let asked = 0
    broker.parts.metadata.readBarrier = async () => {
      if (++asked === 1) throw new EastGuardError('METADATA_UNAVAILABLE', 'nobody answers')
    }
    await cluster.until('the segment is settled', () => segmentsIn(cluster)[0]?.digest)
    const drop = {
      kind: 'ReassignSegment',
      change: 'drop',
      replica: cluster.broker(B).nodeId,
      seen: [],
    } as const
    await commit(cluster, { ...drop, ...key })
    await cluster.until('B asks', () => asked === 1)
    assert.ok(store.find(key) !== undefined)
    brokerAt(cluster, A).replicas.requestRoll(keyOf(cluster), 0, 'policy')
    await cluster.until('it is gone', () => store.find(key) === undefined)
  }))

test('unused staged data is also released from memory', () =>
  withReplicas({}, async (cluster) => {
    placeOn(cluster, [A, B])
    const context = brokerAt(cluster, C)['context']
    const { staged } = context
    const next = keyOf(cluster, 2)
    const later = keyOf(cluster, 3)
    for (const key of [next, later]) {
      context.stored(key, 'in vain')
      staged.stored(key, 'in vain', new Uint8Array(3))
    }
    await rollFirstSegment(cluster)
    assert.deepEqual([staged.has(next, 'in vain'), staged.has(later, 'in vain')], [false, true])
    await commit(cluster, { kind: 'DeleteTopic', topicId: keyOf(cluster).topicId })
    assert.equal(staged.has(later, 'in vain'), false)
  }))

test('a reader of a reassigned replica gets a redirect, not an out-of-range error', () =>
  withReplicas({ segmentEntries: 2 }, async (cluster) => {
    await produceMany(cluster, 3)
    const broker = brokerAt(cluster, B)
    const store = storeAt(cluster, B)
    await untilReadable(cluster, B, 3)
    const key = keyOf(cluster, 1)
    const cursor = broker.partitions.cursor(key.topicId, 0, 0)
    assert.ok(!(cursor instanceof EastGuardError))
    cursor.advance(await cursor.next(1))
    const log = store.find(key)
    assert.ok(log !== undefined)
    log.readCached = () => undefined
    log.read = async () => {
      await store.dropSegments([key])
      throw new EastGuardError('OFFSET_OUT_OF_RANGE', 'the segment was dropped')
    }
    await assert.rejects(async () => cursor.next(1), { code: 'NOT_REPLICA' })
  }))

test('a follower that loses its leader keeps serving reads for a while, then redirects readers', () =>
  withReplicas({}, async (cluster) => {
    await produce(cluster, A, 'one')
    await untilReadable(cluster, B, 1)
    pauseRolls(cluster)
    cutReplication(cluster, A, B)
    assert.deepEqual(await read(cluster, B, 1), [])
    await cluster.until(
      'B knows that it lags',
      async () => (await read(cluster, B, 1)) === 'NOT_REPLICA',
    )
  }))

test('a roll does not redirect a reader that is tailing a follower', () =>
  withReplicas({}, async (cluster) => {
    await produce(cluster, A, 'one')
    await untilReadable(cluster, B, 1)
    const told: (readonly number[] | string)[] = []
    const reads: Promise<unknown>[] = []
    brokerAt(cluster, B).parts.metadata.onChange(() => {
      reads.push(read(cluster, B, 1).then((answer) => told.push(answer)))
    })
    await rollFirstSegment(cluster)
    await Promise.all(reads)
    assert.deepEqual(told, [[]])
  }))

test('only the leader returns the end offset for a timestamp later than all records', () =>
  withReplicas({}, async (cluster) => {
    await produceMany(cluster, 2)
    await untilReadable(cluster, B, 2)
    const { topicId } = keyOf(cluster)
    const later = cluster.world.clock.wall() + 1_000_000
    const known = { offset: 2, timestamp: -1 }
    assert.deepEqual(await brokerAt(cluster, A).partitions.findOffset(topicId, 0, later), known)
    const { partitions, api } = brokerAt(cluster, B)
    await assert.rejects(partitions.findOffset(topicId, 0, later), { code: 'NOT_REPLICA' })
    const context = { ...requestContext(), routing: 'remote-reads' } as const
    const query = { topicId, partition: 0, at: later }
    assert.deepEqual(await api.records.findOffsets(context, [query]), [known])
  }))

test('a timestamp lookup skips a sealed segment that has no entries', () =>
  withReplicas({ segmentEntries: 1 }, async (cluster) => {
    await produce(cluster, A, '0')
    await untilSegments(cluster, 2)
    brokerAt(cluster, A).replicas.requestRoll(keyOf(cluster), 0, 'policy')
    await untilSegments(cluster, 3)
    const { topicId } = keyOf(cluster)
    const later = cluster.world.clock.wall() + 1_000_000
    const none = { offset: 1, timestamp: -1 }
    assert.deepEqual(await brokerAt(cluster, A).partitions.findOffset(topicId, 0, later), none)
  }))

test('a timestamp lookup gets NOT_REPLICA from a broker that lacks an older segment', () =>
  withReplicas({ segmentEntries: 2 }, async (cluster) => {
    await produceMany(cluster, 3)
    const key = keyOf(cluster, 1)
    await storeAt(cluster, A).dropSegments([key])
    const { partitions } = brokerAt(cluster, A)
    await assert.rejects(partitions.findOffset(key.topicId, 0, 0), { code: 'NOT_REPLICA' })
  }))

/** Produces four entries, and restarts A, cut off from its followers, with one of them damaged on disk. */
async function restartWithDamage(cluster: Cluster, entry: number): Promise<void> {
  for (let i = 0; i < 4; i++) {
    await produce(cluster, A, `entry ${i}`)
    // Damage costs a whole block, so each entry gets its own.
    await storeAt(cluster, A).flush()
  }
  for (const id of [B, C]) await untilReadable(cluster, id, 4)
  pauseRolls(cluster)
  await cluster.stop(A)
  const { disk } = cluster.machine(A)
  const path = disk.paths().find((each) => each.endsWith('.log')) ?? assert.fail()
  const at = Buffer.from(disk.bytesOf(path)).indexOf(`entry ${entry}`)
  disk.flipBit(path, at, 0)
  for (const other of [B, C]) cutReplication(cluster, A, other)
  await cluster.start(A)
}

test('a forced end on a damaged sole replica keeps its intact entries readable', () =>
  withReplicas({ minInsyncReplicas: 1 }, async (cluster) => {
    await restartWithDamage(cluster, 3)
    const answer = await brokerAt(cluster, A).replicas.fence(keyOf(cluster))
    assert.equal(answer.end, 4)
    assert.match(answer.unsure ?? '', /checksum/)
    assert.equal(await brokerAt(cluster, A).replicas.countIntact(keyOf(cluster)), 3)
    await assert.rejects(sealAt(cluster, A, 4, [A]), /staging failed/)
    const log = storeAt(cluster, A).find(keyOf(cluster)) ?? assert.fail()
    const bytesBefore = log.bytes
    await sealAt(cluster, A, 3, [A])
    assert.equal(segmentsIn(cluster)[0]?.endEntry, 3)
    assert.equal((await produce(cluster, A, 'after')).offset, 3)
    await untilReadable(cluster, A, 4)
    assert.equal(log.bytes, (3 / 4) * bytesBefore)
  }))

test('a returning replica discards entries past a forced end, never serves them, and copies the rest', () =>
  withReplicas({ minInsyncReplicas: 1 }, async (cluster) => {
    await restartWithDamage(cluster, 2)
    await brokerAt(cluster, A).replicas.fence(keyOf(cluster))
    await sealAt(cluster, A, 2, [A])
    assert.equal((await produce(cluster, A, 'another')).offset, 2)
    for (const id of [B, C]) {
      assert.equal(entriesAt(cluster, id, 1), 4)
      assert.equal(await read(cluster, id), 'NOT_REPLICA')
    }
    cluster.world.network.calm()
    for (const id of [B, C]) {
      await cluster.until('the copy is made anew', () => entriesAt(cluster, id, 1) === 2)
      await untilReadable(cluster, id, 2)
    }
  }))

test('two replicas past a forced end replace their copies in turn, if they have no other source', () =>
  withReplicas({ minInsyncReplicas: 1 }, async (cluster) => {
    await restartWithDamage(cluster, 3)
    await brokerAt(cluster, A).replicas.fence(keyOf(cluster))
    await sealAt(cluster, A, 3, [A])
    await cluster.sleep(20_000)
    assert.deepEqual([entriesAt(cluster, B, 1), entriesAt(cluster, C, 1)], [3, 3])
  }))

test('a broker refuses to fence or inspect a segment that it does not hold', () =>
  withReplicas({}, async (cluster) => {
    const nowhere = keyOf(cluster, 7)
    await assert.rejects(brokerAt(cluster, B).replicas.fence(nowhere), EastGuardError)
    await assert.rejects(brokerAt(cluster, B).replicas.inspect(nowhere), EastGuardError)
  }))

test('a follower redirects readers while its leader has been without a lease for a long time', () =>
  withReplicas({}, async (cluster) => {
    await produce(cluster, A, '0')
    await untilReadable(cluster, B, 1)
    const renewLeases = await expireLeases(cluster, A)
    await cluster.until('B sends on', async () => (await read(cluster, B, 1)) === 'NOT_REPLICA')
    renewLeases()
    await cluster.until('B serves again', async () => (await read(cluster, B, 1)).length === 0)
  }))

test('a long-idle range waits as long for its lease as other ranges', () =>
  withReplicas({}, async (cluster) => {
    await produce(cluster, A, 'one')
    await cluster.sleep(3000)
    const renewLeases = await expireLeases(cluster, A)
    const answer = produce(cluster, A, 'two')
    await cluster.sleep(500)
    renewLeases()
    assert.deepEqual(await answer, { offset: 1, code: undefined })
  }))

test('a follower retries its response to a channel open when the link is full, with no extra roll', () =>
  withReplicas({}, async (cluster) => {
    await produce(cluster, A, '0')
    const links = brokerAt(cluster, B).parts.data
    const send = links.send.bind(links)
    let refused = 0
    links.send = (to, message) => {
      if (message.kind !== 'opened' || refused === 3) return send(to, message)
      refused++
      return false
    }
    await rollFirstSegment(cluster)
    assert.equal((await produce(cluster, A, '1')).offset, 1)
    assert.equal(refused, 3)
    assert.equal(segmentsIn(cluster).length, 2)
  }))

test('after a cancelled roll, a full segment accepts more batches before the roll is retried', () =>
  withReplicas({ segmentEntries: 2 }, async (cluster) => {
    const ends = reportedEnds(cluster)
    pauseRolls(cluster)
    const attempts = (): number => new Set(ends.map(({ attempt }) => attempt)).size
    await Promise.all([produce(cluster, A, '0'), produce(cluster, A, '1')])
    await cluster.until('it gives an end', () => attempts() === 1)
    const { topicId, range, segment } = keyOf(cluster)
    await commit(cluster, { kind: 'CancelEnd', topicId, range, segment, attempt: 0 })
    for (let i = 2; i < 10; i++) assert.equal((await produce(cluster, A, `${i}`)).offset, i)
    assert.equal(attempts(), 1)
    await cluster.until('it gives another', () => {
      void produce(cluster, A, 'more')
      return attempts() === 2
    })
  }))
