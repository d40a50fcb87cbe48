// Segment replication on three brokers: follower appends, acknowledgements, sealing and repair.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EastGuardError } from '../../../../src/base/errors.ts'
import { ACKS_LEADER } from '../../../../src/broker/common/sinks.ts'
import type { NodeId } from '../../../../src/model/ids.ts'
import { numbers } from '../../../support/groups/records.ts'
import { A, B, C, Rig } from './rig.ts'

test('a batch is acknowledged only once all replicas have synced it, and becomes readable from each', async () => {
  await using rig = await Rig.make()
  for (const [offset, slow] of [A, B, C].entries()) {
    const { store } = rig.node(slow)
    store.automatic = false
    let isAnswered = false
    const answer = rig.produce(A, 'one').finally(() => (isAnswered = true))
    const dueMs = rig.clock.monotonic() + 100
    await rig.until('100 ms have passed', () => rig.clock.monotonic() >= dueMs)
    assert.ok(!isAnswered)
    store.automatic = true
    store.release()
    assert.deepEqual(await answer, { offset, code: undefined })
  }
  for (const id of [A, B, C]) await rig.untilReadable(id, 3)
})

test('an entry that one follower has not synced is neither acknowledged to acks=all nor readable', async () => {
  await using rig = await Rig.make()
  await rig.produce(A, 'before')
  rig.node(C).store.automatic = false
  const all = rig.produce(A, 'slow')
  assert.equal((await rig.produce(A, 'leader only', ACKS_LEADER)).offset, 2)
  await rig.until('C has it', () => rig.entriesAt(C, 1) === 3)
  for (const id of [A, B]) assert.deepEqual(await rig.read(id), [0])
  rig.node(C).store.automatic = true
  rig.node(C).store.commit()
  assert.equal((await all).offset, 1)
})

test('a full segment rolls while producers wait, and offsets stay contiguous', async () => {
  await using rig = await Rig.make({ segmentEntries: 3 })
  const answers = await Promise.all(Array.from({ length: 10 }, (_, i) => rig.produce(A, `${i}`)))
  assert.deepEqual(
    answers.map(({ offset }) => offset),
    numbers(10),
  )
  assert.equal(rig.segments().length, 4)
  for (const id of [A, B, C]) await rig.untilReadable(id, 10)
})

test('an unreachable follower is excluded: the roll acknowledges the batch, and the follower is repaired later', async () => {
  await using rig = await Rig.make()
  await rig.produce(A, 'before')
  rig.placement = [A, B]
  rig.net.cut(A, C)
  rig.net.cut(B, C)
  assert.equal((await rig.produce(A, 'meanwhile')).offset, 1)
  assert.deepEqual(rig.segments().at(-1)?.replicas, [A, B])
  assert.equal(rig.entriesAt(C, 1), 1)
  rig.net.heal()
  await rig.until('C has the rest', () => rig.entriesAt(C, 1) === 2)
  await rig.untilReadable(C, 2)
  assert.equal(await rig.read(C, 2), 'NOT_REPLICA')
})

test('after an unreachable leader is fenced, a follower leads and the old leader acknowledges nothing', async () => {
  await using rig = await Rig.make()
  await rig.produce(A, 'before')
  rig.net.cut(A, B)
  rig.net.cut(A, C)
  rig.unleased.add(A)
  rig.placement = []
  const { key } = rig
  const answers = await Promise.all([B, C].map((id) => rig.node(id).replicas.fence(key)))
  assert.deepEqual(
    answers.map(({ end, unsure }) => [end, unsure]),
    [
      [1, undefined],
      [1, undefined],
    ],
  )
  rig.placement = [B, C]
  rig.roll(B, key, 1, 0)
  await rig.untilSegments(2)
  assert.equal((await rig.produce(B, 'after')).offset, 1)
  assert.equal((await rig.produce(A, 'lost')).code, 'NOT_LEADER')
})

test('a fenced follower accepts no more entries from its leader', async () => {
  await using rig = await Rig.make()
  await rig.produce(A, 'before')
  rig.placement = []
  await rig.node(B).replicas.fence(rig.key)
  const lost = rig.produce(A, 'behind the fence')
  await rig.until('A gives an end', () => rig.given.length > 0)
  assert.equal(rig.entriesAt(B, 1), 1)
  const [given] = rig.given
  assert.deepEqual([given?.end, given?.failed.map(({ node }) => node)], [2, [B]])
  rig.placement = [A, C]
  assert.equal((await lost).offset, 1)
})

