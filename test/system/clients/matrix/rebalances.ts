// The manual's consumer for @platformatic/kafka, when its broker fails during a rebalance.

import assert from 'node:assert/strict'
import { JOIN_GROUP } from '../../../../src/wire/kafka/messages/join-group.ts'
import { SYNC_GROUP } from '../../../../src/wire/kafka/messages/sync-group.ts'
import { ADMIN, Deployment, loginAs, SERVICE } from '../../../support/deployment.ts'
import { repeating } from '../../../support/repeating.ts'
import { pause } from '../../../support/time.ts'
import { Connections } from '../differential/connection.ts'
import type { Harness } from '../harness.ts'
import { PARTITIONS } from './programs/protocol.ts'
import type { Row } from './table.ts'

/** Longer than a heartbeat interval, and than the client's three retries. */
const STEP_MS = 6000
const JOIN = {
  groupId: 'g',
  sessionTimeoutMs: 15_000,
  rebalanceTimeoutMs: 15_000,
  protocolType: 'consumer',
  // A subscription of version 0, without topics or user data.
  protocols: [{ name: 'roundrobin', metadata: new Uint8Array(10) }],
}

export async function rebalances(harness: Harness, { client, mode }: Row): Promise<void> {
  const deployment = new Deployment({ topics: ['t'], groups: ['g'] })
  const { cluster, native } = await harness.startCluster({
    brokers: 1,
    client: ADMIN,
    config: (index) => deployment.configOf(index),
  })
  await deployment.addService(cluster.seeds)
  await native
    .admin()
    .createTopic('t', { policy: { partitions: PARTITIONS.length, replicationFactor: 1 } })
  const producer = native.producer({ codec: 'none' })
  const written: string[] = []
  const login = Object.entries(loginAs('service').env).map((variable) => variable.join('='))
  const member = harness.start('the member', [
    'env',
    ...login,
    ...client.command(),
    mode,
    harness.brokers,
    't',
    'g',
  ])
  const read = member.lines
  // A backlog keeps the member committing when a rebalance begins.
  const stop = repeating(async () => {
    if (written.length > read.length + 500) return pause(20)
    const records = PARTITIONS.map((partition) => ({ topic: 't', partition, value: 'v' }))
    for (const { partition, offset } of await producer.sendBatch(records))
      written.push(`record ${partition} v ${offset}`)
  })
  harness.cleanups.push(stop)
  await harness.until('the member reads', () => read.length > 0)
  // The second member never joins again, so it holds up the rebalance for the third.
  const others = new Connections(harness.brokers, SERVICE)
  harness.cleanups.push(() => others.close())
  const { memberId, generationId } = (await others.call(JOIN_GROUP, 3, JOIN)) ?? assert.fail()
  await others.call(SYNC_GROUP, 2, { groupId: 'g', memberId, generationId })
  const joined = others.call(JOIN_GROUP, 3, JOIN)
  await pause(STEP_MS)
  const [broker = assert.fail()] = cluster.brokers
  await broker.kill()
  assert.equal(await joined, undefined, 'the rebalance was unfinished')
  await pause(STEP_MS)
  await broker.restart()
  await stop()
  await harness.until('every record is read', () => {
    const lines = new Set(read)
    return written.every((line) => lines.has(line))
  })
}
