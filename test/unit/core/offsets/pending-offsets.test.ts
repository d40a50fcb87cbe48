import assert from 'node:assert/strict'
import { test } from 'node:test'
import { utf8 } from '../../../../src/base/bytes.ts'
import { ByteReader, ByteWriter } from '../../../../src/base/cursor.ts'
import { runStepsSync } from '../../../../src/base/steps.ts'
import { encodeCommand } from '../../../../src/core/offsets/commands.ts'
import { OffsetStore } from '../../../../src/core/offsets/offset-store.ts'
import { BatchBuilder } from '../../../../src/model/batch/encode.ts'
import { TRANSACTIONAL } from '../../../../src/model/batch/header.ts'
import { USER_HEADER } from '../../../../src/model/group/shares.ts'
import { topicId } from '../../../../src/model/ids.ts'
import type { Entry } from '../../../../src/model/segment/entry.ts'
import { encodeMarker } from '../../../../src/model/transaction/marker.ts'

const group = 'g'
let baseOffset = 0

function apply(store: OffsetStore, batch: Uint8Array) {
  return store.apply({ batch, baseOffset: baseOffset++ } as Entry)?.code
}

function put(
  store: OffsetStore,
  producerId: number,
  first: number,
  count = 1,
  metadata = '',
  user?: string,
) {
  const offsets = Array.from({ length: count }, (_, i) => ({
    topicId: topicId('1'.repeat(32)),
    partition: first + i,
    offset: producerId,
    metadata,
  }))
  const builder = new BatchBuilder()
  builder.append(
    null,
    encodeCommand({ type: 'put', group: user ? `${user}${producerId}` : group, offsets }, 0),
    user ? [{ key: utf8(USER_HEADER), value: utf8(user) }] : [],
  )
  const header = { producerId, producerEpoch: 0, baseSequence: -1, flags: TRANSACTIONAL }
  return apply(store, builder.finish(header))
}

function end(store: OffsetStore, producerId: number, commit: boolean): number[] {
  apply(store, encodeMarker({ producerId, epoch: 0 }, { commit, index: undefined }, 0))
  return Array.from(store.groups.get(group)?.positions.values() ?? [], ({ offset }) => offset)
}

test('pending offsets survive a snapshot, and only a commit of the latest one applies it', () => {
  const before = new OffsetStore()
  for (const producerId of [1, 2, 3]) put(before, producerId, 0)
  const w = new ByteWriter()
  runStepsSync(before.encode(w, 2))
  const store = runStepsSync(OffsetStore.decode(new ByteReader(w.finish()), 2))
  assert.equal(store.digest(), before.digest())
  assert.deepEqual(end(store, 3, false), [])
  assert.equal(store.unstable(group).length, 2)
  assert.deepEqual(end(store, 2, true), [2])
  assert.deepEqual(end(store, 1, true), [2])
  assert.deepEqual(store.unstable(group), [])
})

test("pending offsets count towards their group's limit", () => {
  const store = new OffsetStore()
  const metadata = 'x'.repeat(4000)
  assert.equal(put(store, 1, 0, 300, metadata), undefined)
  assert.equal(put(store, 2, 300, 300, metadata), 'OFFSETS_TOO_LARGE')
  end(store, 1, false)
  assert.equal(put(store, 2, 300, 300, metadata), undefined)
})

test("pending offsets in several groups count towards their user's share, also after a snapshot", () => {
  const before = new OffsetStore()
  const putMegabyte = (store: OffsetStore, producerId: number, user: string) =>
    put(store, producerId, 0, 250, 'x'.repeat(4000), user)
  for (const producerId of [1, 2, 3]) assert.equal(putMegabyte(before, producerId, 'a'), undefined)
  const w = new ByteWriter()
  runStepsSync(before.encode(w, 2))
  for (const store of [before, runStepsSync(OffsetStore.decode(new ByteReader(w.finish()), 2))]) {
    assert.equal(putMegabyte(store, 4, 'a'), 'OFFSETS_TOO_LARGE')
    end(store, 1, false)
    assert.equal(putMegabyte(store, 4, 'a'), undefined)
    assert.equal(putMegabyte(store, 5, 'b'), undefined)
  }
})
