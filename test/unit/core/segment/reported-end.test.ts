// How long the coordinator uses a leader's reported end, and when the roll settles the segment.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SEGMENT_TIMING } from '../../../../src/core/segment/types.ts'
import { idOf, ReconcilerScript } from './reconciler-script.ts'

test('a frozen leader that asks for its lease need not repeat its end, and is fenced once it is silent', () => {
  const script = new ReconcilerScript()
  script.passes(100)
  script.gives('A', { end: 9 })
  script.passes(SEGMENT_TIMING.stageTimeoutMs + 500)
  assert.equal(new Set(script.all('stage').map(({ token }) => token)).size, 2)
  assert.equal(script.all('fence').length, 0)
  script.silent()
  script.passes(SEGMENT_TIMING.leaseGraceMs + 100)
  assert.ok(script.all('fence').length > 0)
})

test('a roll settles its segment only if every replica has acknowledged every entry and none is damaged', () => {
  const contents = { digest: 'digest', bytes: 900 }
  for (const [given, failed, settles] of [
    [{ end: 9, highWatermark: 9 }, '', true],
    [{ end: 9, highWatermark: 8 }, '', false],
    [{ end: 9, highWatermark: 9, why: 'damaged' }, '', false],
    [{ end: 9, highWatermark: 9 }, 'B', false],
  ] as const) {
    const script = new ReconcilerScript()
    script.passes(100)
    script.gives('A', given, failed)
    const report = { nextOffsets: [9], stateDigest: 'state', contents }
    script.reconciler.onStageReport(idOf('A'), script.last('stage').token, report, script.nowMs)
    script.passes(50)
    assert.deepEqual(script.last('roll').contents, settles ? contents : undefined)
  }
})
