// A topic is deleted while a starting broker is still recovering its records.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { placeBatch } from '../../../src/model/batch/header.ts'
import { topicId } from '../../../src/model/ids.ts'
import { type SimDisk, simDisk } from '../../../src/sim/ports/disk.ts'
import type { LogStore } from '../../../src/storage/types.ts'
import { batchOf, LISTENER } from '../../support/storage/segments.ts'
import { openStore } from '../../support/storage/store.ts'

const KEY = { topicId: topicId('66'.repeat(16)), range: 0, segment: 1 }

let boots = 0

/** The catalog knows the topic for so many questions. */
function open(disk: SimDisk, questions: number): Promise<LogStore> {
  boots++
  let asked = 0
  const there = (): boolean => asked++ < questions
  return openStore(disk, boots, {
    catalog: {
      topicName: () => (there() ? 't' : undefined),
      segments: () => (there() ? [{ key: KEY, hasOtherReplicas: true }] : []),
    },
  })
}

test('the log store opens when a topic is deleted at any point of its recovery', async () => {
  let kept = 0
  for (let questions = 0; questions < 12; questions++) {
    const disk = simDisk()
    const log = (await open(disk, 1000)).create(KEY, LISTENER)
    const batch = batchOf(300, 1, 0, 0)
    placeBatch(batch, 0, 1)
    const place = { entryNumber: 0, partition: 0, baseOffset: 0, recordCount: 1 }
    const hashes = { leastKeyHash: 0, greatestKeyHash: 1 }
    log.append({ ...place, logTimeMs: 0, highWatermark: 0, ...hashes, batch })
    await log.fence()
    disk.crash({ keepUnsynced: true })
    const store = await open(disk, questions)
    if (store.find(KEY) !== undefined) kept++
    await store.close()
  }
  assert.ok(kept > 0 && kept < 12)
})
