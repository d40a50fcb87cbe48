// Grants on transactional ids through the SDK and the HTTP API.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { showGrant } from '../../../src/model/access/grants.ts'
import type { ApiPermissions, ApiUser } from '../../../src/model/http-api.ts'
import { addUser, topicGrant } from '../../support/access.ts'
import { secured, WITH_HTTP } from '../../support/setups.ts'
import { simulate } from '../../support/simulate.ts'
import { HttpClient, httpAs } from '../listeners/http/client.ts'
import { idGrant } from './transaction-support.ts'

const GRANTS = [topicGrant('produce', 't'), idGrant('produce', 'pay-*')]
const SHOWN = ["produce on topic 't'", "produce on transactional-id 'pay-*'"]

test('the SDK lists grants on transactional ids', () =>
  simulate(secured(1), async (cluster) => {
    const app = await addUser(cluster, 'app', ...GRANTS)
    const [listed] = await app.access().listUsers()
    assert.deepEqual(listed?.grants.map(showGrant), SHOWN)
  }))

test('the HTTP API grants, shows, explains and revokes them', () =>
  simulate(secured(1, WITH_HTTP), async (cluster) => {
    const as = (user: string): HttpClient => httpAs(cluster, user)
    const denied = async (name: string): Promise<string[]> => {
      const line = `GET /v1/whoami/permissions?resource=transactional-id&name=${name}`
      return Object.keys((await as('app').ok<ApiPermissions>(line)).denied)
    }
    await addUser(cluster, 'app')
    await as('admin').ok('POST /v1/users/app/grant', { grants: GRANTS })
    const user = await as('app').ok<ApiUser>('GET /v1/users/app')
    assert.deepEqual(user.grants.map(showGrant), SHOWN)
    assert.deepEqual(await denied('pay-1'), [])
    assert.deepEqual(await denied('other'), ['describe', 'produce'])
    const wrong = { grants: [idGrant('consume', 'pay-1')] }
    assert.equal((await as('admin').send('POST /v1/users/app/grant', wrong)).status, 400)
    await as('admin').ok('POST /v1/users/app/revoke', { grants: GRANTS.slice(1) })
    assert.deepEqual(await denied('pay-1'), ['describe', 'produce'])
  }))
