// The requests that background work makes in a store with many backups.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  pinnedAfter,
  pinnedAmong,
} from '../../../src/broker/object-storage/scrub/pinned-uploads.ts'
import type { TopicId } from '../../../src/model/ids.ts'
import type { Cluster } from '../../../src/sim/cluster.ts'
import { uploadDir } from '../../../src/storage/remote/keys.ts'
import type { ObjectReader } from '../../../src/storage/remote/remote-segment.ts'
import { simulate } from '../../support/simulate.ts'
import { plantBackup, segmentKeys } from './keep-support.ts'
import { withStore, writeRounds } from './support.ts'

const BACKUPS = 40
const DAY_MS = 86_400_000
const TOPIC_IDS = ['c', 'a', 'd', 'b'].map((digit) => digit.repeat(32) as TopicId)

function dirOf(topicId: TopicId, segment: number): string {
  return uploadDir({ topicId, range: 0, segment }, '0'.repeat(16))
}

test('a search of the pins reads only the pages of its topics, several at a time', () =>
  simulate(withStore(), { brokers: 0 }, async (c) => {
    const topics = TOPIC_IDS.map((topicId, page) => ({ name: `t${page}`, topicId, page, bytes: 0 }))
    const all = new Set<string>()
    for (let day = 0; day < BACKUPS; day++) {
      const pages = TOPIC_IDS.map((id) => [0, 1, 2, 3].map((i) => dirOf(id, day + i)))
      for (const dir of pages.flat()) all.add(dir)
      await plantBackup(c, { startedAtMs: day * DAY_MS, clusterId: 'c', topics }, pages)
    }
    const connection = c.store.connect()
    let [pagesRead, running, runningMax] = [0, 0, 0]
    const store: ObjectReader = {
      url: connection.url,
      list: (directory, after) => connection.list(directory, after),
      async get(key) {
        if (key.endsWith('.pins')) pagesRead++
        runningMax = Math.max(runningMax, ++running)
        await c.sleep(40)
        running--
        return await connection.get(key)
      },
    }
    const [oldest = '', unknown = ''] = [0, 999].map((i) => dirOf(TOPIC_IDS[2] as TopicId, i))
    assert.deepEqual([...(await pinnedAmong(store, new Set([oldest, unknown])))], [oldest])
    assert.deepEqual([pagesRead, runningMax], [BACKUPS, 16])
    const found: string[] = []
    for (let count = -1; found.length > count; ) {
      count = found.length
      pagesRead = 0
      for (const { dir } of await pinnedAfter(store, found.at(-1) ?? '', 3)) found.push(dir)
      assert.ok(pagesRead <= 2 * BACKUPS + 1, `${pagesRead} pages`)
    }
    assert.deepEqual(found, [...all].sort())
  }))

test('freeing the uploads of many ranges does not list all backups for each [long]', () => {
  const listed: string[] = []
  const prepare = ({ store }: Cluster): void => {
    const connect = store.connect.bind(store)
    store.connect = (clock) => {
      const connection = connect(clock)
      const list = connection.list.bind(connection)
      connection.list = (directory, after) => {
        if (after === undefined) listed.push(directory)
        return list(directory, after)
      }
      return connection
    }
  }
  const count = (directory: string): number => listed.filter((each) => each === directory).length
  return simulate(withStore(), { prepare }, async (c) => {
    await plantBackup(c, { startedAtMs: DAY_MS, clusterId: 'c', scheduled: false })
    for (let i = 0; i < 6; i++) {
      await c.admin.createTopic(`t${i}`, { policy: { partitions: 2 } })
      await writeRounds(c, `t${i}`, 1)
    }
    await c.admin.deleteBackup((await c.admin.backup()).backupId)
    listed.length = 0
    await c.until('the objects are gone', () => segmentKeys(c).length === 0)
    assert.ok(count('backups/') <= count('segments/') + 1, `${count('backups/')} listings`)
  })
})
