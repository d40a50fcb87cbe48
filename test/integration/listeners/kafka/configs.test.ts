import assert from 'node:assert/strict'
import { test } from 'node:test'
import { MIB, POLICY_DEFAULTS, type TopicPolicy } from '../../../../src/model/topic/policy.ts'
import type { Cluster } from '../../../../src/sim/cluster.ts'
import { brokerHost } from '../../../../src/sim/settings.ts'
import { KAFKA_ERROR } from '../../../../src/wire/kafka/errors.ts'
import { CREATE_PARTITIONS } from '../../../../src/wire/kafka/messages/create-partitions.ts'
import { DESCRIBE_CONFIGS } from '../../../../src/wire/kafka/messages/describe-configs.ts'
import { INCREMENTAL_ALTER_CONFIGS } from '../../../../src/wire/kafka/messages/incremental-alter-configs.ts'
import { addUser, topicGrant } from '../../../support/access.ts'
import { DEFAULTS, EDITS, LONG_MAX, VALUES } from '../../../support/kafka/config-answers.ts'
import {
  APPEND,
  ConfigClient,
  DELETE,
  type Edit,
  explicitIn,
  SET,
} from '../../../support/kafka/config-client.ts'
import { batchAt, first, locate, poll, send } from '../../../support/kafka/partition.ts'
import { connectKafka } from '../../../support/kafka/raw-client.ts'
import { KAFKA_CLUSTER } from '../../../support/setups.ts'
import { simulate, type TestSetup } from '../../../support/simulate.ts'
import { connectAnew, scram, securedKafka } from '../../auth/kafka-support.ts'
import { connectTo } from './support.ts'

const { NONE, INVALID_CONFIG, INVALID_REQUEST } = KAFKA_ERROR
const DAY = 86_400_000

/** The product's default policy with these changes. */
function withDefaults(changes: Partial<TopicPolicy>): TestSetup {
  const defaultPolicy = (replicationFactor: number): TopicPolicy => ({
    ...POLICY_DEFAULTS,
    replicationFactor,
    minInsyncReplicas: Math.max(1, replicationFactor - 1),
    ...changes,
  })
  return { settings: { defaultPolicy } }
}

async function policyOf(cluster: Cluster): Promise<TopicPolicy> {
  return (await cluster.admin.describeTopic('t')).policy
}

async function newTopic(
  cluster: Cluster,
  ...creation: Parameters<ConfigClient['create']>
): Promise<ConfigClient> {
  const topic = new ConfigClient(await connectKafka(cluster))
  assert.equal((await topic.create(...creation)).errorCode, NONE)
  return topic
}

test("a new topic has Kafka's configs, types and synonyms, and four defaults of its own", () =>
  simulate(KAFKA_CLUSTER, withDefaults({}), async (cluster) => {
    const { segmentMs } = POLICY_DEFAULTS
    const own: Record<string, string> = {
      'message.timestamp.after.max.ms': LONG_MAX,
      'min.insync.replicas': '2',
      'segment.ms': String(segmentMs),
    }
    const topic = await newTopic(cluster)
    const { configs } = await topic.describe({ includeSynonyms: true })
    assert.deepEqual(
      configs.map((each) => [
        each.name,
        each.configType,
        each.value,
        each.configSource,
        each.synonyms,
      ]),
      DEFAULTS.map(([name, type, inKafka, synonym]) => {
        const value = own[name] ?? inKafka
        return [name, type, value, 5, synonym ? [{ name: synonym, value, source: 5 }] : []]
      }),
    )
    assert.ok(configs.every(({ documentation }) => documentation === null))
    const documented = await topic.describe({ includeDocumentation: true })
    assert.ok(documented.configs.every((each) => each.documentation && each.synonyms.length === 0))
  }))

test("a broker's default is described as its static config, below the topic's value", () =>
  simulate(KAFKA_CLUSTER, withDefaults({ segmentBytes: 3_000_000 }), async (cluster) => {
    const topic = await newTopic(cluster, { 'segment.bytes': '2000000' })
    const synonymsOf = async (resourceType: number, resourceName: string, key: string) => {
      const resources = [{ resourceType, resourceName, configurationKeys: [key] }]
      const { configs } = await topic.describe({ resources, includeSynonyms: true })
      return first(configs).synonyms.map(({ name, value, source }) => `${name}=${value} ${source}`)
    }
    const ofBroker = ['log.segment.bytes=3000000 4', 'log.segment.bytes=1073741824 5']
    assert.deepEqual(await synonymsOf(2, 't', 'segment.bytes'), [
      'segment.bytes=2000000 1',
      ...ofBroker,
    ])
    assert.deepEqual(await synonymsOf(4, '1', 'log.segment.bytes'), ofBroker)
    await topic.edit([[DELETE, 'segment.bytes']])
    assert.deepEqual(await synonymsOf(2, 't', 'segment.bytes'), ofBroker)
  }))

