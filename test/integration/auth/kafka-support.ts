// A secured broker with a Kafka listener, and Kafka logins, in virtual time.

import assert from 'node:assert/strict'
import { fromUtf8, utf8 } from '../../../src/base/bytes.ts'
import type { ClientPorts } from '../../../src/client/ports.ts'
import { clientFinal, clientFirst } from '../../../src/model/access/scram.ts'
import type { Cluster, Settings } from '../../../src/sim/cluster.ts'
import { JOIN_GROUP } from '../../../src/wire/kafka/messages/join-group.ts'
import { OFFSET_COMMIT } from '../../../src/wire/kafka/messages/offset-commit.ts'
import { SASL_AUTHENTICATE } from '../../../src/wire/kafka/messages/sasl-authenticate.ts'
import { SASL_HANDSHAKE } from '../../../src/wire/kafka/messages/sasl-handshake.ts'
import { hashes, PASSWORD, REQUIRED } from '../../support/access.ts'
import { connectKafka, RawClient } from '../../support/kafka/raw-client.ts'
import { allVia, type Connections } from '../../support/kafka/raw-transaction.ts'
import { kafkaListener, unsecured } from '../../support/setups.ts'
import type { TestSetup } from '../../support/simulate.ts'
import { connectTo, errorIn } from '../listeners/kafka/support.ts'

export const MECHANISM = 'SCRAM-SHA-512'
export function securedKafka(
  mode: 'required' | 'optional' | 'off' = 'required',
  settings: Settings = {},
): TestSetup {
  const kafka = kafkaListener(0, { requestBytesMax: 2 ** 20, autoCreateTopics: true })
  return {
    ...unsecured(1, { ...settings, kafka, metadataShards: 1, helloTimeoutMs: 10_000 }),
    auth: mode === 'off' ? undefined : { ...REQUIRED, mode },
  }
}

/** Logins are throttled by host, so each connection has a new one by default. */
export function connectAnew(
  cluster: Cluster,
  host: ClientPorts = cluster.clientPorts(),
): Promise<RawClient> {
  return connectKafka(cluster, undefined, host)
}

/** Resolves with the Kafka error code. */
export async function scram(
  client: RawClient,
  user: string,
  password: string = PASSWORD,
): Promise<number> {
  const send = (text: string) => client.call(SASL_AUTHENTICATE, { authBytes: utf8(text) })
  await client.call(SASL_HANDSHAKE, { mechanism: MECHANISM })
  const first = clientFirst(user, 'nonce')
  const challenge = fromUtf8((await send(first.header + first.bare)).authBytes)
  const { message } = await clientFinal(hashes, MECHANISM, first, password, challenge)
  return (await send(message)).errorCode
}

export async function loggedIn(cluster: Cluster, user: string): Promise<RawClient> {
  const client = await connectAnew(cluster)
  assert.equal(await scram(client, user), 0)
  return client
}

/** From the default client host, so that only the user tells such connections apart. */
export async function connectAs(cluster: Cluster, user: string, host: string): Promise<RawClient> {
  const client = await connectTo(cluster, host)
  assert.equal(await scram(client, user), 0)
  return client
}

/** One connection serves as every coordinator and as the leader. */
export function singleBroker(cluster: Cluster, client: RawClient, topic: string): Connections {
  return allVia(client, topic, cluster.sleep)
}

/** Commits from outside the group, as an admin tool does. Resolves with the Kafka error code. */
export async function resetOffset(
  client: RawClient,
  groupId: string,
  topic: string,
  committedOffset: number,
): Promise<number> {
  const topics = [{ name: topic, partitions: [{ partitionIndex: 0, committedOffset }] }]
  return errorIn(
    await client.call(OFFSET_COMMIT, { groupId, generationIdOrMemberEpoch: -1, topics }),
  )
}

/** Joins without waiting for a member id first. Resolves with the Kafka error code. */
export async function joinGroup(
  client: RawClient,
  groupId: string,
  metadata: Uint8Array = new Uint8Array(),
): Promise<number> {
  const protocols = [{ name: 'p', metadata }]
  const timeouts = { sessionTimeoutMs: 200_000, rebalanceTimeoutMs: 10_000 }
  return errorIn(
    await client.call(JOIN_GROUP, { groupId, protocolType: 'test', protocols, ...timeouts }, 3),
  )
}

/** Read on the topic `t` for the user admin. */
export const ACL = {
  resourceType: 2,
  resourceName: 't',
  principal: 'User:admin',
  host: '*',
  operation: 3,
  permissionType: 3,
} as const
export const ANY_ACL = {
  resourceTypeFilter: 1,
  patternTypeFilter: 1,
  operation: 1,
  permissionType: 1,
} as const
