// Who may write to, end and fence another producer's open transaction.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { GrantSpec } from '../../../src/client/admin/access-api.ts'
import type { Cluster } from '../../../src/sim/cluster.ts'
import { addUser, topicGrant } from '../../support/access.ts'
import { RawTransaction } from '../../support/kafka/raw-transaction.ts'
import { simulate } from '../../support/simulate.ts'
import { loggedIn, securedKafka, singleBroker } from './kafka-support.ts'
import { idGrant } from './transaction-support.ts'

const FRESH = { producerId: -1, producerEpoch: -1 }

/** The owner has an open transaction on `t`. The other user knows its producer id and epoch. */
async function setUp(
  cluster: Cluster,
  tier: 'standard' | 'critical',
  ...grants: GrantSpec[]
): Promise<{ owner: RawTransaction; other: RawTransaction }> {
  await cluster.admin.createTopic('t', { policy: { partitions: 1, tier } })
  await addUser(cluster, 'owner', idGrant('produce', 'billing'), topicGrant('produce', 't'))
  await addUser(cluster, 'other', ...grants)
  const as = async (user: string) => singleBroker(cluster, await loggedIn(cluster, user), 't')
  const owner = await RawTransaction.start(await as('owner'), 'billing')
  assert.equal(await owner.produce(12), 'NONE')
  return { owner, other: new RawTransaction(await as('other'), owner.identity) }
}

test('only a user with Write on the transactional id can fence, end or produce', () =>
  simulate(securedKafka(), async (cluster) => {
    const { owner, other } = await setUp(
      cluster,
      'standard',
      topicGrant('produce', 't'),
      idGrant('describe', 'billing'),
      idGrant('produce', 'shipping'),
    )
    const DENIED = 'TRANSACTIONAL_ID_AUTHORIZATION_FAILED'
    assert.equal(await other.copy(FRESH).init(), DENIED)
    assert.equal(await other.end('abort', 5), DENIED)
    assert.equal(await other.end('commit', 3), DENIED)
    assert.equal(await other.produce(12), DENIED)

    assert.equal(await other.copy({ ...FRESH, transactionalId: 'shipping' }).init(), 'NONE')
    const underOwnId = other.copy({ transactionalId: 'shipping' })
    assert.equal(await underOwnId.produce(12), 'INVALID_PRODUCER_ID_MAPPING')
    assert.equal(await underOwnId.end('abort', 5), 'INVALID_PRODUCER_ID_MAPPING')
    assert.equal(await owner.end('commit', 5), 'NONE')

    await cluster.access.grant('other', [idGrant('produce', 'bill*')])
    assert.equal(await other.copy(FRESH).init(), 'NONE')
    assert.equal(await owner.addPartition(), 'PRODUCER_FENCED')
  }))

test('ending or fencing a transaction on a critical topic needs a grant that names the topic', () =>
  simulate(securedKafka(), async (cluster) => {
    const wildcards = [idGrant('produce', '*'), topicGrant('produce', '*')]
    const { owner, other } = await setUp(cluster, 'critical', ...wildcards)
    const DENIED = 'TOPIC_AUTHORIZATION_FAILED'
    assert.equal(await other.copy(FRESH).init(), DENIED)
    assert.equal(await other.end('abort', 5), DENIED)
    assert.equal(await other.end('commit', 3), DENIED)
    assert.equal(await owner.produce(12), 'NONE')

    await cluster.access.grant('other', [topicGrant('produce', 't')])
    assert.equal(await other.copy(FRESH).init(), 'NONE')
    assert.equal(await owner.end('commit', 5), 'PRODUCER_FENCED')
  }))
