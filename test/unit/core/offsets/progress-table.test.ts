import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EMPTY, utf8 } from '../../../../src/base/bytes.ts'
import { ByteReader, ByteWriter } from '../../../../src/base/cursor.ts'
import { runStepsSync } from '../../../../src/base/steps.ts'
import { encodeCommand, type OffsetCommand } from '../../../../src/core/offsets/commands.ts'
import { OFFSETS_SECTION, OffsetStore } from '../../../../src/core/offsets/offset-store.ts'
import { positionOf } from '../../../../src/core/offsets/rules.ts'
import { BatchBuilder, type BatchFinish } from '../../../../src/model/batch/encode.ts'
import { TRANSACTIONAL } from '../../../../src/model/batch/header.ts'
import { ALL_RECORDS, type Progress } from '../../../../src/model/group/progress.ts'
import { decodeProgress, encodeProgress } from '../../../../src/model/group/progress-codec.ts'
import { USER_HEADER } from '../../../../src/model/group/shares.ts'
import { topicId } from '../../../../src/model/ids.ts'
import type { Entry } from '../../../../src/model/segment/entry.ts'
import { encodeMarker } from '../../../../src/model/transaction/marker.ts'
import { fc } from '../../../support/fast-check.ts'
import { waitingAt } from '../../../support/groups/progress.ts'
import { numbers } from '../../../support/groups/records.ts'

const AT = { topicId: topicId('11'.repeat(16)), partition: 0 }
const IN_TRANSACTION = { producerId: 7, producerEpoch: 0, baseSequence: -1, flags: TRANSACTIONAL }
const OFFSETS = [{ ...AT, epoch: 1, offset: 5, metadata: '' }]
const COMMIT = {
  type: 'commit',
  group: 'g',
  incarnation: 1,
  rewind: false,
  offsets: OFFSETS,
} as const

class Log {
  store = new OffsetStore()
  group = 'g'
  user: string | undefined
  private next = 0

  apply(batch: Uint8Array): string {
    return this.store.apply({ batch, baseOffset: this.next++ } as Entry)?.code ?? 'ok'
  }

  run(command: OffsetCommand, header?: BatchFinish): string {
    const builder = new BatchBuilder()
    const headers = this.user === undefined ? [] : [{ key: USER_HEADER, value: utf8(this.user) }]
    builder.append(null, encodeCommand(command, 0), headers)
    return this.apply(builder.finish(header))
  }

  /** Claims and commits, which must succeed. Returns the partition's progress afterwards. */
  commit(
    sent: Progress | Uint8Array,
    { offset = 5, partition = 0, rewind = false } = {},
  ): Progress | undefined {
    const { group, store } = this
    const at = { ...AT, partition, epoch: 1, offset, metadata: '' }
    const before = positionOf(store.groups.get(group), at).offset
    if (before < 0) this.run({ type: 'claim', group, partitions: [at] })
    const incarnation = store.groups.get(group)?.header.incarnation ?? 0
    const progress = [sent instanceof Uint8Array ? sent : encodeProgress(sent).bytes]
    assert.equal(
      this.run({ type: 'commitProgress', group, incarnation, rewind, offsets: [at], progress }),
      'ok',
    )
    assert.equal(
      positionOf(store.groups.get(group), at).offset,
      rewind ? offset : Math.max(before, offset),
    )
    return decodeProgress(store.progress.get(group, at)?.progress ?? EMPTY)?.progress
  }

  request(offset: number): string {
    return this.run({ type: 'request', group: this.group, ...AT, action: 'retry', offset })
  }

  get requestIds(): number[] {
    return this.store.progress.requestsOf(this.group).map(({ id }) => id)
  }

  /** Continues from a snapshot. */
  reload(): void {
    const { store } = this
    const version = OFFSETS_SECTION.levels.indexOf(store.level) + 1
    const w = new ByteWriter()
    runStepsSync(store.encode(w, version))
    assert.ok(w.size <= store.encodedBytes)
    this.store = runStepsSync(OffsetStore.decode(new ByteReader(w.finish()), version))
    assert.deepEqual(
      [this.store.digest(), this.store.encodedBytes],
      [store.digest(), store.encodedBytes],
    )
    assert.deepEqual(this.store.progress.page(), store.progress.page())
  }
}

function withRequest(): Log {
  const log = new Log()
  log.commit(waitingAt([5]))
  assert.deepEqual([log.request(5), log.store.level], ['ok', 4])
  return log
}

