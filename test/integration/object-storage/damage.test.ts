import assert from 'node:assert/strict'
import { test } from 'node:test'
import { knownDamagedUploads } from '../../../src/broker/object-storage/tiering/damaged-uploads.ts'
import type { Cluster } from '../../../src/sim/cluster.ts'
import { outcomeOf } from '../../support/access.ts'
import {
  createUploaded,
  firstObject,
  isAlerting,
  offloadUploaded,
  SCRUBBED,
  type StoreTap,
  simulateDamage,
  untilCleared,
} from './damage-support.ts'
import { TIERED, untilOffloaded, valuesOf, withStore, writeRounds } from './support.ts'

const FAULTS: Readonly<Record<string, (c: Cluster, tap: StoreTap) => void>> = {
  'an empty index': (c) => c.store.damage(firstObject(c, 'index'), { kind: 'empty' }),
  'a flipped bit': (c) => c.store.corrupt(firstObject(c, '000000')),
  'a denied object': (c, tap) => failGets(tap, firstObject(c, '000000'), 'denied'),
  'an object that always fails': (c, tap) => failGets(tap, firstObject(c, 'index'), 'unavailable'),
}

function failGets(tap: StoreTap, failing: string, fault: 'denied' | 'unavailable'): void {
  tap.faultOf = (operation, key) => (operation === 'get' && key === failing ? fault : undefined)
}

