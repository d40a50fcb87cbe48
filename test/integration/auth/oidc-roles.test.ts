// Roles from a claim, locked users and several issuers.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Cluster } from '../../../src/sim/cluster.ts'
import {
  addUser,
  clientOf,
  groupGrant,
  login,
  outcomeOf,
  PASSWORD,
  topicGrant,
} from '../../support/access.ts'
import { batchAt, poll, send } from '../../support/kafka/partition.ts'
import { errorName } from '../../support/kafka/raw-transaction.ts'
import { secured } from '../../support/setups.ts'
import { simulate, timed } from '../../support/simulate.ts'
import { httpWithToken } from '../listeners/http/client.ts'
import { Consumer } from '../listeners/kafka/session-consumer.ts'
import { connectAnew, joinGroup, loggedIn } from './kafka-support.ts'
import { APP, logIn, OidcCluster, parse } from './oidc-support.ts'
import { connectAs } from './walrus-support.ts'

const ROLES = { rolesClaim: 'groups' }
const READ = topicGrant('consume', 't')
const WRITE = topicGrant('produce', 't')
const ADMIN = { operation: 'admin', resource: 'cluster' } as const
const DENIED = 'TOPIC_AUTHORIZATION_FAILED'

type TokenWith = (...groups: string[]) => string

/** The user `APP` has no record. */
function withRoles(
  run: (oidc: OidcCluster, cluster: Cluster, tokenWith: TokenWith) => Promise<void>,
): Promise<void> {
  return simulate(secured(0), async (cluster) => {
    const oidc = new OidcCluster(cluster)
    await oidc.start(ROLES)
    await cluster.admin.createTopic('t', { policy: { partitions: 1, retentionMs: -1 } })
    await cluster.access.grant('role:readers', [READ, groupGrant('consume', 'g')])
    await cluster.access.grant('role:writers', [WRITE])
    await run(oidc, cluster, (...groups) =>
      oidc.token({ groups, exp: cluster.world.clock.wall() + 600_000 }),
    )
  })
}

async function kafkaClient(oidc: OidcCluster, token: string) {
  const client = await connectAnew(oidc.cluster, oidc.ports())
  assert.equal((await logIn(client, token)).errorCode, 0)
  return client
}

test('can-i and the audit log name the role whose grant applied', () =>
  withRoles(async (oidc, cluster, tokenWith) => {
    const app = oidc.client(tokenWith('everyone', 'readers', 'owners'))
    const access = app.access()
    assert.equal(
      (await access.check(READ)).reason,
      "user 'oidc:app' has the grant consume on topic 't' through 'role:readers'",
    )
    assert.equal((await access.check(WRITE)).allowed, false)
    assert.deepEqual(oidc.audited('login')[0]?.['roles'], ['role:readers'])
    assert.deepEqual(
      (await access.listUsers()).map(({ name }) => name),
      ['role:readers'],
    )
    assert.match((await cluster.access.check(READ, APP)).reason, /a role in its token may still/)
    assert.equal((await cluster.access.check(READ, 'role:readers')).allowed, true)
    const http = httpWithToken(cluster, tokenWith('readers'))
    await http.ok('GET /v1/users/role%3Areaders')
    assert.equal((await http.send('GET /v1/users/role%3Awriters')).status, 404)

    await cluster.access.grant('role:owners', [topicGrant('delete', '*')])
    await cluster.admin.createTopic('ledger', { policy: { tier: 'critical' } })
    await assert.rejects(app.admin().deleteTopic('ledger'), /through 'role:owners' does not apply/)
    await app.admin().deleteTopic('t')
    assert.deepEqual(oidc.audited('change')[0]?.['allowedBy'], [
      "delete on topic '*' through 'role:owners'",
    ])
  }))

