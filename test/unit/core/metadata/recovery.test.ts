// The decisions of a recovery in cases that the simulation seldom reaches.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { planRestore } from '../../../../src/broker/object-storage/restore/restore-plan.ts'
import { topicFault } from '../../../../src/core/metadata/invariants.ts'
import { emptyState } from '../../../../src/core/metadata/machine.ts'
import { declareLost, recoverTopic } from '../../../../src/core/metadata/recovery/commands.ts'
import { offsetAboveGaps, sealBeforeGap } from '../../../../src/core/metadata/recovery/gaps.ts'
import { lossesOf, outcomesKnownFrom } from '../../../../src/core/metadata/recovery/losses.ts'
import {
  completeAsOf,
  planShard,
  type SurvivingCopy,
  skipAhead,
} from '../../../../src/core/metadata/recovery/shard-plan.ts'
import {
  type HeldSegment,
  planTopic,
  reserveNumbers,
  type TopicFacts,
} from '../../../../src/core/metadata/recovery/topic-plan.ts'
import { decodeSnapshot, encodeSnapshot } from '../../../../src/core/metadata/snapshot.ts'
import { openRange, openSegment } from '../../../../src/core/metadata/topic.ts'
import type { Segment, Topic } from '../../../../src/core/metadata/types.ts'
import { clusterId, nodeId, topicId } from '../../../../src/model/ids.ts'
import { GENERATION_BASE } from '../../../../src/model/segment/key.ts'

const node = (letter: string) => nodeId(letter.repeat(32))
const nodes = (letters: string) => Array.from(letters, node)
const SURVIVORS = nodes('ab')
const ID = topicId('1'.repeat(32))

function copy(
  holder: string,
  term: number,
  index: number,
  voters: string,
  kind: SurvivingCopy['kind'] = 'log',
): SurvivingCopy {
  const members = { voters: nodes(voters), learners: [] }
  return {
    node: node(holder),
    shard: 1,
    kind,
    term,
    index,
    members,
    knownTerm: term,
    holdsLease: false,
  }
}

const shardOf = (...copies: SurvivingCopy[]) => planShard(1, copies, SURVIVORS, 3)

test('a later term beats a longer log, and only later views count', () => {
  const [early, late] = [copy('a', 2, 5, 'bcd', 'view'), copy('a', 3, 9, 'bcd', 'view')]
  const { base, views } = shardOf(copy('a', 2, 50, 'acd'), copy('b', 3, 8, 'bcd'), early, late)
  assert.deepEqual([base?.node, views], [node('b'), [late]])
})

test('a majority under an outdated membership is no quorum', () => {
  assert.equal(shardOf(copy('a', 1, 5, 'abc'), copy('b', 1, 9, 'abc')).hasQuorum, true)
  assert.equal(shardOf(copy('a', 1, 5, 'abc'), copy('b', 1, 9, 'bcd')).hasQuorum, false)
})

test('the log of a voter that may have been removed is outdated', () => {
  assert.equal(shardOf(copy('a', 1, 5, 'acd')).source, 'current')
  assert.equal(shardOf(copy('a', 1, 5, 'acde')).source, 'outdated')
  assert.equal(shardOf(copy('a', 1, 5, 'acd'), copy('b', 1, 9, 'cde', 'view')).source, 'outdated')
  assert.equal(shardOf(copy('b', 1, 9, 'cde', 'view')).source, 'none')
})

/** Segment 1 has ten entries, and segment 2 is open. Brokers a and c hold both. */
function topicWith(changes: Partial<Segment> = {}): Topic {
  const placement = { replicas: nodes('ac'), token: 'staged', stateDigest: '' }
  const open = openSegment(2, [10], placement, 0)
  const sealed: Segment = {
    ...openSegment(1, [0], placement, 0),
    state: 'sealed',
    endEntry: 10,
    ...changes,
  }
  const ranges = [{ ...openRange(0, 0, [], open), segments: [sealed, open] }]
  const policy = { partitions: 1, replicationFactor: 3 } as Topic['policy']
  return {
    name: 't',
    topicId: ID,
    policy,
    ranges,
    active: ranges,
    nextRange: 1,
    version: 1,
    createdAtMs: 0,
    logStartOffsets: [0],
    creationToken: '',
  }
}

