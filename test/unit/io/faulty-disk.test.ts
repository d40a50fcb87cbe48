import assert from 'node:assert/strict'
import { test } from 'node:test'
import { faultyDisk } from '../../../src/io/faults/faulty-disk.ts'
import { SimClock } from '../../../src/sim/ports/clock.ts'
import { simDisk } from '../../../src/sim/ports/disk.ts'
import { diskSuite, refused } from '../../support/ports/disk.suite.ts'
import { settle } from '../../support/virtual-time.ts'

function faulty() {
  const clock = new SimClock()
  return { ...faultyDisk(simDisk().mount(), clock), clock }
}

diskSuite('fault-injecting (no faults set)', (body) => body(faulty().disk))

test('an injected disk failure hits the named operations the configured number of times', async () => {
  const { disk, faults } = faulty()
  const [a, b] = [
    await disk.open('a', { mode: 'create' }),
    await disk.open('b', { mode: 'create' }),
  ]
  faults.failNext('sync', 'io', 2, 'a')
  await b.sync()
  await refused('io', a.sync())
  await refused('io', a.sync())
  await a.sync()
})

test('an injected sync failure fails a durable write, although its bytes are written', async () => {
  const { disk, faults } = faulty()
  const plain = await disk.open('a', { mode: 'create' })
  const durable = await disk.open('a', { mode: 'write', durable: true })
  faults.failNext('sync', 'io', 1, 'a')
  await plain.write([Uint8Array.of(1)], 0)
  await refused('io', durable.write([Uint8Array.of(2)], 1))
  assert.equal(await plain.size(), 2)
  await durable.write([Uint8Array.of(3)], 2)
})

test('a disk set to full refuses to grow but allows reads and overwrites, until it is reset', async () => {
  const { disk, faults } = faulty()
  const file = await disk.open('a', { mode: 'create' })
  await file.write([Uint8Array.of(1)], 0)
  faults.setFull(true)
  await refused('full', file.write([Uint8Array.of(2)], 1))
  await refused('full', file.allocate(2))
  await refused('full', disk.makeDir('d'))
  // Overwriting existing bytes is allowed.
  await file.write([Uint8Array.of(3)], 0)
  assert.equal((await disk.space()).freeBytes, 0)
  assert.equal(await file.read(new Uint8Array(9), 0), 1)
  faults.setFull(false)
  await file.write([Uint8Array.of(2)], 1)
})

test('an injected disk delay holds an operation for the configured time', async () => {
  const { disk, faults, clock } = faulty()
  faults.slowDown(100)
  let done = false
  const making = disk.makeDir('d').then(() => {
    done = true
  })
  await clock.advance(99, settle)
  assert.equal(done, false)
  await clock.advance(1, settle)
  await making
})

test('an injected sync delay slows syncs and durable writes, but not plain writes', async () => {
  const { disk, faults, clock } = faulty()
  const plain = await disk.open('a', { mode: 'create' })
  const durable = await disk.open('a', { mode: 'write', durable: true })
  faults.slowSyncs(100)
  await plain.write([Uint8Array.of(1)], 0)
  let done = 0
  const count = (): void => {
    done++
  }
  const syncs = [
    plain.sync().then(count),
    durable.write([Uint8Array.of(1)], 1).then(count),
    disk.syncDir('.').then(count),
  ]
  await clock.advance(99, settle)
  assert.equal(done, 0)
  await clock.advance(1, settle)
  await Promise.all(syncs)
})

test('a disk set to read-only allows reads and refuses all changes', async () => {
  const { disk, faults } = faulty()
  const file = await disk.open('a', { mode: 'create' })
  await file.write([Uint8Array.of(1)], 0)
  faults.setReadOnly(true)
  await refused('read-only', file.write([Uint8Array.of(2)], 0))
  await refused('read-only', file.truncate(0))
  await refused('read-only', disk.open('b', { mode: 'create' }))
  await refused('read-only', disk.rename('a', 'b'))
  await refused('read-only', disk.remove('a'))
  await refused('read-only', disk.lock('lock'))
  assert.equal(await (await disk.open('a', { mode: 'read' })).read(new Uint8Array(9), 0), 1)
})

test('a hung sync returns only when the fault ends, and other calls go on', async () => {
  const { disk, faults, clock } = faulty()
  const file = await disk.open('a', { mode: 'create' })
  faults.setSyncsHung(true)
  let isSynced = false
  const sync = file.sync().then(() => {
    isSynced = true
  })
  await file.write([Uint8Array.of(1)], 0)
  await clock.advance(3_600_000, settle)
  assert.equal(isSynced, false)
  faults.setSyncsHung(false)
  await sync
})
