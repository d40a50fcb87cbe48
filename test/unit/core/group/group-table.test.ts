// The group state machine and the assignment function.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { utf8 } from '../../../../src/base/bytes.ts'
import { ByteReader, ByteWriter } from '../../../../src/base/cursor.ts'
import { prng } from '../../../../src/base/prng.ts'
import { runStepsSync } from '../../../../src/base/steps.ts'
import { assignedTo } from '../../../../src/core/group/assignment.ts'
import { GroupState } from '../../../../src/core/group/group-state.ts'
import { GroupTable } from '../../../../src/core/group/group-table.ts'
import { BatchBuilder } from '../../../../src/model/batch/encode.ts'
import {
  GROUP_MEMBERS_MAX,
  type GroupMessage,
  type JoinMessage,
} from '../../../../src/model/group/membership.ts'
import { topicId } from '../../../../src/model/ids.ts'
import type { Entry } from '../../../../src/model/segment/entry.ts'

const ID = { topicId: topicId('a'.repeat(32)), partition: 0 }

function join(consumerId: string, partitions: number = 48, instanceId: string = ''): JoinMessage {
  const profile = { consumerId, instanceId, clientName: '', sessionTimeoutMs: 3000 }
  return {
    kind: 'join',
    profile,
    topics: [{ name: 't', topicId: ID.topicId, partitions }],
    rejoin: false,
  }
}

class Log {
  readonly table = new GroupTable()
  offset = 0

  append(message: GroupMessage, group: string = 'g', timeMs: number = 0): string | undefined {
    return this.table.applyMessage(group, this.offset++, timeMs, message)?.code
  }
}

test('late and repeated group messages do not change partition ownership', () => {
  const log = new Log()
  const release = { kind: 'release', memberId: 0, partitions: [{ ...ID, epoch: 2 }] } as const
  const acquire = { kind: 'acquire', memberId: 0, partitions: [ID] } as const
  for (const message of [join('a'), join('b'), acquire, release, acquire, release, join('a')])
    log.append(message)
  log.append({ ...acquire, memberId: 1 })
  log.append({ kind: 'release', memberId: 1, partitions: [{ ...ID, epoch: 4 }] })
  log.append({ kind: 'evict', memberId: 1, targets: [{ memberId: 0, heartbeatOffset: 0 }] })
  assert.deepEqual(log.table.get('g')?.snapshot().owners, [{ ...ID, epoch: 4, memberId: 0 }])
  log.append({ kind: 'evict', memberId: 1, targets: [{ memberId: 0, heartbeatOffset: 6 }] })
  assert.equal(log.append(acquire), 'UNKNOWN_MEMBER')
  assert.equal(log.table.get('g')?.owners.size, 0)
})

test('a member id is valid only in its group, and a rejoin cannot take an instance id', () => {
  const log = new Log()
  log.append(join('a', 1, 'one'))
  log.append(join('b'), 'other')
  assert.equal(log.append({ kind: 'leave', memberId: 0 }, 'other'), 'UNKNOWN_MEMBER')
  assert.equal(log.append({ ...join('c', 1, 'one'), rejoin: true }), 'INSTANCE_FENCED')
  assert.deepEqual(log.table.updateSince('g', 0, log.offset), { changes: [] })
})

test('group limits refuse only the offending join, and abandoned groups are dropped', () => {
  const log = new Log()
  for (let i = 0; i < GROUP_MEMBERS_MAX; i++) assert.equal(log.append(join(`c${i}`)), undefined)
  assert.equal(log.append(join('extra')), 'GROUP_FULL')
  assert.equal(log.append(join('a', 2 ** 31), 'other'), 'GROUP_FULL')
  assert.equal(log.append(join('a'), 'other'), undefined)
  while (log.append(join('a'.repeat(255)), `g${log.offset}`) === undefined)
    assert.ok(log.offset < 20_000)
  assert.equal(log.append(join('b'.repeat(255)), 'other'), undefined)
  assert.equal(log.append(join('a'), 'later', 86_400_000), undefined)
  assert.ok(log.table.encodedBytes < 200)
})

test('the group table rejects malformed records and round-trips through its encoding', () => {
  const log = new Log()
  log.append(join('a'))
  log.append({ kind: 'acquire', memberId: 0, partitions: [ID] })
  const w = new ByteWriter()
  runStepsSync(log.table.encode(w, 1))
  assert.ok(w.size <= log.table.encodedBytes)
  const copy = runStepsSync(GroupTable.decode(new ByteReader(w.finish()), 1))
  const rng = prng(1)
  for (let i = 0; i < 500; i++) {
    const bytes = Uint8Array.from({ length: rng.below(80) }, () => rng.below(8))
    const builder = new BatchBuilder(512)
    builder.append(i % 5 === 0 ? null : utf8('g'), bytes, [], 0)
    const entry = { batch: i % 7 === 0 ? bytes : builder.finish(), baseOffset: 2 + i } as Entry
    assert.match(copy.apply(entry)?.code ?? '', /DECODE_FAILED|UNKNOWN_MEMBER/)
  }
  assert.deepEqual(copy.get('g')?.snapshot(), log.table.get('g')?.snapshot())
  assert.deepEqual([copy.digest(), copy.encodedBytes], [log.table.digest(), log.table.encodedBytes])
})

test('partition assignment is complete, even and order-independent, and a join moves little', () => {
  const state = new GroupState()
  let before: number[] = []
  for (let size = 1; size <= 12; size++) {
    state.apply(size, 0, join(`c${size}`, 100))
    const owners: number[] = []
    for (const memberId of state.members.keys()) {
      const share = assignedTo(memberId, state.members)
      assert.deepEqual(assignedTo(memberId, new Map([...state.members].reverse())), share)
      assert.ok(Math.abs(share.length - 100 / size) < 1)
      for (const { partition } of share) {
        assert.equal(owners[partition], undefined)
        owners[partition] = memberId
      }
    }
    assert.equal(Object.keys(owners).length, 100)
    if (size > 3) assert.ok(owners.filter((owner, i) => owner !== before[i]).length < 40)
    before = owners
  }
})

test("one user's growing groups leave room for another user's new group", () => {
  const table = new GroupTable()
  let offset = 0
  const append = (user: string, group: string, message: GroupMessage): string | undefined =>
    table.applyMessage(group, offset++, 0, message, user)?.code
  const grow = (user: string, group: string, memberId: number, from: number, count: number) => {
    const partitions = Array.from({ length: count }, (_, i) => ({ ...ID, partition: from + i }))
    return append(user, group, { kind: 'acquire', memberId, partitions })
  }
  const joined = (user: string, group: string): number => {
    assert.equal(append(user, group, join('c', 32_000)), undefined)
    return offset - 1
  }
  for (let i = 0; i < 16; i++)
    assert.equal(grow(`u${i}`, `g${i}`, joined(`u${i}`, `g${i}`), 0, 3200), undefined)
  const members = Array.from({ length: 10 }, (_, i) => joined('greedy', `big${i}`))
  const codes = members.flatMap((memberId, i) =>
    Array.from({ length: 32 }, (_, step) => grow('greedy', `big${i}`, memberId, 1000 * step, 1000)),
  )
  assert.ok(codes.includes('GROUP_FULL'))
  joined('newcomer', 'new')
})