function held(segment: number, changes: Partial<HeldSegment> = {}): HeldSegment {
  return {
    node: node('a'),
    key: { topicId: ID, range: 0, segment },
    hasLog: true,
    end: 10,
    highWatermark: 0,
    isSealed: false,
    isDamaged: false,
    states: ['staged'],
    tails: [],
    ...changes,
  }
}

function planned(topic: Topic, copies: HeldSegment[], changes: Partial<TopicFacts> = {}) {
  const times = { completeAsOfMs: 0, nowMs: 0 }
  return planTopic({
    topic,
    held: copies,
    survivors: SURVIVORS,
    hasQuorum: false,
    ...times,
    ...changes,
  })
}

/** Leaves open the segments whose copy is kept. */
function recovered(topic: Topic, ...copies: HeldSegment[]): Topic {
  const { sealed, open } = planned(topic, copies)
  const step = recoverTopic(topic, { kind: 'RecoverTopic', topicId: ID, timeMs: 0, sealed, open })
  assert.ok(step.result.ok)
  return step.topic ?? topic
}

/** As if the best copy of the open segment had five records. */
function withGap(topic: Topic, copies: HeldSegment[], changes?: Partial<TopicFacts>): Topic {
  const [unproven = assert.fail('no copy is kept')] = planned(topic, copies, changes).unproven
  const end = { endEntry: 5, endOffsets: [15], token: 'carried', stateDigest: 'd' }
  const sealed = sealBeforeGap(topic, unproven, end, 0)
  assert.equal(topicFault(sealed), undefined)
  return sealed
}

const spans = (topic: Topic) =>
  lossesOf(topic).map(({ offset, nextOffset }) => [offset, nextOffset])

test('a sealed segment is lost only without a complete copy, tail or upload', () => {
  const short = [held(1, { end: 8, tails: ['t'] }), held(2)]
  assert.deepEqual(spans(recovered(topicWith(), ...short)), [[0, 10]])
  const tail = { from: 8, holders: SURVIVORS, token: 't' }
  assert.deepEqual(spans(recovered(topicWith({ tail }), ...short)), [])
  const upload = { id: 'u' } as NonNullable<Segment['upload']>
  assert.deepEqual(spans(recovered(topicWith({ upload, digest: 'd' }), ...short)), [])
  const moved = recovered(topicWith(), ...short, held(1, { node: node('b') }))
  assert.deepEqual(moved.ranges[0]?.segments[0]?.replicas, nodes('b'))
})

test('without a quorum, a copy keeps its records and outcomes, and a gap follows it', () => {
  const topic = withGap(topicWith(), [held(1), held(2)])
  assert.deepEqual(lossesOf(topic), [
    {
      topic: 't',
      partition: 0,
      offset: 15,
      nextOffset: 1e9 + 15,
      isExact: false,
      isStateLost: false,
    },
  ])
  assert.equal(outcomesKnownFrom(topic, 0), 0)
  assert.equal(offsetAboveGaps(topic), 1e9)
  const { open, unproven } = planned(topicWith(), [held(1), held(2)], { hasQuorum: true })
  assert.deepEqual([open, unproven], [[], []])
})

test('records that are known to be lost are reported apart from the gap that follows them', () => {
  const losses = lossesOf(recovered(topicWith()))
  assert.deepEqual(
    losses.map(({ offset, nextOffset, isExact }) => [offset, nextOffset, isExact]),
    [
      [0, 10, true],
      [10, 1e9 + 10, false],
    ],
  )
})

test('the gap grows with the time that the survivors have missed', () => {
  const gapAfter = (nowMs: number) =>
    spans(withGap(topicWith(), [held(1), held(2)], { completeAsOfMs: 1000, nowMs }))
  assert.deepEqual(gapAfter(1000 + 3_600_000), [[15, 6e9 + 15]])
  assert.deepEqual(gapAfter(1e12), [[15, 1e12 + 15]])
})

test('only the longest copy is kept, and an intact one before a damaged one', () => {
  const topic = topicWith()
  const segments = topic.ranges[0]?.segments.map((each) => ({ ...each, replicas: SURVIVORS }))
  const ranges = topic.ranges.map((range) => ({ ...range, segments: segments ?? [] }))
  const holder = (ofB: Partial<HeldSegment>) =>
    planned({ ...topic, ranges }, [held(2), held(2, { node: node('b'), ...ofB })]).unproven[0]
      ?.holder
  assert.deepEqual(
    [holder({ end: 11 }), holder({ isDamaged: true }), holder({ end: 11, states: [] })],
    [...nodes('ba'), undefined],
  )
})

