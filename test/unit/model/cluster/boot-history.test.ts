import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import {
  isInBootHistory,
  newestStart,
  STARTS_MAX,
  type Start,
  type Starts,
  withStart,
} from '../../../../src/model/cluster/boot-history.ts'
import { fc } from '../../../support/fast-check.ts'

/** `5a 6b`: start 5 has the id aaaa..., start 6 the id bbbb... */
function starts(text: string): Starts {
  const [first, ...later] = text.split(' ').map((word) => {
    const [bootCount, letter = ''] = [Number.parseInt(word, 10), word.at(-1)]
    return { bootCount, id: letter.repeat(16) }
  })
  assert.ok(first !== undefined)
  return [first, ...later]
}

describe('the last boot that a peer saw', () => {
  const cases: readonly (readonly [string, string, boolean, string])[] = [
    ['7a', '7a', true, 'is the current and only boot'],
    ['7a', '5a 6a 7a', true, 'is the current boot of several'],
    ['5a', '5a 6a 7a', true, 'is the oldest listed boot'],
    ['6a', '5a 6a 7a', true, 'is an earlier listed boot'],
    ['7a', '5a 6a', false, 'is later than all listed boots'],
    ['7a', '5a 6a 7b', false, 'has the current boot count but another id'],
    ['7a', '7b', false, 'has the only listed count but another id'],
    ['7a', '6a 7b 8b 9b', false, 'has an earlier listed count but another id'],
    ['7a', '7b 8b 9b', false, 'has the oldest listed count but another id'],
    ['7a', '6a 8a', false, 'falls between two listed boots'],
    ['7a', '8b 9b', true, 'is just older than all listed boots'],
    ['1a', '8b', true, 'is much older than all listed boots'],
  ]
  for (const [met, told, past, what] of cases) {
    it(`${past ? 'matches' : 'does not match'} a broker's boot history when it ${what}`, () => {
      assert.equal(isInBootHistory(newestStart(starts(met)), starts(told)), past)
    })
  }
})

describe('the boot history of a data directory', () => {
  let drawn = 0
  function startAgain(before: readonly Start[], times: number): readonly Start[] {
    let all = before
    for (let i = 0; i < times; i++) {
      const bootCount = (all.at(-1)?.bootCount ?? 0) + 1
      drawn++
      all = withStart(all, { bootCount, id: drawn.toString(16).padStart(16, '0') })
      assert.ok(all.length === Math.min(bootCount, STARTS_MAX))
    }
    return all
  }
  const told = (all: readonly Start[]): Starts => all as unknown as Starts

  it('lets a peer that saw a later boot reject a disk copy', () => {
    const holds = fc.property(
      fc.nat(80),
      fc.integer({ min: 1, max: 80 }),
      fc.integer({ min: 1, max: STARTS_MAX }),
      (before, since, ofCopy) => {
        const common = startAgain([], before)
        const original = startAgain(common, since)
        const copy = startAgain(common, ofCopy)
        // A peer may have last seen any start made after the copy; none is in the copy's history.
        for (const met of original.filter(({ bootCount }) => bootCount > before)) {
          assert.ok(!isInBootHistory(met, told(copy)))
        }
        for (const met of common) assert.ok(isInBootHistory(met, told(copy)))
      },
    )
    fc.assert(holds)
  })

  it('never causes a directory that was not copied to be rejected', () => {
    const holds = fc.property(fc.integer({ min: 1, max: 80 }), fc.nat(80), (before, since) => {
      const then = startAgain([], before)
      const now = startAgain(then, since)
      for (const met of then) assert.ok(isInBootHistory(met, told(now)))
    })
    fc.assert(holds)
  })
})
