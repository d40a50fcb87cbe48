import assert from 'node:assert/strict'
import { test } from 'node:test'
import { utf8 } from '../../../../src/base/bytes.ts'
import { RangeState } from '../../../../src/core/producers/range-state.ts'
import { SOURCES_SECTION } from '../../../../src/core/producers/source-positions.ts'
import type { Verdict } from '../../../../src/core/producers/types.ts'
import { BatchBuilder } from '../../../../src/model/batch/encode.ts'
import { PIPELINE_EPOCH, SOURCE_HEADER } from '../../../../src/model/group/source-span.ts'
import { entryWith } from '../../../support/producers.ts'

function batchOf(span: string, producerEpoch: number = PIPELINE_EPOCH): Uint8Array {
  const builder = new BatchBuilder(0)
  builder.append(null, null, [{ key: utf8(SOURCE_HEADER), value: utf8(span) }], 0, 65_536)
  return builder.finish({ producerId: -1, producerEpoch, baseSequence: -1 })
}

function stateWith(...batches: Uint8Array[]): RangeState {
  const state = new RangeState(0, [0], 1000, [SOURCES_SECTION])
  for (const [i, batch] of batches.entries())
    state.append(entryWith(batch, { entryNumber: i, baseOffset: i }))
  return state
}

function verdicts(state: RangeState, spans: readonly string[]): Verdict[] {
  return spans.map((span) => state.sources.check(0, batchOf(span), 4096))
}

test('pipeline source positions detect duplicates before commit and after a snapshot', () => {
  const state = stateWith(batchOf('0.0-2.0 a'), batchOf('3.0-5.1 a'))
  const spans = ['3.0-5.1 a', '5.1-6.0 a', '5.2-6.0 a', '0.0-0.0 b']
  state.commit(1)
  assert.deepEqual(verdicts(state, spans), [
    { baseOffset: -1, pendingEntry: 1 },
    'PARTIAL_DUPLICATE',
    'accept',
    'accept',
  ])
  state.commit(2)
  const restored = RangeState.decode(state.encode(), 1000, [SOURCES_SECTION])
  assert.equal(restored.digest(), state.digest())
  for (const each of [state, restored])
    assert.deepEqual(verdicts(each, spans), [
      { baseOffset: -1, pendingEntry: undefined },
      'PARTIAL_DUPLICATE',
      'accept',
      'accept',
    ])
})

test('malformed pipeline source positions and sources over the size limit are refused', () => {
  const long = 'a'.repeat(1500)
  const spans = ['junk', '2.0-1.0 a', `0.0-0.0 b${long}`, `1.0-1.0 ${long}`]
  assert.deepEqual(verdicts(stateWith(batchOf(`0.0-0.0 ${long}`)), spans), [
    'CORRUPT_BATCH',
    'CORRUPT_BATCH',
    'TOO_MANY_SOURCES',
    'accept',
  ])
})

test('a non-pipeline batch with a source header adds no section to the range state', () => {
  const state = stateWith(batchOf('0.0-9.0 a', -1))
  state.commit(1)
  assert.ok(state.sections.isEmpty)
})