const CURRENT = { group: 'g', version: 1 }
const DISCARDING: Record<string, OffsetCommand> = {
  'a commit without progress': COMMIT,
  'a reset to the same offset': { type: 'reset', ...CURRENT, kind: 'native', offsets: OFFSETS },
  'deleting the offset': { type: 'remove', ...CURRENT, partitions: [AT] },
  'deleting the group': { type: 'delete', ...CURRENT },
  'a change of kind': { type: 'save', ...CURRENT, generation: 1, record: EMPTY, members: [] },
  'a rewind with refused progress': {
    ...COMMIT,
    type: 'commitProgress',
    rewind: true,
    progress: [],
  },
}

for (const [what, command] of Object.entries(DISCARDING)) {
  test(`${what} discards progress and requests, and the section needs level 4 no longer`, () => {
    const log = withRequest()
    assert.equal(log.run(command), 'ok')
    assert.deepEqual([log.store.progress.page(), log.requestIds, log.store.level], [[], [], 1])
    log.reload()
  })
}

test("a transaction's offset discards progress only when it commits", () => {
  const log = withRequest()
  for (const commit of [false, true]) {
    assert.equal(log.run(COMMIT, IN_TRANSACTION), 'ok')
    log.reload()
    assert.equal(log.requestIds.length, 1)
    log.apply(encodeMarker({ producerId: 7, epoch: 0 }, { commit, index: undefined }, 0))
    assert.equal(log.store.progress.isEmpty, commit)
  }
})

test('a claim, a fenced commit and a repeated restore leave progress as it is', () => {
  const log = withRequest()
  const before = log.store.progress.page()
  const progress = [encodeProgress(waitingAt([9], { epoch: 0 })).bytes]
  log.run({ type: 'claim', group: 'g', partitions: [{ ...AT, epoch: 2 }] })
  assert.equal(log.run(COMMIT), 'STALE_EPOCH')
  assert.equal(log.run({ ...COMMIT, type: 'commitProgress', progress }), 'STALE_EPOCH')
  log.run({ type: 'restoreProgress', group: 'g', kind: 'native', offsets: OFFSETS, progress })
  assert.deepEqual(log.store.progress.page(), before)
})

test('the progress of a delayed commit is ignored, but a new epoch starts its sequence again', () => {
  const log = new Log()
  const stored = log.commit(waitingAt([5], { sequence: 9 }))
  assert.deepEqual(log.commit(waitingAt([6], { sequence: 8 })), stored)
  assert.deepEqual(log.commit(waitingAt([6], { sequence: 10 }), { offset: 4 }), stored)
  assert.equal(log.commit(waitingAt([6], { epoch: 2 }))?.epoch, 2)
})

test('a request must name an uncommitted offset of a tracked record, and its id is never reused', () => {
  const log = new Log()
  assert.equal(log.request(5), 'UNKNOWN_GROUP')
  const batch = (appliedRequest: number): Progress =>
    waitingAt([3], { appliedRequest }, () => ({ lastOffset: 7 }))
  log.commit(batch(0))
  for (const offset of [4, 8]) assert.equal(log.request(offset), 'RECORD_NOT_WAITING')
  log.request(5)
  const [discarded = Infinity] = log.requestIds
  log.commit(EMPTY, { rewind: true })
  log.commit(batch(0))
  log.request(5)
  assert.ok((log.requestIds[0] ?? 0) > discarded)
  log.commit(batch(100))
  for (const offset of [5, 7, 5]) assert.equal(log.request(offset), 'ok')
  assert.deepEqual(log.requestIds, [101, 102])
  log.commit(batch(101))
  assert.deepEqual(log.requestIds, [102])
})

test('a group has at most 1,000 pending requests', () => {
  const log = new Log()
  log.commit(waitingAt([5], {}, () => ({ lastOffset: 2000 })))
  for (const i of numbers(1000)) assert.equal(log.request(5 + i), 'ok')
  assert.equal(log.request(2000), 'TOO_MANY_RECORD_REQUESTS')
})

test('a group that is full of keys and error texts takes requests, and progress that does not grow', () => {
  const log = new Log()
  const withKeys = (keys: number, sequence = 1): Progress =>
    waitingAt(numbers(keys), { sequence }, (offset) => ({ error: `${offset}`.padEnd(200, 'e') }))
  for (const partition of numbers(10)) assert.ok(log.commit(withKeys(2000), { partition }))
  assert.equal(log.commit(withKeys(1846), { partition: 10 }), undefined)
  assert.ok(log.commit(withKeys(1845), { partition: 10 }))
  assert.equal(log.commit(withKeys(2000, 2 ** 50))?.sequence, 2 ** 50)
  assert.equal(log.request(5), 'ok')
  assert.ok(log.store.encodedBytes < (1536 + 256 + 2) * 1024)
})

