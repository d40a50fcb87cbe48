// What a leader without a lease reports about itself and its followers.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { A, B, Rig } from './rig.ts'

test('a follower redirects readers while its leader has been without a lease for a long time', async () => {
  await using rig = await Rig.make()
  await rig.produce(A, '0')
  await rig.until('B knows', async () => (await rig.read(B)).length === 1)
  rig.unleased.add(A)
  await rig.until('B sends on', async () => (await rig.read(B, 1)) === 'NOT_REPLICA')
  rig.unleased.delete(A)
  await rig.until('B serves again', async () => (await rig.read(B, 1)).length === 0)
})

test('a long-idle range waits as long for its lease as other ranges', async () => {
  await using rig = await Rig.make()
  await rig.produce(A, 'one')
  const idleFrom = rig.clock.monotonic()
  await rig.until('it was idle for long', () => rig.clock.monotonic() - idleFrom > 3000)
  rig.unleased.add(A)
  const answer = rig.produce(A, 'two')
  const from = rig.clock.monotonic()
  await rig.until('it has waited', () => rig.clock.monotonic() - from > 500)
  rig.unleased.delete(A)
  assert.deepEqual(await answer, { offset: 1, code: undefined })
})
