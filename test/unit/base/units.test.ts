import assert from 'node:assert/strict'
import { test } from 'node:test'
import { configOf } from '../../../src/app/config/load.ts'
import { parseDuration, parseSize } from '../../../src/base/units.ts'

test('durations take compound, spelled-out and fractional forms', () => {
  for (const text of ['1h30m', '1H30M', ' 1 hour 30 minutes ', '1.5h', '90m', '90MIN']) {
    assert.equal(parseDuration(text), 5_400_000, text)
  }
  assert.deepEqual(
    ['1.1h', '2w', '5MS', '-1'].map(parseDuration),
    [3_960_000, 1_209_600_000, 5, -1],
  )
})

test('ambiguous and malformed durations are refused', () => {
  for (const text of [
    '6M',
    '6 M',
    '6mo',
    '1y',
    '1h30',
    '1m30m',
    '1s1h',
    '1,5h',
    '1h-5m',
    '0.1ms',
    '-1.2ms',
    '1G',
  ]) {
    assert.equal(parseDuration(text), undefined, text)
  }
})

test('single-letter size units such as G are binary, and GB is decimal', () => {
  for (const text of ['1G', '1g', '1Gi', '1.0 GiB', '1024M'])
    assert.equal(parseSize(text), 2 ** 30, text)
  assert.deepEqual(['1GB', '1.1KiB'].map(parseSize), [1e9, 1126])
  for (const text of ['1G1M', '1,000', '1h', '9999999T'])
    assert.equal(parseSize(text), undefined, text)
})

test('the broker configuration accepts the same size and duration units', () => {
  assert.equal(configOf({ default_retention_ms: '1h30m' }).defaultRetentionMs, 5_400_000)
  assert.equal(configOf({ default_retention_bytes: '1G' }).defaultRetentionBytes, 2 ** 30)
  assert.throws(() => configOf({ default_retention_ms: '6M' }), /ambiguous: write 6min .* 180d/)
})
