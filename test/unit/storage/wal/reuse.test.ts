import assert from 'node:assert/strict'
import { test } from 'node:test'
import { fileName } from '../../../../src/storage/wal/header.ts'
import { GROUP_BYTES } from '../../../../src/storage/wal/record.ts'
import { beginRecordLog } from '../../../../src/storage/wal/record-log.ts'
import type { RecordLog } from '../../../../src/storage/wal/types.ts'
import {
  appendSynced,
  beginOptions,
  DIR,
  idleLog,
  KIND,
  openLog,
  payloadOf,
  recordsOf,
  recover,
  world,
} from '../../../support/storage/logs.ts'
import { settle } from '../../../support/storage/ports.ts'
import { KILL } from '../../../support/storage/until-crash.ts'

async function fill(log: RecordLog, files: number): Promise<void> {
  while (log.filesInUse < files) await appendSynced(log)
}

async function logOfThreeFiles() {
  const w = world()
  const log = await openLog(w)
  await fill(log, 3)
  return { w, log }
}

/** A log that has filled a disk with room for two files. */
async function fullLog() {
  const { w, log } = await idleLog()
  w.disk.capacityBytes = 2 * 64 * 1024
  await fill(log, 2)
  await settle()
  while (log.hasCapacity(1000)) await appendSynced(log)
  return { w, log }
}

test('a WAL file is reused only after all its records are released', async () => {
  const w = world()
  const log = await openLog(w)
  const boundary = log.nextLsn
  await fill(log, 4)
  await settle()
  assert.equal(log.filesInUse, 4)
  assert.equal(w.disk.paths().length, 5)
  log.releaseBelow(boundary + 1)
  await settle()
  assert.equal(log.filesInUse, 4)
  log.releaseBelow(log.nextLsn)
  await settle()
  assert.equal(log.filesInUse, 1)
  await fill(log, 4)
  await settle()
  assert.equal(w.disk.paths().length, 5)
  await log.close()
})

test('the next WAL file is preallocated in synced steps of at most 1 MiB', async () => {
  const w = world()
  const log = await openLog(w, 5 * 1024 * 1024)
  await settle()
  w.disk.forgetTrace()
  log.append(KIND, new Uint8Array(3 * 1024 * 1024))
  await log.sync()
  log.append(KIND, new Uint8Array(3 * 1024 * 1024))
  await log.sync()
  for (let i = 0; i < 100; i++) {
    w.clock.advance(10)
    await settle()
  }
  const made = w.disk.trace.filter(({ path }) => path.endsWith('new.tmp'))
  let [length, synced, most] = [0, 0, 0]
  for (const { kind, bytes = 0 } of made) {
    if (kind === 'allocate') length = bytes
    if (kind === 'sync') synced = length
    most = Math.max(most, length - synced)
  }
  assert.ok(most > 0 && most <= 1024 * 1024, `${most} bytes unsynced`)
  assert.equal(w.disk.paths().length, 3)
  await log.close()
})

test('an idle WAL records its new start position in a mark before it recycles files', async () => {
  const { w, log } = await logOfThreeFiles()
  await settle()
  w.disk.forgetTrace()
  log.releaseBelow(log.nextLsn)
  await settle()
  const rename = w.disk.trace.findIndex(({ kind }) => kind === 'rename')
  assert.ok(rename > 0)
  assert.ok(w.disk.trace.slice(0, rename).some(({ kind }) => kind === 'write'))
  w.disk.crash(KILL)
  const found = await recover(w)
  assert.deepEqual(found.lost, [])
  assert.equal(found.endLsn, log.nextLsn)
})

test('the next WAL write does not overwrite the mark that records the start position', async () => {
  const { w, log } = await logOfThreeFiles()
  await settle()
  const firstWrite = async (action: () => unknown) => {
    w.disk.forgetTrace()
    await action()
    await settle()
    return w.disk.trace.find(({ kind }) => kind === 'write') ?? assert.fail('nothing was written')
  }
  const mark = await firstWrite(() => log.releaseBelow(log.nextLsn))
  const group = await firstWrite(() => appendSynced(log))
  assert.equal(group.path, mark.path)
  assert.equal(group.position, (mark.position ?? 0) + GROUP_BYTES)
})

