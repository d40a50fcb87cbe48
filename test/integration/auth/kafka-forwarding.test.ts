import assert from 'node:assert/strict'
import { test } from 'node:test'
import { brokerHost } from '../../../src/sim/settings.ts'
import { groupGrant, REQUIRED, topicGrant } from '../../support/access.ts'
import { batchAt, poll, send, timestampsIn } from '../../support/kafka/partition.ts'
import { errorName, RawTransaction } from '../../support/kafka/raw-transaction.ts'
import { RawClient } from '../listeners/kafka/client.ts'
import { joinGroup, scram, singleBroker } from './kafka-support.ts'
import { secured } from './support.ts'
import { idGrant } from './transaction-support.ts'

const KAFKA = { port: 9092, advertisePort: 0, requestBytesMax: 2 ** 20, autoCreateTopics: false }

test('a drained broker authorises the writes, reads and group requests that it passes on', () =>
  secured(0, async (cluster) => {
    const start = (i: number): Promise<void> =>
      cluster.start(i, REQUIRED, {
        metadataShards: 1,
        kafka: { ...KAFKA, advertiseHost: brokerHost(i) },
      })
    const logIn = async (user: string): Promise<RawClient> => {
      const address = { host: brokerHost(0), port: KAFKA.port }
      const client = new RawClient(
        await cluster.ports().streams.connect(address, { timeoutMs: 1000 }),
      )
      assert.equal(await scram(client, user), 0)
      return client
    }
    await start(0)
    const admin = cluster.admin.admin()
    await admin.createTopic('t', { policy: { partitions: 1, replicationFactor: 1 } })
    await cluster.user(
      'app',
      topicGrant('produce', 't'),
      topicGrant('consume', 't'),
      groupGrant('consume', 'g'),
    )
    await cluster.user('viewer', topicGrant('describe', 't'))
    const [root, app, viewer] = [await logIn('admin'), await logIn('app'), await logIn('viewer')]
    assert.equal(await joinGroup(root, 'creates-the-offsets-topic'), 0)
    for (const i of [1, 2, 3]) await start(i)
    const drained = cluster.broker(0).nodeId
    await admin.setBrokerRole(drained, 'draining')
    await cluster.pause(10_000)
    for (const name of ['t', '__eastguard_offsets']) {
      for (const { segments } of (await admin.describeTopic(name)).ranges)
        assert.notEqual(segments.at(-1)?.replicas[0], drained)
    }
    const outcomes = async (client: RawClient, time: number): Promise<string[]> =>
      [
        (await send(client, batchAt([time], 0))).errorCode,
        (await poll(client, 0)).errorCode,
        await joinGroup(client, 'g'),
      ].map(errorName)
    assert.deepEqual(await outcomes(viewer, 1), [
      'TOPIC_AUTHORIZATION_FAILED',
      'TOPIC_AUTHORIZATION_FAILED',
      'GROUP_AUTHORIZATION_FAILED',
    ])
    assert.deepEqual(await outcomes(app, 2), ['NONE', 'NONE', 'NONE'])
    await cluster.access.grant('admin', [idGrant('produce', 'tx')])
    const owner = await RawTransaction.start(singleBroker(cluster, root, 't'), 'tx')
    const other = new RawTransaction(singleBroker(cluster, app, 't'), owner.identity)
    assert.equal(await other.produce(12), 'TRANSACTIONAL_ID_AUTHORIZATION_FAILED')
    assert.deepEqual(timestampsIn(await poll(app, 0)), [2])
    assert.equal(await owner.produce(12), 'NONE')
  }))
