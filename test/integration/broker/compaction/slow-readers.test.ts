// Readers whose unread records are removed by compaction.

import assert from 'node:assert/strict'
import { mock } from 'node:test'
import { fromUtf8 } from '../../../../src/base/bytes.ts'
import { ClusterAdmin } from '../../../../src/client/admin/admin.ts'
import type { ConsumerOptions } from '../../../../src/client/api.ts'
import { BROKERS, TOPIC } from '../../../../src/sim/scenarios/compaction/cluster.ts'
import { connect } from '../../../../src/sim/workloads/client-settings.ts'
import { briefTopicView } from '../../../../src/wire/native/topic-view.ts'
import { onCluster, type Rig } from './rig.ts'

/** Reads to the end. `meanwhile` runs after each record, with the prefetched ones discarded. */
async function slowRead(
  rig: Rig,
  meanwhile: (count: number) => Promise<unknown> | undefined,
  options: Partial<ConsumerOptions> = {},
): Promise<string> {
  const seen: string[] = []
  const consumer = rig.client.consumer({ topic: TOPIC, stopAtEnd: true, ...options })
  for await (const { key, value } of consumer) {
    seen.push(`${key && fromUtf8(key)}=${value && fromUtf8(value)}`)
    consumer.pause()
    await meanwhile(seen.length)
    consumer.resume()
  }
  return seen.join(' ')
}

async function overwrite(rig: Rig, pairs: string): Promise<void> {
  await rig.put(pairs)
  await rig.compact()
  await rig.pause(2000)
}

onCluster(
  'a read to the end of a compacted topic gets the keys that are overwritten meanwhile',
  {},
  async (rig) => {
    await rig.put('a=1 b=1 c=1 d=1')
    const overwrites = ['b=2 d=2', 'c=3 d=3', 'd=4']
    const seen = await slowRead(rig, (count) => {
      const pairs = overwrites[count - 1]
      return pairs === undefined ? undefined : overwrite(rig, pairs)
    })
    assert.equal(seen, 'a=1 c=1 b=2 c=3 d=4')
  },
)

onCluster("a group's read gets keys that are overwritten beyond its prefetch", {}, async (rig) => {
  const keys = Array.from({ length: 8 }, (_, n) => `k${n}`)
  const padding = '0'.repeat(3000)
  for (const key of keys) await rig.put(`${key}=${padding}1`)
  const options = { topic: TOPIC, group: 'g', stopAtEnd: true, prefetchBytes: 1024 }
  const seen = new Set<string>()
  for await (const { key } of rig.client.consumer(options)) {
    if (seen.size === 0) await overwrite(rig, keys.map((one) => `${one}=2`).join(' '))
    seen.add(fromUtf8(key ?? assert.fail('no key')))
  }
  assert.deepEqual([...seen].sort(), keys)
})

onCluster(
  'a read gets every live key of a compacted topic that is too large to describe',
  {},
  async (rig) => {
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
    await rig.put('a=1 b=1')
    const read = slowRead(rig, (count) => (count === 1 ? overwrite(rig, 'b=2') : undefined))
    assert.equal(await read.finally(() => spy.mock.restore()), 'a=1 b=2')
  },
)

onCluster(
  'a read to the end survives a split and a change to the compact policy',
  { cleanupPolicy: 'delete' },
  async (rig) => {
    const admin = rig.client.admin()
    await rig.put('a=1 b=1')
    const seen = await slowRead(rig, async (count) => {
      if (count > 1) return
      await admin.splitRange(TOPIC, 0)
      await admin.alterTopic(TOPIC, { cleanupPolicy: 'compact' })
      await overwrite(rig, 'b=2')
    })
    assert.equal(seen, 'a=1 b=2')
  },
)

