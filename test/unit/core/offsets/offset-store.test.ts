import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EMPTY, toHex, utf8 } from '../../../../src/base/bytes.ts'
import { Truncated } from '../../../../src/base/cursor.ts'
import { prng } from '../../../../src/base/prng.ts'
import { runStepsSync } from '../../../../src/base/steps.ts'
import { encodeCommand, type OffsetCommand } from '../../../../src/core/offsets/commands.ts'
import { OFFSETS_SECTION } from '../../../../src/core/offsets/offset-store.ts'
import { type GroupState, positionOf } from '../../../../src/core/offsets/rules.ts'
import { RangeState } from '../../../../src/core/producers/range-state.ts'
import { BatchBuilder } from '../../../../src/model/batch/encode.ts'
import { USER_HEADER } from '../../../../src/model/group/shares.ts'
import { topicId } from '../../../../src/model/ids.ts'
import { SECTION_USERS_BYTES_MAX } from '../../../../src/model/segment/state-section.ts'
import { entryWith } from '../../../support/producers.ts'

const AT = { topicId: topicId('11'.repeat(16)), partition: 0 }
const TYPES = [OFFSETS_SECTION]
const group = 'g'

class Log {
  state = new RangeState(0, [0, 0], 1000, TYPES)
  /** The user that the next records name. */
  user: string | undefined

  /** Appends a record without committing it. */
  append(command: OffsetCommand | Uint8Array, partition: number = 0): void {
    const { state } = this
    const baseOffset = state.nextOffset(partition)
    const builder = new BatchBuilder()
    builder.append(
      null,
      command instanceof Uint8Array ? command : encodeCommand(command, baseOffset),
      this.user === undefined ? [] : [{ key: USER_HEADER, value: utf8(this.user) }],
    )
    const place = { entryNumber: state.nextEntry, partition, baseOffset, logTimeMs: 1 }
    state.append(entryWith(builder.finish(), place))
  }

  run(command: OffsetCommand | Uint8Array, partition: number = 0): string {
    const { nextEntry } = this.state
    this.append(command, partition)
    return this.state.commit(nextEntry + 1)?.get(nextEntry)?.code ?? 'ok'
  }

  get group(): GroupState | undefined {
    return this.state.sections.get(OFFSETS_SECTION, 0).groups.get(group)
  }

  get offset(): number {
    return positionOf(this.group, AT).offset
  }
}

function claim(epoch: number): OffsetCommand {
  return { type: 'claim', group, partitions: [{ ...AT, epoch }] }
}

function commit(
  epoch: number,
  offset: number,
  incarnation: number = 1,
): Extract<OffsetCommand, { type: 'commit' }> {
  return {
    type: 'commit',
    group,
    incarnation,
    rewind: false,
    offsets: [{ ...AT, epoch, offset, metadata: 'm' }],
  }
}

function reset(version: number, offset: number): OffsetCommand {
  return {
    type: 'reset',
    group,
    kind: 'native',
    version,
    offsets: [{ ...AT, offset, metadata: '' }],
  }
}

function committedAt(offset: number): Log {
  const log = new Log()
  assert.deepEqual([log.run(claim(1)), log.run(commit(1, offset))], ['ok', 'ok'])
  return log
}

test('a partition claim fences the previous owner even while the claim is uncommitted', () => {
  const log = committedAt(5)
  const snapshot = log.state.encode()
  log.append(claim(2))
  assert.deepEqual(log.state.encode(), snapshot)
  assert.equal(log.run(commit(1, 9)), 'STALE_EPOCH')
  assert.equal(log.run(claim(1)), 'STALE_EPOCH')
  assert.equal(log.offset, 5)
})