test('values are accepted, refused and printed as in Kafka [long]', () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    const topic = await newTopic(cluster)
    const before = await policyOf(cluster)
    for (const [name, texts] of Object.entries(VALUES)) {
      for (const [text, value] of Object.entries(texts)) {
        assert.deepEqual(
          [await topic.replace({ [name]: text }), (await topic.explicit())[name]],
          value === null ? [INVALID_CONFIG, undefined] : [NONE, value],
          `${name}='${text}'`,
        )
        await topic.replace({})
      }
    }
    assert.deepEqual(await topic.explicit(), {})
    assert.deepEqual(await policyOf(cluster), {
      ...before,
      cleanupPolicy: 'delete',
      retentionMode: 'enabled',
      minCleanableRatio: 0.5,
      timestampType: 'create',
      localRetentionMs: -1,
      // From retention.bytes. The partitions keep their ranges when it is removed.
      rangeMode: 'fixed',
      ranges: 3,
      retentionScope: 'range',
    })
  }))

test('DELETE, APPEND and SUBTRACT work as in Kafka, and validateOnly gives the same answers', () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    const topic = await newTopic(cluster)
    let expected = {}
    for (const [edits, outcome] of EDITS) {
      const code = typeof outcome === 'number' ? outcome : NONE
      const title = JSON.stringify(edits)
      assert.deepEqual(
        [await topic.edit(edits, true), await topic.explicit()],
        [code, expected],
        title,
      )
      if (typeof outcome === 'string') expected = { 'cleanup.policy': outcome }
      assert.deepEqual([await topic.edit(edits), await topic.explicit()], [code, expected], title)
    }
  }))

test('malformed requests and unknown topics get the error codes of Kafka', () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    const client = await connectKafka(cluster)
    for (const [name, valid, invalid, described] of [
      ['', 42, 42, 17],
      ['a b', 17, 17, 17],
      ['missing', 3, 40, 3],
    ] as const) {
      const topic = new ConfigClient(client, name)
      assert.equal(await topic.replace({ 'flush.ms': '1' }), valid)
      assert.equal(await topic.edit([[SET, 'flush.ms', 'x']]), invalid)
      assert.equal((await topic.describe()).errorCode, described)
    }
    const topic = await newTopic(cluster)
    assert.equal(await topic.edit([[4, 'flush.ms', '1']]), INVALID_REQUEST)
    const resource = { resourceType: 2, resourceName: 't' }
    const twice = await client.call(INCREMENTAL_ALTER_CONFIGS, { resources: [resource, resource] })
    assert.deepEqual(
      twice.responses.map(({ errorCode }) => errorCode),
      [INVALID_REQUEST, INVALID_REQUEST],
    )
    const keys = ['flush.ms', 'segment.ms']
    const resources = keys.map((key) => ({ ...resource, configurationKeys: [key, 'nope'] }))
    const { results } = await client.call(DESCRIBE_CONFIGS, { resources })
    assert.deepEqual(
      results.map(({ configs }) => configs.map(({ name }) => name)),
      [keys],
    )
  }))

test('a value that equals the default stays set, on every broker, until it is deleted', () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    const values = Object.fromEntries(DEFAULTS.map(([name, , value]) => [name, value]))
    const written = { ...values, 'retention.ms': ' +604800000' }
    const created = await new ConfigClient(await connectKafka(cluster)).create(written)
    assert.deepEqual(explicitIn(created.configs), written)
    const topic = new ConfigClient(await connectTo(cluster, brokerHost(2)))
    assert.deepEqual(await topic.explicit(), values)
    assert.equal(await topic.edit(DEFAULTS.map(([name]): Edit => [DELETE, name])), NONE)
    assert.deepEqual(await topic.explicit(), {})
  }))

