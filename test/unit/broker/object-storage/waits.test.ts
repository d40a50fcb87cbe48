import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Waits } from '../../../../src/broker/object-storage/deletion/waits.ts'
import type { Clock } from '../../../../src/ports/clock.ts'
import { type ObjectStore, ObjectStoreError } from '../../../../src/ports/object-store.ts'

/** A store with one object, and leaders whose clocks have no wall time and unrelated origins. */
function setUp() {
  const world: { nowMs: number; bytes?: Uint8Array } = { nowMs: 0 }
  const store = {
    put: async (_key: string, bytes: Uint8Array) => void Object.assign(world, { bytes }),
    get: async () => world.bytes ?? Promise.reject(new ObjectStoreError('not-found', 'none')),
  } as unknown as ObjectStore
  const leader = async (originMs: number): Promise<Waits> => {
    const waits = new Waits({ monotonic: () => originMs + world.nowMs } as Clock)
    await waits.beginPass(store)
    return waits
  }
  return { world, store, leader }
}

test('the next leader goes on from the time that was observed, whatever its clock reads', async () => {
  const { world, store, leader } = setUp()
  const first = await leader(0)
  assert.equal(first.hasWaited('a', 1, 1), false)
  world.nowMs += 600
  await first.save(store)
  world.nowMs += 5000
  const second = await leader(1e9)
  assert.deepEqual([second.hasWaited('a', 1, 600), second.hasWaited('a', 1, 601)], [true, false])
})

test('a wait starts again after a change, a pass without it, or damage', async () => {
  const { world, store, leader } = setUp()
  const waits = await leader(0)
  for (const name of ['changed', 'used', 'same']) waits.hasWaited(name, 1, 0)
  world.nowMs += 600
  await waits.beginPass(store)
  assert.equal(waits.hasWaited('changed', 2, 1), false)
  assert.equal(waits.hasWaited('same', 1, 600), true)
  waits.endPass()
  assert.equal(waits.hasWaited('used', 1, 1), false)
  await waits.save(store)
  world.bytes?.fill(57, -6, -3)
  assert.equal((await leader(0)).hasWaited('same', 1, 1), false)
})