test('a leader epoch survives a snapshot and goes with its offset', () => {
  const log = new Log()
  const section = () => log.state.sections.get(OFFSETS_SECTION, 0)
  const plain = { ...AT, offset: 5, metadata: '' }
  const offsets = [
    { ...plain, leaderEpoch: 0 },
    { ...plain, partition: 1 },
  ]
  const withEpoch = { type: 'reset', group, kind: 'kafka', version: 0, offsets } as const
  for (const command of [
    reset(0, 9),
    { type: 'remove', group, version: 0, partitions: [AT] },
    { type: 'delete', group, version: 0 },
  ] as const) {
    assert.equal(log.run(withEpoch), 'ok')
    const digest = log.state.digest()
    log.state = RangeState.decode(log.state.encode(), 1000, TYPES)
    assert.equal(log.state.digest(), digest)
    assert.deepEqual(
      [positionOf(log.group, AT), section().level],
      [{ ...offsets[0], epoch: -1 }, 2],
    )
    assert.equal(positionOf(log.group, { ...AT, partition: 1 }).leaderEpoch, undefined)
    assert.equal(log.run(command), 'ok')
    assert.deepEqual([positionOf(log.group, AT).leaderEpoch, section().level], [undefined, 1])
  }
})

test('a committed offset moves back only with the rewind flag [I12]', () => {
  const log = committedAt(5)
  log.run(commit(1, 3))
  log.run(commit(2, 4))
  assert.equal(log.offset, 5)
  log.run({ ...commit(2, 3), rewind: true })
  assert.equal(log.offset, 3)
})

test('an offset commit that includes an unclaimed partition changes nothing', () => {
  const log = committedAt(5)
  const offsets = [0, 1].map((partition) => ({
    ...AT,
    partition,
    epoch: 1,
    offset: 9,
    metadata: '',
  }))
  assert.equal(log.run({ ...commit(1, 9), offsets }), 'PARTITION_NOT_OWNED')
  assert.equal(log.offset, 5)
})

test('an offset reset or a group deletion fences earlier members', () => {
  const log = committedAt(5)
  assert.equal(log.run(reset(1, 2)), 'ok')
  assert.equal(log.run(commit(1, 9)), 'STALE_EPOCH')
  assert.equal(log.offset, 2)
  assert.equal(log.run({ type: 'delete', group, version: 1 }), 'ok')
  log.run(claim(1))
  assert.equal(log.run(commit(1, 9)), 'STALE_EPOCH')
  assert.equal(log.offset, -1)
})

test('a partition claim makes a concurrent offset reset, group deletion or expiry fail', () => {
  const log = committedAt(5)
  log.run(claim(2))
  assert.equal(log.run(reset(1, 0)), 'GROUP_ACTIVE')
  assert.equal(log.run({ type: 'delete', group, version: 1 }), 'GROUP_ACTIVE')
  assert.equal(log.run({ type: 'expire', group, activeAtMs: 1 }), 'GROUP_ACTIVE')
  assert.equal(log.offset, 5)
})

test('malformed offset commands and oversized groups are rejected without affecting other groups', () => {
  const log = committedAt(5)
  const valid = encodeCommand(commit(1, 9), 0)
  for (let length = 0; length < valid.length; length++) {
    assert.equal(log.run(valid.subarray(0, length)), 'MALFORMED_REQUEST')
  }
  const save = (name: string, bytes: number): string =>
    log.run({
      type: 'save',
      group: name,
      version: 0,
      generation: 1,
      members: [],
      record: new Uint8Array(bytes),
    })
  assert.equal(save('a', 2_100_000), 'OFFSETS_TOO_LARGE')
  assert.deepEqual(
    ['a', 'b', 'c', 'd'].map((name) => save(name, 2_000_000)),
    ['ok', 'ok', 'ok', 'OFFSETS_TOO_LARGE'],
  )
  assert.equal(log.run(commit(1, 6)), 'ok')
  assert.equal(log.offset, 6)
})

