// OIDC users, the issuer's keys, and JWTs over HTTP.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Scope } from '../../../src/base/scope.ts'
import { requestContext } from '../../../src/broker/api.ts'
import { AuditLog } from '../../../src/broker/auth/audit.ts'
import { loginApi } from '../../../src/broker/auth/login.ts'
import { NO_QUOTA } from '../../../src/model/access/types.ts'
import { simWorld } from '../../../src/sim/world.ts'
import { outcomeOf, PASSWORD, REQUIRED } from '../../support/access.ts'
import { MemoryMetadata } from '../../support/broker/memory-metadata.ts'
import { timed } from '../../support/simulate.ts'
import { HttpClient, httpWithToken } from '../listeners/http/client.ts'
import { APP, LIFETIME_MS, REFRESH_MS, TOLERANCE_MS, withOidc } from './oidc-support.ts'

const FAILING = 'eastguard_oidc_refresh_failing'

test('a claim names an OIDC user with its own grants, and never a local user', () =>
  withOidc(async (oidc, cluster) => {
    const app = oidc.client(oidc.token())
    assert.deepEqual(await app.access().whoami(), { auth: 'required', user: APP, method: 'oidc' })
    assert.equal(await outcomeOf(app.admin().deleteTopic('t')), 'NOT_AUTHORIZED')
    assert.equal(oidc.audited('denied')[0]?.['method'], 'oidc')
    await assert.rejects(oidc.whoami(oidc.token({ sub: 'admin' })), {
      code: 'AUTHENTICATION_FAILED',
      message: "the token is valid, but its user 'oidc:admin' does not exist",
    })
    for (const sub of ['system:serviceaccount:shop:billing', 'auth0|a=', 'x'.repeat(255)]) {
      await cluster.access.createUser(`oidc:${sub}`)
      assert.equal(await oidc.whoami(oidc.token({ sub })), `oidc:${sub}`)
    }
    for (const sub of ['', 7, ['app'], 'app ', 'a\nb', 'a\u202eb', 'x'.repeat(256)])
      await assert.rejects(oidc.whoami(oidc.token({ sub })), /claim 'sub' must be a text/)
    await assert.rejects(oidc.whoami(oidc.token({ sub: undefined })), /lacks the claim 'sub'/)
    await assert.rejects(oidc.whoami(oidc.token({ cnf: { jkt: 'key' } })), /bound to a key/)
  }))

test('another claim can name the user, but not an unverified email address', () =>
  withOidc(async (oidc, cluster) => {
    await cluster.access.createUser('oidc:a@example.com')
    await oidc.start({ userClaim: 'email' })
    const token = (verified?: boolean): string =>
      oidc.token({ email: 'a@example.com', email_verified: verified })
    await assert.rejects(oidc.whoami(token()), /not verified/)
    assert.equal(await oidc.whoami(token(true)), 'oidc:a@example.com')
    await assert.rejects(oidc.whoami(token(false)), /not verified/)
  }))

test('an OIDC user gets no password or token, not even from an administrator', () =>
  withOidc(async (oidc, cluster) => {
    await cluster.access.grant(APP, [{ operation: 'admin', resource: 'cluster' }])
    const admin = httpWithToken(cluster, oidc.token())
    for (const [path, body] of [
      ['/oidc%3Aapp/tokens', {}],
      ['/oidc%3Aapp/password', { password: PASSWORD }],
      ['', { name: 'oidc:new', password: PASSWORD }],
    ] as const) {
      const reply = await admin.send(`POST /v1/users${path}`, body)
      assert.match(reply.body.error?.message ?? '', /logs in only with a JWT/)
    }
  }))