test('a replica responds to a fence only after its in-flight entries are durable', async () => {
  await using rig = await Rig.make()
  await rig.produce(A, 'before')
  rig.placement = []
  for (const id of [B, C]) rig.node(id).store.automatic = false
  // The leader is not fenced, because only its followers can reach it.
  const inFlight = rig.produce(A, 'in flight')
  for (const id of [B, C]) await rig.until('it is in flight', () => rig.entriesAt(id, 1) === 2)
  const ends: number[] = []
  const answers = [B, C].map(async (id) => {
    const { end } = await rig.node(id).replicas.fence(rig.key)
    ends.push(end)
  })
  await new Promise((resolve) => setImmediate(resolve))
  assert.deepEqual(ends, [])
  for (const id of [B, C]) {
    const { store } = rig.node(id)
    store.automatic = true
    store.commit()
  }
  await Promise.all(answers)
  assert.deepEqual(ends, [2, 2])
  // It may be acknowledged now: the end is above it.
  assert.ok((await inFlight).offset < Math.max(...ends))
})

test('a follower appends only the next expected entry, and only from its leader', async () => {
  await using rig = await Rig.make()
  await rig.produce(A, 'one')
  const follower = rig.followerAt(B)
  const [taken] = rig.node(B).store.find(rig.key)?.entries ?? []
  assert.ok(taken !== undefined)
  const next = { ...taken, entryNumber: 1, baseOffset: 1 }
  const refused = [
    follower.append(C, [next]),
    follower.append(A, [taken]),
    follower.append(A, [{ ...next, entryNumber: 2 }]),
    follower.append(A, [{ ...next, baseOffset: 0 }]),
    follower.append(A, [{ ...next, baseOffset: 2 }]),
    follower.append(A, [{ ...next, partition: 2 }]),
  ]
  for (const why of refused) assert.ok(why !== undefined)
  assert.equal(rig.entriesAt(B, 1), 1)
  assert.equal(follower.append(A, [next]), undefined)
  assert.equal(rig.entriesAt(B, 1), 2)
})

test('a follower opens a channel only for its leader, with the committed token and the same boot count', async () => {
  await using rig = await Rig.make()
  await rig.produce(A, 'one')
  const { key } = rig
  const { channels } = rig.net
  const asked = async (from: NodeId, boot: number, token: string): Promise<string> => {
    channels.length = 0
    const open = { kind: 'open', channel: 77, key, token, end: 1, highWatermark: 0 } as const
    rig.node(B).broker.onDataMessage(from, boot, open)
    await rig.until('B answers', () => channels.some(({ channel }) => channel === 77))
    return channels.find(({ channel }) => channel === 77)?.result.kind ?? ''
  }
  assert.equal(await asked(A, 1, ''), 'ready')
  assert.equal(await asked(A, 2, ''), 'refused')
  assert.equal(await asked(A, 1, 'another'), 'refused')
  rig.net.link(C, B)
  assert.equal(await asked(C, 1, ''), 'refused')
  await rig.node(B).replicas.fence(key)
  assert.equal(await asked(A, 1, ''), 'refused')
})

test('a broker reports a fenced segment until it has a successor, in case the coordinator failed', async () => {
  await using rig = await Rig.make()
  await rig.produce(A, 'before')
  rig.placement = []
  const { key } = rig
  const saidBy = (id: NodeId): readonly string[] => {
    return [...rig.node(id).replicas.unfitSegments(10)].map(({ why }) => why)
  }
  for (const id of [A, B]) {
    assert.deepEqual(saidBy(id), [])
    await rig.node(id).replicas.fence(key)
    assert.deepEqual(saidBy(id), ['fenced'])
  }
  rig.placement = [A, B, C]
  rig.roll(A, key, 1, 1)
  await rig.untilSegments(2)
  for (const id of [A, B]) assert.deepEqual(saidBy(id), [])
})

