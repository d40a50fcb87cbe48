// The SDK's token callback, and the renewal of native sessions.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { inspect } from 'node:util'
import { EMPTY, fromUtf8 } from '../../../src/base/bytes.ts'
import { JWT_BYTES_MAX } from '../../../src/model/access/oidc.ts'
import { outcomeOf, topicGrant } from '../../support/access.ts'
import { APP, LIFETIME_MS, REFRESH_MS, TOLERANCE_MS, withOidc } from './oidc-support.ts'

const SESSION_MS = LIFETIME_MS + TOLERANCE_MS

test('a transaction and a group member continue through renewals, on the same connections', () =>
  withOidc(async (oidc, cluster) => {
    let calls = 0
    const client = oidc.client(async () => {
      calls++
      await cluster.sleep(300)
      return oidc.token()
    })
    const sent = Array.from({ length: 60 }, (_, i) => String(i))
    const received: string[] = []
    const consuming = (async () => {
      const consumer = client.consumer({ group: 'g', topics: ['t'], from: 'earliest' })
      for await (const { value } of consumer)
        if (received.push(fromUtf8(value ?? EMPTY)) === sent.length) return
    })()
    await client.producer({ transactionalId: 'x' }).transaction(async (transaction) => {
      for (const value of sent) {
        await transaction.send({ topic: 't', value })
        await cluster.sleep(500)
      }
    })
    await consuming
    assert.deepEqual(received, sent)
    await client.close()
    await cluster.sleep(1100)
    const logins = oidc.audited('login')
    // One connection for records and one for the group, each renewed three times.
    assert.deepEqual([logins.length, logins.filter(({ renewal }) => renewal).length], [8, 6])
    assert.equal(calls, 4)
    assert.deepEqual(oidc.audited('session_ended'), [])
  }))

test('a transaction outlasts a session that expires inside it', () =>
  withOidc(async (oidc, cluster) => {
    let isFailing = false
    const client = oidc.client(() => (isFailing ? assert.fail('no token') : oidc.token()))
    await client.producer({ transactionalId: 'x' }).transaction(async (transaction) => {
      await transaction.send({ topic: 't', value: 'before' })
      isFailing = true
      await cluster.sleep(SESSION_MS + 1100)
      assert.equal(oidc.audited('session_ended').length, 1)
      cluster.world.clock.after(2000, () => {
        isFailing = false
      })
      await transaction.send({ topic: 't', value: 'after' })
    })
    const values: string[] = []
    for await (const { value } of client.consumer({ topic: 't', from: 'earliest' }))
      if (values.push(fromUtf8(value ?? EMPTY)) === 2) break
    assert.deepEqual(values, ['before', 'after'])
  }))

test('a client logs in to the new leader after a split and a fail-over, while the issuer is down [long]', () =>
  withOidc(async (oidc, cluster) => {
    for (const index of [1, 2, 3]) await oidc.start({}, {}, index)
    await cluster.sleep(20_000)
    await cluster.admin.createTopic('r', { policy: { partitions: 2, replicationFactor: 3 } })
    await cluster.access.grant(APP, [topicGrant('produce', 'r')])
    const producer = oidc.client(() => oidc.token()).producer()
    const record = { topic: 'r', partition: 0, value: 'v' }
    await producer.send(record)
    oidc.issuerState = 'down'
    const [child] = await cluster.admin.splitRange('r', 0)
    const { ranges } = await cluster.admin.describeTopic('r')
    const leader = ranges.find(({ range }) => range === child?.range)?.segments[0]?.replicas[0]
    cluster.kill(cluster.indexOf(leader))
    await cluster.sleep(SESSION_MS)
    assert.equal((await producer.send(record)).offset, 1)
  }))

test('a session ends with its token, and the client continues once the callback works again', () =>
  withOidc(async (oidc, cluster) => {
    let isFailing = false
    let calls = 0
    const client = oidc.client(() => {
      calls++
      if (isFailing) throw new Error(`refused ${oidc.token()}`)
      return oidc.token()
    })
    const first = client.consumer({ topic: 't', from: 'earliest' })[Symbol.asyncIterator]().next()
    await client.access().whoami()
    isFailing = true
    await cluster.sleep(SESSION_MS + 1100)
    assert.equal(oidc.audited('session_ended').length, 1)
    await assert.rejects(client.access({ timeoutMs: 3000 }).whoami(), {
      message: /the token callback failed: refused eyJ\.\.\.$/,
      retriable: true,
    })
    assert.ok(calls <= 10, `${calls} calls`)
    const sending = client.producer().send({ topic: 't', value: 'after' })
    await cluster.sleep(2000)
    isFailing = false
    await sending
    assert.equal((await first).value?.offset, 0)
    assert.ok(cluster.logs.some(({ message }) => message.startsWith('cannot renew the session')))
    assert.doesNotMatch(JSON.stringify(cluster.logs), /eyJ0/)
  }))

test('a failed renewal keeps the session, and cannot change its user', () =>
  withOidc(async (oidc, cluster) => {
    await cluster.access.createUser('oidc:other')
    const subjects = ['app', 'other']
    const client = oidc.client(() => oidc.token({ sub: subjects.shift() ?? 'app' }))
    await client.access().whoami()
    await cluster.sleep(9000)
    assert.ok(cluster.logs.some(({ message }) => message.includes('cannot change the user')))
    assert.equal((await client.access().whoami()).user, APP)
    await cluster.sleep(SESSION_MS - 5000)
    assert.deepEqual(
      oidc.audited('login').map(({ renewal }) => renewal),
      [undefined, true],
    )
    assert.deepEqual(oidc.audited('session_ended'), [])
  }))

