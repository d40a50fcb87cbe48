// Expiry, status reports and clean-up of a coordinator's request to stage the next segment.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate as turn } from 'node:timers/promises'
import type { RangeContext } from '../../../../src/broker/range/context.ts'
import { RangeLeader } from '../../../../src/broker/range/leader.ts'
import type { RangeReplica } from '../../../../src/broker/range/range-replica.ts'
import {
  type RangeSnapshot,
  type StageOrder,
  Stager,
  storeSnapshot,
} from '../../../../src/broker/staging/stager.ts'
import { RangeState } from '../../../../src/core/producers/range-state.ts'
import { SegmentLeader } from '../../../../src/core/segment/leader.ts'
import { SEGMENT_TIMING } from '../../../../src/core/segment/types.ts'
import { nodeId, topicId } from '../../../../src/model/ids.ts'
import type { StageReport } from '../../../../src/model/segment/ends.ts'
import type { Cluster } from '../../../../src/sim/cluster.ts'
import { entryOf } from '../../../support/producers.ts'
import { manualClock } from '../../../support/storage/ports.ts'
import {
  A,
  B,
  brokerAt,
  C,
  commit,
  commitAtOnce,
  keyOf,
  placeOn,
  produce,
  rollFirstSegment,
  storeAt,
  twoRolls,
  withReplicas,
} from './support.ts'

const MIB = 1024 * 1024
const OTHER = nodeId('bb'.repeat(16))
const KEY = { topicId: topicId('77'.repeat(16)), range: 0, segment: 1 }

interface Sent {
  readonly pack: RangeSnapshot
  moved(bytes: number): void
  stored(): void
}

class World {
  readonly clock = manualClock()
  readonly told: StageReport[] = []
  readonly sent: Sent[] = []
  readonly givenUp: string[] = []
  readonly segment = new SegmentLeader({ followers: [OTHER], attempt: 0, timing: SEGMENT_TIMING })
  readonly stager: Stager
  private readonly state: RangeState

  constructor(state: RangeState = new RangeState(0, [0], 1000)) {
    this.state = state
    const context = {
      clock: this.clock,
      producerIdExpiryMs: 1000,
      store: { find: () => undefined },
      hooks: {
        onStaged: (_key: unknown, _token: unknown, report: StageReport) => this.told.push(report),
      },
    }
    this.stager = new Stager(context as unknown as RangeContext, {
      store: (_node, pack, moved) =>
        new Promise<void>((stored) => this.sent.push({ pack, moved, stored })),
      cancel: (token) => this.givenUp.push(token),
    })
  }

  async order(token: string, range: number = 0, state: RangeState = this.state): Promise<void> {
    const key = { ...KEY, range }
    const role = Object.assign(Object.create(RangeLeader.prototype), { segment: this.segment })
    const copy = { key, status: 'live', state, role, ensureLoaded: async () => {} }
    const end = state.nextEntry
    const order: StageOrder = { key, token, end, tailFrom: end, replicas: [OTHER] }
    this.stager.stage(copy as unknown as RangeReplica, order)
    await turn()
  }

  /** Ranges whose packages are being sent, or were. */
  get ranges(): readonly number[] {
    return this.sent.map(({ pack }) => pack.key.range)
  }
}

test('a repeated staging request reports the bytes transferred until staging completes', async () => {
  const world = new World()
  await world.order('one')
  const [sent] = world.sent
  const stateBytes = sent?.pack.state.length ?? 0
  await world.order('one')
  sent?.moved(700)
  await world.order('one')
  assert.deepEqual(world.told, [{ moved: stateBytes }, { moved: stateBytes + 700 }])
  sent?.stored()
  await turn()
  await world.order('one')
  assert.equal(world.sent.length, 1)
  const outcomes = world.told.slice(2).map((report) => 'stateDigest' in report)
  assert.deepEqual(outcomes, [true, true])
})

test('range state with many producers is encoded over several event loop turns', async () => {
  const state = new RangeState(0, [0], 1000)
  for (let i = 0; i < 5000; i++) {
    state.fold(entryOf({ partition: 0, id: i, epoch: 0, first: 0, count: 1 }, i, i, 0))
  }
  const world = new World(state)
  await world.order('one')
  let turns = 1
  for (; world.sent.length === 0; turns++) await turn()
  assert.ok(turns >= 5, `${turns} turns`)
  assert.deepEqual(world.sent[0]?.pack.state, state.encode())
})

/** What it is written to is counted as so many bytes. */
function large(bytes: number): RangeState {
  return Object.defineProperty(new RangeState(0, [0], 1000), 'encodedBytesMax', { value: bytes })
}

