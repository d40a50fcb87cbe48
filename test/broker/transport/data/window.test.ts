import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SendWindow } from '../../../../src/broker/transport/data/window.ts'

const TURN_BYTES = 16 * 1024

function marked(window: SendWindow, nowMs: number): number {
  const mark = window.onSent(TURN_BYTES, nowMs)
  assert.ok(mark !== undefined)
  return mark
}

test('while a round trip is measured others wait, unless receipts have become slow', () => {
  for (const [tookMs, open] of [
    [1, false],
    [400, true],
  ] as const) {
    const window = new SendWindow()
    window.onReceipt(marked(window, 0), 1)
    window.onReceipt(marked(window, 1), 1 + tookMs)
    marked(window, 2000)
    assert.equal(window.isOpen(2000), open)
  }
})

test('a slow link is not let run empty: flows would wait two round trips for an acknowledgement', () => {
  const window = new SendWindow()
  window.onReceipt(marked(window, 0), 400)
  marked(window, 400)
  assert.equal(window.isOpen(60_000), true)
})

test('a peer that gives no receipts is sent no marks without end', () => {
  const window = new SendWindow()
  for (let turn = 0; turn < 10_000; turn++) window.onSent(TURN_BYTES, turn)
  assert.equal(window.onSent(TURN_BYTES, 10_000), undefined)
})
