// After a move, a new leader waits only for the requests of the same user.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Address } from '../../../src/ports/streams.ts'
import type { Cluster } from '../../../src/sim/cluster.ts'
import { METADATA } from '../../../src/wire/kafka/messages/metadata.ts'
import { addUser, REQUIRED, topicGrant } from '../../support/access.ts'
import { batchAt, first, poll, send, timestampsIn } from '../../support/kafka/partition.ts'
import { connectKafka } from '../../support/kafka/raw-client.ts'
import { KAFKA_CLUSTER } from '../../support/setups.ts'
import { simulate, timed } from '../../support/simulate.ts'
import { scram } from './kafka-support.ts'

const SECURED = { ...KAFKA_CLUSTER, auth: REQUIRED }

/** Alice has written the record with timestamp 0 to the former leader. Both users have one client id. */
async function afterMove(cluster: Cluster) {
  for (const user of ['alice', 'bob'])
    await addUser(cluster, user, topicGrant('produce', 't'), topicGrant('consume', 't'))
  await cluster.admin.createTopic('t', {
    policy: {
      partitions: 1,
      replicationFactor: 3,
      leaderRotation: 'round-robin',
      segmentEntries: 1,
      retentionMs: -1,
    },
  })
  const connect = async (user: string, to?: Address) => {
    const client = await connectKafka(cluster, to)
    assert.equal(await scram(client, user), 0)
    return client
  }
  const locate = async () => {
    await cluster.sleep(1000)
    const { brokers, topics } = await (await connect('alice')).call(METADATA, {
      topics: [{ name: 't' }],
    })
    const { leaderId } = first(first(topics).partitions)
    return first(brokers.filter(({ nodeId }) => nodeId === leaderId))
  }
  const before = await locate()
  const former = await connect('alice', before)
  await send(former, batchAt([0]))
  const after = await locate()
  assert.notEqual(after.host, before.host)
  await cluster.admin.alterTopic('t', { segmentEntries: 100_000 })
  return {
    former,
    formerHost: before.host,
    alice: await connect('alice', after),
    bob: await connect('bob', after),
  }
}

test("a new leader waits for a user's delayed batch, and another user does not wait", () =>
  simulate(SECURED, async (cluster) => {
    const { former, formerHost, alice, bob } = await afterMove(cluster)
    assert.ok((await timed(cluster, () => send(bob, batchAt([1])))) < 100)
    cluster.world.network.change('client', formerHost, { latencyMs: [400, 400] })
    await Promise.all([send(former, batchAt([2])), send(alice, batchAt([3]))])
    assert.deepEqual(timestampsIn(await poll(bob, 1)), [1, 2, 3])
  }))

test("a former leader's response holds back only the fetches of its own user", () =>
  simulate(SECURED, async (cluster) => {
    const { former, alice, bob } = await afterMove(cluster)
    assert.deepEqual(timestampsIn(await poll(former, 0)), [0])
    assert.deepEqual(timestampsIn(await poll(alice, 0)), [])
    assert.deepEqual(timestampsIn(await poll(bob, 0)), [0])
  }))
