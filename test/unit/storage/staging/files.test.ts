// A broker failure rolls all its ranges at once. Staging them must not starve the WAL of disk IO.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { topicId } from '../../../../src/model/ids.ts'
import type { SegmentKey } from '../../../../src/model/segment/key.ts'
import type { Disk } from '../../../../src/ports/disk.ts'
import { simDisk } from '../../../../src/sim/ports/disk.ts'
import { simWorld } from '../../../../src/sim/world.ts'
import { DurableDirs } from '../../../../src/storage/durable-dirs.ts'
import { StagedFiles } from '../../../../src/storage/staging/files.ts'
import { StagedLog } from '../../../../src/storage/staging/log.ts'
import { StagedStates } from '../../../../src/storage/staging/states.ts'

const RANGES = 100
/** Size of the disk IO thread pool. */
const THREADS = 4
const TOKENS = ['c', 'd'].map((letter) => letter.repeat(32)) as [string, string]

interface Busy {
  /** Called under way at a time. */
  now: number
  most: number
}

/** Counts directory operations, which every staged file also needs. */
function counting(disk: Disk, busy: Busy): Disk {
  const counted = async <T>(call: () => Promise<T>): Promise<T> => {
    busy.most = Math.max(busy.most, ++busy.now)
    await new Promise((resolve) => setImmediate(resolve))
    return call().finally(() => busy.now--)
  }
  return {
    ...disk,
    open: (path, options) => counted(() => disk.open(path, options)),
    list: (path) => counted(() => disk.list(path)),
    remove: (path) => counted(() => disk.remove(path)),
    rename: (from, to) => counted(() => disk.rename(from, to)),
    makeDir: (path) => counted(() => disk.makeDir(path)),
    syncDir: (path) => counted(() => disk.syncDir(path)),
  }
}

test('staged states of many ranges are written and removed with bounded disk concurrency', async (t) => {
  const busy = { now: 0, most: 0 }
  const disk = counting(simDisk().mount(), busy)
  const catalog = { topicName: () => 't', segments: () => [] }
  const { ports } = simWorld(1).process('broker')
  const log = new StagedLog({ ...ports, disk, failed: assert.ifError })
  t.mock.method(log, 'accepts', () => false)
  const states = new StagedStates(new StagedFiles(disk, catalog, new DurableDirs(disk)), log)
  const keys = Array.from({ length: RANGES }, (_, range): SegmentKey => {
    return { topicId: topicId('66'.repeat(16)), range, segment: 2 }
  })
  const content = (range: number): Uint8Array => new Uint8Array(8).fill(range)
  await Promise.all(
    keys.flatMap((key) => TOKENS.map((token) => states.stage(key, token, content(key.range)))),
  )
  await Promise.all(keys.map((key) => states.keep(key, TOKENS[0])))
  assert.ok(busy.most <= THREADS, `${busy.most} calls at a time`)
  for (const key of keys) {
    assert.deepEqual(await states.load(key, TOKENS[0]), content(key.range))
    assert.equal(await states.load(key, TOKENS[1]), undefined)
  }
})
