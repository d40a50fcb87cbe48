// Readers whose unread records are removed by compaction.

import assert from 'node:assert/strict'
import { mock, test } from 'node:test'
import { fromUtf8 } from '../../../../src/base/bytes.ts'
import { ClusterAdmin } from '../../../../src/client/admin/admin.ts'
import type { ConsumerOptions } from '../../../../src/client/api.ts'
import type { Cluster } from '../../../../src/sim/cluster.ts'
import { connectClient } from '../../../../src/sim/workloads/client.ts'
import { briefTopicView } from '../../../../src/wire/native/topic-view.ts'
import { cutOff } from '../../links.ts'
import { compactNow, listRecords, TOPIC, withChangelog, writePairs } from './support.ts'

/** Reads to the end. `meanwhile` runs after each record, with the prefetched ones discarded. */
async function slowRead(
  c: Cluster,
  meanwhile: (count: number) => Promise<unknown> | undefined,
  options: Partial<ConsumerOptions> = {},
): Promise<string> {
  const seen: string[] = []
  const consumer = c.client.consumer({ topic: TOPIC, stopAtEnd: true, ...options })
  for await (const { key, value } of consumer) {
    seen.push(`${key && fromUtf8(key)}=${value && fromUtf8(value)}`)
    consumer.pause()
    await meanwhile(seen.length)
    consumer.resume()
  }
  return seen.join(' ')
}

async function overwrite(c: Cluster, pairs: string): Promise<void> {
  await writePairs(c, pairs)
  await compactNow(c)
  await c.sleep(2000)
}

test('a read to the end of a compacted topic gets the keys that are overwritten meanwhile [long]', () =>
  withChangelog({}, async (c) => {
    await writePairs(c, 'a=1 b=1 c=1 d=1')
    const overwrites = ['b=2 d=2', 'c=3 d=3', 'd=4']
    const seen = await slowRead(c, (count) => {
      const pairs = overwrites[count - 1]
      return pairs === undefined ? undefined : overwrite(c, pairs)
    })
    assert.equal(seen, 'a=1 c=1 b=2 c=3 d=4')
  }))

test("a group's read gets keys that are overwritten beyond its prefetch", () =>
  withChangelog({}, async (c) => {
    const keys = Array.from({ length: 8 }, (_, n) => `k${n}`)
    const padding = '0'.repeat(3000)
    for (const key of keys) await writePairs(c, `${key}=${padding}1`)
    const options = { topic: TOPIC, group: 'g', stopAtEnd: true, prefetchBytes: 1024 }
    const seen = new Set<string>()
    for await (const { key } of c.client.consumer(options)) {
      if (seen.size === 0) await overwrite(c, keys.map((one) => `${one}=2`).join(' '))
      seen.add(fromUtf8(key ?? assert.fail('no key')))
    }
    assert.deepEqual([...seen].sort(), keys)
  }))

test('a read gets every live key of a compacted topic that is too large to describe', () =>
  withChangelog({}, async (c) => {
    const describe: ClusterAdmin['describeTopic'] = Reflect.get(
      ClusterAdmin.prototype,
      'describeTopic',
    )
    const spy = mock.method(
      ClusterAdmin.prototype,
      'describeTopic',
      async function (this: ClusterAdmin, name: string) {
        return briefTopicView(await describe.call(this, name))
      },
    )
    await writePairs(c, 'a=1 b=1')
    const read = slowRead(c, (count) => (count === 1 ? overwrite(c, 'b=2') : undefined))
    assert.equal(await read.finally(() => spy.mock.restore()), 'a=1 b=2')
  }))

test('a read to the end survives a split and a change to the compact policy', () =>
  withChangelog({ cleanupPolicy: 'delete' }, async (c) => {
    const admin = c.admin
    await writePairs(c, 'a=1 b=1')
    const seen = await slowRead(c, async (count) => {
      if (count > 1) return
      await admin.splitRange(TOPIC, 0)
      await admin.alterTopic(TOPIC, { cleanupPolicy: 'compact' })
      await overwrite(c, 'b=2')
    })
    assert.equal(seen, 'a=1 b=2')
  }))

