// The access matrix of the Walrus listener. The protocol has no passwords, so an unknown
// walrus_user takes the place of a wrong one.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { GrantSpec } from '../../../src/client/admin/access-api.ts'
import { OPERATIONS_OF } from '../../../src/model/access/types.ts'
import type { WalrusRequest } from '../../../src/wire/walrus/request.ts'
import { addUser, groupGrant, topicGrant } from '../../support/access.ts'
import { secured } from '../../support/setups.ts'
import { simulate } from '../../support/simulate.ts'
import { connectAs } from './walrus-support.ts'

const CURSOR = groupGrant('consume', 'walrus.t')
const ALLOWED = /^(OK|EMPTY|\{)/
const DENIED = /^ERR .*'app'/

/** A command without a row does not compile. */
const NEEDS: Readonly<Record<WalrusRequest['command'], GrantSpec[]>> = {
  REGISTER: [topicGrant('create', 't')],
  PUT: [topicGrant('produce', 't')],
  GET: [topicGrant('consume', 't'), CURSOR],
  STATE: [topicGrant('describe', 't')],
  METRICS: [],
}

/** The other operations on the same resource, and the same operation on another name. */
function substitutesFor(grant: GrantSpec): GrantSpec[] {
  // Every operation includes describe.
  const others = grant.operation === 'describe' ? [] : OPERATIONS_OF[grant.resource]
  return [
    ...others
      .filter((each) => each !== grant.operation)
      .map((operation) => ({ ...grant, operation })),
    { ...grant, name: 'other' },
  ]
}

for (const [command, needs] of Object.entries(NEEDS)) {
  test(`Walrus ${command} is allowed only with its grants`, () =>
    simulate(secured(1), async (cluster) => {
      const request = `${command} t x`
      assert.match(await (await connectAs(cluster, '')).request(request), /^ERR .*set walrus_user/)
      assert.match(
        await (await connectAs(cluster, 'app')).request(request),
        /^ERR .*'app', which does not exist/,
      )
      await addUser(cluster, 'app')
      if (command !== 'REGISTER') {
        await cluster.admin.createTopic('t', { policy: { partitions: 1, tier: 'critical' } })
        await cluster.access.grant('admin', [topicGrant('produce', 't')])
        const producer = cluster.client.producer()
        for (const value of ['a', 'b', 'c']) await producer.send({ topic: 't', value })
      }

      // One connection throughout, so that every step also tests a change to an open connection.
      const client = await connectAs(cluster, 'app')
      await cluster.access.whoami()
      const expect = async (why: string, grants: GrantSpec[], outcome: RegExp): Promise<void> => {
        await cluster.access.grant('app', grants)
        const response = await client.request(request)
        assert.match(response, outcome, `${why}: ${response}`)
        await cluster.access.revoke('app', grants)
      }
      const withoutGrants = needs.length === 0 ? ALLOWED : DENIED
      await expect('without a grant', [], withoutGrants)
      for (const missing of needs) {
        const grants = needs.flatMap((grant) => (grant === missing ? substitutesFor(grant) : grant))
        await expect(`everything but ${missing.operation} ${missing.resource}`, grants, DENIED)
      }
      // Denied GETs must not have moved the cursor.
      await expect('the right grants', needs, command === 'GET' ? /^OK a$/ : ALLOWED)
      const wildcards = needs.map((grant) => ({ ...grant, name: '', prefix: true }))
      await expect('wildcard on a critical topic', wildcards, command === 'PUT' ? DENIED : ALLOWED)
      await expect('after revocation', [], withoutGrants)
      await cluster.access.deleteUser('app')
      await cluster.sleep(2000)
      assert.ok(client.isClosed)
    }))
}

test('a wildcard grant stops allowing Walrus PUTs once the topic is critical', () =>
  simulate(secured(1), async (cluster) => {
    const client = await connectAs(cluster, 'admin')
    assert.equal(await client.request('REGISTER t'), 'OK')
    assert.equal(await client.request('PUT t x'), 'OK')
    await cluster.admin.alterTopic('t', { tier: 'critical' })
    assert.match(await client.request('PUT t x'), /^ERR .*'admin'/)
  }))