test('a certificate or the configuration cannot name an OIDC user', async () => {
  const { ports } = simWorld(1).process('broker')
  const metadata = new MemoryMetadata()
  const change = { kind: 'createUser', user: APP, credentials: [] } as const
  assert.ok((await metadata.propose({ kind: 'AlterAccess', change, timeMs: 0 })).ok)
  const api = loginApi(
    {
      scope: new Scope(ports.clock),
      auth: REQUIRED,
      metadata,
      ports,
      defaultQuota: () => NO_QUOTA,
    },
    new AuditLog(ports.log, new Scope(ports.clock)),
  )
  const transport = { listener: 'test', encrypted: true, certificateName: APP, disconnect() {} }
  const login = api.open(requestContext(), transport)
  assert.equal(login.isRequired, true)
  assert.match(login.reject().message, /needs a JWT/)
  assert.throws(() => login.assume(APP), /needs a JWT/)
  await assert.rejects(login.token('eyJ0.eyJ0.a'), /oidc_issuer is not set/)
})

test('deleting an OIDC user revokes its tokens, and its connection quota applies', () =>
  withOidc(async (oidc, cluster) => {
    await cluster.access.setQuota(APP, { connections: 1 })
    const app = oidc.client(oidc.token())
    await app.access().whoami()
    assert.equal(await outcomeOf(oidc.whoami(oidc.token())), 'CONNECTION_QUOTA')
    await cluster.access.deleteUser(APP)
    await cluster.sleep(1100)
    assert.equal(oidc.audited('session_ended').length, 1)
    await assert.rejects(app.access().whoami(), /does not exist/)
  }))

test('a new key works at once, and a removed key stops working and ends its sessions', () =>
  withOidc(async (oidc, cluster) => {
    const old = oidc.token({ exp: cluster.world.clock.wall() + 200_000 })
    await oidc.client(old).access().whoami()
    oidc.keys = ['second', 'first']
    assert.equal(await oidc.whoami(oidc.token()), APP)
    assert.equal(await oidc.whoami(old), APP)
    oidc.keys = ['second']
    await cluster.sleep(REFRESH_MS + 1100)
    assert.equal(oidc.audited('session_ended').length, 1)
    await assert.rejects(oidc.whoami(old), {
      code: 'AUTHENTICATION_FAILED',
      message: 'unknown key',
    })
    assert.equal(await oidc.whoami(oidc.token()), APP)
  }))

test('an empty key set is a failed refresh, which keeps the keys and their saved copy', () =>
  withOidc(async (oidc, cluster) => {
    oidc.keys = []
    await cluster.sleep(REFRESH_MS + 100)
    assert.equal(await oidc.metric(FAILING), 1)
    assert.equal(await oidc.whoami(oidc.token({}, 'first')), APP)
    await oidc.start()
    assert.equal(await oidc.whoami(oidc.token({}, 'first')), APP)
  }))

test('unknown keys cause few refreshes, and a token that came too soon may retry', () =>
  withOidc(async (oidc, cluster) => {
    const before = oidc.fetches
    const outcomes: string[] = []
    for (let i = 0; i < 20; i++)
      outcomes.push(
        (await httpWithToken(cluster, oidc.token({}, `key${i}`)).send('GET /v1/whoami')).outcome,
      )
    assert.equal(oidc.fetches - before, 5)
    assert.deepEqual(outcomes, [
      ...Array<string>(5).fill('AUTHENTICATION_FAILED'),
      ...Array<string>(15).fill('NOT_READY'),
    ])
    oidc.keys = ['second']
    assert.equal(await oidc.whoami(() => oidc.token({ exp: Number.MAX_VALUE }), 15_000), APP)
  }))

test('known keys work while the issuer is down, also after a restart', () =>
  withOidc(async (oidc, cluster) => {
    assert.equal(await oidc.metric(FAILING), 0)
    oidc.issuerState = 'down'
    await cluster.sleep(REFRESH_MS + 5000)
    assert.equal(await oidc.metric(FAILING), 1)
    assert.equal(cluster.logs.filter(({ message }) => /cannot refresh/.test(message)).length, 1)
    assert.equal(await oidc.whoami(oidc.token()), APP)
    oidc.issuerState = 'hung'
    await oidc.start()
    assert.equal(await oidc.whoami(oidc.token(), 500), APP)
    const reply = await httpWithToken(cluster, oidc.token({}, 'second')).send('GET /v1/whoami')
    assert.deepEqual([reply.status, reply.body.error?.retriable], [503, true])
    oidc.issuerState = 'up'
    await cluster.sleep(15_000)
    assert.equal(await oidc.metric(FAILING), 0)
  }))

