// Recovery must yield to the event loop, because the broker is already active in Raft groups.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { beginOptions, KIND, openLog, world } from '../../support/storage/logs.ts'
import { manualClock } from '../../support/storage/ports.ts'
import { openStore } from '../../support/storage/store.ts'

const MIB = 1024 * 1024
const FILE_BYTES = 4 * MIB
const LOG_BYTES = 7 * MIB
const RECORD_BYTES = 1000
/** The scan, and two passes over what it found. */
const PASSES = 3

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
