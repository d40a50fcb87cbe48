// A user who may describe a group, but not all of its topics.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { inspect } from 'node:util'
import type { ApiGroup, ApiList, ApiListedGroup } from '../../../src/model/http-api.ts'
import { fetchOffsets, fetchProgress, groupWatch } from '../../../src/wire/native/groups.ts'
import { addUser, connectionOf, groupGrant, login, topicGrant } from '../../support/access.ts'
import { secured, WITH_HTTP } from '../../support/setups.ts'
import { simulate } from '../../support/simulate.ts'
import { createFilled } from '../groups/support.ts'
import { HttpClient } from '../listeners/http/client.ts'

test('a hidden topic makes the lag unknown, and no answer names it', () =>
  simulate(secured(1, WITH_HTTP), async (c) => {
    for (const topic of ['open', 'secret']) {
      await createFilled(c, topic, 1, 5)
      await c.admin.resetOffsets('g', 'earliest', { topic })
    }
    await using consumer = c.client.consumer({
      group: 'g',
      topics: ['open', 'secret'],
      autoCommit: false,
    })
    await consumer[Symbol.asyncIterator]().next()
    const viewer = await addUser(
      c,
      'viewer',
      groupGrant('describe', 'g'),
      topicGrant('describe', 'open'),
    )
    const { token } = await c.client.access().createToken('viewer')
    const http = new HttpClient(c, {
      headers: { authorization: `Bearer ${token}` },
      remote: { host: '127.0.0.1', port: 1 },
    })
    const connection = connectionOf(c, login('viewer'))
    const { topicId } = await c.admin.describeTopic('secret')
    const refusalOf = (request: Promise<unknown>): Promise<unknown> =>
      request.then(
        () => assert.fail('it was allowed'),
        (error: { code: string }) => {
          assert.equal(error.code, 'NOT_AUTHORIZED')
          return error
        },
      )

    const described = await viewer.admin().describeGroup('g')
    assert.deepEqual(described.members[0]?.assignment, [{ topic: 'open', partitions: [0] }])
    assert.equal(described.hasHiddenTopics, true)
    assert.equal((await c.admin.describeGroup('g')).hasHiddenTopics, undefined)
    const group = await http.ok<ApiGroup>('GET /v1/groups/g')
    assert.deepEqual([group.lag, group.hasHiddenTopics], [null, true])
    const lagIn = async (query: string): Promise<unknown> =>
      (await http.ok<ApiList<ApiListedGroup>>(`GET /v1/groups?status=true${query}`)).items[0]
        ?.status?.lag
    assert.deepEqual([await lagIn(''), await lagIn('&topic=open')], [null, 5])

    const watch = { group: 'g', version: -1 }
    const answers = [
      described,
      group,
      await connection.request(fetchOffsets, { group: 'g', liveMembers: true }, 5000),
      await refusalOf(connection.request(groupWatch, watch, 5000)),
    ]
    await addUser(c, 'member', groupGrant('consume', 'g'))
    const member = connectionOf(c, login('member'))
    const byId = { group: 'g', partitions: [{ topicId, partition: 0 }] }
    answers.push(await refusalOf(member.request(fetchProgress, byId, 5000)))
    assert.doesNotMatch(inspect(answers, { depth: null }), /secret/)
    assert.ok('members' in (await member.request(groupWatch, watch, 5000)))
  }))
