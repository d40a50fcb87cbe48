// Kafka's consumer group protocol with grants and transactions.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { BatchVerifier } from '../../../src/broker/transactions/batch-verifier.ts'
import { FIND_COORDINATOR } from '../../../src/wire/kafka/messages/find-coordinator.ts'
import { OFFSET_FETCH } from '../../../src/wire/kafka/messages/offset-fetch.ts'
import { TXN_OFFSET_COMMIT } from '../../../src/wire/kafka/messages/txn-offset-commit.ts'
import { addUser, groupGrant, topicGrant } from '../../support/access.ts'
import { RawClient } from '../../support/kafka/raw-client.ts'
import { describeGroup, groupId, RawConsumer, settle } from '../../support/kafka/raw-consumer.ts'
import { errorName, RawTransaction } from '../../support/kafka/raw-transaction.ts'
import { kafkaListener } from '../../support/setups.ts'
import { simulate } from '../../support/simulate.ts'
import { assertError, connectTo, errorIn } from '../listeners/kafka/support.ts'
import { type Adjust, simulateZones, writePairs } from '../server/zones.ts'
import { connectAnew, loggedIn, scram, securedKafka, singleBroker } from './kafka-support.ts'

test("a pattern selects the topics that each member's user may describe, and follows its grants", () =>
  simulate(securedKafka(), async (cluster) => {
    const ids = new Map<string, string>()
    for (const name of ['a', 'b', 'c']) {
      const { topicId } = await cluster.admin.createTopic(name, { policy: { partitions: 2 } })
      ids.set(topicId, name)
    }
    const memberAs = async (user: string): Promise<RawConsumer> => {
      await addUser(cluster, user, groupGrant('consume', groupId), topicGrant('consume', user))
      return new RawConsumer(await loggedIn(cluster, user), user, {
        subscribedTopicNames: [],
        subscribedTopicRegex: '.*',
      })
    }
    const [a, b] = [await memberAs('a'), await memberAs('b')]
    const topics = async (): Promise<string[]> => {
      await cluster.sleep(5000)
      await settle(a, b)
      return [a, b].map(({ assigned }) =>
        assigned
          .map(({ topicId }) => ids.get(topicId) ?? '')
          .sort()
          .join(''),
      )
    }
    assert.deepEqual(await topics(), ['a', 'b'])
    assertError(await describeGroup(a.client), 'TOPIC_AUTHORIZATION_FAILED')
    await cluster.access.grant('a', [topicGrant('consume', 'c')])
    await cluster.access.revoke('b', [topicGrant('consume', 'b')])
    assert.deepEqual(await topics(), ['ac', ''])
  }))

test('a transaction commits offsets for a current member, but not for one that leaves meanwhile', (t) =>
  simulate(securedKafka('off'), async (cluster) => {
    await cluster.admin.createTopic('t', { policy: { partitions: 2 } })
    const [client, second] = [await connectAnew(cluster), await connectAnew(cluster)]
    const producer = await RawTransaction.start(singleBroker(cluster, client, 't'), 'id')
    const [member, other] = [new RawConsumer(second, 'a'), new RawConsumer(second, 'b')]
    const commit = async (committedOffset: number, generationId: number): Promise<string> => {
      const topics = [{ name: 't', partitions: [{ committedOffset }] }]
      const request = { ...producer.identity, groupId, memberId: 'a', generationId, topics }
      return errorName(errorIn(await client.call(TXN_OFFSET_COMMIT, request, 5)))
    }
    await member.beat()
    const { memberEpoch } = member
    await settle(member, other)
    assert.equal(await commit(1, member.memberEpoch + 1), 'ILLEGAL_GENERATION')
    assert.equal(await commit(2, memberEpoch), 'NONE')
    assert.equal(await producer.end('commit', 5), 'NONE')
    const verify: unknown = Reflect.get(BatchVerifier.prototype, 'verify')
    assert.ok(typeof verify === 'function')
    t.mock.method(
      BatchVerifier.prototype,
      'verify',
      async function (this: BatchVerifier, ...args: unknown[]) {
        await member.beat({ memberEpoch: -1 })
        await Reflect.apply(verify, this, args)
      },
    )
    assert.equal(await commit(3, member.memberEpoch), 'UNKNOWN_MEMBER_ID')
    assert.equal(await producer.end('commit', 5), 'NONE')
    await cluster.sleep(1000)
    const { groups } = await client.call(OFFSET_FETCH, {
      groups: [{ groupId }],
      requireStable: true,
    })
    assert.equal(groups[0]?.topics[0]?.partitions[0]?.committedOffset, 2)
  }))

const withKafka: Adjust = (settings, broker) => ({
  ...settings,
  kafka: kafkaListener(broker, { requestBytesMax: 2 ** 20 }),
})

test('a former coordinator forwards no heartbeat whose pattern grants must limit [long]', () =>
  simulateZones({ zones: '    ', adjust: withKafka }, async (cluster) => {
    await writePairs(cluster, 't', 1)
    await cluster.admin.resetOffsets('other', 'latest', { topic: 't' })

    const logIn = async (host: string): Promise<RawClient> => {
      const client = await connectTo(cluster, host)
      assert.equal(await scram(client, 'admin'), 0)
      return client
    }
    const seed = await logIn(cluster.machine(0).host)
    const { host } = await seed.call(FIND_COORDINATOR, { key: groupId }, 0)
    const client = await logIn(host)
    const byName = new RawConsumer(client, 'by name')
    const byPattern = new RawConsumer(client, 'by pattern', {
      subscribedTopicNames: [],
      subscribedTopicRegex: 't',
    })
    await settle(byName, byPattern)
    await cluster.admin.setBrokerRole(cluster.machineAt(host).broker.nodeId, 'draining')
    await cluster.sleep(10_000)
    assert.equal(await byName.beat(), 'NONE')
    for (const subscribedTopicRegex of [null, '.*'])
      assert.equal(await byPattern.beat({ subscribedTopicRegex }), 'NOT_COORDINATOR')
  }))
