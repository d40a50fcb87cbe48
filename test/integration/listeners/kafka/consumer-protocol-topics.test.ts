import assert from 'node:assert/strict'
import { test } from 'node:test'
import { coordinatorFor, RawConsumer, settle } from '../../../support/kafka/raw-consumer.ts'
import { KAFKA_CLUSTER } from '../../../support/setups.ts'
import { simulate } from '../../../support/simulate.ts'

test('added partitions, and created, deleted and recreated topics are picked up', () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    const client = await coordinatorFor(cluster, { t: 1, 'log-a': 1, 'blog-a': 1 })
    await client.identifyAs('apache-kafka-java')
    const admin = cluster.admin
    const member = new RawConsumer(client, 'a', {
      subscribedTopicNames: ['t', 'later'],
      subscribedTopicRegex: 'log-.|__.*',
    })
    const expectAssigned = async (expected: Record<string, number>): Promise<void> => {
      await cluster.sleep(500)
      await settle(member)
      const topics = await admin.describeTopics(Object.keys(expected))
      assert.deepEqual(
        new Map(member.assigned.map(({ topicId, partitions }) => [topicId, partitions.length])),
        new Map(topics.map(({ topicId, name }) => [topicId, expected[name]])),
      )
    }
    await expectAssigned({ t: 1, 'log-a': 1 })
    await admin.addPartitions('t', 3)
    await admin.addPartitions('log-a', 2)
    for (const name of ['later', 'log-b', 'log-long'])
      await admin.createTopic(name, { policy: { partitions: 1 } })
    await expectAssigned({ t: 3, later: 1, 'log-a': 2, 'log-b': 1 })
    for (const name of ['t', 'later', 'log-a', 'log-b']) await admin.deleteTopic(name)
    for (const name of ['t', 'log-a']) await admin.createTopic(name, { policy: { partitions: 2 } })
    await expectAssigned({ t: 2, 'log-a': 2 })
    await member.beat({ subscribedTopicRegex: '' })
    await expectAssigned({ t: 2 })
  }))

for (const [software, isDelayed] of [
  ['platformatic-kafka', true],
  ['apache-kafka-java', false],
] as const) {
  test(`${software} is assigned a recreated topic ${isDelayed ? 'once its cached metadata has expired' : 'at once'}`, () =>
    simulate(KAFKA_CLUSTER, async (cluster) => {
      const client = await (await coordinatorFor(cluster, { t: 1 })).identifyAs(software)
      const admin = cluster.admin
      const member = new RawConsumer(client, 'a', { subscribedTopicNames: ['t', 'later'] })
      const msUntilAssigned = async (name: string): Promise<number> => {
        const { topicId } = await admin.createTopic(name, { policy: { partitions: 1 } })
        const sinceMs = cluster.now
        while (!member.assigned.some((each) => each.topicId === topicId)) {
          await cluster.sleep(100)
          const { memberEpoch } = member
          const beforeMs = cluster.now
          assert.equal(await member.beat(), 'NONE')
          // A commit of a fetch that was in flight neither waits nor has a stale epoch.
          assert.ok(cluster.now - beforeMs < 1000)
          if (member.assigned.length === 0) assert.equal(member.memberEpoch, memberEpoch)
        }
        return cluster.now - sinceMs
      }
      await settle(member)
      await admin.deleteTopic('t')
      const recreatedMs = await msUntilAssigned('t')
      assert.ok(isDelayed ? recreatedMs > 5000 && recreatedMs < 7000 : recreatedMs < 1000)
      assert.ok((await msUntilAssigned('later')) < 1000)
    }))
}
