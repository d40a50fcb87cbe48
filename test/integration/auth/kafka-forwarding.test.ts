import assert from 'node:assert/strict'
import { test } from 'node:test'
import { addUser, groupGrant, topicGrant } from '../../support/access.ts'
import { batchAt, poll, send, timestampsIn } from '../../support/kafka/partition.ts'
import { RawClient } from '../../support/kafka/raw-client.ts'
import { errorName, RawTransaction } from '../../support/kafka/raw-transaction.ts'
import { kafkaListener, secured } from '../../support/setups.ts'
import { simulate } from '../../support/simulate.ts'
import { joinGroup, loggedIn, singleBroker } from './kafka-support.ts'
import { idGrant } from './transaction-support.ts'

const settings = (broker: number) => ({
  metadataShards: 1,
  kafka: kafkaListener(broker, { requestBytesMax: 2 ** 20 }),
})

test('a drained broker authorises the writes, reads and group requests that it passes on', () =>
  simulate(secured(1, settings), async (cluster) => {
    await cluster.admin.createTopic('t', { policy: { partitions: 1, replicationFactor: 1 } })
    const grants = [topicGrant('produce', 't'), topicGrant('consume', 't')]
    await addUser(cluster, 'app', ...grants, groupGrant('consume', 'g'))
    await addUser(cluster, 'viewer', topicGrant('describe', 't'))
    const [root, app, viewer] = [
      await loggedIn(cluster, 'admin'),
      await loggedIn(cluster, 'app'),
      await loggedIn(cluster, 'viewer'),
    ]
    assert.equal(await joinGroup(root, 'creates-the-offsets-topic'), 0)
    for (const i of [1, 2, 3]) await cluster.start(i)
    const drained = cluster.broker(0).nodeId
    await cluster.admin.setBrokerRole(drained, 'draining')
    await cluster.sleep(10_000)
    for (const name of ['t', '__eastguard_offsets']) {
      for (const { segments } of (await cluster.admin.describeTopic(name)).ranges)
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
