// A broker that is cut off still describes a topic that has since been deleted.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Client } from '../../../src/client/api.ts'
import type { Cluster } from '../../../src/sim/cluster.ts'
import { unsecured } from '../../support/setups.ts'
import { simulate } from '../../support/simulate.ts'
import { cutOff } from '../links.ts'

const policy = { partitions: 1, replicationFactor: 3 }

async function createWith(client: Client, value: string): Promise<void> {
  await client.admin().createTopic('t', { policy })
  await client.producer().send({ topic: 't', value })
}

/** Deletes `t` while b1 is cut off. */
async function deleteUnheard(cluster: Cluster): Promise<Client> {
  const client = cluster.connect({ seeds: ['b2:2921', 'b1:2921'] })
  await createWith(cluster.client, 'old')
  // Until the others have become voters, the founder's loss stops every shard.
  await cluster.sleep(5000)
  cutOff(cluster, 'b1')
  await cluster.sleep(15_000)
  await client.admin().deleteTopic('t')
  return client
}

/** The client loses its first seed, and turns to b1. */
async function firstValue(cluster: Cluster, client: Client): Promise<string> {
  await cluster.stop(1)
  await client.admin().describeCluster()
  const started = cluster.sleep(5000).then(() => cluster.start(1))
  try {
    for await (const { value } of client.consumer({ topic: 't' }))
      return Buffer.from(value ?? []).toString()
    return assert.fail()
  } finally {
    await started
  }
}

test('a client that knows a recreated topic does not go back to the deleted one', () =>
  simulate(unsecured(3), async (cluster) => {
    await using client = await deleteUnheard(cluster)
    await createWith(client, 'new')
    await client.admin().addPartitions('t', 2)
    assert.equal(await firstValue(cluster, client), 'new')
  }))

test('a client does not read a topic that it has deleted', () =>
  simulate(unsecured(3), async (cluster) => {
    await using client = await deleteUnheard(cluster)
    await assert.rejects(client.admin().listOffsets('t', 'latest'), { code: 'UNKNOWN_TOPIC' })
    await assert.rejects(firstValue(cluster, client), { code: 'UNKNOWN_TOPIC' })
  }))
