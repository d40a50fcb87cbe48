// Users, revocation, quotas and the audit log, through the SDK.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { inspect } from 'node:util'
import type { Client } from '../../../src/client/api.ts'
import { EastGuardClient } from '../../../src/client/client.ts'
import { apply, emptyState } from '../../../src/core/metadata/machine.ts'
import { decodeSnapshot, encodeSnapshot } from '../../../src/core/metadata/snapshot.ts'
import { whoami } from '../../../src/wire/native/access.ts'
import { fetch } from '../../../src/wire/native/fetch.ts'
import { requestFrame } from '../../../src/wire/native/header.ts'
import { hello } from '../../../src/wire/native/hello.ts'
import {
  addUser,
  clientOf,
  connectionOf,
  groupGrant,
  login,
  outcomeOf,
  PASSWORD,
  REQUIRED,
  topicGrant,
} from '../../support/access.ts'
import { secured } from '../../support/setups.ts'
import { simulate, timed } from '../../support/simulate.ts'

const DENIED = { code: 'NOT_AUTHORIZED' }
const FAILED = { code: 'AUTHENTICATION_FAILED' }
const SMALL = { policy: { partitions: 2 } }

async function read(client: Client, count: number): Promise<string[]> {
  const values: string[] = []
  for await (const { value } of client.consumer({ topic: 't', from: 'earliest' })) {
    if (values.push(Buffer.from(value ?? []).toString()) === count) break
  }
  return values
}

test('a running cluster is secured by rolling restarts and keeps its data [long]', () =>
  simulate(secured(0), async (c) => {
    await c.startAll(3, { auth: undefined })
    const anonymous = c.connect()
    await anonymous.admin().createTopic('t', { policy: { partitions: 1 } })
    await anonymous.producer().send({ topic: 't', value: 'off' })
    await assert.rejects(anonymous.access().createUser('early'), { code: 'AUTH_DISABLED' })
    await assert.rejects(c.access.whoami(), { code: 'AUTH_DISABLED' })
    for (const index of [0, 1, 2]) await c.start(index, { auth: { ...REQUIRED, mode: 'optional' } })
    await anonymous.producer().send({ topic: 't', value: 'optional' })
    await assert.rejects(anonymous.access().createUser('early'), {
      code: 'AUTHENTICATION_REQUIRED',
    })
    const app = await addUser(c, 'app', topicGrant('consume', 't'))
    await assert.rejects(app.admin().deleteTopic('t'), DENIED)
    for (const index of [0, 1, 2])
      await c.start(index, { auth: { ...REQUIRED, adminPassword: undefined } })
    await assert.rejects(anonymous.producer().send({ topic: 't', value: 'x' }), {
      code: 'AUTHENTICATION_REQUIRED',
    })
    assert.deepEqual(await read(app, 2), ['off', 'optional'])
  }))

test('revoking access ends idle streams and connections on every broker [long]', () =>
  simulate(secured(3), async (c) => {
    await c.admin.createTopic('t', SMALL)
    const grant = topicGrant('consume', 't')
    const reading = outcomeOf(read(await addUser(c, 'app', grant), 1))
    await c.sleep(2000)
    await c.access.revoke('app', [grant])
    assert.ok((await timed(c, () => reading)) < 2000)
    assert.equal(await reading, 'NOT_AUTHORIZED')

    const { token, id } = await c.access.createToken('app')
    const brief = await c.access.createToken('app', { ttlMs: 4000 })
    const endings = [
      [{ token: brief.token }, () => c.sleep(4000)],
      [{ token }, () => c.access.revokeToken('app', id)],
      [login('app'), () => c.access.setPassword('app', 'another password')],
      [{ user: 'app', password: 'another password' }, () => c.access.deleteUser('app')],
    ] as const
    for (const [credentials, end] of endings) {
      const connections = [0, 1, 2].map((broker) => connectionOf(c, credentials, broker))
      for (const each of connections)
        assert.equal((await each.request(whoami, {}, 5000)).user, 'app')
      await end()
      await c.sleep(2000)
      assert.deepEqual(
        connections.map(({ ready }) => ready),
        [false, false, false],
      )
      for (const each of connections) await assert.rejects(each.request(whoami, {}, 5000), FAILED)
    }
  }))

