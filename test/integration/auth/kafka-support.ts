// A secured broker with a Kafka listener, and Kafka logins, in virtual time.

import assert from 'node:assert/strict'
import { fromUtf8, utf8 } from '../../../src/base/bytes.ts'
import { clientFinal, clientFirst } from '../../../src/model/access/scram.ts'
import { brokerHost } from '../../../src/sim/cluster/step.ts'
import { SASL_AUTHENTICATE } from '../../../src/wire/kafka/messages/sasl-authenticate.ts'
import { SASL_HANDSHAKE } from '../../../src/wire/kafka/messages/sasl-handshake.ts'
import { RawClient } from '../listeners/kafka/client.ts'
import { hashes, PASSWORD, REQUIRED, type SecuredCluster, secured } from './support.ts'

export const MECHANISM = 'SCRAM-SHA-512'
const ADDRESS = { host: brokerHost(0), port: 9092 }

export function securedKafka(
  run: (cluster: SecuredCluster) => Promise<void>,
  mode: 'required' | 'optional' | 'off' = 'required',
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
      kafka,
      metadataShards: 1,
      helloTimeoutMs: 10_000,
    })
    await run(cluster)
  })
}

export async function connectKafka(cluster: SecuredCluster): Promise<RawClient> {
  return new RawClient(await cluster.ports().streams.connect(ADDRESS, { timeoutMs: 1000 }))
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

/** The first error code anywhere in a response, or 0. */
export function errorIn(response: object): number {
  return Number(/"errorCode":(-?[1-9]\d*)/.exec(JSON.stringify(response))?.[1] ?? 0)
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