test('a fixed JWT fails for good once it has expired', () =>
  withOidc(async (oidc, cluster) => {
    const client = oidc.client(oidc.token())
    await client.access().whoami()
    await cluster.sleep(SESSION_MS)
    await assert.rejects(client.access().whoami(), { message: 'expired', retriable: false })
  }))

test('a callback that hangs is called again, and a slow one is not wasted', () =>
  withOidc(async (oidc, cluster) => {
    const never = new Promise<string>(() => {})
    await assert.rejects(
      oidc.whoami(() => never, 8000),
      /the token callback did not return/,
    )
    let calls = 0
    assert.equal(await oidc.whoami(() => (calls++ === 0 ? never : oidc.token()), 8000), APP)
    const slow = (): Promise<string> => cluster.sleep(7000).then(() => oidc.token())
    assert.equal(await oidc.whoami(slow, 20_000), APP)
    await assert.rejects(
      oidc.whoami(() => undefined as never),
      { code: 'INVALID_ARGUMENT' },
    )
  }))

test("the callback may return the cluster's own tokens", () =>
  withOidc(async (oidc, cluster) => {
    await cluster.access.createUser('local')
    let current = await cluster.access.createToken('local')
    const client = oidc.client(() => current.token)
    await client.access().whoami()
    const { id } = current
    current = await cluster.access.createToken('local')
    await cluster.access.revokeToken('local', id)
    await cluster.sleep(1100)
    assert.equal((await client.access().whoami()).user, 'local')
  }))

test('the SDK does not send a JWT over an unencrypted connection', () =>
  withOidc(async (oidc, cluster) => {
    const client = oidc.client(oidc.token(), cluster.clientPorts())
    await assert.rejects(client.access().whoami(), /a JWT is sent only over TLS or to loopback/)
    assert.ok(!cluster.logs.some(({ fields }) => fields?.['audit'] === 'login_failed'))
  }))

test('a long JWT logs in, but only where OIDC is configured', () =>
  withOidc(async (oidc, cluster) => {
    const long = oidc.token({ groups: 'g'.repeat(0.74 * JWT_BYTES_MAX) })
    assert.equal(await oidc.whoami(long), APP)
    await assert.rejects(oidc.whoami(long + 'a'.repeat(1000)), /exceeds 32768 bytes/)
    await cluster.start(0, { settings: { metadataShards: 1 } })
    await assert.rejects(oidc.whoami(long), /accepts no JWT/)
    await assert.rejects(oidc.whoami(oidc.token()), /oidc_issuer is not set/)
  }))

test("the error of a callback does not keep the callback's own", () =>
  withOidc(async (oidc) => {
    const failing = () => Promise.reject(new Error(`refused ${oidc.token()}`))
    const shown = inspect(await oidc.whoami(failing, 500).catch((error: unknown) => error), {
      depth: 9,
    })
    assert.match(shown, /the token callback failed/)
    assert.doesNotMatch(shown, /eyJ0/)
  }))

test('all clients with a callback recover promptly after their key is withdrawn', () =>
  withOidc(async (oidc, cluster) => {
    const token = (): string => oidc.token({ exp: cluster.world.clock.wall() + 3_600_000 })
    const clients = Array.from({ length: 30 }, () => oidc.client(token))
    // One after another, because simultaneous logins share a refresh.
    const callAll = async (): Promise<void> => {
      for (const client of clients) await client.access({ timeoutMs: 3000 }).whoami()
    }
    await callAll()
    oidc.keys = ['second']
    await cluster.sleep(REFRESH_MS + 1100)
    assert.equal(oidc.audited('session_ended').length, clients.length)
    await callAll()
  }))

test('a token that a broker could not verify is used again while the callback fails', () =>
  withOidc(async (oidc, cluster) => {
    oidc.issuerState = 'down'
    const tokens = [oidc.token({ exp: Number.MAX_VALUE }, 'second')]
    const waiting = oidc.whoami(() => tokens.pop() ?? Promise.reject(new Error('down')), 40_000)
    await cluster.sleep(1500)
    oidc.keys = ['second']
    oidc.issuerState = 'up'
    assert.equal(await waiting, APP)
  }))

test('a throttled client keeps its token', () =>
  withOidc(async (oidc, cluster) => {
    const host = oidc.ports()
    await oidc.throttle(host)
    let calls = 0
    const client = oidc.client(() => oidc.token({ jti: calls++ }), host)
    assert.equal(await outcomeOf(client.access().whoami()), 'LOGIN_THROTTLED')
    await cluster.sleep(2000)
    await client.access().whoami()
    assert.equal(calls, 1)
  }))

test('requests continue while a renewal waits for the issuer', () =>
  withOidc(async (oidc, cluster) => {
    let calls = 0
    const client = oidc.client(() => oidc.token({}, calls++ === 0 ? 'first' : 'second'))
    await client.access().whoami()
    oidc.issuerState = 'hung'
    await cluster.sleep(0.9 * LIFETIME_MS)
    assert.equal(calls, 2)
    assert.equal((await client.access({ timeoutMs: 500 }).whoami()).user, APP)
  }))
