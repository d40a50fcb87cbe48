// The log store while it starts.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { topicId } from '../../../src/model/ids.ts'
import type { SegmentKey } from '../../../src/model/segment/key.ts'
import { type SimDisk, simDisk } from '../../../src/sim/ports/disk.ts'
import type { LogStore } from '../../../src/storage/types.ts'
import { beginOptions, KIND, openLog, world } from '../../support/storage/logs.ts'
import { manualClock } from '../../support/storage/ports.ts'
import { LISTENER, Model } from '../../support/storage/segments.ts'
import { openStore } from '../../support/storage/store.ts'

const RANGES = 5
const KEYS: readonly SegmentKey[] = Array.from({ length: RANGES }, (_, range) => ({
  topicId: topicId('55'.repeat(16)),
  range,
  segment: 1,
}))

function openReporting(disk: SimDisk, told: string[]): Promise<LogStore> {
  return openStore(disk, 1, {
    catalog: { topicName: () => 't', segments: () => KEYS.map((key) => ({ key })) },
    listener: {
      recovering: (step, done, of) => told.push(`${step}, ${done} of ${of}`),
    },
  })
}

// A slow start must not look like a hang.
test('recovery reports each segment that it opens and flushes', async () => {
  const disk = simDisk()
  const first: string[] = []
  const store = await openReporting(disk, first)
  assert.deepEqual(first, [])
  for (const key of KEYS) store.create(key, LISTENER).append(new Model().make(0, 300))
  await store.close()
  const told: string[] = []
  await (await openReporting(disk, told)).close()
  const steps = (step: string): readonly string[] =>
    KEYS.map((_, done) => `${step}, ${done} of ${RANGES}`)
  assert.deepEqual(told, [...steps('opening segments'), ...steps('flushing segments')])
})

const KEY = { topicId: topicId('66'.repeat(16)), range: 0, segment: 1 }

let boots = 0

/** The catalog knows the topic for so many questions. */
function openForgetting(disk: SimDisk, questions: number): Promise<LogStore> {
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
    const log = (await openForgetting(disk, 1000)).create(KEY, LISTENER)
    log.append(new Model().make(0, 300))
    await log.fence()
    disk.crash({ keepUnsynced: true })
    const store = await openForgetting(disk, questions)
    if (store.find(KEY) !== undefined) kept++
    await store.close()
  }
  assert.ok(kept > 0 && kept < 12)
})

const MIB = 1024 * 1024
const FILE_BYTES = 4 * MIB
const LOG_BYTES = 7 * MIB
const RECORD_BYTES = 1000
/** The scan, and two passes over what it found. */
const PASSES = 3

// The broker is already active in Raft groups during its recovery.
test('recovery of a long WAL yields to the event loop about once per MiB in each pass', async () => {
  const w = world()
  const log = await openLog(w, FILE_BYTES)
  for (let bytes = 0; bytes < LOG_BYTES; bytes += RECORD_BYTES) {
    log.append(KIND, new Uint8Array(RECORD_BYTES).fill(7))
    if (bytes % (100 * RECORD_BYTES) === 0) await log.sync()
  }
  await log.sync()
  await log.close()
  const clock = manualClock()
  let turns = 0
  const { identity } = beginOptions(w)
  const store = await openStore(w.disk, 1, {
    clock: {
      ...clock,
      nextTurn: (run) => {
        turns++
        clock.nextTurn(run)
      },
    },
    identity,
    catalog: { topicName: () => undefined, segments: () => [] },
    options: {
      walFileBytes: FILE_BYTES,
      cacheBytes: MIB,
      unflushedBytesMax: MIB,
      blockBytes: 8 * 1024,
    },
  })
  await store.close()
  const least = Math.floor((PASSES * LOG_BYTES) / MIB) - PASSES
  assert.ok(turns >= least, `it waited for ${turns} turns, and should for ${least}`)
})