test('a token without a usable role is told why, and its user keeps only its own grants', () =>
  withRoles(async (oidc, cluster, tokenWith) => {
    const many = Array.from({ length: 999 }, (_, i) => `g${i}`)
    assert.equal(await oidc.whoami(tokenWith(...many, 'readers')), APP)
    const cases = [
      [{ groups: ['admin', 'Readers', 'role:readers', ['readers'], 7] }, /none of its roles/],
      [{ groups: 'not readers' }, /none of its roles/],
      [{ groups: { readers: true } }, /no names in the claim 'groups'/],
      [{ roles: ['readers'] }, /no names in the claim 'groups'/],
      [{ groups: ['readers', 'writers', ...many] }, /more than 1000 values/],
      [{ _claim_names: { groups: 'src1' } }, /left out the claim 'groups'/],
      [{ hasgroups: true }, /left out the claim 'groups'/],
    ] as const
    for (const [claims, cause] of cases)
      await assert.rejects(oidc.whoami(oidc.token(claims)), cause)
    await cluster.access.createUser(APP)
    await cluster.access.grant(APP, [WRITE])
    const allowed = (token: string) =>
      Promise.all(
        [READ, WRITE].map(
          async (action) => (await oidc.client(token).access().check(action)).allowed,
        ),
      )
    for (const [claims] of cases) assert.deepEqual(await allowed(oidc.token(claims)), [false, true])
    assert.deepEqual(await allowed(tokenWith('readers')), [true, true])
  }))

test('a renewal replaces the roles of its own connection, also for an idle fetch session', () =>
  withRoles(async (oidc, _cluster, tokenWith) => {
    const client = await kafkaClient(oidc, tokenWith('readers'))
    const other = await kafkaClient(oidc, tokenWith('readers'))
    const consumer = new Consumer(client, 1)
    assert.deepEqual([await consumer.fetch(), await consumer.fetch()], [{ 0: [] }, {}])
    await logIn(client, tokenWith('writers'))
    assert.deepEqual(await consumer.fetch(), { 0: DENIED })
    assert.equal((await send(client, batchAt([1]))).errorCode, 0)
    assert.equal(errorName((await send(other, batchAt([2]))).errorCode), DENIED)
    assert.match((await logIn(client, tokenWith('none'))).errorMessage ?? '', /none of its roles/)
  }))

test("the SDK's stream ends when a renewed token lacks its role", () =>
  withRoles(async (oidc, cluster) => {
    let groups = ['readers', 'writers']
    const app = oidc.client(() => oidc.token({ groups }))
    await app.producer().send({ topic: 't', value: 'a' })
    const read = async (): Promise<void> => {
      for await (const _ of app.consumer({ topic: 't' })) groups = ['writers']
    }
    assert.ok(
      (await timed(cluster, () => assert.rejects(read(), { code: 'NOT_AUTHORIZED' }))) < 12_000,
    )
    assert.deepEqual(groups, ['writers'])
  }))

test("revoking a role's grant ends a long poll, and deleting the last role ends the session", () =>
  withRoles(async (oidc, cluster, tokenWith) => {
    const client = await kafkaClient(oidc, tokenWith('readers'))
    const consumer = new Consumer(client, 1)
    await consumer.fetch()
    const waiting = consumer.fetch({ maxWaitMs: 20_000 })
    await cluster.access.revoke('role:readers', [READ])
    assert.ok((await timed(cluster, () => waiting)) < 2000)
    assert.deepEqual(await waiting, { 0: DENIED })
    await cluster.access.deleteUser('role:readers')
    await cluster.sleep(1100)
    assert.equal(oidc.audited('session_ended').length, 1)
    await assert.rejects(consumer.fetch(), /closed the connection/)
  }))

