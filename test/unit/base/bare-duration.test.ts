import assert from 'node:assert/strict'
import { test } from 'node:test'
import { bareDurationFault } from '../../../src/base/bare-duration.ts'

const HOUR_MS = 3_600_000
const DAY_MS = 24 * HOUR_MS

test('an implausible bare duration is refused with its likely meaning', () => {
  assert.equal(
    bareDurationFault('3600', HOUR_MS),
    '3600 without a unit means 3600 milliseconds, or 3.6 s. Write 1h (3600 seconds) if you mean that, or 3600ms',
  )
  for (const [raw, usualMs, likely] of [
    [24, DAY_MS, '24h'],
    ['30', 7 * DAY_MS, '30d'],
    [168, 7 * DAY_MS, '168h'],
    [30, 10_000, '30s'],
    [86_400, DAY_MS, '1d'],
    [604_800, 7 * DAY_MS, '7d'],
    [2_592_000, 7 * DAY_MS, '30d'],
  ] as const)
    assert.match(bareDurationFault(raw, usualMs) ?? '', new RegExp(`Write ${likely} `))
})

test('a duration with a unit, a special value and plausible milliseconds pass', () => {
  for (const raw of ['24ms', '24h', 'soon', 0, '-1', 60_000, 90_000, HOUR_MS, DAY_MS, 30 * DAY_MS])
    assert.equal(bareDurationFault(raw, 7 * DAY_MS), undefined, String(raw))
  assert.equal(bareDurationFault(500, 10_000), undefined)
})