test('a leader without a lease appends nothing, and the produce times out', async () => {
  await using rig = await Rig.make()
  rig.unleased.add(A)
  const answer = rig.produce(A, 'too early')
  assert.equal((await answer).code, 'TIMEOUT')
  assert.equal(rig.entriesAt(A, 1), 0)
})

test('an isolated leader fails in-flight produces with NOT_LEADER within five seconds', async () => {
  await using rig = await Rig.make()
  await rig.produce(A, 'before')
  rig.placement = []
  rig.net.cut(A, B)
  rig.net.cut(A, C)
  const beganMs = rig.clock.monotonic()
  const inFlight = rig.produce(A, 'in flight')
  rig.unleased.add(A)
  assert.equal((await inFlight).code, 'NOT_LEADER')
  assert.ok(rig.clock.monotonic() - beganMs < 5000)
})

test('acks=all is refused while a segment has fewer replicas than min_insync_replicas, until a roll adds more', async () => {
  await using rig = await Rig.make()
  rig.placement = [A, B]
  const { key } = rig
  rig.node(A).replicas.requestRoll(key, 0, 'policy')
  await rig.until('two hold it', () => rig.segments().at(-1)?.replicas.length === 2)
  assert.equal((await rig.produce(A, 'two are enough')).offset, 0)
  const { topicId } = key
  await rig.metadata.propose({ kind: 'AlterTopic', topicId, changes: { minInsyncReplicas: 3 } })
  assert.equal((await rig.produce(A, 'too few')).code, 'NOT_ENOUGH_REPLICAS')
  assert.equal((await rig.produce(A, 'leader only', ACKS_LEADER)).offset, 1)
  rig.placement = [A, B, C]
  rig.node(A).replicas.requestRoll(rig.key, 0, 'under-replicated')
  await rig.until('three hold it', () => rig.segments().at(-1)?.replicas.length === 3)
  assert.equal((await rig.produce(A, 'three are enough')).offset, 2)
})

test('when the coordinator refuses a roll, waiting and new requests are rejected', async () => {
  await using rig = await Rig.make()
  await rig.produce(A, 'before')
  rig.placement = []
  rig.net.cut(A, B)
  const inFlight = rig.produce(A, 'in flight')
  await rig.until('A gives an end', () => rig.given.length > 0)
  const held = rig.produce(A, 'held')
  rig.node(A).replicas.onRollRefused(rig.key, 'NOT_ENOUGH_REPLICAS', 'one broker is left')
  assert.equal((await inFlight).code, 'NOT_ENOUGH_REPLICAS')
  assert.equal((await held).code, 'NOT_ENOUGH_REPLICAS')
  assert.equal((await rig.produce(A, 'meanwhile')).code, 'NOT_ENOUGH_REPLICAS')
  rig.placement = [A, C]
  await rig.untilSegments(2)
  assert.equal((await rig.produce(A, 'after')).offset, 2)
})

test('a leader that reported its segment end holds new batches until the roll is cancelled', async () => {
  await using rig = await Rig.make({ segmentEntries: 2 })
  rig.placement = []
  await Promise.all([rig.produce(A, '0'), rig.produce(A, '1')])
  await rig.until('it gives an end', () => rig.given.length > 0)
  const waits = rig.produce(A, '2')
  await rig.until('it says so again', () => rig.given.length > 2)
  assert.equal(rig.entriesAt(A, 1), 2)
  const { topicId, range, segment } = rig.key
  await rig.metadata.propose({ kind: 'CancelEnd', topicId, range, segment, attempt: 0 })
  assert.equal((await waits).offset, 2)
})

test('a restarted follower reports its restart and rejoins only in the next segment', async () => {
  await using rig = await Rig.make()
  await rig.produce(A, 'before')
  rig.placement = []
  const { store } = rig.node(C)
  await rig.stop(C)
  const again = rig.start(C, store, 2)
  assert.deepEqual(
    [...again.replicas.unfitSegments(10)].map(({ why }) => why),
    ['restarted'],
  )
  assert.deepEqual((await again.replicas.fence(rig.key)).boot, 2)
  const answer = rig.produce(A, 'after')
  await rig.until('A gives an end', () => rig.given.length > 0)
  assert.deepEqual(
    rig.given[0]?.failed.map(({ node }) => node),
    [C],
  )
  rig.placement = [A, B, C]
  assert.equal((await answer).offset, 1)
  assert.equal((await rig.produce(A, 'all three again')).offset, 2)
  await rig.until('C has it', () => rig.entriesAt(C, 2) === 1)
})