test("one user's progress leaves room for another's, also after a snapshot [long]", () => {
  const { bytes } = encodeProgress(waitingAt(numbers(10_000)))
  const groupsStored = (log: Log, user: string | undefined): number =>
    numbers(9).filter((i) => {
      Object.assign(log, { user, group: `${user}${i}` })
      if (i === 2) log.reload()
      return log.commit(bytes) !== undefined
    }).length
  const shared = new Log()
  assert.deepEqual([groupsStored(shared, 'a'), groupsStored(shared, 'b')], [4, 2])
  assert.equal(groupsStored(new Log(), undefined), 8)
})

test('progress with the largest numbers and a text that is cut inside a character is stored', () => {
  const most = Number.MAX_SAFE_INTEGER
  const head = {
    epoch: most,
    sequence: most,
    position: most,
    oldestTimestamp: most,
    suspectsEnd: most,
  }
  const record = {
    lastOffset: most,
    timestamp: most,
    dueAtMs: most,
    attempts: 2 ** 31 - 1,
    crashes: 2 ** 31 - 1,
  }
  const keys = [{ id: -most, offset: 2 ** 52, lastOffset: most }]
  const withError = (error: string): Progress =>
    waitingAt([2 ** 52], { ...head, keys }, () => ({ ...record, error }))
  const start = 'x'.repeat(199)
  assert.deepEqual(new Log().commit(withError(`${start}😀`)), withError(`${start}\ufffd`))
})

test('damaged progress never fails its commit or the next snapshot', () => {
  const { bytes } = encodeProgress(waitingAt([5, 9]))
  const index = fc.nat(bytes.length - 1)
  fc.assert(
    fc.property(index, fc.nat(255), fc.option(index, { freq: 2 }), (at, byte, end) => {
      const log = withRequest()
      assert.ok(log.commit(bytes.with(at, byte).subarray(0, end ?? bytes.length), { offset: 6 }))
      log.reload()
    }),
    { numRuns: 500 },
  )
})

/** A group with a user, progress, a request and an offset in an open transaction. Never edit it. */
const SECTION_VERSION_3 = [
  '00000001000167000000000000000001000000000000000100000000000000000000000000000000000000000000',
  '00000000000111111111111111111111111111111111000000000000000000000005000000000000000000010000',
  '00010001750000000100016700000001111111111111111111111111111111110000000000000035010002021001',
  '00000002020a02020a0080a0abfef9620002c0c9b2fef962000200134572726f723a206d61696c626f782066756c',
  '6c000000010000000000000003000000000000000005000167000000000000000711111111111111111111111111',
  '1111110000000000000000000000050000ffffffffffffffff0000000000000001000000000000000004',
].join('')

test('version 3 of the section is written as its recorded bytes, and read from them', () => {
  const log = new Log()
  log.user = 'u'
  log.commit(waitingAt([5], { keys: [{ id: 1, offset: 5, lastOffset: 6 }], position: 8 }))
  assert.deepEqual([log.request(5), log.run(COMMIT, IN_TRANSACTION)], ['ok', 'ok'])
  const w = new ByteWriter()
  runStepsSync(log.store.encode(w, 3))
  const hex = Buffer.from(w.finish()).toString('hex')
  assert.equal(hex, SECTION_VERSION_3, `the section is encoded as ${hex}`)
  const r = new ByteReader(Buffer.from(SECTION_VERSION_3, 'hex'))
  assert.equal(runStepsSync(OffsetStore.decode(r, 3)).digest(), log.store.digest())
})

test("a worker's claim keeps progress and requests in format 2", () => {
  const log = withRequest()
  const backedUp = () => log.store.progress.page()[0]?.partitions[0]?.progress ?? EMPTY
  assert.equal(log.request(ALL_RECORDS), 'RECORD_NOT_WAITING')
  log.run({ type: 'claimProgress', group: 'g', partitions: [{ ...AT, epoch: 4 }] })
  assert.equal(log.request(ALL_RECORDS), 'ok')
  log.reload()
  const { epoch, claimEpoch, requests } = log.store.progress.get('g', AT) ?? {}
  assert.deepEqual([log.store.level, epoch, claimEpoch, requests?.length], [5, 1, 4, 2])
  assert.deepEqual(
    decodeProgress(backedUp())?.progress.records.map(({ offset }) => offset),
    [5],
  )
})

test('a retry of all records stays pending until its requests for a format 1 owner fit', () => {
  const log = new Log()
  log.commit(waitingAt([5], { claimEpoch: 1 }))
  log.request(ALL_RECORDS)
  const [id = 0] = log.requestIds
  log.commit(waitingAt(numbers(15_001), { keys: [], appliedRequest: id }))
  assert.deepEqual(log.requestIds, [id + 1])
  log.commit(waitingAt([5, 6], { appliedRequest: id + 1 }))
  log.reload()
  assert.deepEqual(log.requestIds, [id + 2, id + 3])
})