for (const group of [undefined, 'g']) {
  test(`a read ${group ? 'with' : 'without'} a group gets every key if compaction is turned on and off meanwhile`, () =>
    withChangelog({ cleanupPolicy: 'delete' }, async (c) => {
      const admin = c.admin
      const keys = Array.from({ length: 8 }, (_, n) => `k${n}`)
      for (const key of keys) await writePairs(c, `${key}=${'0'.repeat(3000)}`)
      const options = { topic: TOPIC, stopAtEnd: true, prefetchBytes: 1024 }
      const seen = new Set<string>()
      const consumer = group ? c.client.consumer({ ...options, group }) : c.client.consumer(options)
      for await (const { key } of consumer) {
        if (seen.size === 0) {
          await admin.alterTopic(TOPIC, { cleanupPolicy: 'compact' })
          await overwrite(c, keys.map((one) => `${one}=2`).join(' '))
          await admin.alterTopic(TOPIC, { cleanupPolicy: 'delete' })
        }
        seen.add(fromUtf8(key ?? assert.fail('no key')))
      }
      assert.deepEqual([...seen].sort(), keys)
    }))
}

test('earlier compaction gaps and a roll neither extend nor fail a read to the end', () =>
  withChangelog({ deleteRetentionMs: 0, segmentEntries: 1, minCleanableRatio: 1 }, async (c) => {
    await overwrite(c, 'a=1 b=1 b=2')
    const seen = await slowRead(c, () => writePairs(c, 'c=1').then(() => c.sleep(1000)))
    assert.equal(seen, 'a=1 b=2')
  }))

test('a read to the end fails if compaction keeps overtaking it [long]', () =>
  withChangelog({}, async (c) => {
    await writePairs(c, 'a=1 b=1')
    await assert.rejects(
      slowRead(c, (count) => writePairs(c, `a=${count} b=${count}`).then(() => compactNow(c))),
      { code: 'TIMEOUT', message: /compacted 20 times/ },
    )
  }))

test('a read to the end fails if a tombstone expires during the read', () =>
  withChangelog({ deleteRetentionMs: 1000 }, async (c) => {
    const expire = (count: number): Promise<void> | undefined =>
      count === 1 ? compactNow(c).then(() => c.sleep(3000)) : undefined
    await writePairs(c, 'a=1 a b=1')
    await assert.rejects(slowRead(c, expire), { code: 'TIMEOUT', message: /deletions/ })
    await writePairs(c, 'c=1 c d=1')
    const options = { from: { offsets: { 0: 3 } }, onOffsetOutOfRange: 'earliest' } as const
    assert.equal(await slowRead(c, expire, options), 'c=1 d=1')
  }))

test('an SDK table drops a key whose tombstone expired while the client was cut off', () =>
  withChangelog({ deleteRetentionMs: 1000 }, async (c) => {
    await writePairs(c, 'a=1 b=1')
    const { network } = c.world
    const far = connectClient({ cluster: c }, 'far')
    const changes: string[] = []
    await using table = far.table(TOPIC, {
      onChange: (key, value) => changes.push(`${fromUtf8(key)}=${value && fromUtf8(value)}`),
    })
    await table.ready
    cutOff(c, 'far')
    await c.sleep(10_000)
    await overwrite(c, 'a c=1')
    assert.equal(await listRecords(c.client), '1:b=1 3:c=1')
    network.calm()
    await c.sleep(10_000)
    await writePairs(c, 'd=1')
    await c.sleep(1000)
    assert.equal(changes.join(' '), 'a=1 b=1 c=1 a=null d=1')
    assert.equal(table.has('a'), false)
  }))

test('concurrent next() calls and a pause stay in effect when compaction extends a read', () =>
  withChangelog({}, async (c) => {
    await writePairs(c, 'a=1 b=1')
    const consumer = c.client.consumer({ topic: TOPIC, stopAtEnd: true })
    const records = consumer[Symbol.asyncIterator]()
    await records.next()
    consumer.pause()
    await c.client.producer().send({ topic: TOPIC, partition: 1, key: 'c', value: '1' })
    await overwrite(c, 'b=2')
    consumer.resume([0])
    const calls = [records.next(), records.next(), records.next()]
    await c.sleep(2000)
    assert.deepEqual([consumer.position(0), consumer.position(1)], [3, 0])
    consumer.resume()
    const results = await Promise.all(calls)
    assert.deepEqual(
      results.map((result) => (result.done === true ? 'end' : result.value.partition)),
      [0, 1, 'end'],
    )
  }))