test('snapshots, splits and merges preserve the offset store under random commands', () => {
  const random = prng(1)
  const [plain, moved] = [new Log(), new Log()]
  for (let step = 0; step < 150; step++) {
    const { version = 0, incarnation = 0 } = plain.group?.header ?? {}
    const n = random.u32() % 10
    const commands: OffsetCommand[] = [
      claim(n),
      commit(n, step, incarnation),
      reset(version, n),
      { type: 'save', group, version, generation: n, members: [], record: Uint8Array.of(n) },
      { type: 'advance', group: `c${n}`, ...AT, expected: -1, offset: n, metadata: '' },
      { type: 'remove', group, version, partitions: [AT] },
      { type: 'delete', group, version },
    ]
    const command = commands[random.u32() % commands.length] ?? EMPTY
    const partition = random.u32() % 2
    plain.user = [undefined, 'a', 'bé'][random.u32() % 3]
    moved.user = plain.user
    assert.equal(moved.run(command, partition), plain.run(command, partition))
    const half = (p: number): RangeState =>
      RangeState.decode(runStepsSync(moved.state.slicing(p, p + 1)).encode(), 1000, TYPES)
    moved.state = runStepsSync(RangeState.joining(half(0), half(1)))
    assert.equal(moved.state.digest(), plain.state.digest())
    assert.equal(toHex(moved.state.encode()), toHex(plain.state.encode()))
    assert.equal(plain.state.encode().length, plain.state.encodedBytesMax)
  }
})

test('a share is half of what others leave, two thirds for growth, and survives a snapshot', () => {
  const log = new Log()
  const store = (user: string | undefined, name: string, kib: number): string => {
    log.state = RangeState.decode(log.state.encode(), 1000, TYPES)
    log.user = user
    const offsets = [{ ...AT, offset: 0, metadata: '' }]
    for (let partition = 1; partition <= kib / 4; partition++)
      offsets.push({ ...AT, partition, offset: 0, metadata: 'm'.repeat(4060) })
    return log.run({ type: 'reset', group: name, kind: 'native', version: 0, offsets })
  }
  const full = 'OFFSETS_TOO_LARGE'
  assert.deepEqual(
    [store('a', 'a1', 2000), store('a', 'a2', 1000), store('a', 'a3', 100)],
    ['ok', 'ok', full],
  )
  assert.equal(store('a', 'a2', 2000), 'ok')
  assert.deepEqual([store('b', 'b1', 1100), store('b', 'b1', 1000)], [full, 'ok'])
  assert.deepEqual([store('b', 'b1', 1500), store('b', 'b1', 1400)], [full, 'ok'])
  assert.equal(store('a', 'a1', 2000), 'ok', 'a commit that adds nothing')
  assert.equal(store('c', 'c1', 300), 'ok')
  assert.equal(store(undefined, 'c1', 700), 'ok', 'no share applies without a user')
  assert.equal(log.state.sections.get(OFFSETS_SECTION, 0).userOf('c1'), 'c')
})

test('the names of users take a bounded part of a snapshot', () => {
  const log = new Log()
  for (let i = 0; i < 2000; i++) {
    log.user = `${i}`.padEnd(500, 'u')
    assert.equal(log.run({ type: 'claim', group: `g${i}`, partitions: [] }), 'ok')
  }
  const bytes = log.state.encode()
  assert.ok(bytes.length < SECTION_USERS_BYTES_MAX)
  assert.equal(RangeState.decode(bytes, 1000, TYPES).digest(), log.state.digest())
})

test("the range state digest changes with a group's user", () => {
  const digests = [undefined, 'a', 'b'].map((user) => {
    const log = new Log()
    log.user = user
    log.run(claim(1))
    return log.state.digest()
  })
  assert.equal(new Set(digests).size, 3)
})

test('the range state digest changes with a committed offset', () => {
  assert.notEqual(committedAt(5).state.digest(), committedAt(6).state.digest())
})

test('a range state snapshot with a truncated or unknown section is rejected', () => {
  const bytes = committedAt(5).state.encode()
  assert.throws(() => RangeState.decode(bytes, 1000), Truncated)
  for (let length = 0; length < bytes.length; length++) {
    assert.throws(() => RangeState.decode(bytes.subarray(0, length), 1000, TYPES), Truncated)
  }
})

test('a range state without sections has the bytes and digest of release 0.0.1', () => {
  const state = new RangeState(3, [7], 1000, TYPES)
  assert.equal(
    toHex(state.encode()),
    '00010000000300000001ffffffffffffffff0000000000000000000000000000000700000000',
  )
  assert.equal(state.digest(), 'de0595fc')
})

test('committed offsets do not carry over to the same partition of another topic id', () => {
  const recreated = { ...AT, topicId: topicId('22'.repeat(16)) }
  assert.equal(positionOf(committedAt(5).group, recreated).offset, -1)
})