for (const [name, plant] of Object.entries(FAULTS)) {
  test(`local copies stay until an upload with ${name} is repaired`, () =>
    simulateDamage({}, async (c, tap) => {
      const values = await createUploaded(c, 2)
      plant(c, tap)
      await offloadUploaded(c, 2)
      assert.deepEqual(await valuesOf(c.client, 't'), values)
      await untilCleared(c)
    }))

  test(`a requested scrub repairs ${name}, and fails if no replica has the segment`, () =>
    simulateDamage({}, async (c, tap) => {
      await createUploaded(c, 1)
      plant(c, tap)
      const first = await c.admin.scrub('t')
      assert.deepEqual([first.healthy, first.damaged, first.repaired], [true, 1, 1])
      await offloadUploaded(c, 1)
      await c.until('one upload is left', () => c.store.keys('segments/').length === 2)
      plant(c, tap)
      const second = await c.admin.scrub()
      assert.deepEqual([second.healthy, second.damaged, second.repaired], [false, 1, 0])
      assert.match(JSON.stringify(second.brokers), /the object segments\//)
      await c.until('the alert fires', () => isAlerting(c))
    }))
}

test('an upload that cannot be repaired keeps its local copies, and does not hold up the others', () =>
  simulateDamage({}, async (c, tap) => {
    const values = await createUploaded(c, 3)
    c.store.corrupt(firstObject(c, '000000'))
    tap.faultOf = (operation, key) =>
      operation === 'put' && key.startsWith('segments/') ? 'denied' : undefined
    await c.admin.alterTopic('t', { localRetentionMs: 0 })
    await untilOffloaded(c, 't', 2)
    await c.sleep(10_000)
    assert.equal((await c.admin.describeRemoteStorage('t')).offloadedSegments, 2)
    assert.ok(await isAlerting(c))
    tap.faultOf = () => undefined
    await offloadUploaded(c, 3)
    assert.deepEqual(await valuesOf(c.client, 't'), values)
  }))

test('the background scrub heals the backup of a plain topic, and rewrites only what is damaged', () =>
  simulateDamage(SCRUBBED, async (c, tap) => {
    await c.admin.createTopic('t', { policy: { partitions: 2, segmentMs: 1000 } })
    const values = await writeRounds(c, 't', 3)
    await c.admin.backup()
    const keys = c.store.keys('segments/')
    const [lostPart = '', lostIndex = '', flipped = ''] = keys
    tap.requests.put.length = 0
    c.store.delete(lostPart)
    c.store.delete(lostIndex)
    c.store.corrupt(flipped)
    const rewritten = (): string[] => tap.requests.put.filter((key) => key.startsWith('segments/'))
    await c.until('rewritten', () => rewritten().length >= 3)
    await untilCleared(c)
    assert.deepEqual(rewritten().sort(), [lostPart, lostIndex, flipped])
    await c.admin.deleteTopic('t')
    await c.admin.restore()
    assert.deepEqual(await valuesOf(c.client, 't'), values)
  }))

test('damage that only a backup suffers is reported across restarts, until the backup is deleted', () =>
  simulateDamage(SCRUBBED, async (c) => {
    await createUploaded(c, 1)
    await c.admin.backup()
    await c.admin.deleteTopic('t')
    const index = firstObject(c, 'index')
    c.store.delete(index)
    await c.until('the alert fires', () => isAlerting(c))
    await c.sleep(1000)
    const known = await knownDamagedUploads(c.store.connect())
    assert.deepEqual([...known], [index.replace(/index$/, '')])
    for (const index of [0, 1, 2]) await c.start(index, withStore())
    await c.until('the alert fires again', () => isAlerting(c))
    for (const { id } of await c.admin.listBackups()) await c.admin.deleteBackup(id)
    await untilCleared(c)
  }))

test("a backup's damaged page is reported across restarts, until the backup is deleted", () =>
  simulateDamage(SCRUBBED, async (c) => {
    await createUploaded(c, 1)
    const { backupId } = await c.admin.backup()
    c.store.corrupt(c.store.keys('backups/').find((key) => key.endsWith('.topics')) ?? '')
    await c.until('the alert fires', () => isAlerting(c))
    const rarely = { scrub: { ...SCRUBBED.scrub, intervalMs: 3_600_000 } }
    await c.sleep(1000)
    for (const index of [0, 1, 2]) await c.start(index, withStore(rarely))
    await c.until('the alert fires again', () => isAlerting(c))
    await c.admin.deleteBackup(backupId)
    await untilCleared(c)
  }))

for (const fault of ['corrupt', 'denied']) {
  test(`an object that a reader finds ${fault} is reported until it is put back`, () =>
    simulateDamage({}, async (c, tap) => {
      const values = await createUploaded(c, 1)
      await offloadUploaded(c, 1)
      const key = firstObject(c, '000000')
      const sound = c.store.peek(key) ?? assert.fail()
      if (fault === 'corrupt') c.store.corrupt(key)
      else failGets(tap, key, 'denied')
      assert.notEqual(await outcomeOf(valuesOf(c.client, 't')), 'ok')
      await c.until('marked', () => c.store.keys('damaged/').length === 1)
      await c.sleep(10_000)
      assert.ok(await isAlerting(c))
      tap.faultOf = () => undefined
      await c.store.connect().put(key, sound)
      await untilCleared(c)
      assert.deepEqual(await valuesOf(c.client, 't'), values)
    }))
}

test('outages, failed requests and retention are not damage [long]', () =>
  simulateDamage(SCRUBBED, async (c) => {
    await createUploaded(c, 3)
    for (const outage of ['refuse', 'hang'] as const) {
      c.store.faults.outage = outage
      const { healthy, damaged, unchecked } = await c.admin.scrub('t')
      assert.deepEqual([healthy, damaged, unchecked], [false, 0, 3])
    }
    Object.assign(c.store.faults, { outage: 'none', failBefore: 0.2 })
    await c.sleep(30_000)
    await c.admin.alterTopic('t', { retentionMs: 1000 })
    // A pass of the collector needs about ten requests in a row, so only luck ends it meanwhile.
    await c.sleep(30_000)
    c.store.faults.failBefore = 0
    await c.until('collected', () => c.store.keys('segments/').length === 0, 10_000)
    assert.deepEqual(
      c.logs.filter(({ message }) => message.includes('is damaged')),
      [],
    )
  }))

test('the background scrub keeps to its rate, and goes on where it was after restarts [long]', () =>
  simulateDamage({}, async (c, tap) => {
    await createUploaded(c, 8)
    const slow = { scrub: { intervalMs: 3_600_000, bytesPerSecond: 256 * 1024 } }
    const read = (): string[] => tap.requests.get.filter((key) => key.endsWith('/index'))
    for (let round = 0; new Set(read()).size < 8; round++) {
      assert.ok(round < 8, 'each run makes progress')
      const [before, startMs] = [read().length, c.now]
      await c.startAll(3, withStore(slow))
      await c.sleep(10_000)
      const count = read().length - before
      assert.ok(count <= 1 + (c.now - startMs) / 4000, `${count} uploads`)
    }
    await c.sleep(20_000)
    const afterPass = read().length
    await c.startAll(3, withStore(slow))
    await c.sleep(14_000)
    assert.equal(read().length, afterPass)
  }))

test('a failing upload backs off, and does not send its stored objects again [long]', () =>
  simulateDamage({ abandonedMs: 3_600_000 }, async (c, tap) => {
    tap.faultOf = (operation, key) =>
      operation === 'put' && key.endsWith('/index') ? 'unavailable' : undefined
    await c.admin.createTopic('t', { policy: TIERED })
    const values = await writeRounds(c, 't', 1)
    await c.sleep(60_000)
    const puts = (name: string): number =>
      tap.requests.put.filter((key) => key.endsWith(name)).length
    assert.ok(puts('/000000') <= 3, `each replica sends the part once, not ${puts('/000000')}`)
    assert.ok(puts('/index') <= 70, `${puts('/index')} attempts`)
    tap.faultOf = () => undefined
    await untilOffloaded(c, 't', 1)
    assert.deepEqual(await valuesOf(c.client, 't'), values)
  }))

test('a store that takes objects but returns none gets no stream of new uploads [long]', () =>
  simulateDamage({ abandonedMs: 3_600_000 }, async (c, tap) => {
    await createUploaded(c, 1)
    tap.faultOf = (operation, key) =>
      operation === 'get' && key.startsWith('segments/') ? 'denied' : undefined
    await c.admin.alterTopic('t', { localRetentionMs: 0 })
    await c.sleep(120_000)
    const uploads = new Set(tap.requests.put.filter((key) => key.endsWith('/000000')))
    assert.ok(uploads.size <= 4, `${uploads.size} uploads`)
    assert.equal((await c.admin.describeRemoteStorage('t')).offloadedSegments, 0)
    assert.ok(await isAlerting(c))
  }))
