// A broker that stops during a SASL exchange. kafkajs takes a disconnect there for a wrong credential.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { concatBytes, fromUtf8, utf8 } from '../../../src/base/bytes.ts'
import { clientFinal, clientFirst } from '../../../src/model/access/scram.ts'
import { KAFKA_ERROR } from '../../../src/wire/kafka/errors.ts'
import { METADATA } from '../../../src/wire/kafka/messages/metadata.ts'
import { SASL_AUTHENTICATE } from '../../../src/wire/kafka/messages/sasl-authenticate.ts'
import { SASL_HANDSHAKE } from '../../../src/wire/kafka/messages/sasl-handshake.ts'
import { KafkaWriter } from '../../../src/wire/kafka/primitives.ts'
import { hashes, PASSWORD } from '../../support/access.ts'
import type { RawClient } from '../../support/kafka/raw-client.ts'
import { simulate, timed } from '../../support/simulate.ts'
import { connectAnew, MECHANISM, securedKafka } from './kafka-support.ts'
import { logIn, withOidc } from './oidc-support.ts'

const STOP = { drainTimeoutMs: 10_000 }
const SETUP = securedKafka('required', STOP)
const FIRST = clientFirst('admin', 'nonce')

async function sendToken(client: RawClient, version: number, text: string): Promise<string> {
  if (version > 0)
    return fromUtf8((await client.call(SASL_AUTHENTICATE, { authBytes: utf8(text) })).authBytes)
  const frame = concatBytes([...new KafkaWriter().u32(text.length).parts(), utf8(text)])
  return fromUtf8((await client.exchange(frame)) ?? assert.fail('the connection was closed'))
}

for (const version of [0, 1])
  test(`a stopping broker completes a login after SaslHandshake v${version}, and then disconnects`, () =>
    simulate(SETUP, async (cluster) => {
      const client = await connectAnew(cluster)
      await client.call(SASL_HANDSHAKE, { mechanism: MECHANISM }, version)
      const stopped = cluster.stop(0)
      await cluster.sleep(500)
      await assert.rejects(connectAnew(cluster))
      const challenge = await sendToken(client, version, FIRST.header + FIRST.bare)
      await cluster.sleep(100)
      const final = await clientFinal(hashes, MECHANISM, FIRST, PASSWORD, challenge)
      assert.equal(await sendToken(client, version, final.message), final.expected)
      assert.ok((await timed(cluster, () => client.closed)) < 250)
      await stopped
    }))

test('a stopping broker refuses a wrong password', () =>
  simulate(SETUP, async (cluster) => {
    const client = await connectAnew(cluster)
    await client.call(SASL_HANDSHAKE, { mechanism: MECHANISM })
    const challenge = await sendToken(client, 1, FIRST.header + FIRST.bare)
    const stopped = cluster.stop(0)
    await cluster.sleep(500)
    const { message } = await clientFinal(hashes, MECHANISM, FIRST, 'wrong', challenge)
    const { errorCode } = await client.call(SASL_AUTHENTICATE, { authBytes: utf8(message) })
    assert.equal(errorCode, KAFKA_ERROR.SASL_AUTHENTICATION_FAILED)
    assert.ok((await timed(cluster, () => client.closed)) < 250)
    await stopped
  }))

test('a stopping broker completes the renewal of a session', () =>
  withOidc(async (oidc, cluster) => {
    const client = await connectAnew(cluster, oidc.ports())
    await logIn(client, oidc.token())
    await client.call(SASL_HANDSHAKE, { mechanism: 'OAUTHBEARER' })
    const stopped = cluster.stop(0)
    await cluster.sleep(500)
    const authBytes = utf8(`n,,\u0001auth=Bearer ${oidc.token()}\u0001\u0001`)
    assert.equal((await client.call(SASL_AUTHENTICATE, { authBytes })).errorCode, 0)
    assert.ok((await timed(cluster, () => client.closed)) < 250)
    await stopped
  }, STOP))

test('the request that follows a login during a stop is served', () =>
  simulate(SETUP, async (cluster) => {
    const client = await connectAnew(cluster)
    await client.call(SASL_HANDSHAKE, { mechanism: MECHANISM })
    const challenge = await sendToken(client, 1, FIRST.header + FIRST.bare)
    const { message } = await clientFinal(hashes, MECHANISM, FIRST, PASSWORD, challenge)
    const stopped = cluster.stop(0)
    await cluster.sleep(550)
    await sendToken(client, 1, message)
    await cluster.sleep(90)
    assert.equal((await client.call(METADATA, {})).brokers.length, 1)
    await stopped
  }))

test('an abandoned login delays a stop by 2 s', () =>
  simulate(SETUP, async (cluster) => {
    const client = await connectAnew(cluster)
    await client.call(SASL_HANDSHAKE, { mechanism: MECHANISM })
    const stopped = cluster.stop(0)
    const tookMs = await timed(cluster, () => client.closed)
    assert.ok(tookMs > 1900 && tookMs < 2500, `closed after ${tookMs} ms`)
    await stopped
  }))
