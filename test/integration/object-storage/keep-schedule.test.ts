// Which scheduled backups are kept, and what a year of them costs.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { utf8 } from '../../../src/base/bytes.ts'
import { EastGuardError } from '../../../src/base/errors.ts'
import { Schedule, type ScheduleDeps } from '../../../src/broker/object-storage/backup/schedule.ts'
import { findBackup } from '../../../src/broker/object-storage/format/catalog.ts'
import type { Manifest } from '../../../src/broker/object-storage/format/manifest.ts'
import type { TopicId } from '../../../src/model/ids.ts'
import type { Cluster } from '../../../src/sim/cluster.ts'
import { simulate, timed } from '../../support/simulate.ts'
import {
  backupIds,
  logText,
  plantBackup,
  portsOf,
  restartAll,
  segmentKeys,
} from './keep-support.ts'
import { withStore } from './support.ts'

const DAY_MS = 86_400_000
const GOOD = { isConsistent: true }
const GAPS = { isConsistent: true, gaps: [{ topic: 't', partition: 0, from: 0, to: 5 }] }

/** One a day, the last of them now. */
async function plantDaily(c: Cluster, all: readonly Partial<Manifest>[], pages?: string[][]) {
  const { clusterId } = await c.admin.describeCluster()
  const lastMs = Math.floor(c.world.clock.wall())
  return await Promise.all(
    all.map((fields, i) => {
      const startedAtMs = lastMs - (all.length - 1 - i) * DAY_MS
      return plantBackup(c, { clusterId, startedAtMs, ...fields }, pages)
    }),
  )
}

test('flawed backups prune neither the last complete nor the last consistent one, and count as failing', () =>
  simulate(withStore(), async (c) => {
    const ids = await plantDaily(c, [GOOD, GOOD, {}, {}, GAPS, GAPS, GAPS])
    await restartAll(c, { backupIntervalMs: DAY_MS })
    await c.sleep(10_000)
    const kept = [ids[1], ids[3], ids[5], ids[6]]
    assert.deepEqual(await backupIds(c), kept)
    await c.sleep(20_000)
    assert.match(logText(c), new RegExp(`scheduled backup failed.*${ids[6]} lacks some records`))
    assert.deepEqual(await backupIds(c), kept)
  }))

for (const [what, fields, code] of [
  ['is inconsistent', {}, 'NOT_READY'],
  ['has gaps', GAPS, 'DAMAGED'],
] as const) {
  test(`a scheduled backup that ${what} fails until the next, which comes at the usual time`, () =>
    simulate(withStore(), async (c) => {
      const { clock } = c.world
      let runs = 0
      const runScheduled = async (): Promise<void> => {
        const taken = { clusterId: 'c', startedAtMs: Math.floor(clock.wall()) }
        await plantBackup(c, { ...taken, ...(runs++ === 0 ? fields : GOOD) })
        if (runs === 1 && fields === GAPS) throw new EastGuardError('DAMAGED', 'it has gaps')
      }
      const schedule = new Schedule({
        options: { clusterId: 'c', retentionCheckMs: 500 },
        settings: { backupIntervalMs: 10_000, backupsKept: 5 },
        ports: portsOf(c),
        metadata: {},
        wallClocks: { latest: () => clock.wall() },
        connection: { ready: async () => c.store.connect() },
        backups: { runScheduled },
      } as unknown as ScheduleDeps)
      for (let second = 0; second < 10; second++) {
        await assert.rejects(schedule.run(), { code })
        await c.sleep(1000)
      }
      assert.equal(runs, 1)
      await schedule.run()
    }))
}

test('a year of daily backups of 1,000 topics is listed, found, collected and pruned at 40 ms per request [long]', () => {
  const settings = { deleteDelayMs: 20_000 }
  return simulate(withStore(settings), async (c) => {
    const topics = Array.from({ length: 1000 }, (_, i) => {
      const topicId = i.toString(16).padStart(32, '0') as TopicId
      return { name: `topic-${i}`, topicId, page: Math.floor(i / 100), bytes: 1 }
    })
    const dirs = topics.map(({ topicId }) => `segments/${topicId}/0-1-0123456789abcdef/`)
    const pages = Array.from({ length: 10 }, (_, i) => dirs.slice(100 * i, 100 * (i + 1)))
    const year = Array.from({ length: 365 }, () => ({ ...GOOD, topics }))
    const ids = await plantDaily(c, year, pages)
    c.store.faults.latencyMs = [40, 40]
    const store = c.store.connect()
    const within = async (limitMs: number, work: () => Promise<unknown>): Promise<void> => {
      const tookMs = await timed(c, work)
      assert.ok(tookMs < limitMs, `${String(work)} took ${tookMs} ms`)
    }
    await within(2000, async () => assert.deepEqual(await backupIds(c), ids))
    await within(500, async () => assert.equal((await findBackup(store, '')).id, ids.at(-1)))
    await within(50, () => findBackup(store, ids[7] ?? ''))
    await within(500, () => c.admin.deleteBackup(ids[0] ?? ''))

    const unused = dirs.map((dir) => dir.replace('0-1-', '0-2-'))
    await Promise.all([...dirs, ...unused].map((dir) => store.put(`${dir}index`, utf8('x'))))
    await c.until('collected', () => segmentKeys(c).length === dirs.length, 60_000)
    await c.sleep(5000)
    const before = c.store.counts.get
    await c.sleep(30_000)
    assert.ok(c.store.counts.get - before < 30, `${c.store.counts.get - before} reads while idle`)

    await restartAll(c, { ...settings, backupIntervalMs: DAY_MS })
    await within(15_000, () => c.until('pruned', () => c.store.keys('backups/').length === 22))
    assert.equal(segmentKeys(c).length, dirs.length)
  })
})
