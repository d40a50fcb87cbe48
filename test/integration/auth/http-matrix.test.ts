// The access matrix of the HTTP API, and its logins. A route without a case fails.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Credentials } from '../../../src/client/admin/access-api.ts'
import { ROUTES } from '../../../src/listeners/http/routes.ts'
import type { HttpRequest } from '../../../src/ports/http.ts'
import type { Cluster } from '../../../src/sim/cluster.ts'
import { addUser, login, outcomeOf, PASSWORD, topicGrant } from '../../support/access.ts'
import { secured, WITH_HTTP } from '../../support/setups.ts'
import { simulate, timed } from '../../support/simulate.ts'
import { HttpClient, nextEvent } from '../listeners/http/client.ts'
import { securedKafka } from './kafka-support.ts'
import { checkOperation, type MatrixCase, NAME } from './matrix.ts'
import { beginTransaction } from './transaction-support.ts'

const RESET = { topic: NAME, to: 'earliest' }

const OTHER = 'other'
const GRANTS = { grants: [topicGrant('consume', NAME)] }

interface HttpCase extends Omit<MatrixCase<HttpClient>, 'send'> {
  readonly body?: unknown
  /** The `:name` of the path. Default: NAME. */
  readonly name?: string
  readonly query?: string
}

const ADMIN: HttpCase = { needs: ['admin cluster'], name: OTHER }
const RECORD_REQUEST: HttpCase = {
  needs: ['consume group', 'consume topic'],
  body: { topic: NAME, partition: 0, offset: 0 },
  allowed: 'RECORD_NOT_WAITING',
}

/** By route id. A further case of a route has a suffix. */
const CASES: Record<string, HttpCase> = {
  describeCluster: { needs: [] },
  listAlerts: { needs: [] },
  describeMargin: { needs: [] },
  sampleTraffic: { needs: [] },
  whoami: { needs: [] },
  listPermissions: { needs: [] },
  listBrokers: { needs: [] },
  listBrokerRanges: { needs: ['describe topic'], name: '1' },
  drainBroker: { ...ADMIN, name: '1', body: { undo: true } },
  listTopics: { needs: ['describe topic'] },
  'listTopics by size': { needs: ['describe topic'], query: '?sort=bytes' },
  createTopic: { needs: ['create topic'], body: { name: NAME }, allowed: 'TOPIC_EXISTS' },
  describeTopic: { needs: ['describe topic'] },
  listPartitions: { needs: ['describe topic'] },
  alterTopic: { needs: ['reshape topic'], body: { policy: { retention_ms: '1d' } } },
  'alterTopic dry run': { needs: ['reshape topic'], body: { policy: {}, dryRun: true } },
  addPartitions: { needs: ['reshape topic'], body: { total: 3 } },
  trimTopic: { needs: ['delete topic'], body: { before: 'latest' } },
  'trimTopic dry run': { needs: ['delete topic'], body: { before: 'latest', dryRun: true } },
  compactTopic: { needs: ['reshape topic'], body: {}, allowed: 'INVALID_POLICY' },
  splitRange: { needs: ['reshape topic'], body: { range: 0 } },
  mergeRanges: { needs: ['reshape topic'], body: { left: 0, right: 1 }, allowed: 'RANGE_FIXED' },
  listRemovals: { needs: ['describe topic'], query: `?topic=${NAME}` },
  undoRemoval: { needs: ['delete topic'], body: {}, allowed: 'NO_PENDING_REMOVAL' },
  purgeRemoval: { needs: ['delete topic'], body: {}, allowed: 'NO_PENDING_REMOVAL' },
  deleteTopic: { needs: ['delete topic'] },
  produce: { needs: ['produce topic'], body: { records: [{ value: 'v' }] } },
  schedule: { needs: ['produce topic'], body: { records: [{ value: 'v', delayMs: '1h' }] } },
  cancelSchedules: { needs: ['produce topic'], body: { scheduleIds: ['a'] } },
  describeSchedules: { needs: ['describe topic'] },
  'describeSchedules with records': { needs: ['consume topic'], query: '?upcoming=1' },
  listSchedules: { needs: ['consume topic'] },
  read: { needs: ['consume topic'] },
  tail: { needs: ['consume topic'] },
  search: { needs: ['consume topic'] },
  listGroups: { needs: ['describe group'] },
  'listGroups with status': { needs: ['describe group'], query: '?status=true' },
  'listGroups of a topic': { needs: ['describe group', 'describe topic'], query: `?topic=${NAME}` },
  describeGroup: { needs: ['describe group'] },
  resetOffsets: { needs: ['consume group', 'consume topic'], body: RESET },
  describeProgress: { needs: ['describe group'] },
  retryRecord: RECORD_REQUEST,
  // The group has no waiting record. A request for one needs the grants of `retryRecord`.
  retryAllRecords: { needs: ['describe group'], body: {} },
  giveUpRecord: RECORD_REQUEST,
  deleteGroup: { needs: ['delete group'] },
  listTransactions: { needs: ['describe transactional-id'] },
  describeTransaction: { needs: ['describe transactional-id'] },
  abortTransaction: { needs: ['produce transactional-id', 'produce topic'], body: {} },
  listUsers: { ...ADMIN, query: `?search=${OTHER}` },
  describeUser: ADMIN,
  'describeUser, own': { needs: [] },
  createUser: { ...ADMIN, body: { name: 'new' } },
  deleteUser: ADMIN,
  setPassword: { ...ADMIN, body: { password: PASSWORD } },
  setQuota: { ...ADMIN, name: NAME, body: { connections: 0 } },
  grant: { ...ADMIN, name: NAME, body: GRANTS },
  revoke: { ...ADMIN, body: GRANTS },
  createToken: { ...ADMIN, body: {} },
  'createToken, own': { needs: [], body: {} },
  revokeToken: ADMIN,
  lockUser: { ...ADMIN, body: {} },
  unlockUser: { ...ADMIN, body: {} },
}