test('roles apply to the requests that a drained broker passes on', () =>
  withRoles(async (oidc, cluster, tokenWith) => {
    const reader = await kafkaClient(oidc, tokenWith('readers'))
    const writer = await kafkaClient(oidc, tokenWith('writers'))
    assert.equal(await joinGroup(await loggedIn(cluster, 'admin'), 'creates-the-offsets-topic'), 0)
    for (const i of [1, 2, 3]) await oidc.start({ ...ROLES, disk: undefined }, {}, i)
    const drained = cluster.broker(0).nodeId
    await cluster.admin.setBrokerRole(drained, 'draining')
    await cluster.sleep(10_000)
    const { ranges } = await cluster.admin.describeTopic('t')
    assert.notEqual(ranges[0]?.segments.at(-1)?.replicas[0], drained)
    const outcomes = async (client: typeof reader) =>
      [
        (await send(client, batchAt([1], 0))).errorCode,
        (await poll(client, 0)).errorCode,
        await joinGroup(client, 'g'),
      ].map(errorName)
    assert.deepEqual(await outcomes(writer), ['NONE', DENIED, 'GROUP_AUTHORIZATION_FAILED'])
    assert.deepEqual(await outcomes(reader), [DENIED, 'NONE', 'NONE'])
  }))

test("a lock ends one user's connections on every protocol, and outlasts a restart", () =>
  withRoles(async (oidc, cluster, tokenWith) => {
    const token = tokenWith('readers')
    await oidc.client(token).access().whoami()
    const kafka = await kafkaClient(oidc, token)
    const colleague = await kafkaClient(oidc, oidc.token({ sub: 'other', groups: ['readers'] }))
    const closed: string[] = []
    for (const [name, client] of Object.entries({ kafka, colleague }))
      void client.closed.then(() => closed.push(name))
    const { body } = await httpWithToken(cluster, token).open('GET /v1/topics/t/tail')
    const tail = timed(cluster, async () => {
      for await (const _ of body as AsyncIterable<unknown>) continue
    })
    assert.deepEqual(
      [await cluster.access.lockUser(APP), await cluster.access.lockUser(APP)],
      [true, false],
    )
    await cluster.sleep(1100)
    assert.ok((await tail) < 1500)
    assert.deepEqual(closed, ['kafka'])
    assert.ok(oidc.audited('session_ended').some(({ listener }) => listener === 'native'))
    await assert.rejects(cluster.access.deleteUser(APP), /would let it log in/)
    await cluster.access.createUser(APP)
    await oidc.start(ROLES)
    await assert.rejects(oidc.whoami(token), /user 'oidc:app' is locked/)
    assert.equal((await httpWithToken(cluster, token).send('GET /v1/whoami')).status, 401)
    assert.equal((await cluster.access.listUsers()).find(({ isLocked }) => isLocked)?.name, APP)
    await cluster.access.unlockUser(APP)
    assert.equal(await oidc.whoami(token), APP)
    await assert.rejects(oidc.whoami(tokenWith()), /does not exist/)
  }))