test('a value outside the bounds of its policy key takes the nearest one, and reads back as set', () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    const topic = await newTopic(cluster)
    for (const [name, value, property, effective] of [
      ['retention.ms', '0', 'retentionMs', 1000],
      ['retention.ms', LONG_MAX, 'retentionMs', Number.MAX_SAFE_INTEGER],
      ['retention.bytes', '0', 'retentionBytes', MIB],
      ['retention.bytes', '-7', 'retentionBytes', -1],
      ['retention.bytes', LONG_MAX, 'retentionBytes', Number.MAX_SAFE_INTEGER],
      ['segment.ms', '100', 'segmentMs', 1000],
      ['segment.ms', LONG_MAX, 'segmentMs', 365 * DAY],
      ['max.message.bytes', '100', 'maxMessageBytes', 1024],
      ['max.message.bytes', '2147483647', 'maxMessageBytes', 64 * MIB],
      ['min.insync.replicas', '9', 'minInsyncReplicas', 3],
      ['min.cleanable.dirty.ratio', 'NaN', 'minCleanableRatio', 1],
      ['cleanup.policy', '', 'retentionMode', 'disabled'],
      ['max.decompressed.message.bytes', '1', 'maxDecompressedRecordBytes', 1],
      ['max.decompressed.message.bytes', '2147483639', 'maxDecompressedRecordBytes', -1],
    ] as const) {
      assert.equal(await topic.replace({ [name]: value }), NONE)
      assert.equal((await policyOf(cluster))[property], effective, `${name}=${value}`)
      assert.deepEqual(await topic.explicit(), { [name]: value })
    }
  }))

test('a native change replaces the stored value of its own key only', () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    const admin = cluster.admin
    const values = {
      'cleanup.policy': '',
      'flush.ms': '1',
      'retention.bytes': '100',
      'retention.ms': '5',
    }
    const topic = await newTopic(cluster, {})
    await topic.replace(values)
    await admin.alterTopic('t', { retentionMs: 1000, tier: 'low' })
    await (await connectKafka(cluster)).call(CREATE_PARTITIONS, {
      topics: [{ name: 't', count: 4 }],
    })
    assert.deepEqual(await topic.explicit(), values)
    await admin.alterTopic('t', { retentionMs: 2000, retentionMode: 'enabled' })
    await admin.alterTopic('t', { retentionMs: 1000 })
    const { retentionBytes } = await policyOf(cluster)
    await admin.addPartitions('t', 8)
    assert.deepEqual(await topic.explicit(), {
      'flush.ms': '1',
      'retention.bytes': String(retentionBytes / 8),
      'retention.ms': '1000',
    })
    await topic.replace({})
    assert.deepEqual([await topic.explicit(), (await policyOf(cluster)).tier], [{}, 'low'])
  }))

test('min.insync.replicas above the replication factor takes effect when the factor rises', () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    const admin = cluster.admin
    const topic = await newTopic(cluster, { 'min.insync.replicas': '2' }, 1)
    const minimum = async (): Promise<unknown[]> => [
      (await policyOf(cluster)).minInsyncReplicas,
      (await topic.explicit())['min.insync.replicas'],
    ]
    assert.deepEqual(await minimum(), [1, '2'])
    await admin.alterTopic('t', { replicationFactor: 3 })
    assert.deepEqual(await minimum(), [2, '2'])
    assert.equal((await cluster.client.producer().send({ topic: 't', value: 'v' })).offset, 0)
    await admin.alterTopic('t', { replicationFactor: 1, minInsyncReplicas: 1 })
    assert.deepEqual(await minimum(), [1, '2'])
    await admin.alterTopic('t', { replicationFactor: 3, minInsyncReplicas: 1 })
    await admin.alterTopic('t', { tier: 'low' })
    assert.deepEqual(await minimum(), [1, '1'])
  }))

test('deleting segment.ms lets small segments stay open again', () =>
  simulate(KAFKA_CLUSTER, withDefaults({ segmentMsMode: 'adaptive' }), async (cluster) => {
    const topic = await newTopic(cluster)
    for (const [operation, mode] of [
      [DELETE, 'adaptive'],
      [SET, 'exact'],
      [DELETE, 'adaptive'],
    ] as const) {
      await topic.edit([[operation, 'segment.ms', '3600000']])
      assert.equal((await policyOf(cluster)).segmentMsMode, mode)
    }
  }))

test('concurrent edits of one list through different brokers are all kept', () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    const topic = await newTopic(cluster)
    const name = 'leader.replication.throttled.replicas'
    const items = Array.from({ length: 9 }, (_, i) => `${i}:1`)
    const edits = items.map(async (item, i) => {
      const client = await connectTo(cluster, brokerHost(i % 3))
      assert.equal(await new ConfigClient(client).edit([[APPEND, name, item]]), NONE)
    })
    await Promise.all(edits)
    assert.deepEqual((await topic.explicit())[name]?.split(',').sort(), items)
  }))

