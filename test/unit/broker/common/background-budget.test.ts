import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Scope } from '../../../../src/base/scope.ts'
import { BackgroundBudget } from '../../../../src/broker/common/background-budget.ts'
import { simMetrics } from '../../../../src/sim/ports/metrics.ts'
import { manualClock, settle } from '../../../support/storage/ports.ts'

function rig() {
  const clock = manualClock()
  const metrics = simMetrics()
  const budget = new BackgroundBudget({ clock, metrics })
  const done: string[] = []
  return {
    clock,
    metrics,
    budget,
    note: (name: string, wait: Promise<void> | undefined) => void wait?.then(() => done.push(name)),
    doneAfter: async (ms: number): Promise<string[]> => {
      clock.advance(ms)
      await settle()
      return done.splice(0)
    },
  }
}

test('steps go on in order at the cap, and a stopped task leaves its turn to the others', async () => {
  const { clock, metrics, budget, note, doneAfter } = rig()
  budget.setCaps({ scrub: 1000 })
  const [a, b] = [new Scope(clock), new Scope(clock)]
  note('first', a.wait(budget.afterStep('scrub', 1100)))
  note('huge', b.wait(budget.afterStep('scrub', 1e9)))
  note('last', a.wait(budget.afterStep('scrub', 1000)))
  assert.deepEqual(await doneAfter(999), [])
  assert.match(await metrics.render(), /^eastguard_background_waiting\{kind="scrub"\} 3$/m)
  assert.deepEqual(await doneAfter(1), ['first'])
  await b.stop()
  assert.deepEqual(await doneAfter(999), ['huge'])
  assert.deepEqual(await doneAfter(1), ['last'])
  assert.match(await metrics.render(), /wait_seconds_total\{kind="scrub",reason="cap"\} 2$/m)
})

test('a wait ends at its limit, when the cap is raised, and when the broker stops', async () => {
  const { budget, note, doneAfter } = rig()
  budget.setCaps({ repair: 1 })
  note('limited', budget.spend('repair', 1000, 50))
  note('raised', budget.spend('repair', 1000))
  assert.deepEqual(await doneAfter(50), ['limited'])
  budget.setCaps({})
  assert.deepEqual(await doneAfter(1), ['raised'])
  budget.setCaps({ repair: 1 })
  note('stopped', budget.spend('repair', 1000))
  assert.deepEqual(await doneAfter(1), [])
  budget.stop()
  assert.deepEqual(await doneAfter(0), ['stopped'])
})

test('a late event loop lowers the budget, which an urgent flush ignores', async () => {
  const { clock, metrics, budget } = rig()
  for (const lateMs of [0, 0, 0, 0, 0, 0, 0, 0, 40, 40]) {
    assert.equal(budget.isYielding, false)
    budget.onAppend(100)
    assert.equal(budget.afterFlushStep(1000, false), undefined)
    clock.advance(25 + lateMs)
  }
  assert.equal(budget.isYielding, true)
  assert.match(await metrics.render(), /yields_total\{cause="event_loop"\} 1$/m)
  assert.equal(budget.afterFlushStep(1e6, true), undefined)
  assert.notEqual(budget.afterFlushStep(1e6, false), undefined)
})
