// Restarts without a disk or without metadata shard 0, beside a cluster key, logins and a full disk.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { utf8 } from '../../../src/base/bytes.ts'
import { shardOfTopic } from '../../../src/model/cluster/shards.ts'
import type { Cluster } from '../../../src/sim/cluster.ts'
import { brokerHost, membershipOf } from '../../../src/sim/settings.ts'
import { addUser, clientOf, login, outcomeOf, topicGrant } from '../../support/access.ts'
import { readValues } from '../../support/client/read.ts'
import { SLOW_HEARTBEATS, secured, setDiskFull, WITH_RESERVE } from '../../support/setups.ts'
import { simulate, type TestSetup } from '../../support/simulate.ts'

const SHARDS = 8
const FOUR: TestSetup = {
  brokers: 4,
  warmUpMs: 20_000,
  settings: {
    ...WITH_RESERVE,
    metadataShards: SHARDS,
    metadataFeed: 'full',
    metadataTiming: SLOW_HEARTBEATS,
  },
}

test('a founder with a cluster key and logins rejoins its cluster after losing its disk [long]', () => {
  const settings = (broker: number) => ({
    membership: { ...membershipOf(broker === 0 ? [] : [0], 60_000), clusterKeys: [utf8('key')] },
  })
  return simulate(secured(3, settings), { warmUpMs: 8000 }, async (c) => {
    await addUser(c, 'app', topicGrant('produce', 't'))
    await c.admin.createTopic('t', { policy: { replicationFactor: 3 } })
    const { clusterId } = c.machine(0)
    c.machine(0).wipe()
    await c.start(0)
    assert.equal(c.machine(0).clusterId, clusterId)
    await clientOf(c, login('app')).producer().send({ topic: 't', value: 'v' })
  })
})

/** Returns two brokers that have no quorum of shard 0, a topic of which they have one, and another voter. */
async function withoutShardZero(c: Cluster) {
  const votersOf = (shard: number): number[] =>
    (c.broker(0).shards.stateMachineOf(shard).members?.voters ?? []).map((id) => c.indexOf(id))
  const [voter = -1, down = -1] = votersOf(0)
  const other = [0, 1, 2, 3].find((at) => !votersOf(0).includes(at)) ?? -1
  for (let i = 0; i < 50; i++) {
    const policy = { partitions: 1, replicationFactor: 4, minInsyncReplicas: 2 }
    const { name: topic, topicId } = await c.admin.createTopic(`t${i}`, { policy })
    const voters = votersOf(shardOfTopic(topicId, SHARDS))
    if (!voters.includes(voter) || !voters.includes(other)) continue
    await c.client.producer().send({ topic, value: 'v' })
    return { voter, other, down, topic }
  }
  return assert.fail('no shard has both brokers as voters')
}

test('a broker with a full disk restarts without shard 0, and serves the other shards [long]', () =>
  simulate(FOUR, async (c) => {
    const { voter, other, topic } = await withoutShardZero(c)
    setDiskFull(c, brokerHost(other), true)
    await c.sleep(3000)
    for (const at of c.machines.keys()) c.kill(at)
    await Promise.all([voter, other].map((at) => c.start(at)))
    assert.deepEqual(await readValues(clientOf(c, undefined, other), topic), ['v'])
  }))

test('with logins, a restarted broker serves without shard 0 if a serving one has the same users [long]', () =>
  simulate(secured(4), FOUR, async (c) => {
    const { voter, other, topic } = await withoutShardZero(c)
    await addUser(c, 'reader', topicGrant('consume', topic))
    await c.sleep(2000)
    for (const at of c.machines.keys()) if (at !== other) c.kill(at)
    await c.start(voter)
    assert.deepEqual(await readValues(clientOf(c, login('reader'), voter), topic), ['v'])
  }))

test('with logins, a restarted broker waits if a serving one has other users [long]', () =>
  simulate(secured(4), FOUR, async (c) => {
    const { voter, other, topic } = await withoutShardZero(c)
    await addUser(c, 'gone', topicGrant('consume', topic))
    await c.sleep(2000)
    c.kill(voter)
    await clientOf(c, login('admin'), other).access().deleteUser('gone')
    await c.sleep(2000)
    for (const at of c.machines.keys()) if (at !== other) c.kill(at)
    c.machine(voter).start()
    await c.sleep(30_000)
    assert.equal(c.machine(voter).ready, false)
  }))

test('with logins, restarted brokers wait for shard 0 if no other serves, so that a deleted user stays out [long]', () =>
  simulate(secured(4), FOUR, async (c) => {
    const { voter, other, down, topic } = await withoutShardZero(c)
    for (const user of ['reader', 'gone']) await addUser(c, user, topicGrant('consume', topic))
    await c.sleep(2000)
    c.kill(other)
    await clientOf(c, login('admin'), voter).access().deleteUser('gone')
    for (const at of c.machines.keys()) if (at !== other) c.kill(at)
    const started = Promise.all([voter, other].map((at) => c.start(at)))
    await c.sleep(20_000)
    assert.equal(c.machine(other).ready, false)
    await Promise.all([started, c.start(down)])
    const read = (user: string) => readValues(clientOf(c, login(user), other), topic)
    assert.deepEqual(await read('reader'), ['v'])
    assert.equal(await outcomeOf(read('gone')), 'AUTHENTICATION_FAILED')
  }))