test('a contact dates a shard only if its copy has all that the contact had applied', () => {
  const contacts = [5, 9].map((index) => ({
    timeMs: 1000 * index,
    applied: [0, index].map((each) => ({ term: 1, index: each })),
  }))
  const asOf = (index: number) => completeAsOf(shardOf(copy('a', 1, index, 'acd')), contacts, 7)
  assert.deepEqual([asOf(4), asOf(8), asOf(9)], [7, 5000, 9000])
})

test('a copy that contradicts the metadata, or lacks its state, is lost', () => {
  const topic = topicWith()
  for (const copies of [
    [held(1), held(2, { isSealed: true })],
    [held(1), held(2, { states: [] })],
    [held(1), held(2), held(2, { node: node('b') })],
    [held(1, { highWatermark: 11 }), held(2)],
  ])
    assert.equal(outcomesKnownFrom(recovered(topic, ...copies), 0), 1e9 + 10)
})

test('offsets and numbers pass those of a missed split and compaction', () => {
  const child = held(3, {
    key: { topicId: ID, range: 2, segment: 3 },
    extent: { lowest: 0, highest: 0, offset: 5e9 },
  })
  assert.deepEqual(spans(recovered(topicWith(), held(1), child)), [[10, 6e9]])
  assert.deepEqual(spans(withGap(topicWith(), [held(1), held(2), child])), [[15, 6e9]])
  const { nextRange, compaction } = reserveNumbers(topicWith(), [child, held(GENERATION_BASE + 7)])
  assert.deepEqual([nextRange, compaction?.nextGeneration], [3, 8])
})

test('a snapshot keeps the bans and the suspension', () => {
  const state = emptyState()
  state.cluster = { clusterId: clusterId('2'.repeat(32)), shards: 1, foundedAtMs: 0 }
  for (const lost of ['c', 'd']) declareLost(state, { kind: 'DeclareLost', nodes: nodes(lost) })
  assert.deepEqual(decodeSnapshot(encodeSnapshot(state)).cluster?.recovery, {
    banned: nodes('cd'),
    isCollectionSuspended: true,
  })
})

test('a move under way, or a cluster that has shrunk, makes no log outdated', () => {
  assert.equal(
    shardOf(copy('a', 1, 5, 'acde', 'applied'), copy('a', 1, 5, 'acde')).source,
    'current',
  )
  for (const voters of ['ac', 'acdef'])
    assert.equal(shardOf(copy('a', 1, 5, voters)).source, 'current')
})

test('both children skip after a split that never committed, and both parents after a missed merge', () => {
  const placement = { replicas: nodes('ac'), token: '', stateDigest: '' }
  const parent = openRange(0, 0, [], {
    ...openSegment(1, [0, 0], placement, 0),
    state: 'sealed',
    endEntry: 10,
  })
  const active = [1, 2].map((range) =>
    openRange(range, range - 1, [0], openSegment(2, [5], placement, 0)),
  )
  const topic: Topic = {
    ...topicWith(),
    active,
    nextRange: 3,
    ranges: [{ ...parent, state: 'sealed', children: [1, 2] }, ...active],
  }
  const passed = (later: HeldSegment) => {
    const { open, unproven } = planned(topic, [held(1), later])
    const all = [...open, ...unproven.map(({ ifLost }) => ifLost)]
    return all.filter(({ offset }) => offset === 1e9 + 9).map(({ range }) => range)
  }
  const child = (highest: number) =>
    held(3, {
      key: { topicId: ID, range: 3, segment: 3 },
      extent: { lowest: 0, highest, offset: 9 },
    })
  assert.deepEqual([passed(child(1)), passed(child(0))], [[1, 2], [1]])
  const lost = planned(topic, [held(1), held(2)]).open.map(({ range }) => range)
  assert.deepEqual(lost, [1, 2])
})

test('topics that are created again in an empty shard get higher leader epochs', () => {
  const state = emptyState()
  skipAhead(state)
  assert.ok(state.deletedEpoch >= 1e6)
})

test('a restore joins no lost segment with another', () => {
  const { segments } = planRestore(recovered(topicWith(), held(1)), 1)
  assert.deepEqual(
    segments.map(({ from, to }) => to - from),
    [1, 1],
  )
})