function headersOf(credentials?: Credentials): HttpRequest['headers'] {
  if (credentials === undefined || !('user' in credentials)) return {}
  return { authorization: `Basic ${btoa(`${credentials.user}:${credentials.password}`)}` }
}

function connect(cluster: Cluster, credentials?: Credentials): HttpClient {
  return new HttpClient(cluster, { tls: {}, headers: headersOf(credentials) })
}

test('every route has a case in the matrix', () => {
  assert.deepEqual(
    ROUTES.filter(({ id }) => !(id in CASES)),
    [],
  )
})

for (const [title, found] of Object.entries(CASES)) {
  const { method, path } =
    ROUTES.find(({ id }) => id === title.split(/[ ,]/)[0]) ?? assert.fail(title)
  const target = path.replace(':name', found.name ?? NAME).replace(':id', '0'.repeat(16))
  const needsTransaction = path.includes('transactions')
  const setup = needsTransaction
    ? securedKafka('required', { ...WITH_HTTP, defaultReplicationFactor: 1 })
    : secured(1, WITH_HTTP)
  test(`${method} ${path} (${title}) is allowed only with its grants`, () =>
    simulate(setup, async (cluster) => {
      const send = async (client: HttpClient): Promise<string> => {
        const line = `${method} ${target}${found.query ?? ''}`
        const reply = await client.send<{ total?: number }>(line, found.body)
        return reply.body.total === 0 ? 'NOT_AUTHORIZED' : reply.outcome
      }
      const createGroup = (): Promise<unknown> =>
        connect(cluster, login('admin')).ok(`POST /v1/groups/${NAME}/reset`, RESET)
      const createUser = (): Promise<string> => outcomeOf(cluster.access.createUser(OTHER))
      const prepare = path.includes('groups')
        ? createGroup
        : path.includes('users')
          ? createUser
          : undefined
      await checkOperation(
        cluster,
        (credentials) => connect(cluster, credentials),
        { ...found, send },
        needsTransaction ? () => beginTransaction(cluster, NAME, NAME) : prepare,
      )
    }))
}

test('HTTP passwords need TLS, tokens need TLS or loopback, and client certificates log in', () =>
  simulate(secured(1, WITH_HTTP), async (cluster) => {
    const headers = { authorization: `bearer ${(await cluster.access.createToken('admin')).token}` }
    const cases: [Partial<HttpRequest>, number][] = [
      [{ headers: headersOf(login('admin')) }, 401],
      [{ headers }, 401],
      [{ headers, tls: {} }, 200],
      [{ headers, remote: { host: '127.0.0.1', port: 1 } }, 200],
      [{ headers: { authorization: 'Digest x' }, tls: {} }, 401],
      [{ tls: { clientCertificate: { commonName: 'admin', subject: '' } } }, 200],
      [{ tls: { clientCertificate: { commonName: 'other', subject: '' } } }, 401],
    ]
    for (const [i, [request, status]] of cases.entries()) {
      assert.equal(
        (await new HttpClient(cluster, request).send('GET /v1/whoami')).status,
        status,
        `case ${i}`,
      )
    }
  }))

test('an idle tail ends when its grant is revoked or its user is deleted', () =>
  simulate(secured(1, WITH_HTTP), async (cluster) => {
    const grant = topicGrant('consume', NAME)
    await cluster.admin.createTopic(NAME, { policy: { partitions: 1 } })
    for (const [user, revoke, code] of [
      ['a', () => cluster.access.revoke('a', [grant]), /NOT_AUTHORIZED/],
      ['b', () => cluster.access.deleteUser('b'), /AUTHENTICATION_FAILED/],
    ] as const) {
      await addUser(cluster, user, grant)
      const tail = await connect(cluster, login(user)).open(`GET /v1/topics/${NAME}/tail`)
      await nextEvent(tail)
      const next = nextEvent(tail)
      await cluster.sleep(500)
      await revoke()
      assert.ok((await timed(cluster, async () => assert.match(await next, code))) < 2000)
    }
  }))
