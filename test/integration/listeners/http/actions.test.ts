// The routes that change topics, brokers, users and transactions.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ROUTES } from '../../../../src/listeners/http/routes.ts'
import type {
  ApiBrokerRange,
  ApiBrokers,
  ApiList,
  ApiNewToken,
  ApiPartition,
  ApiPermissions,
  ApiResized,
  ApiTopic,
  ApiTransactionDetails,
  ApiTrimmed,
  ApiUser,
} from '../../../../src/model/http-api.ts'
import type { CompactionStatus } from '../../../../src/model/topic/compaction.ts'
import { addUser, clientOf, login, outcomeOf, topicGrant } from '../../../support/access.ts'
import { secured, unsecured, WITH_HTTP } from '../../../support/setups.ts'
import { simulate } from '../../../support/simulate.ts'
import { idGrant } from '../../auth/transaction-support.ts'
import { HTTP_CLUSTER, HttpClient, httpAs, httpWithToken, withHttp } from './client.ts'

const TOPIC = '/v1/topics/t'

async function offsetsOf(http: HttpClient): Promise<string[]> {
  const { items } = await http.ok<ApiList<ApiPartition>>(`GET ${TOPIC}/partitions`)
  return items.map(({ start, end }) => `${start}-${end}`)
}

test('any broker splits and merges ranges, and a repeated request gets the same ranges [long]', () =>
  simulate(HTTP_CLUSTER, async (cluster) => {
    await new HttpClient(cluster).createTopic('t', { partitions: 8 })
    let range = 0
    for (const broker of [0, 1, 2]) {
      const http = new HttpClient(cluster, {}, broker)
      const split = await http.ok<ApiResized>(`POST ${TOPIC}/split`, { range, at: 3 })
      assert.deepEqual(await http.ok(`POST ${TOPIC}/split`, { range, at: 3 }), split)
      const { items } = await http.ok<ApiList<ApiPartition>>(
        `GET ${TOPIC}/partitions?skip=2&limit=2`,
      )
      assert.deepEqual(
        items.map((each) => each.range),
        split.ranges,
      )
      const [left, right] = split.ranges
      range = (await http.ok<ApiResized>(`POST ${TOPIC}/merge`, { left, right })).ranges[0] ?? -1
      const refused = await http.send(`POST ${TOPIC}/split`, { range, at: 8 })
      assert.deepEqual([refused.status, refused.outcome], [409, 'RANGE_FIXED'])
    }
    assert.equal(range, 9)
    const missing = await new HttpClient(cluster).send('POST /v1/topics/u/split', { range })
    assert.equal(missing.status, 404)
  }))

test('a dry run changes nothing, and trimming to its offsets keeps the records written since', () =>
  withHttp(async (http) => {
    await http.createTopic('t', { partitions: 1 })
    await http.ok(`POST ${TOPIC}/partitions`, { total: 2 })
    const records = [0, 0, 0, 1].map((partition, i) => ({ partition, value: 'v', timestamp: i }))
    await http.ok(`POST ${TOPIC}/records`, { records })
    const dry = await http.ok<ApiTopic>(`PATCH ${TOPIC}`, { policy: { tier: 'low' }, dryRun: true })
    assert.deepEqual(
      [dry.tier, (await http.ok<ApiTopic>(`GET ${TOPIC}`)).tier],
      ['low', 'standard'],
    )
    const trim = (body: object) => http.send<ApiTrimmed>(`POST ${TOPIC}/trim`, body)
    await trim({ before: { timestamp: 1 } })
    const { partitions } = (await trim({ before: 'latest', dryRun: true })).body
    assert.deepEqual(partitions, [
      { partition: 0, start: 1, offset: 3 },
      { partition: 1, start: 0, offset: 1 },
    ])
    const twice = { offsets: Array(2).fill({ partition: 0, offset: 2 }) }
    for (const body of [
      { before: { offset: 1 } },
      { before: { offset: 4 }, partition: 0 },
      { before: twice },
    ])
      assert.equal((await trim(body)).status, 400)
    assert.deepEqual(await offsetsOf(http), ['1-3', '0-1'])
    await http.ok(`POST ${TOPIC}/records`, { records })
    await trim({
      before: { offsets: partitions.map(({ partition, offset }) => ({ partition, offset })) },
    })
    assert.deepEqual(await offsetsOf(http), ['3-6', '1-2'])
  }))