for (const group of [undefined, 'g']) {
  onCluster(
    `a read ${group ? 'with' : 'without'} a group gets every key if compaction is turned on and off meanwhile`,
    { cleanupPolicy: 'delete' },
    async (rig) => {
      const admin = rig.client.admin()
      const keys = Array.from({ length: 8 }, (_, n) => `k${n}`)
      for (const key of keys) await rig.put(`${key}=${'0'.repeat(3000)}`)
      const options = { topic: TOPIC, stopAtEnd: true, prefetchBytes: 1024 }
      const seen = new Set<string>()
      const consumer = group
        ? rig.client.consumer({ ...options, group })
        : rig.client.consumer(options)
      for await (const { key } of consumer) {
        if (seen.size === 0) {
          await admin.alterTopic(TOPIC, { cleanupPolicy: 'compact' })
          await overwrite(rig, keys.map((one) => `${one}=2`).join(' '))
          await admin.alterTopic(TOPIC, { cleanupPolicy: 'delete' })
        }
        seen.add(fromUtf8(key ?? assert.fail('no key')))
      }
      assert.deepEqual([...seen].sort(), keys)
    },
  )
}

onCluster(
  'earlier compaction gaps and a roll neither extend nor fail a read to the end',
  { deleteRetentionMs: 0, segmentEntries: 1, minCleanableRatio: 1 },
  async (rig) => {
    await overwrite(rig, 'a=1 b=1 b=2')
    const seen = await slowRead(rig, () => rig.put('c=1').then(() => rig.pause(1000)))
    assert.equal(seen, 'a=1 b=2')
  },
)

onCluster('a read to the end fails if compaction keeps overtaking it', {}, async (rig) => {
  await rig.put('a=1 b=1')
  await assert.rejects(
    slowRead(rig, (count) => rig.put(`a=${count} b=${count}`).then(() => rig.compact())),
    { code: 'TIMEOUT', message: /compacted 20 times/ },
  )
})

onCluster(
  'a read to the end fails if a tombstone expires during the read',
  { deleteRetentionMs: 1000 },
  async (rig) => {
    const expire = (count: number): Promise<void> | undefined =>
      count === 1 ? rig.compact().then(() => rig.pause(3000)) : undefined
    await rig.put('a=1 a b=1')
    await assert.rejects(slowRead(rig, expire), { code: 'TIMEOUT', message: /deletions/ })
    await rig.put('c=1 c d=1')
    const options = { from: { offsets: { 0: 3 } }, onOffsetOutOfRange: 'earliest' } as const
    assert.equal(await slowRead(rig, expire, options), 'c=1 d=1')
  },
)

onCluster(
  'an SDK table drops a key whose tombstone expired while the client was cut off',
  { deleteRetentionMs: 1000 },
  async (rig) => {
    await rig.put('a=1 b=1')
    const { network } = rig.world
    const far = connect('far', { ports: rig.world.process('far').ports, brokers: BROKERS })
    const changes: string[] = []
    await using table = far.table(TOPIC, {
      onChange: (key, value) => changes.push(`${fromUtf8(key)}=${value && fromUtf8(value)}`),
    })
    await table.ready
    for (const { host } of rig.machines) {
      network.cut('far', host)
      network.cut(host, 'far')
    }
    await rig.pause(10_000)
    await overwrite(rig, 'a c=1')
    assert.equal(await rig.contents(), '1:b=1 3:c=1')
    network.calm()
    await rig.pause(10_000)
    await rig.put('d=1')
    await rig.pause(1000)
    assert.equal(changes.join(' '), 'a=1 b=1 c=1 a=null d=1')
    assert.equal(table.has('a'), false)
  },
)

onCluster(
  'concurrent next() calls and a pause stay in effect when compaction extends a read',
  {},
  async (rig) => {
    await rig.put('a=1 b=1')
    const consumer = rig.client.consumer({ topic: TOPIC, stopAtEnd: true })
    const records = consumer[Symbol.asyncIterator]()
    await records.next()
    consumer.pause()
    await rig.client.producer().send({ topic: TOPIC, partition: 1, key: 'c', value: '1' })
    await overwrite(rig, 'b=2')
    consumer.resume([0])
    const calls = [records.next(), records.next(), records.next()]
    await rig.pause(2000)
    assert.deepEqual([consumer.position(0), consumer.position(1)], [3, 0])
    consumer.resume()
    const results = await Promise.all(calls)
    assert.deepEqual(
      results.map((result) => (result.done === true ? 'end' : result.value.partition)),
      [0, 1, 'end'],
    )
  },
)