test('a follower returns an empty read, not OFFSET_OUT_OF_RANGE, past its end', async () => {
  await using rig = await Rig.make()
  await rig.produce(A, 'one')
  assert.equal(await rig.read(A, 5), 'OFFSET_OUT_OF_RANGE')
  assert.deepEqual(await rig.read(B, 5), [])
})

test('a leader that reported its segment end returns no out-of-range error, since the segment may be sealed', async () => {
  await using rig = await Rig.make({ segmentEntries: 2 })
  rig.placement = []
  await Promise.all([rig.produce(A, '0'), rig.produce(A, '1')])
  await rig.until('it gives an end', () => rig.given.length > 0)
  assert.deepEqual(await rig.read(A, 5), [])
})

test('a follower whose open segment is damaged is reported as failed, and writes continue', async () => {
  await using rig = await Rig.make()
  await rig.produce(A, 'before')
  await rig.untilReadable(B, 1)
  const log = rig.node(B).store.find(rig.key)
  assert.ok(log !== undefined)
  log.damage = 'a bit has flipped'
  rig.placement = [A, C]
  await rig.read(B)
  assert.equal((await rig.produce(A, 'after')).offset, 1)
  assert.deepEqual(
    rig.given[0]?.failed.map(({ node }) => node),
    [B],
  )
})

test('a staged tail is deleted when its segment is settled', async () => {
  await using rig = await Rig.make()
  await rig.produce(A, 'before')
  rig.placement = [A, B]
  rig.net.cut(A, C)
  assert.equal((await rig.produce(A, 'in the tail')).offset, 1)
  const tails = async (): Promise<number> => (await rig.node(B).store.staged()).tails.length
  assert.equal(await tails(), 1)
  const { topicId, range } = rig.key
  const answer = await rig.node(A).replicas.inspect({ ...rig.key, segment: 1 })
  assert.equal(answer.kind, 'whole')
  const digest = answer.kind === 'whole' ? answer.digest : ''
  await rig.metadata.propose({ kind: 'SettleSegment', topicId, range, segment: 1, digest })
  await rig.until('the tail is gone', async () => (await tails()) === 0)
})

test('a reassigned replica is deleted only after the reassignment is confirmed', async () => {
  await using rig = await Rig.make({ segmentEntries: 2, retentionMs: -1 })
  await rig.produceMany(3)
  const { broker, store } = rig.node(B)
  const key = { ...rig.key, segment: 1 }
  let asked = 0
  broker.parts.metadata.readBarrier = async () => {
    if (++asked === 1) throw new EastGuardError('METADATA_UNAVAILABLE', 'nobody answers')
  }
  await rig.metadata.propose({ kind: 'SettleSegment', ...key, digest: 'd' })
  const drop = { kind: 'ReassignSegment', change: 'drop', replica: B, seen: [] } as const
  await rig.metadata.propose({ ...drop, ...key })
  await rig.until('B asks', () => asked === 1)
  assert.ok(store.find(key) !== undefined)
  rig.node(A).replicas.requestRoll(rig.key, 0, 'policy')
  await rig.until('it is gone', () => store.find(key) === undefined)
})

test('unused staged data is also released from memory', async () => {
  await using rig = await Rig.make()
  rig.placement = [A, B]
  const context = rig.node(C).broker['context']
  const { staged } = context
  const next = { ...rig.key, segment: 2 }
  const later = { ...rig.key, segment: 3 }
  for (const key of [next, later]) {
    context.stored(key, 'in vain')
    staged.stored(key, 'in vain', new Uint8Array(3))
  }
  await rig.rollFirstSegment()
  assert.deepEqual([staged.has(next, 'in vain'), staged.has(later, 'in vain')], [false, true])
  await rig.metadata.propose({ kind: 'DeleteTopic', topicId: rig.key.topicId })
  assert.equal(staged.has(later, 'in vain'), false)
})

