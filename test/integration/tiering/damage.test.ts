import assert from 'node:assert/strict'
import { test } from 'node:test'
import { knownDamagedUploads } from '../../../src/broker/tiering/damaged-uploads.ts'
import { outcomeOf } from '../../support/access.ts'
import { type DamageCluster, SCRUBBED, withDamage } from './damage-support.ts'
import { TIERED, valuesOf } from './support.ts'

const FAULTS: Readonly<Record<string, (c: DamageCluster) => void>> = {
  'an empty index': (c) => c.store.damage(c.object('index'), { kind: 'empty' }),
  'a flipped bit': (c) => c.store.corrupt(c.object('000000')),
  'a denied object': (c) => failGets(c, c.object('000000'), 'denied'),
  'an object that always fails': (c) => failGets(c, c.object('index'), 'unavailable'),
}

function failGets(c: DamageCluster, failing: string, fault: 'denied' | 'unavailable'): void {
  c.faultOf = (operation, key) => (operation === 'get' && key === failing ? fault : undefined)
}

for (const [name, plant] of Object.entries(FAULTS)) {
  test(`local copies stay until an upload with ${name} is repaired`, () =>
    withDamage(async (c) => {
      const values = await c.uploaded(2)
      plant(c)
      await c.offload(2)
      assert.deepEqual(await valuesOf(c.admin, 't'), values)
      await c.cleared()
    }))

  test(`a requested scrub repairs ${name}, and fails if no replica has the segment`, () =>
    withDamage(async (c) => {
      await c.uploaded(1)
      plant(c)
      const first = await c.admin.admin().scrub('t')
      assert.deepEqual([first.healthy, first.damaged, first.repaired], [true, 1, 1])
      await c.offload(1)
      await c.until('one upload is left', () => c.store.keys('segments/').length === 2)
      plant(c)
      const second = await c.admin.admin().scrub()
      assert.deepEqual([second.healthy, second.damaged, second.repaired], [false, 1, 0])
      assert.match(JSON.stringify(second.brokers), /the object segments\//)
      await c.until('the alert fires', () => c.isAlerting())
    }))
}

test('an upload that cannot be repaired keeps its local copies, and does not hold up the others', () =>
  withDamage(async (c) => {
    const values = await c.uploaded(3)
    c.store.corrupt(c.object('000000'))
    c.faultOf = (operation, key) =>
      operation === 'put' && key.startsWith('segments/') ? 'denied' : undefined
    await c.admin.admin().alterTopic('t', { localRetentionMs: 0 })
    await c.offloaded('t', 2)
    await c.pause(10_000)
    assert.equal((await c.admin.admin().describeRemoteStorage('t')).offloadedSegments, 2)
    assert.ok(await c.isAlerting())
    c.faultOf = () => undefined
    await c.offload(3)
    assert.deepEqual(await valuesOf(c.admin, 't'), values)
  }))

test('the background scrub heals the backup of a plain topic, and rewrites only what is damaged', () =>
  withDamage(async (c) => {
    const admin = c.admin.admin()
    await admin.createTopic('t', { policy: { partitions: 2, segmentMs: 1000 } })
    const values = await c.write('t', 3)
    await admin.backup()
    const keys = c.store.keys('segments/')
    const [lostPart = '', lostIndex = '', flipped = ''] = keys
    c.requests.put.length = 0
    c.store.delete(lostPart)
    c.store.delete(lostIndex)
    c.store.corrupt(flipped)
    const rewritten = (): string[] => c.requests.put.filter((key) => key.startsWith('segments/'))
    await c.until('rewritten', () => rewritten().length >= 3)
    await c.cleared()
    assert.deepEqual(rewritten().sort(), [lostPart, lostIndex, flipped])
    await admin.deleteTopic('t')
    await admin.restore()
    assert.deepEqual(await valuesOf(c.admin, 't'), values)
  }, SCRUBBED))

test('damage that only a backup suffers is reported across restarts, until the backup is deleted', () =>
  withDamage(async (c) => {
    const admin = c.admin.admin()
    await c.uploaded(1)
    await admin.backup()
    await admin.deleteTopic('t')
    const index = c.object('index')
    c.store.delete(index)
    await c.until('the alert fires', () => c.isAlerting())
    await c.pause(1000)
    const known = await knownDamagedUploads(c.store.connect())
    assert.deepEqual([...known], [index.replace(/index$/, '')])
    for (const index of [0, 1, 2]) await c.startWithStore(index)
    await c.until('the alert fires again', () => c.isAlerting())
    for (const { id } of await admin.listBackups()) await admin.deleteBackup(id)
    await c.cleared()
  }, SCRUBBED))

test("a backup's damaged page is reported across restarts, until the backup is deleted", () =>
  withDamage(async (c) => {
    const admin = c.admin.admin()
    await c.uploaded(1)
    const { backupId } = await admin.backup()
    c.store.corrupt(c.store.keys('backups/').find((key) => key.endsWith('.topics')) ?? '')
    await c.until('the alert fires', () => c.isAlerting())
    const rarely = { scrub: { ...SCRUBBED.scrub, intervalMs: 3_600_000 } }
    await c.pause(1000)
    for (const index of [0, 1, 2]) await c.startWithStore(index, rarely)
    await c.until('the alert fires again', () => c.isAlerting())
    await admin.deleteBackup(backupId)
    await c.cleared()
  }, SCRUBBED))

for (const fault of ['corrupt', 'denied']) {
  test(`an object that a reader finds ${fault} is reported until it is put back`, () =>
    withDamage(async (c) => {
      const values = await c.uploaded(1)
      await c.offload(1)
      const key = c.object('000000')
      const sound = c.store.peek(key) ?? assert.fail()
      if (fault === 'corrupt') c.store.corrupt(key)
      else failGets(c, key, 'denied')
      assert.notEqual(await outcomeOf(valuesOf(c.admin, 't')), 'ok')
      await c.until('marked', () => c.store.keys('damaged/').length === 1)
      await c.pause(10_000)
      assert.ok(await c.isAlerting())
      c.faultOf = () => undefined
      await c.store.connect().put(key, sound)
      await c.cleared()
      assert.deepEqual(await valuesOf(c.admin, 't'), values)
    }))
}

test('outages, failed requests and retention are not damage', () =>
  withDamage(async (c) => {
    const admin = c.admin.admin()
    await c.uploaded(3)
    for (const outage of ['refuse', 'hang'] as const) {
      c.store.faults.outage = outage
      const { healthy, damaged, unchecked } = await admin.scrub('t')
      assert.deepEqual([healthy, damaged, unchecked], [false, 0, 3])
    }
    Object.assign(c.store.faults, { outage: 'none', failBefore: 0.2 })
    await c.pause(30_000)
    await admin.alterTopic('t', { retentionMs: 1000 })
    await c.until('collected', () => c.store.keys('segments/').length === 0)
    assert.deepEqual(
      c.logs.filter(({ message }) => message.includes('is damaged')),
      [],
    )
  }, SCRUBBED))

test('the background scrub keeps to its rate, and goes on where it was after restarts', () =>
  withDamage(async (c) => {
    await c.uploaded(8)
    const slow = { scrub: { intervalMs: 3_600_000, bytesPerSecond: 256 * 1024 } }
    const read = (): string[] => c.requests.get.filter((key) => key.endsWith('/index'))
    for (let round = 0; new Set(read()).size < 8; round++) {
      assert.ok(round < 8, 'each run makes progress')
      const [before, startMs] = [read().length, c.world.clock.monotonic()]
      await Promise.all([0, 1, 2].map((index) => c.startWithStore(index, slow)))
      await c.pause(10_000)
      const count = read().length - before
      assert.ok(count <= 1 + (c.world.clock.monotonic() - startMs) / 4000, `${count} uploads`)
    }
    await c.pause(20_000)
    const afterPass = read().length
    await Promise.all([0, 1, 2].map((index) => c.startWithStore(index, slow)))
    await c.pause(14_000)
    assert.equal(read().length, afterPass)
  }))

test('a failing upload backs off, and does not send its stored objects again', () =>
  withDamage(
    async (c) => {
      c.faultOf = (operation, key) =>
        operation === 'put' && key.endsWith('/index') ? 'unavailable' : undefined
      await c.admin.admin().createTopic('t', { policy: TIERED })
      const values = await c.write('t', 1)
      await c.pause(60_000)
      const puts = (name: string): number =>
        c.requests.put.filter((key) => key.endsWith(name)).length
      assert.ok(puts('/000000') <= 3, `each replica sends the part once, not ${puts('/000000')}`)
      assert.ok(puts('/index') <= 70, `${puts('/index')} attempts`)
      c.faultOf = () => undefined
      await c.offloaded('t', 1)
      assert.deepEqual(await valuesOf(c.admin, 't'), values)
    },
    { abandonedMs: 3_600_000 },
  ))

test('a store that takes objects but returns none gets no stream of new uploads', () =>
  withDamage(
    async (c) => {
      await c.uploaded(1)
      c.faultOf = (operation, key) =>
        operation === 'get' && key.startsWith('segments/') ? 'denied' : undefined
      await c.admin.admin().alterTopic('t', { localRetentionMs: 0 })
      await c.pause(120_000)
      const uploads = new Set(c.requests.put.filter((key) => key.endsWith('/000000')))
      assert.ok(uploads.size <= 4, `${uploads.size} uploads`)
      assert.equal((await c.admin.admin().describeRemoteStorage('t')).offloadedSegments, 0)
      assert.ok(await c.isAlerting())
    },
    { abandonedMs: 3_600_000 },
  ))
