// Kafka's configs of tiered storage. The expected refusals are those of Kafka's LogConfig.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { TopicView } from '../../../src/model/topic/metadata.ts'
import type { Cluster } from '../../../src/sim/cluster.ts'
import { KAFKA_ERROR } from '../../../src/wire/kafka/errors.ts'
import { CREATE_PARTITIONS } from '../../../src/wire/kafka/messages/create-partitions.ts'
import { LIST_OFFSETS } from '../../../src/wire/kafka/messages/list-offsets.ts'
import { ConfigClient, DELETE, SET } from '../../support/kafka/config-client.ts'
import { connectKafka } from '../../support/kafka/raw-client.ts'
import { simulate } from '../../support/simulate.ts'
import { createTiered, NO_STORE, TieredTopic, withListeners } from './read-support.ts'

const { NONE, INVALID_CONFIG } = KAFKA_ERROR
const REMOTE = 'remote.storage.enable'
const ENABLED = { [REMOTE]: 'true' }

async function policyOf(c: Cluster): Promise<unknown[]> {
  const { policy } = await c.admin.describeTopic('t')
  const { remoteStorage = 'disabled', localRetentionMs = -1, localRetentionBytes = -1 } = policy
  return [remoteStorage, localRetentionMs, localRetentionBytes]
}

test('the configs of tiered storage are created, altered and described, and take effect', () =>
  simulate(withListeners(1), async (c) => {
    const topic = new ConfigClient(await connectKafka(c))
    const given = { ...ENABLED, 'local.retention.ms': '0', 'local.retention.bytes': '1000' }
    assert.equal((await topic.create(given, 1)).errorCode, NONE)
    assert.deepEqual([await topic.explicit(), await policyOf(c)], [given, ['enabled', 0, 3000]])
    await (await connectKafka(c)).call(CREATE_PARTITIONS, { topics: [{ name: 't', count: 4 }] })
    assert.deepEqual([await topic.explicit(), await policyOf(c)], [given, ['enabled', 0, 4000]])
    const tiered = new TieredTopic(c)
    await tiered.append([0])
    await tiered.offload()

    const edits = [
      [SET, 'local.retention.ms', '-2'],
      [DELETE, 'local.retention.bytes'],
    ] as const
    assert.equal(await topic.edit(edits), NONE)
    assert.deepEqual(await policyOf(c), ['enabled', -1, -1])
    const { configs } = await topic.describe()
    const values = configs.filter(({ name }) => name.startsWith('local.')).map(({ value }) => value)
    assert.deepEqual(values, ['-2', '-2'])
    assert.equal(await topic.edit([[SET, 'remote.log.copy.disable', 'true']]), INVALID_CONFIG)
    const deleting = { [REMOTE]: 'false', 'remote.log.delete.on.disable': 'true' }
    assert.equal(await topic.replace(deleting), INVALID_CONFIG)
    assert.equal(await topic.replace({}), NONE)
    assert.deepEqual([await topic.explicit(), await policyOf(c)], [{}, ['disabled', -1, -1]])
  }))

for (const unit of ['ms', 'bytes']) {
  const [totalName, localName] = [`retention.${unit}`, `local.retention.${unit}`]

  test(`with remote storage, ${localName} must lie within ${totalName}`, () =>
    simulate(withListeners(1), async (c) => {
      const client = await connectKafka(c)
      const topic = new ConfigClient(client)
      await topic.create({}, 1)
      const cases = [
        ['5000000', '5000000', NONE],
        ['5000000', '5000001', INVALID_CONFIG],
        ['5000000', '9223372036854775807', INVALID_CONFIG],
        ['5000000', '-1', INVALID_CONFIG],
        ['5000000', '-2', NONE],
        ['5000000', '-3', INVALID_CONFIG],
        ['-1', '-1', NONE],
        ['-1', '5000001', NONE],
      ] as const
      for (const [i, [total, local, code]] of cases.entries()) {
        const configs = { ...ENABLED, [totalName]: total, [localName]: local }
        const { errorCode } = await new ConfigClient(client, `t${i}`).create(configs, 1)
        assert.deepEqual([configs, errorCode, await topic.replace(configs)], [configs, code, code])
      }
      // The local limit is now 5000001.
      const lowering = [SET, totalName, '5000000'] as const
      assert.equal(await topic.edit([lowering]), INVALID_CONFIG)
      assert.equal(await topic.edit([lowering, [SET, REMOTE, 'false']]), NONE)
      assert.equal(await topic.edit([[SET, REMOTE, 'true']]), INVALID_CONFIG)
      await c.admin.alterTopic('t', { remoteStorage: 'enabled' })
      assert.equal(await topic.edit([[SET, 'max.message.bytes', '100000']]), NONE)
    }))
}

test('remote storage is refused without an object store, and its defaults are accepted', () =>
  simulate(withListeners(1, NO_STORE), async (c) => {
    const topic = new ConfigClient(await connectKafka(c))
    const refused = await topic.create(ENABLED, 1)
    assert.equal(refused.errorCode, INVALID_CONFIG)
    assert.match(refused.errorMessage ?? '', /no object store/)
    const defaults = { [REMOTE]: 'false', 'local.retention.ms': '-2' }
    assert.equal((await topic.create(defaults, 1)).errorCode, NONE)
    for (const validateOnly of [true, false])
      assert.equal(await topic.edit([[SET, REMOTE, 'true']], validateOnly), INVALID_CONFIG)
    assert.deepEqual(await policyOf(c), ['disabled', -1, -1])
  }))

test('each partition keeps its own local amount, and a restored topic its limit per partition', () =>
  simulate(withListeners(1), async (c) => {
    const limits = { 'retention.bytes': '400000', 'local.retention.bytes': '50000' }
    await new ConfigClient(await connectKafka(c)).create(
      { ...ENABLED, ...limits, 'segment.ms': '1000' },
      1,
    )
    const fill = async (records: number): Promise<TopicView> => {
      await using producer = c.client.producer()
      for (let i = 0; i < records; i++)
        await producer.send({ topic: 't', partition: 1, value: 'x'.repeat(100_000) })
      await c.sleep(8000)
      return await c.admin.describeTopic('t')
    }
    await new TieredTopic(c).append([0])
    await c.sleep(3000)
    const { ranges } = await fill(4)
    assert.deepEqual(
      ranges.map(({ segments }) => segments[0]?.replicas.length),
      [1, 0, 1],
    )
    await c.admin.backup()
    await c.admin.deleteTopic('t')
    await c.admin.restore()
    assert.deepEqual((await fill(18)).logStartOffsets, [0, 16, 0])
  }))

test('earliest-local follows offloading, across a split, and the log start', () =>
  simulate(withListeners(1), async (c) => {
    const client = await connectKafka(c)
    const offsets = async (timestamp: number): Promise<number[] | undefined> => {
      const partitions = [0, 1].map((partitionIndex) => ({ partitionIndex, timestamp }))
      const { topics } = await client.call(LIST_OFFSETS, { topics: [{ name: 't', partitions }] })
      return topics[0]?.partitions.map(({ offset }) => offset)
    }
    const topic = await createTiered(c, { partitions: 2 })
    await topic.append([0, 1])
    assert.deepEqual(await offsets(-4), [0, 0])
    await c.admin.splitRange('t', 0)
    await topic.append([1])
    await topic.offload()
    await topic.append([0, 1])
    assert.deepEqual(await offsets(-4), [3, 6])
    assert.deepEqual(await offsets(-2), [0, 0])
    await c.admin.deleteRecords('t', 4, { partitions: [0] })
    assert.deepEqual(await offsets(-4), [4, 6])
  }))
