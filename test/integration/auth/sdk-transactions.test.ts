// The SDK's transactions with grants and feature levels.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { addUser, topicGrant } from '../../support/access.ts'
import { atLevel, secured, unsecured } from '../../support/setups.ts'
import { simulate } from '../../support/simulate.ts'
import { idGrant } from './transaction-support.ts'

const RECORD = { topic: 't', value: 'v' }
const DENIED = { code: 'NOT_AUTHORIZED' }

test('every step of a transaction needs the grant on its id, and its writes those on their topics', () =>
  simulate(secured(1), async (cluster) => {
    const admin = cluster.admin
    for (const name of ['t', 'other']) await admin.createTopic(name, { policy: { partitions: 1 } })
    const app = await addUser(cluster, 'app', topicGrant('produce', 't'))
    const producer = app.producer({ transactionalId: 'id' })
    await assert.rejects(
      producer.transaction(() => {}),
      DENIED,
    )
    await cluster.access.grant('app', [idGrant('produce', 'id')])
    await producer.transaction((tx) => tx.send(RECORD))
    await assert.rejects(
      producer.transaction((tx) => tx.sendBatch([RECORD, { ...RECORD, topic: 'other' }])),
      DENIED,
    )
    const [before] = await admin.listOffsets('t', 'latest')
    await cluster.access.revoke('app', [idGrant('produce', 'id')])
    await assert.rejects(
      producer.transaction((tx) => tx.send(RECORD)),
      DENIED,
    )
    await cluster.access.grant('app', [idGrant('produce', 'id')])
    assert.equal((await producer.transaction((tx) => tx.send(RECORD))).offset, before?.offset)
  }))

test('below feature level 2, a transaction is refused before its function runs', () =>
  simulate(unsecured(1, atLevel(1)), async (cluster) => {
    const producer = cluster.connect().producer({ transactionalId: 'id' })
    await assert.rejects(
      producer.transaction(() => assert.fail()),
      { code: 'UNSUPPORTED_VERSION' },
    )
  }))
