// Opens transactions on a cluster from `securedKafka`.

import assert from 'node:assert/strict'
import type { GrantSpec } from '../../../src/client/admin/access-api.ts'
import type { Cluster } from '../../../src/sim/cluster.ts'
import { ADD_PARTITIONS_TO_TXN } from '../../../src/wire/kafka/messages/add-partitions-to-txn.ts'
import { INIT_PRODUCER_ID } from '../../../src/wire/kafka/messages/init-producer-id.ts'
import { topicGrant } from '../../support/access.ts'
import { assertErrorIn } from '../listeners/kafka/support.ts'
import { loggedIn } from './kafka-support.ts'

export function idGrant(operation: GrantSpec['operation'], name: string): GrantSpec {
  return { ...topicGrant(operation, name), resource: 'transactional-id' }
}

/** As the administrator, adds partition 0 of the topic to a new transaction of the id. */
export async function beginTransaction(
  cluster: Cluster,
  transactionalId: string,
  topic: string,
): Promise<void> {
  const grants = [idGrant('produce', transactionalId), topicGrant('produce', topic)]
  await cluster.access.grant('admin', grants)
  const client = await loggedIn(cluster, 'admin')
  const producer = await client.call(INIT_PRODUCER_ID, {
    transactionalId,
    transactionTimeoutMs: 60_000,
  })
  assert.equal(producer.errorCode, 0)
  const added = await client.call(ADD_PARTITIONS_TO_TXN, {
    v3AndBelowTransactionalId: transactionalId,
    v3AndBelowProducerId: producer.producerId,
    v3AndBelowProducerEpoch: producer.producerEpoch,
    v3AndBelowTopics: [{ name: topic, partitions: [0] }],
  })
  assertErrorIn(added, 'NONE')
}
