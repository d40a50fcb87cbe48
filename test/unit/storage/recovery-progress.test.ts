// Recovery reports progress, so that a slow start does not look like a hang.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { topicId } from '../../../src/model/ids.ts'
import type { SegmentKey } from '../../../src/model/segment/key.ts'
import { type SimDisk, simDisk } from '../../../src/sim/ports/disk.ts'
import type { LogStore } from '../../../src/storage/types.ts'
import { batchOf, LISTENER } from '../../support/storage/segments.ts'
import { openStore } from '../../support/storage/store.ts'

const RANGES = 5
const KEYS: readonly SegmentKey[] = Array.from({ length: RANGES }, (_, range) => ({
  topicId: topicId('55'.repeat(16)),
  range,
  segment: 1,
}))

function open(disk: SimDisk, told: string[]): Promise<LogStore> {
  return openStore(disk, 1, {
    catalog: { topicName: () => 't', segments: () => KEYS.map((key) => ({ key })) },
    listener: {
      recovering: (step, done, of) => told.push(`${step}, ${done} of ${of}`),
    },
  })
}

test('recovery reports each segment that it opens and flushes', async () => {
  const disk = simDisk()
  const first: string[] = []
  const store = await open(disk, first)
  assert.deepEqual(first, [])
  for (const [entryNumber, key] of KEYS.entries()) {
    const batch = batchOf(300, 1, 0, entryNumber)
    const log = store.create(key, LISTENER)
    log.append({
      entryNumber: 0,
      partition: 0,
      baseOffset: 0,
      recordCount: 1,
      logTimeMs: 0,
      highWatermark: 0,
      leastKeyHash: 0,
      greatestKeyHash: 1,
      batch,
    })
  }
  await store.close()
  const told: string[] = []
  await (await open(disk, told)).close()
  const steps = (step: string): readonly string[] =>
    KEYS.map((_, done) => `${step}, ${done} of ${RANGES}`)
  assert.deepEqual(told, [...steps('opening segments'), ...steps('flushing segments')])
})