test('retention.bytes counts the partitions that are added at the same time', () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    const topic = await newTopic(cluster)
    const other = await connectKafka(cluster)
    await Promise.all([
      other.call(CREATE_PARTITIONS, { topics: [{ name: 't', count: 10 }] }),
      topic.edit([[SET, 'retention.bytes', String(MIB)]]),
    ])
    assert.equal((await policyOf(cluster)).retentionBytes, 10 * MIB)
  }))

test('an edit that changes nothing adds nothing to the metadata log', () =>
  simulate(KAFKA_CLUSTER, { settings: { metadataShards: 1 } }, async (cluster) => {
    const topic = await newTopic(cluster, { 'cleanup.policy': 'compact' })
    await cluster.sleep(5000)
    const applied = (): number => first(cluster.brokers).shards.stateMachineOf(0).state.appliedIndex
    const before = applied()
    assert.equal(await topic.replace({ 'cleanup.policy': 'compact' }), NONE)
    assert.equal(applied(), before)
    assert.equal(await topic.replace({}), NONE)
    assert.equal(applied(), before + 1)
  }))

test('the size of each value and of all values is limited', () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    const [leader, follower] = ['leader', 'follower'].map(
      (role) => `${role}.replication.throttled.replicas`,
    ) as [string, string]
    const longest = Array.from({ length: 8192 }, () => '1:1').join()
    const values = { [follower]: longest, [leader]: longest }
    const topic = await newTopic(cluster, values)
    assert.equal(await topic.edit([[APPEND, leader, '2:2']]), INVALID_CONFIG)
    assert.equal(await topic.edit([[SET, 'flush.ms', '1'.padStart(10_000)]]), INVALID_CONFIG)
    assert.deepEqual(await topic.explicit(), values)
    await assert.rejects(cluster.admin.createTopic('t'), (error: { detail: object }) => {
      assert.doesNotMatch(JSON.stringify(error.detail), /throttled/)
      return true
    })
  }))

test('an empty cleanup.policy keeps records beyond retention.ms, until it is deleted', () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    const values = { 'cleanup.policy': '', 'retention.ms': '0', 'segment.ms': '1' }
    const topic = await newTopic(cluster, values)
    await cluster.sleep(500)
    await send((await locate(cluster)).leader, batchAt([1]))
    const firstRead = async (): Promise<number> => {
      await cluster.sleep(10_000)
      return (await poll((await locate(cluster)).leader, 0)).errorCode
    }
    assert.equal(await firstRead(), NONE)
    await topic.edit([[DELETE, 'cleanup.policy']])
    assert.equal(await firstRead(), KAFKA_ERROR.OFFSET_OUT_OF_RANGE)
  }))

test('validateOnly needs the permission to alter the topic', () =>
  simulate(securedKafka(), async (cluster) => {
    await cluster.admin.createTopic('t')
    for (const [user, code] of [
      ['describe', KAFKA_ERROR.TOPIC_AUTHORIZATION_FAILED],
      ['reshape', NONE],
    ] as const) {
      await addUser(cluster, user, topicGrant(user, 't'))
      const client = await connectAnew(cluster)
      await scram(client, user)
      assert.equal(await new ConfigClient(client).replace({ 'flush.ms': '1' }, true), code)
    }
  }))

test('a null value in CreateTopics or AlterConfigs means the default', () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    const topic = await newTopic(cluster, { 'retention.ms': null, 'segment.ms': '5000' })
    assert.deepEqual(await topic.explicit(), { 'segment.ms': '5000' })
    assert.equal(await topic.replace({ 'segment.ms': null }), NONE)
    assert.deepEqual(await topic.explicit(), {})
  }))

test("a broker's replication throttle can be deleted, but not set", () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    const client = await connectKafka(cluster)
    const edit = async (configOperation: number, name: string): Promise<number> => {
      const configs = [{ name, configOperation, value: '1' }]
      const resources = [{ resourceType: 4, resourceName: '1', configs }]
      return first((await client.call(INCREMENTAL_ALTER_CONFIGS, { resources })).responses)
        .errorCode
    }
    assert.equal(await edit(DELETE, 'leader.replication.throttled.rate'), NONE)
    assert.equal(await edit(SET, 'leader.replication.throttled.rate'), INVALID_REQUEST)
    assert.equal(await edit(DELETE, 'log.retention.ms'), INVALID_REQUEST)
  }))
