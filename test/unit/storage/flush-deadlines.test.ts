import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FlushDeadlines } from '../../../src/storage/flush-deadlines.ts'

const AGE_MS = 60_000
const TICK_MS = 500

test('10,000 segments are flushed evenly and in time, and a tick visits only those it flushes', () => {
  let visits = 0
  const deadlines = new FlushDeadlines(AGE_MS, TICK_MS)
  const writer = {
    dirtySince: 120,
    get canFlush() {
      visits++
      return true
    },
  }
  for (let i = 0; i < 10_000; i++) deadlines.update({ writer })
  let flushed = 0
  for (let nowMs = 0; nowMs <= AGE_MS; nowMs += TICK_MS) {
    const due = deadlines.due(nowMs)
    assert.ok(due.length <= (2 * nowMs < AGE_MS ? 0 : 175), `${due.length} at ${nowMs} ms`)
    for (const segment of due) deadlines.delete(segment)
    flushed += due.length
  }
  assert.equal(flushed, 10_000)
  assert.ok(visits <= 20_000, `${visits} visits`)
})