test("a broker ignores another issuer's saved keys, and clients wait until it has its own", () =>
  withOidc(async (oidc, cluster) => {
    oidc.issuerState = 'down'
    await oidc.start({ issuer: 'https://other.test' })
    await assert.rejects(oidc.whoami(oidc.token(), 1000), { code: 'NOT_READY', retriable: true })
    const waiting = oidc.whoami(() => oidc.token(), 40_000)
    await cluster.sleep(LIFETIME_MS + TOLERANCE_MS)
    oidc.issuerState = 'up'
    assert.equal(await waiting, APP)
  }))

test("a bad token is throttled without locking out its host's other tokens", () =>
  withOidc(async (oidc, cluster) => {
    const expired = httpWithToken(cluster, oidc.token({ exp: 0 }))
    const statuses = new Set<number>()
    for (let i = 0; i < 120; i++) statuses.add((await expired.send('GET /v1/whoami')).status)
    assert.deepEqual([...statuses], [401, 429])
    await httpWithToken(cluster, oidc.token()).ok('GET /v1/whoami')
  }))

test('HTTP takes a JWT only over TLS or loopback, ends a tail with it, and never logs it', () =>
  withOidc(async (oidc, cluster) => {
    const token = oidc.token()
    const headers = { authorization: `Bearer ${token}` }
    const plain = await new HttpClient(cluster, { headers }).send('GET /v1/whoami')
    assert.match(plain.body.error?.message ?? '', /only over TLS or from loopback/)
    const { body } = await httpWithToken(cluster, token).open('GET /v1/topics/t/tail')
    const tookMs = await timed(cluster, async () => {
      for await (const _ of body as AsyncIterable<unknown>) continue
    })
    assert.equal(Math.floor((tookMs + 500 - LIFETIME_MS - TOLERANCE_MS) / 2000), 0)
    assert.equal((await httpWithToken(cluster, token).send('GET /v1/whoami')).status, 401)
    assert.doesNotMatch(JSON.stringify(cluster.logs), /eyJ/)
  }))

test("a service's ever new bad tokens lock out neither its host nor its valid tokens", () =>
  withOidc(async (oidc, cluster) => {
    for (const claims of [{ exp: 0 }, { sub: 'unknown' }]) {
      const statuses = new Set<number>()
      for (let jti = 0; jti < 120; jti++)
        statuses.add(
          (await httpWithToken(cluster, oidc.token({ ...claims, jti })).send('GET /v1/whoami'))
            .status,
        )
      assert.deepEqual([...statuses], [401, 429])
      await httpWithToken(cluster, oidc.token()).ok('GET /v1/whoami')
    }
  }))

test('tokens that cannot be verified meet a retriable limit for their host', () =>
  withOidc(async (oidc, cluster) => {
    const messages: string[] = []
    for (let i = 0; i < 130; i++) {
      const { body } = await httpWithToken(cluster, oidc.token({}, `key${i}`)).send(
        'GET /v1/whoami',
      )
      if (i >= 5) assert.equal(body.error?.retriable, true)
      messages.push(body.error?.message ?? '')
    }
    assert.match(messages[100] ?? '', /no known key verifies/)
    assert.ok(messages.filter((each) => each.startsWith('too many tokens from')).length > 15)
    assert.equal(await oidc.whoami(oidc.token()), APP)
    await cluster.sleep(600)
    await httpWithToken(cluster, oidc.token()).ok('GET /v1/whoami')
  }))
