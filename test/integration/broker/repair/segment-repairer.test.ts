// Repair of an incomplete sealed replica: choosing a source and replacing a damaged copy.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EastGuardError } from '../../../../src/base/errors.ts'
import { Scope } from '../../../../src/base/scope.ts'
import { BackgroundBudget } from '../../../../src/broker/common/background-budget.ts'
import { RangeLog } from '../../../../src/broker/common/range-log.ts'
import type { RangeContext } from '../../../../src/broker/range/context.ts'
import { FileCopier, type FileCopy } from '../../../../src/broker/repair/file-copier.ts'
import type { RepairClient } from '../../../../src/broker/repair/repair-transfer.ts'
import { Replacements } from '../../../../src/broker/repair/replacements.ts'
import { SegmentRepairer } from '../../../../src/broker/repair/segment-repairer.ts'
import type { PeerCalls } from '../../../../src/broker/rpc/peer-calls.ts'
import type { Segment, Topic } from '../../../../src/core/metadata/types.ts'
import { type NodeId, nodeId, topicId } from '../../../../src/model/ids.ts'
import type { Entry } from '../../../../src/model/segment/entry.ts'
import type { SegmentKey } from '../../../../src/model/segment/key.ts'
import { POLICY_DEFAULTS } from '../../../../src/model/topic/policy.ts'
import { type SimLog, simLog } from '../../../../src/sim/ports/log.ts'
import { simMetrics } from '../../../../src/sim/ports/metrics.ts'
import { CompleteMetadata } from '../../../support/broker/complete-metadata.ts'
import { MemoryStore } from '../../../support/broker/memory-store.ts'
import { manualClock } from '../../../support/storage/ports.ts'
import { LISTENER, Model, plain } from '../../../support/storage/segments.ts'
import { eventually } from '../../../support/virtual-time.ts'

const OWN = nodeId('a'.repeat(32))
const OTHER = nodeId('b'.repeat(32))
const THIRD = nodeId('c'.repeat(32))
const KEY: SegmentKey = { topicId: topicId('77'.repeat(16)), range: 0, segment: 1 }
const END = 12
const TOKEN = 'd'.repeat(32)

function entries(): readonly Entry[] {
  const model = new Model()
  for (let i = 0; i < END; i++) model.make(0, 100)
  return model.entries
}

interface World {
  readonly store: MemoryStore
  readonly repairs: SegmentRepairer
  readonly topic: Topic
  readonly log: SimLog
  /** From which entry on others were asked. */
  readonly fetched: number[]
  readonly clock: ReturnType<typeof manualClock>
  /** What each other replica has, of the segment itself and by token. */
  readonly others: Map<string, readonly Entry[]>
}

function world(tailFrom?: number): World {
  const store = new MemoryStore()
  const clock = manualClock()
  const log = simLog()
  const fetched: number[] = []
  const others = new Map<string, readonly Entry[]>()
  const tail =
    tailFrom === undefined ? undefined : { from: tailFrom, holders: [OWN, THIRD], token: TOKEN }
  const segment = { segment: 1, endEntry: END, replicas: [OWN, OTHER], digest: '', tail }
  const topic = {
    name: 't',
    topicId: KEY.topicId,
    policy: POLICY_DEFAULTS,
    ranges: [{ range: 0, segments: [segment] }],
  } as unknown
  const context = {
    store,
    clock,
    log,
    budget: new BackgroundBudget({ clock, metrics: simMetrics() }),
    rangeLog: new RangeLog({ log, clock }),
    nodeId: OWN,
    metadata: new CompleteMetadata({
      topics: new Map([[KEY.topicId, topic as Topic]]),
      topicsByName: new Map(),
    }),
    seals: { has: () => true },
  } as unknown as RangeContext
  const fetches = {
    fetch: async (node: NodeId, _key: SegmentKey, token: string | undefined, from: number) => {
      fetched.push(from)
      const some = others.get(`${node}${token ?? ''}`) ?? []
      return some.filter(({ entryNumber }) => entryNumber >= from).slice(0, 5)
    },
  } as unknown as RepairClient
  return {
    store,
    clock,
    log,
    others,
    fetched,
    repairs: new SegmentRepairer(
      new Scope(clock),
      context,
      fetches,
      new Replacements(context.nodeId),
      new FileCopier(new Scope(clock), context, {} as PeerCalls, () => true),
    ),
    topic: topic as Topic,
  }
}

/** Time goes on until it is whole, or has had every chance to be. */
async function repaired({ repairs, clock, topic, store }: World): Promise<boolean> {
  repairs.onTopicChanged(topic, undefined)
  for (let round = 0; round < 20; round++) {
    for (let i = 0; i < 20; i++) await new Promise((resolve) => setImmediate(resolve))
    const log = store.find(KEY)
    if (log?.sealed === true && log.end === END && log.damage === undefined) return true
    clock.advance(60_000)
  }
  return false
}

