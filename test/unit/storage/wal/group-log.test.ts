import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EMPTY } from '../../../../src/base/bytes.ts'
import type { Operation } from '../../../../src/sim/ports/disk-faults.ts'
import {
  appendSynced,
  idleLog,
  KIND,
  openLog,
  payloadOf,
  recordsOf,
  recover,
  type World,
  world,
} from '../../../support/storage/logs.ts'
import { settle } from '../../../support/storage/ports.ts'
import { deferred } from '../../../support/time.ts'

/** Writes of groups: marks are smaller than any of the payloads here. */
function groupWrites(w: World): Operation[] {
  return w.disk.trace.filter(({ kind, bytes = 0 }) => kind === 'write' && bytes > 100)
}

async function logOfOneRecord() {
  const w = world()
  const log = await openLog(w)
  await appendSynced(log)
  await settle()
  return { w, log }
}

test('WAL records appended during a write are written together in the next commit group', async () => {
  const { w, log } = await idleLog()
  const [held, release] = deferred()
  w.disk.before = ({ kind }) => (kind === 'write' ? held : undefined)
  w.disk.forgetTrace()
  log.append(KIND, payloadOf(1))
  log.commit()
  await settle()
  for (let i = 2; i <= 50; i++) {
    log.append(KIND, payloadOf(i))
    log.commit()
  }
  release()
  await log.sync()
  assert.equal(groupWrites(w).length, 2)
  await log.close()
})

test('the WAL writes no byte of a commit group before all earlier writes are durable', async () => {
  const { w, log } = await idleLog()
  let running = 0
  w.disk.before = async ({ kind, path }) => {
    if (kind !== 'write') return
    running++
    assert.equal(running, 1)
    const durable = new Map(w.disk.durable(['']))
    assert.equal(Buffer.compare(durable.get(path) ?? EMPTY, w.disk.bytesOf(path)), 0)
    await settle()
    running--
  }
  for (let i = 1; i <= 20; i++) {
    log.append(KIND, payloadOf(i))
    log.commit()
    await Promise.resolve()
  }
  await log.sync()
  await log.close()
  assert.deepEqual(w.failures, [])
})

test('synced WAL records are recovered with their sequence numbers', async () => {
  const w = world()
  const log = await openLog(w)
  for (let i = 1; i <= 400; i++) assert.equal(log.append(KIND, payloadOf(i)), i)
  await log.sync()
  await log.close()
  const found = await recover(w)
  assert.deepEqual(found.lost, [])
  assert.equal(found.endLsn, 401)
  const records = await recordsOf(found)
  for (let i = 1; i <= 400; i++) assert.deepEqual(records.get(i), payloadOf(i))
  assert.equal(found.identity?.bootCount, 1)
})

test('an idle WAL writes a sync mark, and the next commit group overwrites it', async () => {
  const w = world()
  const log = await openLog(w)
  for (const i of [1, 2]) {
    w.clock.advance(15)
    log.append(KIND, payloadOf(i))
    await log.sync()
    await settle()
  }
  w.disk.forgetTrace()
  w.clock.advance(19)
  await settle()
  assert.equal(w.disk.trace.length, 0)
  w.clock.advance(1)
  await settle()
  const [mark, ...others] = w.disk.trace
  assert.equal(mark?.kind, 'write')
  assert.deepEqual(others, [])
  log.append(KIND, payloadOf(3))
  await log.sync()
  assert.equal(groupWrites(w).at(-1)?.position, mark?.position)
  await log.close()
})

test('a busy WAL writes no sync mark', async () => {
  const { w, log } = await idleLog()
  w.disk.forgetTrace()
  for (let i = 1; i <= 20; i++) {
    log.append(KIND, payloadOf(i))
    await log.sync()
    w.clock.advance(15)
    await settle()
  }
  assert.equal(w.disk.trace.length, 20)
  await log.close()
})

test('a sync mark makes damage to the last WAL write detectable, even after a power cut', async () => {
  const { w, log } = await idleLog()
  w.disk.forgetTrace()
  log.append(KIND, payloadOf(1))
  await log.sync()
  await settle()
  const [group] = groupWrites(w)
  w.clock.advance(20)
  await settle()
  w.disk.crash({ keepUnsynced: false })
  w.disk.flipBit(group?.path ?? '', (group?.position ?? 0) + 60, 0)
  const found = await recover(w)
  assert.equal(found.lost.length, 1)
})

test('a failed WAL write is fatal: nothing is retried or acknowledged after it', async () => {
  const { w, log } = await logOfOneRecord()
  w.disk.fail({ operation: 'write', fault: 'io' })
  log.append(KIND, payloadOf(2))
  await assert.rejects(log.sync(), /the device reports an error/)
  w.disk.forgetTrace()
  log.append(KIND, payloadOf(3))
  await assert.rejects(log.sync(), /the device reports an error/)
  await settle()
  assert.deepEqual(w.disk.trace, [])
  assert.equal(w.failures.length, 1)
  await assert.rejects(log.close(), /the device reports an error/)
})

test('a failed write of a WAL sync mark is fatal', async () => {
  const { w } = await logOfOneRecord()
  w.disk.fail({ operation: 'write', fault: 'io' })
  w.clock.advance(1000)
  await settle()
  assert.equal(w.failures.length, 1)
})

test('a WAL commit group waits for the write of the sync mark that it overwrites', async () => {
  const { w, log } = await logOfOneRecord()
  const [slow, release] = deferred()
  w.disk.before = ({ kind }) => (kind === 'write' ? slow : undefined)
  w.clock.advance(20)
  await settle()
  w.disk.forgetTrace()
  log.append(KIND, payloadOf(2))
  const synced = log.sync()
  await settle()
  assert.deepEqual(groupWrites(w), [])
  release()
  await synced
  assert.equal(groupWrites(w).length, 1)
  await log.close()
  assert.equal((await recover(w)).endLsn, 3)
})

test('a WAL record larger than the file size is written and recovered', async () => {
  const { w, log } = await idleLog()
  const large = new Uint8Array(200_000).fill(3)
  assert.ok(log.hasCapacity(large.length))
  log.append(KIND, payloadOf(1))
  log.append(KIND, large)
  log.append(KIND, payloadOf(3))
  await log.sync()
  await log.close()
  const records = await recordsOf(await recover(w))
  assert.deepEqual(records.get(2), large)
  assert.deepEqual(records.get(3), payloadOf(3))
})
