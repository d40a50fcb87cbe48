import assert from 'node:assert/strict'
import { test } from 'node:test'
import { MIB } from '../../../src/model/topic/policy.ts'
import { simLog } from '../../../src/sim/ports/log.ts'
import { FreeSpace } from '../../../src/storage/free-space.ts'

for (const [reserveMib, leftMib] of [
  [4, 1],
  [256, 16],
] as const) {
  test(`system topics may use all but ${leftMib} MiB of a ${reserveMib} MiB disk reserve, other topics none`, () => {
    const space = new FreeSpace(reserveMib * MIB, simLog())
    space.bytes = reserveMib * MIB + 100
    assert.deepEqual([space.fits(100, false), space.isFull], [true, false])
    assert.deepEqual([space.fits(101, true), space.isFull], [true, true])
    assert.equal(space.fits(101, false), false)
    space.bytes = leftMib * MIB + 100
    assert.deepEqual([space.fits(100, true), space.fits(101, true)], [true, false])
  })
}