test('stale records in a recycled WAL file are never recovered', async () => {
  const { w, log } = await logOfThreeFiles()
  log.releaseBelow(log.nextLsn)
  await settle()
  await fill(log, 3)
  const floor = log.nextLsn
  log.releaseBelow(floor)
  await settle()
  log.append(KIND, payloadOf(floor))
  await log.sync()
  w.disk.crash(KILL)
  const found = await recover(w)
  assert.deepEqual(found.lost, [])
  assert.equal(found.endLsn, floor + 1)
  for (const [lsn, payload] of await recordsOf(found)) assert.deepEqual(payload, payloadOf(lsn))
})

test('on a full disk, WAL records wait and are written once a file is released', async () => {
  const { w, log } = await fullLog()
  const before = log.nextLsn
  for (let i = 0; i < 100; i++) log.append(KIND, payloadOf(log.nextLsn))
  const synced = log.sync()
  await settle()
  assert.deepEqual(w.failures, [])
  log.releaseBelow(before)
  await synced
  assert.ok(log.nextLsn === before + 100)
  await log.close()
  const records = await recordsOf(await recover(w))
  for (let lsn = before; lsn < before + 100; lsn++) assert.ok(records.has(lsn))
})

test('stopping the WAL on a full disk fails waiting syncs and keeps all synced records', async () => {
  const { w, log } = await fullLog()
  const synced = log.nextLsn
  for (let i = 0; i < 100; i++) log.append(KIND, payloadOf(log.nextLsn))
  const refused = assert.rejects(log.sync(), { code: 'STORAGE_FULL' })
  await settle()
  log.stopWaitingForSpace()
  await refused
  log.append(KIND, payloadOf(log.nextLsn))
  await assert.rejects(log.sync(), { code: 'STORAGE_FULL' })
  await log.close()
  assert.deepEqual(w.failures, [])
  const found = await recover(w)
  assert.deepEqual(found.lost, [])
  const records = await recordsOf(found)
  for (let lsn = found.firstLsn; lsn < synced; lsn++) assert.ok(records.has(lsn))
})

test('the WAL retries allocating a file on a full disk and resumes when there is space', async () => {
  const { w, log } = await idleLog()
  w.disk.capacityBytes = 2 * 64 * 1024
  await fill(log, 2)
  for (let i = 0; i < 300; i++) log.append(KIND, payloadOf(log.nextLsn))
  const synced = log.sync()
  await settle()
  w.disk.capacityBytes = Number.POSITIVE_INFINITY
  w.clock.advance(5000)
  await synced
  await log.close()
})

test('reusing a spare WAL file with an old sequence number does not look like a missing file', async () => {
  const { w, log } = await logOfThreeFiles()
  log.releaseBelow(log.nextLsn)
  await settle()
  await log.close()
  const disk = w.disk.mount()
  const spare = w.disk.paths().at(-1) as string
  await disk.rename(spare, `${DIR}/${fileName(1)}`)
  assert.ok((await recover(w)).spares.some(({ sequence }) => sequence === 1))
  const again = await openLog(w)
  await appendSynced(again)
  await settle()
  await again.close()
  const found = await recover(w)
  assert.deepEqual(found.lost, [])
  assert.equal(found.endLsn, again.nextLsn)
})

test('after the WAL file size is raised on a full disk, the smaller files are still used', async () => {
  const w = world()
  const small = await openLog(w)
  await fill(small, 3)
  await small.close()
  w.disk.crash(KILL)
  const files = w.disk.paths().length
  const bytesTaken = (): number =>
    w.disk.paths().reduce((sum, path) => sum + w.disk.bytesOf(path).length, 0)
  w.disk.capacityBytes = bytesTaken() + 1000
  const log = await openLog(w, 256 * 1024)
  await settle()
  assert.deepEqual(w.failures, [])
  await fill(log, files - 1)
  assert.ok(log.hasCapacity(1000))
  w.disk.capacityBytes = Number.POSITIVE_INFINITY
  log.releaseBelow(log.nextLsn)
  await settle()
  assert.ok(bytesTaken() > 256 * 1024, 'with room again they grow')
  await log.close()
})

test('a log keeps eight released files, or more if it is told to, and deletes the rest', async () => {
  for (const [sparesMax, kept] of [
    [3, 8],
    [12, 12],
  ] as const) {
    const w = world()
    const log = await beginRecordLog(await recover(w), {
      ...beginOptions(w),
      sparesMax: () => sparesMax,
    })
    await fill(log, 15)
    log.releaseBelow(log.nextLsn)
    for (let i = 0; i < 20; i++) await settle()
    assert.equal(w.disk.paths().length - log.filesInUse, kept)
    await log.close()
  }
})