test('a prefix grant cannot write to a critical topic or lower its tier; an exact grant can', () =>
  simulate(secured(1), async (c) => {
    await c.admin.createTopic('pay-1', SMALL)
    const grants = [topicGrant('produce', 'pay-*'), topicGrant('reshape', 'pay-*')]
    const app = await addUser(c, 'app', ...grants)
    const producer = app.producer()
    const send = (): Promise<unknown> => producer.send({ topic: 'pay-1', partition: 0, value: 'v' })
    await send()
    await app.admin().alterTopic('pay-1', { tier: 'critical' })
    await assert.rejects(send(), DENIED)
    for (const client of [app, c.client]) {
      await assert.rejects(
        client.admin().alterTopic('pay-1', { tier: 'low' }),
        /critical topic must be named/,
      )
    }
    await c.access.grant('app', [topicGrant('reshape', 'pay-1')])
    await app.admin().alterTopic('pay-1', { tier: 'low' })
    await send()
    await assert.rejects(app.admin().describeTopic('missing'), DENIED)
    assert.equal(
      (await c.access.check(topicGrant('consume', '__eastguard_offsets'))).allowed,
      false,
    )
  }))

test('users manage only their own credentials, and a token login cannot create credentials', () =>
  simulate(secured(1), async (c) => {
    const own = (await addUser(c, 'app')).access()
    const { token } = await own.createToken('app')
    const byToken = clientOf(c, { token }).access()
    await assert.rejects(byToken.createToken('app'), DENIED)
    await assert.rejects(byToken.setPassword('app', PASSWORD), DENIED)
    await assert.rejects(own.createToken('admin'), DENIED)
    await assert.rejects(own.setPassword('admin', PASSWORD), DENIED)
    await assert.rejects(own.grant('app', [topicGrant('produce', 't')]), DENIED)
    await assert.rejects(own.setQuota('app', { connections: 0 }), DENIED)
    await assert.rejects(c.access.createUser('app', PASSWORD), { code: 'USER_EXISTS' })
    await assert.rejects(c.access.deleteUser('admin'), /last administrator/)
    await assert.rejects(
      c.access.grant('app', [{ operation: 'delete', resource: 'topic', prefix: true }]),
      /needs a name/,
    )
  }))

test('the admin password file is applied only at the first start, unless a reset is configured', () =>
  simulate(secured(0), async (c) => {
    await assert.rejects(
      c.start(0, { auth: { ...REQUIRED, adminPassword: undefined } }),
      /admin_password_file/,
    )
    await c.start(0)
    const app = await addUser(c, 'app')
    const changed = { ...REQUIRED, adminPassword: 'a new password' }
    const access = clientOf(c, {
      user: 'admin',
      password: changed.adminPassword,
      mechanism: 'SCRAM-SHA-512',
    }).access()
    await c.start(0, { auth: changed })
    await assert.rejects(access.whoami(), FAILED)
    await c.start(0, { auth: { ...changed, resetAdmin: true } })
    assert.equal((await access.whoami()).method, 'SCRAM-SHA-512')
    assert.equal((await app.access().whoami()).user, 'app')
  }))

test('users survive a metadata snapshot, and a repeated admin bootstrap changes nothing', () =>
  simulate(secured(1), async (c) => {
    await addUser(c, 'app', topicGrant('produce', 'a*'))
    await c.access.setQuota('app', { connections: 3, consumeBytesPerSecond: 9 })
    await c.access.createToken('app', { label: 'deploy' })
    const { state } = c.broker().shards.stateMachineOf(0)
    const copy = decodeSnapshot(encodeSnapshot(state))
    apply(
      copy,
      { kind: 'BootstrapAdmin', credentials: [], decoySeed: 'x', reset: false },
      copy.appliedIndex + 1,
    )
    assert.deepEqual(copy.access, state.access)
    assert.notDeepEqual(copy.access, emptyState().access)
  }))

