// The default mode and the expiry of ids beside restores, undone deletions, splits and restarts.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { TopicCreator } from '../../../src/broker/service/topic-creator.ts'
import type { Cluster } from '../../../src/sim/cluster.ts'
import { splitOrMerge } from '../../support/kafka/partition.ts'
import { atLevel } from '../../support/setups.ts'
import { simulate } from '../../support/simulate.ts'
import { crashBroker, ONE_BROKER } from '../groups/support.ts'
import { OBJECT_STORE } from '../object-storage/support.ts'

async function isStored(c: Cluster, topic: string, key: string, deduplicationId: string) {
  const record = { topic, partition: 1, key, value: 'v', deduplicationId }
  return (await c.client.producer().send(record)).duplicate !== true
}

test('a window without a mode becomes strict also in a restored topic and in one whose deletion is undone [long]', (t) => {
  const settings = { objectStore: OBJECT_STORE, undoWindowMs: 3_600_000 }
  return simulate(ONE_BROKER, { settings: { ...settings, ...atLevel(5) } }, async (c) => {
    const { admin } = c
    // Release 0.5.0 stores a window without a mode.
    const { mock } = t.mock.method(TopicCreator.prototype, 'storable', (changes: object) => changes)
    for (const topic of ['t', 'undone']) {
      await admin.createTopic(topic, {
        policy: { partitions: 2, deduplicationWindowMs: 3_600_000 },
      })
      assert.deepEqual(
        [await isStored(c, topic, 'a', '1'), await isStored(c, topic, 'b', '1')],
        [true, false],
      )
    }
    mock.restore()
    await splitOrMerge(c)
    await admin.backup()
    await admin.deleteTopic('undone')
    await c.stop(0)
    await c.start(0, { settings: atLevel(6) })
    await c.sleep(25_000)
    await admin.undoRemoval('undone')
    await admin.restore({ topic: 't', newName: 'restored' })
    await c.sleep(6000)
    assert.equal(await isStored(c, 't', 'a', '1'), false)
    for (const topic of ['t', 'undone', 'restored'])
      for (const key of 'ab') assert.ok(await isStored(c, topic, key, '2'), topic)
  })
})

test('an id expires in the idle child of a split, although its broker keeps restarting [long]', () =>
  simulate(ONE_BROKER, async (c) => {
    await c.admin.createTopic('t', { policy: { partitions: 2, deduplicationWindowMs: 32_000 } })
    await isStored(c, 't', 'k', 'id')
    await splitOrMerge(c)
    for (let restart = 0; restart < 3; restart++) {
      await c.sleep(16_000)
      await crashBroker(c)
    }
    assert.ok(await isStored(c, 't', 'k', 'id'))
  }))
