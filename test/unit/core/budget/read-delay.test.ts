import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ReadDelayControl } from '../../../../src/core/budget/read-delay.ts'

/** The share after each tenth of a second. */
function run(
  control: ReadDelayControl,
  seconds: number,
  loadAt: (share: number) => number,
): number[] {
  return Array.from({ length: 10 * seconds }, () => {
    control.onPeriod(100, loadAt(control.share))
    return control.share
  })
}

test('neither a load below saturation nor a single pause starts a delay', () => {
  const control = new ReadDelayControl()
  assert.equal(Math.max(...run(control, 60, () => 0.7)), 0)
  run(control, 5, () => 0.2)
  control.onPeriod(500, 1)
  assert.equal(control.share, 0)
})

test('a delay that frees the loop stays on', () => {
  const shares = run(new ReadDelayControl(), 120, (share) => 0.55 + 0.45 / (1 + 10 * share)).slice(
    600,
  )
  assert.ok(Math.min(...shares) > 0)
})

test('the delay reaches its limit under saturation, and ends soon after it', () => {
  const control = new ReadDelayControl()
  assert.equal(run(control, 3, () => 1).at(-1), 1)
  assert.equal(run(control, 6, () => 0.1).at(-1), 0)
})

test('a short peak does not leave a moderately busy broker with a delay', () => {
  const control = new ReadDelayControl()
  run(control, 3, () => 1)
  assert.equal(run(control, 35, () => 0.7).at(-1), 0)
})