test('byte quotas slow a user down without losing or reordering records', () =>
  simulate(secured(1), async (c) => {
    const { topicId } = await c.admin.createTopic('t', SMALL)
    const app = await addUser(c, 'app', topicGrant('produce', 't'), topicGrant('consume', 't'))
    await c.access.setQuota('app', { produceBytesPerSecond: 20_000, consumeBytesPerSecond: 20_000 })
    const values = Array.from({ length: 30 }, (_, i) => String(i).padEnd(10_000))
    const takesAbout15s = async (work: () => Promise<unknown>): Promise<void> => {
      const ms = await timed(c, work)
      assert.ok(ms > 12_000 && ms < 20_000, `${ms} ms`)
    }
    const producer = app.producer({ maxBatchBytes: 25_000 })
    await takesAbout15s(() =>
      producer.sendBatch(values.map((value) => ({ topic: 't', partition: 0, value }))),
    )
    await takesAbout15s(async () => assert.deepEqual(await read(app, 30), values))
    const connection = connectionOf(c, login('app'))
    await takesAbout15s(async () => {
      const partitions = [{ topicId, partition: 0, offset: 0, maxBytes: 1e6 }]
      for (let bytes = 0; bytes < 300_000; ) {
        const response = await connection.request(
          fetch,
          { maxWaitMs: 9000, minBytes: 1, maxBytes: 1e6, partitions },
          10_000,
        )
        bytes += Buffer.concat(response.partitions[0]?.batches ?? []).length
      }
    })
    assert.ok((await timed(c, () => read(c.client, 30))) < 1000)
  }))

test('a fetch that waits for many bytes uses the quota once for each record', () =>
  simulate(secured(1), async (c) => {
    const { topicId } = await c.admin.createTopic('t', SMALL)
    await addUser(c, 'app', topicGrant('consume', 't'))
    await c.access.setQuota('app', { consumeBytesPerSecond: 110_000 })
    const partitions = [{ topicId, partition: 0, offset: 0, maxBytes: 1e6 }]
    const request = { maxWaitMs: 30_000, minBytes: 400_000, maxBytes: 1e6, partitions }
    const response = connectionOf(c, login('app')).request(fetch, request, 40_000)
    const producer = c.client.producer()
    // Just under the quota.
    for (let i = 0; i < 40; i++) {
      await producer.send({ topic: 't', partition: 0, value: ' '.repeat(10_000) })
      await c.sleep(100)
    }
    assert.ok((await timed(c, () => response)) < 100)
    assert.ok(Buffer.concat((await response).partitions[0]?.batches ?? []).length >= 400_000)
  }))

test('a batch that does not fit a fetch uses no quota', () =>
  simulate(secured(1), async (c) => {
    const { topicId } = await c.admin.createTopic('t', SMALL)
    await addUser(c, 'app', topicGrant('consume', 't'))
    await c.access.setQuota('app', { consumeBytesPerSecond: 100_000 })
    const producer = c.client.producer()
    for (let i = 0; i < 61; i++)
      await producer.send({ topic: 't', partition: 0, value: ' '.repeat(10_000) })
    const connection = connectionOf(c, login('app'))
    const ms = await timed(c, async () => {
      for (let offset = 0; offset < 60; offset++) {
        const partitions = [{ topicId, partition: 0, offset, maxBytes: 15_000 }]
        const request = { maxWaitMs: 30_000, minBytes: 15_000, maxBytes: 1e6, partitions }
        await connection.request(fetch, request, 40_000)
      }
    })
    // The first second's worth is free.
    assert.ok(ms > 4500 && ms < 6000, `${ms} ms`)
  }))

test('a connection quota counts open connections', () =>
  simulate(secured(1), async (c) => {
    await addUser(c, 'app')
    await c.access.setQuota('app', { connections: 1 })
    const [first, second] = [connectionOf(c, login('app')), connectionOf(c, login('app'))]
    await first.request(whoami, {}, 5000)
    await assert.rejects(second.request(whoami, {}, 5000), { code: 'CONNECTION_QUOTA' })
    first.close()
    await c.sleep(100)
    await second.request(whoami, {}, 5000)
  }))

