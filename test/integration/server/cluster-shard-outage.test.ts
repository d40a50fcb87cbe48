// Brokers restart while metadata shard 0, which holds the brokers, users and feature level, has no quorum.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { CAPABILITIES } from '../../../src/broker/capabilities.ts'
import { clusterLevel } from '../../../src/broker/metadata/feature-level.ts'
import { shardOfTopic } from '../../../src/model/cluster/shards.ts'
import { readValues } from '../../support/client/read.ts'
import { simulate } from '../../support/simulate.ts'

const SHARDS = 16

for (const restarts of [['voter'], ['other'], ['voter', 'other']] as const) {
  test(`the other shards work after a restart of: ${restarts.join(', ')}`, () =>
    simulate(
      { brokers: 4, warmUpMs: 20_000, settings: { metadataShards: SHARDS, metadataFeed: 'full' } },
      async (cluster) => {
        const { admin, client } = cluster
        const votersOf = (shard: number): number[] =>
          (cluster.broker(0).shards.stateMachineOf(shard).members?.voters ?? []).map((node) =>
            cluster.indexOf(node),
          )
        const [voter = -1, ...down] = votersOf(0)
        const other = [0, 1, 2, 3].find((at) => !votersOf(0).includes(at)) ?? -1
        const healthy: string[] = []
        for (let i = 0; i < 30; i++) {
          const policy = { partitions: 1, replicationFactor: 4, minInsyncReplicas: 2 }
          const { name, topicId } = await admin.createTopic(`t${i}`, { policy })
          const voters = votersOf(shardOfTopic(topicId, SHARDS))
          if (voters.includes(voter) && voters.includes(other)) healthy.push(name)
        }
        assert.ok(healthy.length > 3)
        const producer = client.producer()
        for (const topic of healthy) await producer.send({ topic, value: 'before' })
        await cluster.sleep(2000)
        // Unlike the brokers and the level, this is too recent to be in a snapshot by chance.
        const { nextProducerId } = cluster.machine(voter).internals.parts.metadata.state
        const restarted = restarts.map((role) => ({ voter, other })[role])
        for (const at of [...down, ...restarted]) cluster.kill(at)
        await Promise.all(restarted.map((at) => cluster.start(at)))
        for (const at of restarted) {
          const { metadata } = cluster.machine(at).internals.parts
          assert.equal(clusterLevel(metadata), CAPABILITIES.featureLevel)
          assert.equal(metadata.state.nodes.size, 4)
          assert.equal(metadata.state.nextProducerId, nextProducerId)
        }
        for (const topic of healthy) {
          await producer.send({ topic, value: 'after' })
          assert.deepEqual(await readValues(client, topic), ['before', 'after'])
        }
        await Promise.all(down.map((at) => cluster.start(at)))
        await admin.createTopic('afterwards')
      },
    ))
}
