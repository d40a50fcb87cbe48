// The login service as a listener uses it.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Scope } from '../../../src/base/scope.ts'
import type { NamedListener } from '../../../src/broker/api/request-context.ts'
import { type LoginTransport, requestContext } from '../../../src/broker/api.ts'
import { AuditLog } from '../../../src/broker/auth/audit.ts'
import { loginApi } from '../../../src/broker/auth/login.ts'
import type { AuthOptions } from '../../../src/broker/auth/options.ts'
import { newCredentials, newToken } from '../../../src/model/access/credentials.ts'
import { NO_QUOTA } from '../../../src/model/access/types.ts'
import type { LogLine } from '../../../src/sim/ports/log.ts'
import { simWorld } from '../../../src/sim/world.ts'
import { hashes, outcomeOf, PASSWORD, REQUIRED } from '../../support/access.ts'
import { MemoryMetadata } from '../../support/broker/memory-metadata.ts'

const FAILED = { code: 'AUTHENTICATION_FAILED' }

async function setUp(mode: AuthOptions['mode'] = 'required') {
  const world = simWorld(1)
  const logs: LogLine[] = []
  const { ports } = world.process('broker', undefined, (line) => logs.push(line))
  const metadata = new MemoryMetadata()
  const timeMs = ports.clock.wall()
  const credentials = await newCredentials(hashes, ports.random, PASSWORD)
  const { secret, token } = await newToken(hashes, ports.random, '', timeMs + 1000)
  await metadata.propose({ kind: 'BootstrapAdmin', credentials, decoySeed: 'seed', reset: false })
  await metadata.propose({
    kind: 'AlterAccess',
    change: { kind: 'createToken', user: 'admin', token },
    timeMs,
  })
  const api = loginApi(
    {
      scope: new Scope(ports.clock),
      auth: { ...REQUIRED, mode },
      metadata,
      ports,
      defaultQuota: () => NO_QUOTA,
    },
    new AuditLog(ports.log, new Scope(ports.clock)),
  )
  const open = (
    transport: Partial<LoginTransport> = {},
    host = 'client',
    listener?: NamedListener,
  ) =>
    api.open(requestContext({ host, port: 1 }, listener), {
      listener: 'test',
      encrypted: true,
      disconnect() {},
      ...transport,
    })
  return { open, logs, secret, pause: (ms: number) => world.clock.advance(ms, async () => {}) }
}

test('SASL PLAIN requires TLS and refuses to authorize as another user', async () => {
  const { open } = await setUp()
  const message = Buffer.from(`\0admin\0${PASSWORD}`)
  await assert.rejects(open({ encrypted: false }).sasl('PLAIN', message), /need TLS/)
  await assert.rejects(open({ encrypted: false }).password('admin', PASSWORD), /only over TLS/)
  const login = open()
  for (const text of ['', '\0admin\0', '\0admin\0wrong', `other\0admin\0${PASSWORD}`]) {
    await assert.rejects(login.sasl('PLAIN', Buffer.from(text)), FAILED)
  }
  assert.equal(login.isRequired, true)
  await login.sasl('PLAIN', message)
  assert.equal(login.isRequired, false)
})

test('a bearer token needs TLS or loopback, and expires', async () => {
  const { open, secret, pause } = await setUp()
  await open().sasl('OAUTHBEARER', Buffer.from(`n,,\u0001auth=Bearer ${secret}\u0001\u0001`))
  await open({ encrypted: false }, '127.0.0.1').token(secret)
  await assert.rejects(open({ encrypted: false }).token(secret), /only over TLS/)
  await assert.rejects(open().token(secret.slice(0, -64) + '0'.repeat(64)), FAILED)
  await pause(1000)
  await assert.rejects(open().token(secret), /expired/)
})

