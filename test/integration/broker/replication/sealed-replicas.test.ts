// Verification and repair of sealed segment replicas.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { TINY_SEGMENT_BYTES_MAX } from '../../../../src/model/limits.ts'
import type { InspectAnswer } from '../../../../src/model/segment/ends.ts'
import { MemoryLog } from '../../../support/broker/memory-store.ts'
import { A, B, Rig } from './rig.ts'

test('a damaged replica of a sealed segment is discarded and copied again', async () => {
  await using rig = await Rig.make({ segmentEntries: 2 })
  await rig.produceMany(3)
  const key = { ...rig.key, segment: 1 }
  const log = rig.node(B).store.find(key)
  assert.ok(log !== undefined)
  log.damage = 'a bit has flipped'
  assert.equal((await rig.node(B).replicas.inspect(key)).kind, 'damaged')
  await rig.until('B is whole', async () => {
    const answer = await rig.node(B).replicas.inspect(key)
    return answer.kind === 'whole'
  })
  assert.deepEqual(await rig.node(B).replicas.inspect(key), await rig.node(A).replicas.inspect(key))
})

test('a repaired replica does not count until it is durable, because another may then be deleted', async () => {
  await using rig = await Rig.make({ segmentEntries: 2 })
  await rig.produceMany(3)
  const { replicas, store } = rig.node(B)
  const key = { ...rig.key, segment: 1 }
  const log = store.find(key)
  assert.ok(log instanceof MemoryLog)
  await rig.until('B is whole', async () => (await replicas.inspect(key)).kind === 'whole')
  log.durableEnd = 1
  assert.deepEqual(await replicas.inspect(key), { kind: 'part', end: 1 })
})

test('a read that finds a damaged sealed segment is redirected, and the replica is repaired', async () => {
  await using rig = await Rig.make({ segmentEntries: 2 })
  await rig.produceMany(3)
  await rig.untilReadable(B, 3)
  const log = rig.node(B).store.find({ ...rig.key, segment: 1 })
  assert.ok(log !== undefined)
  log.damage = 'a bit has flipped'
  assert.equal(await rig.read(B), 'NOT_REPLICA')
  await rig.untilReadable(B, 3)
})

test('a broker computes at most two segment digests at a time, apart from those of tiny segments', async () => {
  await using rig = await Rig.make({ segmentEntries: 1 })
  await rig.produceMany(6)
  const { replicas, store } = rig.node(A)
  for (const [bytes, expected] of [
    [TINY_SEGMENT_BYTES_MAX + 1, 2],
    [TINY_SEGMENT_BYTES_MAX, 4],
  ]) {
    let [running, most] = [0, 0]
    const answers = [1, 2, 3, 4].map((segment) => {
      const key = { ...rig.key, segment }
      const log = Object.assign(store.find(key) ?? assert.fail(), { bytes })
      log.digest = async () => {
        most = Math.max(most, ++running)
        await new Promise((resolve) => setImmediate(resolve))
        running--
        return 'd'
      }
      return replicas.inspect(key)
    })
    await Promise.all(answers)
    assert.equal(most, expected)
  }
})

test('a slow digest computation reports progress, so it is not mistaken for a stalled one', async () => {
  await using rig = await Rig.make({ segmentEntries: 2 })
  await rig.produceMany(3)
  const { replicas, store } = rig.node(A)
  const key = { ...rig.key, segment: 1 }
  const log = store.find(key) ?? assert.fail()
  const told: number[] = []
  log.digest = async (moved?: () => void) => {
    for (let block = 0; block < 2; block++) {
      moved?.()
      told.push(replicas.digestedBlocks())
    }
    return 'd'
  }
  await replicas.inspect(key)
  assert.deepEqual(told, [1, 2])
})

test('a queued repair reports the progress of the repairs ahead of it', async () => {
  // Any entry of this topic may be large, so only two segments are copied at a time.
  await using rig = await Rig.make({ segmentEntries: 1, maxMessageBytes: 8 * 1024 * 1024 })
  await rig.produceMany(6)
  const { replicas, store } = rig.node(B)
  const keys = [1, 2, 3].map((segment) => ({ ...rig.key, segment }))
  const inspect = (): Promise<InspectAnswer[]> =>
    Promise.all(keys.map((key) => replicas.inspect(key)))
  const none = { kind: 'part', end: 0 }
  for (const ahead of [0, 3]) {
    for (const key of keys) await store.replaceSegment(key)
    assert.deepEqual(await inspect(), [none, none, { ...none, ahead }])
    await rig.until('B is whole', async () =>
      (await inspect()).every(({ kind }) => kind === 'whole'),
    )
  }
})

test('a dozen tiny segments are copied at a time', async () => {
  await using rig = await Rig.make({ segmentEntries: 1 })
  await rig.produceMany(16)
  const { replicas, store } = rig.node(B)
  const keys = Array.from({ length: 14 }, (_, i) => ({ ...rig.key, segment: i + 1 }))
  for (const key of keys) await store.replaceSegment(key)
  const answers = await Promise.all(keys.map((key) => replicas.inspect(key)))
  assert.equal(answers.filter((answer) => 'ahead' in answer).length, 2)
})