test('a repair copies missing final entries from another replica or from a local or remote tail', async () => {
  for (const from of ['replica', 'own tail', 'tail elsewhere']) {
    const w = world(from === 'replica' ? undefined : 8)
    const log = w.store.create(KEY, LISTENER)
    for (const entry of entries().slice(0, 9)) log.append(entry)
    await log.seal(END)
    if (from === 'replica') w.others.set(OTHER, entries())
    if (from === 'own tail') w.store.tails.set(`${KEY.topicId}/0/1.${TOKEN}`, entries().slice(8))
    if (from === 'tail elsewhere') w.others.set(`${THIRD}${TOKEN}`, entries().slice(8))
    assert.ok(await repaired(w), from)
    assert.deepEqual(w.fetched, from === 'own tail' ? [] : [9], 'what is here is not fetched')
    assert.equal(w.store.find(KEY), log)
    assert.deepEqual(plain(w.store.find(KEY)?.entries), plain(entries()), from)
  }
})

test('a repair from a large local tail keeps only the missing entries in memory', async () => {
  const w = world(0)
  const log = w.store.create(KEY, LISTENER)
  for (const entry of entries().slice(0, END - 1)) log.append(entry)
  await log.seal(END)
  const file = new Uint8Array(1 << 20)
  const tail = entries().map((entry, i) => {
    file.set(entry.batch, i * 1000)
    return { ...entry, batch: file.subarray(i * 1000, i * 1000 + entry.batch.length) }
  })
  w.store.tails.set(`${KEY.topicId}/0/1.${TOKEN}`, tail)
  assert.ok(await repaired(w))
  const last = w.store.find(KEY)?.entries.at(-1)
  assert.deepEqual(plain(last && [last]), plain(entries().slice(-1)))
  assert.equal(last?.batch.buffer.byteLength, last?.batch.length)
})

test('a damaged replica is replaced only when another replica has the whole segment', async () => {
  const w = world()
  const damaged = w.store.create(KEY, LISTENER)
  for (const entry of entries()) damaged.append(entry)
  damaged.damage = 'a bit was flipped'
  w.others.set(OTHER, entries().slice(0, END - 1))
  assert.equal(await repaired(w), false)
  assert.equal(w.store.find(KEY), damaged, 'it may be the only one with the last entry')
  w.others.set(OTHER, entries())
  assert.ok(await repaired(w))
  assert.deepEqual(w.fetched.slice(-3), [0, 5, 10], 'nothing of it is used')
  assert.notEqual(w.store.find(KEY), damaged)
  assert.deepEqual(plain(w.store.find(KEY)?.entries), plain(entries()))
})

test('a repair uses the tail on another broker when the local tail is damaged', async () => {
  const w = world(8)
  const log = w.store.create(KEY, LISTENER)
  for (const entry of entries().slice(0, 8)) log.append(entry)
  await log.seal(END)
  w.store.loadTail = () => Promise.reject(new EastGuardError('DAMAGED', 'a bit was flipped'))
  w.others.set(`${THIRD}${TOKEN}`, entries().slice(8))
  assert.ok(await repaired(w))
  await eventually(() => w.repairs.pendingCount === 0)
})

test('a repair is logged with its topic, reason and source', async () => {
  for (const [why, kept, damage] of [
    ['it was missing', 0, undefined],
    ['it had 9 of 12 entries', 9, undefined],
    ['it was damaged', END, 'a bit was flipped'],
  ] as const) {
    const w = world()
    if (kept > 0) {
      const log = w.store.create(KEY, LISTENER)
      for (const entry of entries().slice(0, kept)) log.append(entry)
      await log.seal(END)
      log.damage = damage
    }
    w.others.set(OTHER, entries())
    assert.ok(await repaired(w))
    await eventually(() => w.repairs.pendingCount === 0)
    const copied = damage === undefined ? END - kept : END
    assert.deepEqual(w.log.lines.at(-1), {
      level: 'info',
      message: `a segment was repaired: ${why}`,
      fields: { topic: 't', ...KEY, entries: copied, sources: [OTHER] },
    })
  }
})

test('a partial copy is completed by entries if its rest fits, but a second file does not', async (t) => {
  const full = new EastGuardError('STORAGE_FULL', 'no room')
  t.mock.method(FileCopier.prototype, 'suits', () => true)
  t.mock.method(FileCopier.prototype, 'copy', () => Promise.reject(full))
  const w = world()
  const bytes = 1e7
  Object.assign(w.topic.ranges[0]?.segments[0] ?? assert.fail(), { bytes })
  const log = w.store.create(KEY, LISTENER)
  for (const entry of entries().slice(0, 6)) log.append(entry)
  await log.seal(END)
  w.others.set(OTHER, entries())
  w.store.roomBytes = bytes - log.bytes - 1
  assert.equal(await repaired(w), false)
  w.store.roomBytes++
  assert.ok(await repaired(w))
})

test('a file is copied from a busy broker rather than a dead one', () => {
  const asked: NodeId[] = []
  const calls = { call: (node: NodeId) => new Promise(() => void asked.push(node)) }
  const context = { nodeId: OWN, metadata: { state: { nodes: new Map() } } }
  const copier = new FileCopier(
    new Scope(manualClock()),
    context as unknown as RangeContext,
    calls as unknown as PeerCalls,
    (node) => node !== THIRD,
  )
  for (let i = 0; i < 2; i++) {
    const copy = { key: KEY, invalid: new Map(), isNeeded: () => true } as FileCopy
    void copier.copy(copy, { replicas: [OTHER, THIRD, OWN] } as unknown as Segment)
  }
  assert.deepEqual(asked, [OTHER, OTHER])
})
