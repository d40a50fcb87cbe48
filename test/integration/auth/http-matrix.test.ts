// The access matrix of the HTTP API, and its logins. A route without a case fails.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Credentials } from '../../../src/client/admin/access-api.ts'
import { ROUTES } from '../../../src/listeners/http/routes.ts'
import type { HttpRequest } from '../../../src/ports/http.ts'
import { HttpClient, nextEvent, withHttp } from '../listeners/http/client.ts'
import { checkOperation, type MatrixCase, NAME } from './matrix.ts'
import { login, REQUIRED, type SecuredCluster, topicGrant } from './support.ts'

const RESET = { topic: NAME, to: 'earliest' }

const CASES: Record<string, Omit<MatrixCase<HttpClient>, 'send'> & { body?: unknown }> = {
  describeCluster: { needs: [] },
  listAlerts: { needs: [] },
  sampleTraffic: { needs: [] },
  whoami: { needs: [] },
  listTopics: { needs: ['describe topic'] },
  createTopic: { needs: ['create topic'], body: { name: NAME }, allowed: 'TOPIC_EXISTS' },
  describeTopic: { needs: ['describe topic'] },
  deleteTopic: { needs: ['delete topic'] },
  produce: { needs: ['produce topic'], body: { records: [{ value: 'v' }] } },
  read: { needs: ['consume topic'] },
  tail: { needs: ['consume topic'] },
  listGroups: { needs: ['describe group'] },
  describeGroup: { needs: ['describe group'] },
  resetOffsets: { needs: ['consume group', 'consume topic'], body: RESET },
  deleteGroup: { needs: ['delete group'] },
}

function headersOf(credentials?: Credentials): HttpRequest['headers'] {
  if (credentials === undefined || !('user' in credentials)) return {}
  return { authorization: `Basic ${btoa(`${credentials.user}:${credentials.password}`)}` }
}

function connect(cluster: SecuredCluster, credentials?: Credentials): HttpClient {
  return new HttpClient(cluster, { tls: {}, headers: headersOf(credentials) })
}

for (const { id, method, path } of ROUTES) {
  test(`${method} ${path} is allowed only with its grants`, () =>
    withHttp(1, REQUIRED, (cluster) => {
      const found = CASES[id] ?? assert.fail(`${id} has no case in the matrix`)
      const send = async (client: HttpClient): Promise<string> => {
        const reply = await client.send<{ total?: number }>(
          `${method} ${path.replace(':name', NAME)}`,
          found.body,
        )
        return reply.body.total === 0 ? 'NOT_AUTHORIZED' : reply.outcome
      }
      const createGroup = (): Promise<unknown> =>
        connect(cluster, login('admin')).ok(`POST /v1/groups/${NAME}/reset`, RESET)
      return checkOperation(
        cluster,
        (credentials) => connect(cluster, credentials),
        { ...found, send },
        path.includes('groups') ? createGroup : undefined,
      )
    }))
}

test('HTTP passwords need TLS, tokens need TLS or loopback, and client certificates log in', () =>
  withHttp(1, REQUIRED, async (cluster) => {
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
  withHttp(1, REQUIRED, async (cluster) => {
    const grant = topicGrant('consume', NAME)
    await cluster.admin.admin().createTopic(NAME, { policy: { partitions: 1 } })
    for (const [user, revoke, code] of [
      ['a', () => cluster.access.revoke('a', [grant]), /NOT_AUTHORIZED/],
      ['b', () => cluster.access.deleteUser('b'), /AUTHENTICATION_FAILED/],
    ] as const) {
      await cluster.user(user, grant)
      const tail = await connect(cluster, login(user)).open(`GET /v1/topics/${NAME}/tail`)
      await nextEvent(tail)
      const next = nextEvent(tail)
      await cluster.pause(500)
      await revoke()
      assert.ok((await cluster.timed(async () => assert.match(await next, code))) < 2000)
    }
  }))
