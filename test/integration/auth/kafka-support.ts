// A secured broker with a Kafka listener, and Kafka logins, in virtual time.

import assert from 'node:assert/strict'
import { fromUtf8, utf8 } from '../../../src/base/bytes.ts'
import type { ClientPorts } from '../../../src/client/ports.ts'
import { clientFinal, clientFirst } from '../../../src/model/access/scram.ts'
import type { ServerSettings } from '../../../src/server/types.ts'
import { brokerHost } from '../../../src/sim/settings.ts'
import { JOIN_GROUP } from '../../../src/wire/kafka/messages/join-group.ts'
import { OFFSET_COMMIT } from '../../../src/wire/kafka/messages/offset-commit.ts'
import { SASL_AUTHENTICATE } from '../../../src/wire/kafka/messages/sasl-authenticate.ts'
import { SASL_HANDSHAKE } from '../../../src/wire/kafka/messages/sasl-handshake.ts'
import { hashes, PASSWORD, REQUIRED } from '../../support/access.ts'
import type { Connections } from '../../support/kafka/raw-transaction.ts'
import { RawClient } from '../listeners/kafka/client.ts'
import { type SecuredCluster, secured } from './support.ts'

export const MECHANISM = 'SCRAM-SHA-512'
const ADDRESS = { host: brokerHost(0), port: 9092 }

export function securedKafka(
  run: (cluster: SecuredCluster) => Promise<void>,
  mode: 'required' | 'optional' | 'off' = 'required',
  settings: Partial<ServerSettings> = {},
): Promise<void> {
  const kafka = {
    port: ADDRESS.port,
    advertiseHost: ADDRESS.host,
    advertisePort: 0,
    requestBytesMax: 2 ** 20,
    autoCreateTopics: true,
  }
  return secured(0, async (cluster) => {
    await cluster.start(0, mode === 'off' ? undefined : { ...REQUIRED, mode }, {
      ...settings,
      kafka,
      metadataShards: 1,
      helloTimeoutMs: 10_000,
    })
    await run(cluster)
  })
}

export async function connectKafka(
  cluster: SecuredCluster,
  host: ClientPorts = cluster.ports(),
): Promise<RawClient> {
  return new RawClient(await host.streams.connect(ADDRESS, { timeoutMs: 1000 }))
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

export async function loggedIn(cluster: SecuredCluster, user: string): Promise<RawClient> {
  const client = await connectKafka(cluster)
  assert.equal(await scram(client, user), 0)
  return client
}

/** One connection serves as every coordinator and as the leader. */
export function singleBroker(
  cluster: SecuredCluster,
  client: RawClient,
  topic: string,
): Connections {
  const sleep = (ms: number): Promise<void> => cluster.pause(ms)
  return { coordinator: client, leader: client, groupCoordinator: client, topic, sleep }
}

/** The first error code anywhere in a response, or 0. */
export function errorIn(response: object): number {
  return Number(/[eE]rrorCode":(-?[1-9]\d*)/.exec(JSON.stringify(response))?.[1] ?? 0)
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