test('before login, a connection is closed on a large frame or after the hello timeout', () =>
  simulate(secured(1, { helloTimeoutMs: 3000 }), async (c) => {
    const closesAfter = async (extra: Uint8Array[]): Promise<number> => {
      const stream = await c.clientPorts().streams.connect(c.broker().client, { timeoutMs: 1000 })
      const closed = new Promise((onClose) => stream.handle({ onData() {}, onClose }))
      stream.write([
        requestFrame(hello, 1, 0, { versionMin: 1, versionMax: 1, clientName: '', clusterId: '' }),
        ...extra,
      ])
      return await timed(c, () => closed)
    }
    const silentMs = await closesAfter([])
    assert.ok(silentMs > 2900 && silentMs < 4100, `${silentMs} ms`)
    assert.ok((await closesAfter([Uint8Array.of(0, 0, 0x10, 1)])) < 100)
  }))

test('the audit log has logins, denials and changes, and no secrets', () =>
  simulate(secured(1), async (c) => {
    const app = await addUser(c, 'app')
    const { token } = await c.access.createToken('app')
    await assert.rejects(app.admin().deleteTopic('t'), DENIED)
    await assert.rejects(clientOf(c, { user: PASSWORD, password: 'app' }).access().whoami(), FAILED)
    const records = c.logs.filter(({ fields }) => 'audit' in fields)
    assert.deepEqual(
      records.map(({ fields }) =>
        [fields['audit'], fields['user'], fields['call']].filter(Boolean).join(' '),
      ),
      [
        'change bootstrap',
        'login admin',
        ...Array<string>(3).fill('change admin access.alter'),
        'login app',
        'denied app topics.delete',
        'login_failed',
      ],
    )
    const text = JSON.stringify(c.logs) + inspect(app, { depth: 4 })
    for (const secret of [PASSWORD, token.slice(-64), 'storedKey', 'salt'])
      assert.ok(!text.includes(secret), secret)
    assert.throws(
      () => clientOf(c, { token: PASSWORD }),
      (error) => !inspect(error).includes(PASSWORD),
    )
  }))

test('a group member needs only its topic and group, and fails when its user is deleted [long]', () =>
  simulate(secured(3), async (c) => {
    await c.admin.createTopic('t', SMALL)
    const grants = [topicGrant('consume', 't'), topicGrant('produce', 't')]
    const app = await addUser(c, 'app', ...grants, groupGrant('consume', 'own'))
    const producer = app.producer()
    await producer.send({ topic: 't', value: 'v' })
    let received = 0
    const consume = async (group: string): Promise<void> => {
      for await (const _ of app.consumer({ topic: 't', group, from: 'earliest' })) received++
    }
    await assert.rejects(consume('other'), DENIED)
    const running = Promise.all([consume('own'), read(app, 2)].map(outcomeOf))
    await c.sleep(8000)
    assert.equal(received, 1)
    await c.access.deleteUser('app')
    assert.ok((await timed(c, () => running)) < 5000)
    assert.deepEqual(await running, [FAILED.code, FAILED.code])
    await assert.rejects(producer.send({ topic: 't', value: 'v' }), FAILED)
  }))

test('creating a token on a broker whose clock is ahead does not expire valid tokens', () =>
  simulate(secured(3), async (c) => {
    const dayMs = 86_400_000
    await c.access.createUser('app', PASSWORD)
    const { token } = await c.access.createToken('app', { ttlMs: dayMs })
    for (const admin of [0, 1, 2].map((broker) => clientOf(c, login('admin'), broker))) {
      c.machine().clock.wallShiftMs = 30 * dayMs
      await admin.access().createToken('app', { ttlMs: 90 * dayMs })
      c.machine().clock.wallShiftMs = 0
    }
    assert.equal((await clientOf(c, { token }).access().whoami()).user, 'app')
  }))

test('a client that has logged in before waits for a throttle of its address to end', () =>
  simulate(secured(1), async (c) => {
    await c.admin.createTopic('t', SMALL)
    const ports = c.clientPorts()
    const seeds = [c.broker().client.host]
    const connect = (password: string) =>
      new EastGuardClient({ seeds, credentials: { user: 'admin', password } }, ports)
    const producer = connect(PASSWORD).producer()
    await producer.send({ topic: 't', value: 'before' })
    await c.start(0)
    for (let i = 0; i < 10; i++) await assert.rejects(connect('wrong').access().whoami(), FAILED)
    await assert.rejects(connect(PASSWORD).access().whoami(), { code: 'LOGIN_THROTTLED' })
    await producer.send({ topic: 't', value: 'after' })
  }))