test('a locked local user has no password, token or Walrus login, and keeps its grants', () =>
  simulate(secured(1), async (cluster) => {
    await addUser(cluster, 'app', READ)
    const { token } = await cluster.access.createToken('app')
    const walrus = await connectAs(cluster, 'app')
    assert.match(await walrus.request('METRICS'), /^\{/)
    await cluster.access.lockUser('app')
    await cluster.sleep(1100)
    await assert.rejects(walrus.request('METRICS'))
    for (const credentials of [login('app'), { token }])
      await assert.rejects(clientOf(cluster, credentials).access().whoami(), /is locked/)
    await assert.rejects(
      clientOf(cluster, { user: 'app', password: 'a wrong one' }).access().whoami(),
      /password is wrong/,
    )
    assert.match(await (await connectAs(cluster, 'app')).request('METRICS'), /^ERR .*is locked/)
    await cluster.access.unlockUser('app')
    assert.equal((await clientOf(cluster, { token }).access().check(READ)).allowed, true)
    assert.equal(await outcomeOf(cluster.access.lockUser('missing')), 'UNKNOWN_USER')
  }))

test('a role cannot log in, and neither it nor a locked user replaces the last administrator', () =>
  withRoles(async (_oidc, cluster) => {
    const { access } = cluster
    await access.grant('role:ops', [ADMIN])
    await addUser(cluster, 'former', ADMIN)
    await access.lockUser('former')
    await assert.rejects(access.lockUser('admin'), /last administrator/)
    await assert.rejects(access.deleteUser('admin'), /last administrator/)
    await assert.rejects(access.setPassword('role:ops', PASSWORD), /cannot log in/)
    await assert.rejects(access.createToken('role:ops'), /cannot log in/)
    await assert.rejects(access.setQuota('role:ops', { connections: 1 }), /no quota/)
    await assert.rejects(access.lockUser('role:ops'), /cannot be locked/)
    assert.match(await (await connectAs(cluster, 'role:ops')).request('METRICS'), /needs a JWT/)
  }))

test('each user without a record has its own default quota, which a reconnect does not reset', () =>
  withRoles(async (oidc, cluster, tokenWith) => {
    const write = async (token: string, bytes: number): Promise<number> => {
      await using client = oidc.client(token)
      return await timed(cluster, () =>
        client.producer().send({ topic: 't', value: 'v'.repeat(bytes) }),
      )
    }
    await cluster.admin.alterConfig({ default_quota_produce_bytes_per_second: '1024' })
    await write(tokenWith('writers'), 20_000)
    await cluster.sleep(2100)
    assert.ok((await write(oidc.token({ sub: 'other', groups: ['writers'] }), 1)) < 500)
    assert.ok((await write(tokenWith('writers'), 1)) > 2000)

    await cluster.admin.alterConfig({ default_quota_connections: '1' })
    await kafkaClient(oidc, tokenWith('readers'))
    await cluster.sleep(30_000)
    assert.equal(await outcomeOf(oidc.whoami(tokenWith('writers'))), 'CONNECTION_QUOTA')
  }))

test('the audit log names a user without a record whose login or renewal fails', () =>
  withRoles(async (oidc, cluster, tokenWith) => {
    await cluster.admin.alterConfig({ default_quota_connections: '1' })
    const client = await kafkaClient(oidc, tokenWith('readers'))
    await assert.rejects(kafkaClient(oidc, tokenWith('readers')), /closed the connection/)
    await logIn(client, oidc.token({ exp: 0 }))
    assert.deepEqual(
      oidc.audited('login_failed').map(({ code }) => code),
      ['CONNECTION_QUOTA', 'AUTHENTICATION_FAILED'],
    )
  }))

test('a service keeps running when its user is deleted in favour of its roles', () =>
  withRoles(async (oidc, cluster, tokenWith) => {
    await cluster.access.createUser(APP)
    await cluster.access.grant(APP, [READ, WRITE, ADMIN])
    const app = oidc.client(() => tokenWith('readers', 'writers'))
    const kafka = await kafkaClient(oidc, tokenWith('writers'))
    const producer = app.producer()
    const records = app.consumer({ topic: 't' })[Symbol.asyncIterator]()
    await producer.send({ topic: 't', value: 'a' })
    await records.next()
    await cluster.access.deleteUser(APP)
    await producer.send({ topic: 't', value: 'b' })
    assert.equal((await records.next()).value?.offset, 1)
    assert.equal((await app.access().check(ADMIN)).allowed, false)
    assert.equal((await send(kafka, batchAt([1]))).errorCode, 0)
  }))

const STAFF = 'https://staff.test'

/** Restarts the broker with a second issuer, whose key is `staff`. */
async function addStaff(oidc: OidcCluster, isUp: boolean): Promise<void> {
  const fetch = () =>
    isUp ? Promise.resolve('{"keys":["staff"]}') : Promise.reject(new Error('down'))
  oidc.otherIssuers = [{ name: 'staff', issuer: STAFF, source: { location: STAFF, parse, fetch } }]
  await oidc.start(ROLES)
  await oidc.cluster.sleep(100)
}

test('issuers share no keys, users or roles, and each keeps its keys for a restart', () =>
  withRoles(async (oidc, cluster, tokenWith) => {
    await addStaff(oidc, true)
    await cluster.access.createUser(APP)
    const token = (key = 'staff', iss = STAFF) => oidc.token({ iss, groups: ['readers'] }, key)
    await assert.rejects(oidc.whoami(token()), /'oidc.staff:app' does not exist/)
    await cluster.access.grant('role.staff:readers', [WRITE])
    assert.equal((await oidc.client(token()).access().check(READ)).allowed, false)
    await assert.rejects(oidc.whoami(token('first')), /unknown key/)
    await assert.rejects(oidc.whoami(token('staff', 'https://issuer.test')), /unknown key/)
    await assert.rejects(
      oidc.whoami(token('staff', `${STAFF}/`)),
      /another issuer: 'https:..staff.test\/'/,
    )
    const renewal = await logIn(await kafkaClient(oidc, tokenWith()), token())
    assert.match(renewal.errorMessage ?? '', /cannot change the user/)
    oidc.issuerState = 'down'
    await addStaff(oidc, false)
    assert.deepEqual(
      [await oidc.whoami(token()), await oidc.whoami(tokenWith())],
      ['oidc.staff:app', APP],
    )
  }))

test('a misspelt issuer is refused, but the records of a removed one can still be changed', () =>
  withRoles(async (oidc, { access }) => {
    await addStaff(oidc, true)
    const hint = /oidc:NAME or oidc\.staff:NAME/
    await assert.rejects(access.lockUser('oidc.staf:ann'), { code: 'INVALID_ARGUMENT', hint })
    await assert.rejects(access.createUser('oidc.staf:ann'), /is not configured/)
    await assert.rejects(access.grant('role.staf:payments', [READ]), { hint: /role\.staff:NAME/ })
    await assert.rejects(access.lockUser('ann'), { code: 'UNKNOWN_USER', hint })
    await access.createUser('oidc.staff:ann')
    await access.grant('role.staff:payments', [READ])
    oidc.otherIssuers = []
    await oidc.start({ ...ROLES, name: 'other' })
    assert.ok(await access.lockUser('oidc.staff:ann'))
    assert.ok(await access.unlockUser('oidc.staff:ann'))
    assert.ok(await access.revoke('role.staff:payments', [READ]))
    assert.ok(await access.deleteUser('role.staff:payments'))
    await assert.rejects(access.lockUser('oidc:ann'), /is not configured/)
    await assert.rejects(access.grant('role:payments', [READ]), /is not configured/)
    await access.createUser('oidc:ann')
  }))

test('a send without a grant is reported as not stored', () =>
  withRoles(async (oidc, _cluster, tokenWith) => {
    const producer = oidc.client(tokenWith('readers')).producer()
    await assert.rejects(producer.send({ topic: 't', value: 'a' }), {
      code: 'NOT_AUTHORIZED',
      hint: /grant/,
      detail: { maybeStored: false },
    })
  }))

test('a consumer whose user is locked while it waits is told of the lock', () =>
  withRoles(async (oidc, cluster, tokenWith) => {
    const app = oidc.client(tokenWith('readers', 'writers'))
    await app.producer().send({ topic: 't', value: 'a' })
    const read = async (): Promise<void> => {
      for await (const _ of app.consumer({ topic: 't' })) await cluster.access.lockUser(APP)
    }
    await assert.rejects(read(), { message: /is locked/, hint: /unlock-user/ })
  }))

test('messages call a role a role, and say how to name one', () =>
  withRoles(async (oidc, { access }, tokenWith) => {
    for (const action of [READ, WRITE])
      assert.match((await access.check(action, 'role:readers')).reason, /^role 'role:readers' has/)
    await assert.rejects(access.check(READ, 'role:none'), /there is no role/)
    await assert.rejects(oidc.whoami(tokenWith('none')), { hint: /grant role:NAME.*'groups'/ })
  }))

test("an issuer that is down does not stop the other's logins, even from the same host", () =>
  withRoles(async (oidc, cluster, tokenWith) => {
    await addStaff(oidc, false)
    for (let jti = 0; jti < 150; jti++) {
      const http = httpWithToken(cluster, oidc.token({ iss: STAFF, jti }, 'staff'))
      assert.equal((await http.send('GET /v1/whoami')).status, 503)
    }
    await httpWithToken(cluster, tokenWith('readers')).ok('GET /v1/whoami')
    await kafkaClient(oidc, tokenWith('readers'))
    assert.equal(await oidc.metric('eastguard_oidc_refresh_failing'), 1)
  }))