test('a compaction is started and polled', () =>
  withHttp(async (http, cluster) => {
    await http.createTopic('t', { partitions: 1, cleanup_policy: 'compact' })
    await http.ok(`POST ${TOPIC}/records`, {
      records: [1, 2].map((value) => ({ key: 'k', value })),
    })
    let status = await http.ok<CompactionStatus>(`POST ${TOPIC}/compact`, {})
    for (const { endOffsets } = status; status.phase !== 'done'; await cluster.sleep(200))
      status = await http.ok(`POST ${TOPIC}/compact`, { endOffsets })
    assert.match(
      JSON.stringify(await http.ok(`GET ${TOPIC}/records`)),
      /^\{"records":\[\{[^{]*"value":"2"[^{]*\}\]/,
    )
  }))

test('a drained broker gives up its ranges, and the drain can be undone', () =>
  simulate(HTTP_CLUSTER, async (cluster) => {
    const http = new HttpClient(cluster)
    await http.createTopic('t', { replication_factor: 2 })
    const { items } = await http.ok<ApiList<ApiPartition>>(`GET ${TOPIC}/partitions?limit=1`)
    const [leader, follower] = items[0]?.replicas ?? []
    const rolesOn = async (broker: unknown): Promise<string[]> => {
      const ranges = await http.ok<ApiList<ApiBrokerRange>>(
        `GET /v1/brokers/${String(broker)}/ranges`,
      )
      return ranges.items.map(({ role }) => role)
    }
    assert.deepEqual([await rolesOn(leader), await rolesOn(follower)], [['leader'], ['follower']])
    const describe = async () =>
      (await http.ok<ApiBrokers>('GET /v1/brokers')).brokers.find(({ nodeId }) => nodeId === leader)
    const path = `/v1/brokers/${(await describe())?.nodeNumber}/drain`
    assert.deepEqual(await http.ok(`POST ${path}`, {}), { role: 'draining' })
    await cluster.until(async () => (await describe())?.rangesHeld === 0, 300_000)
    assert.ok(!(await rolesOn(leader)).includes('leader'))
    await http.ok(`POST ${path}`, { undo: true })
    assert.equal((await describe())?.role, 'member')
    assert.equal((await http.send('POST /v1/brokers/9/drain', {})).status, 404)
  }))

test('a user made over HTTP logs in with its password and token, and no secret is logged or shown again', () =>
  simulate(secured(1, WITH_HTTP), async (cluster) => {
    const admin = httpAs(cluster, 'admin')
    const [name, first, second] = ['team/a b', 'first secret', 'second secret']
    const path = `/v1/users/${encodeURIComponent(name)}`
    await admin.ok('POST /v1/users', { name, password: first })
    assert.equal((await admin.send('POST /v1/users', { name })).status, 409)
    await httpAs(cluster, name, first).ok(`POST ${path}/password`, { password: second })
    const logIn = (password: string) =>
      outcomeOf(clientOf(cluster, { user: name, password }).access().whoami())
    assert.deepEqual([await logIn(second), await logIn(first)], ['ok', 'AUTHENTICATION_FAILED'])
    const grants = [topicGrant('consume', 'orders-*')]
    await admin.ok(`POST ${path}/grant`, { grants })
    await admin.ok(`POST ${path}/quota`, { produceBytesPerSecond: '1MiB/s' })
    const { token, ...info } = await admin.ok<ApiNewToken>(`POST ${path}/tokens`, { ttlMs: '2h' })
    const bearer = httpWithToken(cluster, token)
    const user = await bearer.ok<ApiUser>(`GET ${path}`)
    assert.deepEqual(
      [user.grants, user.tokens, user.quota.produceBytesPerSecond],
      [grants, [info], 2 ** 20],
    )
    assert.equal(Math.round((info.expiresAtMs - cluster.world.clock.wall()) / 60_000), 120)
    assert.equal((await clientOf(cluster, { token }).access().whoami()).user, name)
    // A token must not outlive its expiry by making another credential.
    assert.equal((await bearer.send(`POST ${path}/tokens`, {})).status, 403)
    assert.equal((await bearer.send(`POST ${path}/password`, { password: first })).status, 403)
    const wildcard = { grants: [{ operation: 'delete', resource: 'topic', prefix: true }] }
    assert.match(
      (await admin.send(`POST ${path}/grant`, wildcard)).body.error?.message ?? '',
      /needs a name/,
    )
    const short = await admin.send(`POST ${path}/password`, { password: 'secret' })
    assert.equal(short.body.error?.message, 'body.password: a password needs 8 to 1024 characters')
    await admin.ok(`DELETE ${path}/tokens/${info.id}`)
    assert.equal((await bearer.send('GET /v1/whoami')).status, 401)
    await admin.ok(`DELETE ${path}`)
    assert.equal((await admin.send(`GET ${path}`)).status, 404)
    const logged = JSON.stringify(cluster.logs)
    assert.match(logged, /createToken/)
    for (const secret of [first, second, token.slice(-64)]) assert.ok(!logged.includes(secret))
  }))

test('permissions explain that a wildcard does not cover a critical topic', () =>
  simulate(secured(1, WITH_HTTP), async (cluster) => {
    const admin = httpAs(cluster, 'admin')
    await admin.createTopic('t', { tier: 'critical' })
    const { denied } = await admin.ok<ApiPermissions>(
      'GET /v1/whoami/permissions?resource=topic&name=t',
    )
    assert.deepEqual(Object.keys(denied), ['produce', 'reshape', 'delete'])
    assert.match(denied['delete'] ?? '', /a critical topic must be named/)
    assert.deepEqual(await admin.ok('GET /v1/whoami/permissions'), { denied: {} })
  }))

test('every route that changes something refuses other origins and form posts', () =>
  simulate(unsecured(1, WITH_HTTP), async (cluster) => {
    await new HttpClient(cluster).createTopic('t')
    const foreign = new HttpClient(cluster, { headers: { 'sec-fetch-site': 'cross-site' } })
    const form = new HttpClient(cluster, { headers: { 'content-type': 'text/plain' } })
    for (const { method, path, example } of ROUTES.filter((route) => route.method !== 'GET')) {
      const line = `${method} ${path.replace(/:\w+/g, 't')}`
      assert.equal((await foreign.send(line, example)).status, 403, line)
      // A browser sends no DELETE to another origin without a preflight.
      if (method !== 'DELETE')
        assert.match(
          (await form.send(line, example)).outcome,
          /MALFORMED_REQUEST|AUTH_DISABLED/,
          line,
        )
    }
  }))

test('a change with the id of a topic that was recreated is refused and changes nothing', () =>
  withHttp(async (http, cluster) => {
    const create = () => http.createTopic('t', { partitions: 2, cleanup_policy: 'compact,delete' })
    const old = await create()
    await http.ok(`DELETE ${TOPIC}?topicId=${old.topicId}`)
    const created = await create()
    await http.ok(`POST ${TOPIC}/records`, { records: [{ key: 'k', value: 'v', partition: 0 }] })
    const changes = [
      [`PATCH ${TOPIC}`, { policy: { retention_ms: '1h' } }],
      [`POST ${TOPIC}/trim`, { before: 'latest' }],
      [`POST ${TOPIC}/compact`, {}],
      [`POST ${TOPIC}/split`, { range: 0 }],
      [`POST ${TOPIC}/merge`, { left: 1, right: 2 }],
      [`POST ${TOPIC}/partitions`, { total: 3, moveKeys: true }],
      ['POST /v1/groups/g/reset', { topic: 't', to: 'latest' }],
      [`DELETE ${TOPIC}`, undefined],
    ] as const
    for (const [line, body] of changes) {
      const { error } = (await http.send(`${line}?topicId=${old.topicId}`, body)).body
      assert.match(`${error?.code} ${error?.message}`, /^UNKNOWN_TOPIC .*created again/, line)
    }
    assert.deepEqual(await offsetsOf(http), ['0-1', '0-0'])
    assert.deepEqual((await http.ok<ApiTopic>(`GET ${TOPIC}`)).policy, created.policy)
    for (const [line, body] of changes) {
      await http.ok(`${line}?topicId=${created.topicId}`, body)
      await cluster.sleep(5000)
    }
  }))

test('a dry run is refused where the request itself would be, as is a poll for other partitions', () =>
  withHttp(async (http) => {
    await http.createTopic('t', { partitions: 1, cleanup_policy: 'compact' })
    await http.ok('POST /v1/groups/g/reset', { topic: 't', to: 'latest' })
    for (const dryRun of [true, false]) {
      const fixed = await http.send(`PATCH ${TOPIC}`, {
        policy: { producer_id_expiry_ms: '3d' },
        dryRun,
      })
      const system = await http.send('POST /v1/topics/__eastguard_offsets/trim', {
        before: 'latest',
        dryRun,
      })
      assert.deepEqual([fixed.outcome, system.outcome], ['INVALID_POLICY', 'TOPIC_PROTECTED'])
    }
    const poll = await http.send(`POST ${TOPIC}/compact`, { endOffsets: [0, 0] })
    assert.equal(poll.outcome, 'INVALID_ARGUMENT')
  }))

test('on a full disk, topics can still be listed, altered, trimmed and deleted', () =>
  simulate(unsecured(1, { ...WITH_HTTP, reserveBytes: 64 * 1024 * 1024 }), async (cluster) => {
    const http = new HttpClient(cluster)
    const records = [{ value: 'v' }]
    for (const name of ['t', 'other']) await http.createTopic(name, { partitions: 1 })
    await http.ok(`POST ${TOPIC}/records`, { records })
    const disk = cluster.machine(0).disk
    disk.capacityBytes = disk.usedBytes() + 32 * 1024 * 1024
    await cluster.sleep(15_000)
    assert.equal((await http.send('POST /v1/topics', { name: 'new' })).outcome, 'STORAGE_FULL')
    await http.ok('POST /v1/topics', { name: 't', ifNotExists: true })
    assert.equal((await http.ok<ApiList<ApiTopic>>('GET /v1/topics?sort=bytes')).total, 2)
    await http.ok('GET /v1/brokers')
    await http.ok(`PATCH ${TOPIC}`, { policy: { retention_ms: '1h' } })
    await http.ok(`POST ${TOPIC}/trim`, { before: 'latest' })
    assert.deepEqual(await offsetsOf(http), ['1-1'])
    await http.ok('DELETE /v1/topics/other')
  }))

test('HTTP describes a transaction, and aborts only the one that the caller has seen', () =>
  simulate(unsecured(1, WITH_HTTP), async (cluster) => {
    const client = cluster.connect()
    const http = new HttpClient(cluster)
    const path = '/v1/transactions/a%2Fb'
    await client.admin().createTopic('t', { policy: { partitions: 4 } })
    assert.equal((await http.send(`GET ${path}`)).status, 404)
    const aborted = client.producer({ transactionalId: 'a/b' }).transaction(async (tx) => {
      for (const partition of [3, 1]) await tx.send({ topic: 't', partition, value: 'v' })
      const { topics, startedAtMs } = await http.ok<ApiTransactionDetails>(`GET ${path}`)
      assert.deepEqual(topics, [{ topic: 't', tier: 'standard', partitions: [1, 3] }])
      assert.equal((await http.send(`POST ${path}/abort`, { startedAtMs: 1 })).status, 409)
      await http.ok(`POST ${path}/abort`, { startedAtMs })
    })
    await assert.rejects(aborted, { code: 'TRANSACTION_ABORTED' })
  }))

test('a description leaves out the topics that the caller may not describe', () =>
  simulate(secured(1, WITH_HTTP), async (cluster) => {
    for (const name of ['open', 'secret'])
      await cluster.admin.createTopic(name, { policy: { partitions: 1 } })
    const writes = ['open', 'secret'].map((name) => topicGrant('produce', name))
    await addUser(cluster, 'app', idGrant('produce', 'a'), ...writes)
    await addUser(cluster, 'viewer', idGrant('describe', 'a'), topicGrant('describe', 'open'))
    const http = httpWithToken(cluster, (await cluster.access.createToken('viewer')).token)
    await clientOf(cluster, login('app'))
      .producer({ transactionalId: 'a' })
      .transaction(async (tx) => {
        for (const topic of ['open', 'secret']) await tx.send({ topic, value: 'v' })
        const { topics } = await http.ok<ApiTransactionDetails>('GET /v1/transactions/a')
        assert.deepEqual(topics, [{ topic: 'open', tier: 'standard', partitions: [0] }])
        assert.equal((await http.send('POST /v1/transactions/a/abort', {})).status, 403)
      })
  }))

test('a repeated undo that names its removal leaves the next one alone', () =>
  withHttp(async (http, { admin }) => {
    await admin.alterConfig({ undo_window_ms: '1d' })
    await http.createTopic('t', { partitions: 1 })
    await admin.alterTopic('t', { retentionMs: 1000 })
    await admin.deleteTopic('t')
    const { kind, deadlineMs } = (await admin.listRemovals()).removals[0] ?? assert.fail()
    await http.ok('POST /v1/removals/t/undo', { kind, deadlineMs })
    for (const action of ['undo', 'purge']) {
      const { outcome } = await http.send(`POST /v1/removals/t/${action}`, { kind, deadlineMs })
      assert.equal(outcome, 'NO_PENDING_REMOVAL')
    }
    assert.equal((await admin.listRemovals()).removals[0]?.kind, 'policy')
  }))
