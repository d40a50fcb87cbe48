import assert from 'node:assert/strict'
import { test } from 'node:test'
import { readAll } from '../../../support/client/read.ts'
import { poll, withTopic } from '../../../support/kafka/partition.ts'
import { KAFKA_CLUSTER } from '../../../support/setups.ts'
import { simulate } from '../../../support/simulate.ts'
import { isAlertFiring } from './support.ts'

test('an undecodable batch stops only its own compaction job, with an alert, until it is deleted', () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    const admin = cluster.admin
    const producer = cluster.client.producer()
    const writeTwice = (topic: string): Promise<unknown> =>
      producer.sendBatch(['1', '2'].map((value) => ({ topic, key: 'a', value })))
    const offsets = async (topic: string): Promise<number[]> =>
      (await readAll(cluster.client, topic, { onUnreadable: 'skip' })).map(({ offset }) => offset)

    // A compacted topic refuses such a batch, so it must predate the policy.
    const { leader } = await withTopic(cluster, { partitions: 1 })
    await writeTwice('t')
    const { ports } = cluster.world.process('faulty')
    const compute = { ...ports.compute, compress: async () => new Uint8Array(40) }

    const record = { topic: 't', key: 'b', value: 'v'.repeat(2000) }
    const faulty = cluster.connect({}, { ...ports, compute })
    await faulty.producer({ codec: 'gzip' }).sendBatch([record, record])
    await writeTwice('t')
    const stored = (await poll(leader, 0)).records
    await admin.alterTopic('t', { cleanupPolicy: 'compact' })
    await assert.rejects(admin.compactTopic('t'), {
      code: 'DECODE_FAILED',
      message: /partition 0, offset 2/,
      hint: /up to offset 4/,
    })
    // Several topics, so that the broker with the failed job leads some of them.
    for (const topic of ['u', 'v', 'w', 'x', 'y', 'z']) {
      await admin.createTopic(topic, { policy: { partitions: 1, cleanupPolicy: 'compact' } })
      await writeTwice(topic)
      await admin.compactTopic(topic)
      assert.deepEqual(await offsets(topic), [1])
    }
    assert.equal(await isAlertFiring(cluster), true)
    assert.deepEqual(await offsets('t'), [0, 1, 4, 5])
    assert.deepEqual((await poll(leader, 0)).records, stored)

    await admin.deleteRecords('t', 4)
    await admin.compactTopic('t')
    assert.deepEqual(await offsets('t'), [5])
    assert.equal(await isAlertFiring(cluster), false)
  }))
