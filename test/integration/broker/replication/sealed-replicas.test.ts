// Verification and repair of sealed segment replicas.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { TINY_SEGMENT_BYTES_MAX } from '../../../../src/model/limits.ts'
import type { InspectAnswer } from '../../../../src/model/segment/ends.ts'
import {
  A,
  B,
  brokerAt,
  keyOf,
  produce,
  produceMany,
  read,
  stopInspections,
  storeAt,
  untilReadable,
  withReplicas,
} from './support.ts'

test('a damaged replica of a sealed segment is discarded and copied again', () =>
  withReplicas({ segmentEntries: 2 }, async (cluster) => {
    await produceMany(cluster, 3)
    const key = keyOf(cluster, 1)
    const log = storeAt(cluster, B).find(key)
    assert.ok(log !== undefined)
    Object.assign(log, { damage: 'a bit has flipped' })
    assert.equal((await brokerAt(cluster, B).replicas.inspect(key)).kind, 'damaged')
    await cluster.until('B is whole', async () => {
      const answer = await brokerAt(cluster, B).replicas.inspect(key)
      return answer.kind === 'whole'
    })
    assert.deepEqual(
      await brokerAt(cluster, B).replicas.inspect(key),
      await brokerAt(cluster, A).replicas.inspect(key),
    )
  }))

test('a repaired replica does not count until it is durable, because another may then be deleted', () =>
  withReplicas({ segmentEntries: 2 }, async (cluster) => {
    await produceMany(cluster, 3)
    const { replicas } = brokerAt(cluster, B)
    const store = storeAt(cluster, B)
    const key = keyOf(cluster, 1)
    const log = store.find(key)
    assert.ok(log !== undefined)
    await cluster.until('B is whole', async () => (await replicas.inspect(key)).kind === 'whole')
    Object.assign(log, { durableEnd: 1 })
    assert.deepEqual(await replicas.inspect(key), { kind: 'part', end: 1 })
  }))

test('a read that finds a damaged sealed segment is redirected, and the replica is repaired', () =>
  withReplicas({ segmentEntries: 2 }, async (cluster) => {
    await produceMany(cluster, 3)
    await untilReadable(cluster, B, 3)
    const log = storeAt(cluster, B).find(keyOf(cluster, 1))
    assert.ok(log !== undefined)
    Object.assign(log, { damage: 'a bit has flipped' })
    assert.equal(await read(cluster, B), 'NOT_REPLICA')
    await untilReadable(cluster, B, 3)
  }))

test('a broker computes at most two segment digests at a time, apart from those of tiny segments', () =>
  withReplicas({ segmentEntries: 1 }, async (cluster) => {
    await produceMany(cluster, 6)
    const { replicas } = brokerAt(cluster, A)
    const store = storeAt(cluster, A)
    for (const [bytes, expected] of [
      [TINY_SEGMENT_BYTES_MAX + 1, 2],
      [TINY_SEGMENT_BYTES_MAX, 4],
    ]) {
      let [running, most] = [0, 0]
      const answers = [1, 2, 3, 4].map((segment) => {
        const key = keyOf(cluster, segment)
        const log = Object.assign(store.find(key) ?? assert.fail(), { bytes })
        log.digest = async () => {
          most = Math.max(most, ++running)
          await cluster.sleep(10)
          running--
          return 'd'
        }
        return replicas.inspect(key)
      })
      await Promise.all(answers)
      assert.equal(most, expected)
    }
  }))

test('a slow digest computation reports progress, so it is not mistaken for a stalled one', () =>
  withReplicas({ segmentEntries: 2 }, async (cluster) => {
    await produceMany(cluster, 3)
    const { replicas } = brokerAt(cluster, A)
    const store = storeAt(cluster, A)
    const key = keyOf(cluster, 1)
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
  }))

test('a queued repair reports the progress of the repairs ahead of it', () =>
  withReplicas({ segmentEntries: 1, maxMessageBytes: 8 * 1024 * 1024 }, async (cluster) => {
    stopInspections(cluster)
    // These segments are not tiny, so only two are copied at a time.
    for (let i = 0; i < 4; i++) await produce(cluster, A, 'x'.repeat(TINY_SEGMENT_BYTES_MAX))
    const { replicas } = brokerAt(cluster, B)
    const store = storeAt(cluster, B)
    const keys = [1, 2, 3].map((segment) => keyOf(cluster, segment))
    const inspect = (): Promise<InspectAnswer[]> =>
      Promise.all(keys.map((key) => replicas.inspect(key)))
    const none = { kind: 'part', end: 0 }
    for (const ahead of [0, 3]) {
      for (const key of keys) await store.replaceSegment(key)
      assert.deepEqual(await inspect(), [none, none, { ...none, ahead }])
      await cluster.until('B is whole', async () =>
        (await inspect()).every(({ kind }) => kind === 'whole'),
      )
    }
  }))

test('a dozen tiny segments are copied at a time', () =>
  withReplicas({ segmentEntries: 1 }, async (cluster) => {
    await produceMany(cluster, 16)
    const { replicas } = brokerAt(cluster, B)
    const store = storeAt(cluster, B)
    const keys = Array.from({ length: 14 }, (_, i) => keyOf(cluster, i + 1))
    for (const key of keys) await store.replaceSegment(key)
    const answers = await Promise.all(keys.map((key) => replicas.inspect(key)))
    assert.equal(answers.filter((answer) => 'ahead' in answer).length, 2)
  }))