test('a reader of a reassigned replica gets a redirect, not an out-of-range error', async () => {
  await using rig = await Rig.make({ segmentEntries: 2 })
  await rig.produceMany(3)
  const { broker, store } = rig.node(B)
  await rig.untilReadable(B, 3)
  const key = { ...rig.key, segment: 1 }
  const cursor = broker.partitions.cursor(key.topicId, 0, 0)
  assert.ok(!(cursor instanceof EastGuardError))
  cursor.advance(await cursor.next(1))
  const log = store.find(key)
  assert.ok(log !== undefined)
  log.cold = true
  log.read = async () => {
    await store.dropSegments([key])
    throw new EastGuardError('OFFSET_OUT_OF_RANGE', 'the segment was dropped')
  }
  await assert.rejects(async () => cursor.next(1), { code: 'NOT_REPLICA' })
})

test('a follower that loses its leader keeps serving reads for a while, then redirects readers', async () => {
  await using rig = await Rig.make()
  await rig.produce(A, 'one')
  await rig.untilReadable(B, 1)
  rig.placement = []
  rig.net.cut(A, B)
  assert.deepEqual(await rig.read(B, 1), [])
  await rig.until('B knows that it lags', async () => (await rig.read(B, 1)) === 'NOT_REPLICA')
})

test('a roll does not redirect a reader that is tailing a follower', async () => {
  await using rig = await Rig.make()
  await rig.produce(A, 'one')
  await rig.untilReadable(B, 1)
  const told: (readonly number[] | string)[] = []
  const reads: Promise<unknown>[] = []
  rig.metadata.onChange(() => {
    reads.push(rig.read(B, 1).then((answer) => told.push(answer)))
  })
  await rig.rollFirstSegment()
  await Promise.all(reads)
  assert.deepEqual(told, [[]])
})

test('leader and follower return the end offset for a timestamp later than all records', async () => {
  await using rig = await Rig.make()
  await rig.produceMany(2)
  await rig.untilReadable(B, 2)
  const { topicId } = rig.key
  const later = rig.clock.wall() + 1_000_000
  const known = { offset: 2, timestamp: -1 }
  assert.deepEqual(await rig.node(A).broker.partitions.findOffset(topicId, 0, later), known)
  assert.deepEqual(await rig.node(B).broker.partitions.findOffset(topicId, 0, later), known)
})

test('a timestamp lookup skips a sealed segment that has no entries', async () => {
  await using rig = await Rig.make({ segmentEntries: 1 })
  await rig.produce(A, '0')
  await rig.untilSegments(2)
  rig.node(A).replicas.requestRoll(rig.key, 0, 'policy')
  await rig.untilSegments(3)
  const { topicId } = rig.key
  const later = rig.clock.wall() + 1_000_000
  const none = { offset: 1, timestamp: -1 }
  assert.deepEqual(await rig.node(A).broker.partitions.findOffset(topicId, 0, later), none)
})

test('a timestamp lookup gets NOT_REPLICA from a broker that lacks an older segment', async () => {
  await using rig = await Rig.make({ segmentEntries: 2 })
  await rig.produceMany(3)
  const key = { ...rig.key, segment: 1 }
  await rig.node(A).store.dropSegments([key])
  const { partitions } = rig.node(A).broker
  await assert.rejects(partitions.findOffset(key.topicId, 0, 0), { code: 'NOT_REPLICA' })
})

test('a forced end on a damaged sole replica keeps its intact entries readable', async () => {
  await using rig = await Rig.make({ minInsyncReplicas: 1 })
  await rig.produceMany(4)
  const { key } = rig
  const { store } = rig.node(A)
  await rig.stop(A)
  const damaged = store.find(key)
  assert.ok(damaged !== undefined)
  damaged.damage = 'the log is lost in part'
  damaged.highWatermark = 0
  damaged.goodTo = 3
  for (const other of [B, C]) rig.net.cut(A, other)
  const { replicas } = rig.start(A, store, 2)
  rig.placement = []
  const answer = await replicas.fence(key)
  assert.deepEqual([answer.end, answer.unsure], [4, 'the log is lost in part'])

  rig.placement = [A]
  // The last entry is bad.
  rig.roll(A, key, 4, 0)
  await rig.until('it says so', () => rig.failedStages.length === 1)
  rig.roll(A, key, 3, 0)
  await rig.untilSegments(2)
  assert.equal(rig.segments()[0]?.endEntry, 3)
  assert.equal((await rig.produce(A, 'after')).offset, 3)
  await rig.untilReadable(A, 4)
})