test('staging to slow replicas stays within its memory budget: large snapshots wait, small ones do not [long]', async () => {
  const world = new World()
  for (let range = 1; range <= 8; range++) await world.order('one', range, large(60 * MIB))
  assert.deepEqual(world.ranges, [1, 2, 3, 4])
  await world.order('one', 9)
  assert.deepEqual(world.ranges, [1, 2, 3, 4, 9])
  // It is no longer needed, so it is skipped.
  world.stager.cancel({ ...KEY, range: 5 })
  world.sent[1]?.stored()
  await turn()
  assert.deepEqual(world.ranges, [1, 2, 3, 4, 9, 6])
  await world.order('one', 10, large(300 * MIB))
  for (const sent of world.sent) sent.stored()
  await turn()
  assert.deepEqual(world.ranges.slice(6), [7, 8])
  for (const sent of world.sent) sent.stored()
  await turn()
  assert.deepEqual(world.ranges.slice(8), [10])
})

test('snapshot transfers stop when their staging token is replaced or cancelled', async () => {
  const world = new World()
  await world.order('one')
  await world.order('two')
  assert.deepEqual(world.givenUp, ['one'])
  world.sent[0]?.stored()
  await turn()
  assert.deepEqual(world.told, [])
  world.stager.cancel(KEY)
  assert.deepEqual(world.givenUp, ['one', 'two'])
})

/** A leader stages a successor, and no replica confirms storing it. */
async function staging(cluster: Cluster): Promise<string[]> {
  let asked = 0
  for (const id of [B, C]) {
    storeAt(cluster, id).stageSnapshot = () => {
      asked++
      return new Promise(() => {})
    }
  }
  void produce(cluster, A, '0')
  await cluster.until('it is staged', () => asked === 2)
  const givenUp: string[] = []
  const roads = brokerAt(cluster, A)['stager']['transport']
  const giveUp = roads.cancel.bind(roads)
  roads.cancel = (token) => {
    givenUp.push(token)
    giveUp(token)
  }
  return givenUp
}

test('snapshot transfers stop when other brokers have rolled the segment and its successor', () =>
  withReplicas({ segmentEntries: 1 }, async (cluster) => {
    const givenUp = await staging(cluster)
    await commitAtOnce(cluster, twoRolls(cluster, [B, C]))
    assert.equal(givenUp.length, 1)
  }))

test('snapshot transfers stop when their topic is deleted', () =>
  withReplicas({ segmentEntries: 1 }, async (cluster) => {
    const givenUp = await staging(cluster)
    await commit(cluster, { kind: 'DeleteTopic', topicId: keyOf(cluster).topicId })
    assert.equal(givenUp.length, 1)
  }))

test('a leader does not cancel its roll while staging makes progress', async () => {
  const { frozenTimeoutMs } = SEGMENT_TIMING
  const world = new World()
  const { clock, segment } = world
  segment.roll('full')
  segment.tick(clock.monotonic())
  await world.order('one')
  for (let i = 0; i < 5; i++) {
    clock.advance(frozenTimeoutMs - 1000)
    world.sent[0]?.moved(1)
    clock.advance(500)
    segment.tick(clock.monotonic())
    assert.equal(segment.needsCancel, false)
  }
  clock.advance(frozenTimeoutMs)
  segment.tick(clock.monotonic())
  assert.equal(segment.needsCancel, true)
})

test('a staged snapshot is discarded if its segment opens under another token during the write', () =>
  withReplicas({}, async (cluster) => {
    await produce(cluster, A, '0')
    placeOn(cluster, [A, B])
    const broker = brokerAt(cluster, C)
    const store = storeAt(cluster, C)
    const context = broker['context']
    const key = keyOf(cluster, 2)
    const tail = storeAt(cluster, A).find(keyOf(cluster))?.readEntries(0, 1024) ?? []
    let written = (): void => {}
    const stage = store.stageSnapshot.bind(store)
    store.stageSnapshot = async (...of) => {
      await new Promise<void>((resolve) => {
        written = resolve
      })
      await stage(...of)
    }
    const pack = { key, token: 'in vain', state: new Uint8Array(3), tailFrom: 0, tail }
    const stored = storeSnapshot(context, pack)
    await rollFirstSegment(cluster)
    written()
    await stored
    await cluster.until('nothing is left', async () => {
      const { states, tails } = await store.staged()
      return states.length + tails.length === 0
    })
    assert.equal(context.staged.has(key, 'in vain'), false)
  }))

test('a large state reports progress while it is still being built', async () => {
  const state = new RangeState(0, [0], 1000)
  for (let i = 0; i < 10_000; i++)
    state.fold(entryOf({ partition: 0, id: i, epoch: 0, first: 0, count: 1 }, i, i, 0))
  const world = new World(state)
  await world.order('one')
  await world.order('one')
  assert.deepEqual([world.sent.length, world.told], [0, [{ moved: state.encodedBytesMax }]])
})