test('a certificate name or configured user logs in only if that user exists', async () => {
  const { open } = await setUp()
  assert.equal(open({ certificateName: 'admin' }).isRequired, false)
  const login = open({ certificateName: 'unknown' })
  assert.equal(login.isRequired, true)
  assert.match(login.reject().message, /certificate names user 'unknown'/)
  assert.throws(() => login.assume('unknown'), FAILED)
  login.assume('admin')
  assert.equal(login.isRequired, false)
})

test('an unknown user gets a stable SCRAM challenge that looks like that of a real user', async () => {
  const { open } = await setUp()
  const parameters = async (user: string): Promise<string> => {
    const { response } = await open().sasl('SCRAM-SHA-256', Buffer.from(`n,,n=${user},r=1`))
    return Buffer.from(response)
      .toString()
      .replace(/^r=\w+/, '')
  }
  assert.equal(await parameters('a'), await parameters('a'))
  assert.notEqual(await parameters('a'), await parameters('b'))
  assert.equal((await parameters('a')).length, (await parameters('admin')).length)
})

test('failed logins are throttled per address, also when they are concurrent', async () => {
  const { open, pause } = await setUp()
  const outcomes = await Promise.all(
    Array.from({ length: 30 }, () => outcomeOf(open().password('admin', 'wrong'))),
  )
  assert.equal(outcomes.filter((code) => code === 'LOGIN_THROTTLED').length, 20)
  await assert.rejects(open().password('admin', PASSWORD), { code: 'LOGIN_THROTTLED' })
  await open({}, 'elsewhere').password('admin', PASSWORD)
  await pause(5000)
  await open().password('admin', PASSWORD)
})

test('a listener can require a login although auth is optional', async () => {
  const { open, logs } = await setUp('optional')
  assert.equal(open({}, 'client', { name: 'inside' }).isRequired, false)
  const login = open({}, 'client', { name: 'outside', requiresLogin: true })
  assert.equal(login.isRequired, true)
  assert.equal(login.reject().message, "the listener 'outside' requires a login")
  await login.password('admin', PASSWORD)
  assert.equal(login.isRequired, false)
  assert.deepEqual(
    logs.map(({ fields }) => [fields?.['audit'], fields?.['listenerName']]),
    [
      ['login_failed', 'outside'],
      ['login', 'outside'],
    ],
  )
})

test('a listener offers and accepts only its login methods', async () => {
  const { open, secret } = await setUp()
  const refusal = /the listener 'outside' accepts only these login methods: SCRAM-SHA-512, PLAIN/
  const listener: NamedListener = { name: 'outside', loginMethods: ['SCRAM-SHA-512', 'PLAIN'] }
  assert.deepEqual(open({ encrypted: false }, 'client', listener).mechanisms, ['SCRAM-SHA-512'])
  const login = open({ certificateName: 'admin' }, 'client', listener)
  assert.deepEqual(login.mechanisms, ['SCRAM-SHA-512', 'PLAIN'])
  assert.equal(login.isRequired, true)
  assert.match(login.reject().message, refusal)
  await assert.rejects(login.sasl('SCRAM-SHA-256', Buffer.from('n,,n=admin,r=1')), refusal)
  await assert.rejects(login.token(secret), refusal)
  await login.password('admin', PASSWORD)

  const mutual = open({ certificateName: 'admin' }, 'client', {
    name: 'mutual',
    loginMethods: ['certificate'],
  })
  assert.deepEqual([mutual.mechanisms, mutual.isRequired], [[], false])
  await assert.rejects(mutual.password('admin', PASSWORD), FAILED)
})

test('a connection that closes during its login is audited as failed only if its credential was wrong', async () => {
  const { open, logs } = await setUp()
  for (const password of [PASSWORD, 'wrong']) {
    const login = open()
    const outcome = outcomeOf(login.password('admin', password))
    login.close()
    assert.notEqual(await outcome, 'ok')
    assert.equal(login.isRequired, true)
  }
  assert.deepEqual(
    logs.map(({ fields }) => [fields['audit'], fields['user']]),
    [
      ['login', 'admin'],
      ['login_failed', 'admin'],
    ],
  )
})