test('a returning replica discards entries past a forced end, never serves them, and copies the rest', async () => {
  await using rig = await Rig.make({ minInsyncReplicas: 1 })
  await rig.produceMany(4)
  for (const id of [B, C]) await rig.untilReadable(id, 4)
  const { key } = rig
  const { store } = rig.node(A)
  await rig.stop(A)
  const damaged = store.find(key)
  assert.ok(damaged !== undefined)
  damaged.damage = 'the log is lost in part'
  damaged.highWatermark = 0
  damaged.goodTo = 2
  for (const other of [B, C]) rig.net.cut(A, other)
  rig.placement = []
  await rig.start(A, store, 2).replicas.fence(key)
  rig.placement = [A]
  rig.roll(A, key, 2, 0)
  await rig.untilSegments(2)
  assert.equal((await rig.produce(A, 'another')).offset, 2)
  for (const id of [B, C]) {
    assert.equal(rig.entriesAt(id, 1), 4)
    assert.equal(await rig.read(id), 'NOT_REPLICA')
  }
  rig.net.heal()
  for (const id of [B, C]) {
    await rig.until('the copy is made anew', () => rig.entriesAt(id, 1) === 2)
    await rig.untilReadable(id, 2)
  }
})

test('a broker refuses to fence or inspect a segment that it does not hold', async () => {
  await using rig = await Rig.make()
  const nowhere = { ...rig.key, segment: 7 }
  await assert.rejects(rig.node(B).replicas.fence(nowhere), EastGuardError)
  await assert.rejects(rig.node(B).replicas.inspect(nowhere), EastGuardError)
})

test('a follower redirects readers while its leader has been without a lease for a long time', async () => {
  await using rig = await Rig.make()
  await rig.produce(A, '0')
  await rig.untilReadable(B, 1)
  rig.unleased.add(A)
  await rig.until('B sends on', async () => (await rig.read(B, 1)) === 'NOT_REPLICA')
  rig.unleased.delete(A)
  await rig.until('B serves again', async () => (await rig.read(B, 1)).length === 0)
})

test('a long-idle range waits as long for its lease as other ranges', async () => {
  await using rig = await Rig.make()
  await rig.produce(A, 'one')
  const idleFrom = rig.clock.monotonic()
  await rig.until('it was idle for long', () => rig.clock.monotonic() - idleFrom > 3000)
  rig.unleased.add(A)
  const answer = rig.produce(A, 'two')
  const from = rig.clock.monotonic()
  await rig.until('it has waited', () => rig.clock.monotonic() - from > 500)
  rig.unleased.delete(A)
  assert.deepEqual(await answer, { offset: 1, code: undefined })
})

test('a follower retries its response to a channel open when the link is full, with no extra roll', async () => {
  await using rig = await Rig.make()
  await rig.produce(A, '0')
  const links = rig.node(B).broker.parts.data
  assert.ok(links !== undefined)
  const send = links.send.bind(links)
  let refused = 0
  links.send = (to, message) => {
    if (message.kind !== 'opened' || refused === 3) return send(to, message)
    refused++
    return false
  }
  await rig.rollFirstSegment()
  assert.equal((await rig.produce(A, '1')).offset, 1)
  assert.equal(refused, 3)
  assert.equal(rig.segments().length, 2)
})

test('after a cancelled roll, a full segment accepts more batches before the roll is retried', async () => {
  await using rig = await Rig.make({ segmentEntries: 2 })
  rig.placement = []
  const attempts = (): number => new Set(rig.given.map(({ attempt }) => attempt)).size
  await Promise.all([rig.produce(A, '0'), rig.produce(A, '1')])
  await rig.until('it gives an end', () => attempts() === 1)
  const { topicId, range, segment } = rig.key
  await rig.metadata.propose({ kind: 'CancelEnd', topicId, range, segment, attempt: 0 })
  for (let i = 2; i < 10; i++) assert.equal((await rig.produce(A, `${i}`)).offset, i)
  assert.equal(attempts(), 1)
  await rig.until('it gives another', () => {
    void rig.produce(A, 'more')
    return attempts() === 2
  })
})
