// One user's groups cannot fill the system topics for the others.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { BrokerConnection } from '../../../src/client/network/connection.ts'
import type { TopicId } from '../../../src/model/ids.ts'
import { groupPartition } from '../../../src/model/topic/system-topics.ts'
import type { Cluster } from '../../../src/sim/cluster.ts'
import { KAFKA_ERROR } from '../../../src/wire/kafka/errors.ts'
import { groupPublish, resetOffsets } from '../../../src/wire/native/groups.ts'
import {
  addUser,
  connectionOf,
  groupGrant,
  login,
  outcomeOf,
  topicGrant,
} from '../../support/access.ts'
import { secured, unsecured } from '../../support/setups.ts'
import { simulate } from '../../support/simulate.ts'
import { joinGroup, loggedIn, securedKafka } from './kafka-support.ts'
import { OidcCluster } from './oidc-support.ts'

const PARTITIONS = 64
/** Group names that share one partition of the system topics. */
const NAMES = Array.from({ length: 4000 }, (_, i) => `g${i}`).filter(
  (name) => groupPartition(name) === 0,
)
const OTHER = NAMES.pop() as string

async function setUp(c: Cluster): Promise<TopicId> {
  for (const name of ['greedy', 'modest'])
    await addUser(c, name, topicGrant('consume', '*'), groupGrant('consume', '*'))
  return (await c.admin.createTopic('t', { policy: { partitions: PARTITIONS } })).topicId
}

/** Stores a little over 256 KiB. */
function store(connection: BrokerConnection, topicId: TopicId, group: string): Promise<unknown> {
  const metadata = 'm'.repeat(4096)
  const offsets = Array.from({ length: PARTITIONS }, (_, partition) => ({
    topicId,
    partition,
    offset: 0,
    metadata,
  }))
  return connection.request(resetOffsets, { group, kind: 'native', offsets }, 20_000)
}

/** How many groups are accepted before the first `refusal`. */
async function fill(create: (group: string) => Promise<string>, refusal: string): Promise<number> {
  for (const [count, group] of NAMES.entries()) {
    const outcome = await create(group)
    if (outcome === refusal) return count
    assert.equal(outcome, 'ok')
  }
  assert.fail('no group was refused')
}

function fillOffsets(connection: BrokerConnection, topicId: TopicId): Promise<number> {
  return fill((group) => outcomeOf(store(connection, topicId, group)), 'OFFSETS_TOO_LARGE')
}

test("a user's offsets stop at its share, also after fail-overs and restarts [long]", () =>
  simulate(secured(3), async (c) => {
    const topicId = await setUp(c)
    const count = await fillOffsets(connectionOf(c, login('greedy')), topicId)
    assert.equal(count, 11, 'half of 6 MiB')
    const next = NAMES[count] as string
    for (const index of [0, 1, 2]) {
      await c.start(index)
      await c.sleep(5000)
      const greedy = connectionOf(c, login('greedy'), index)
      await assert.rejects(store(greedy, topicId, next), /the groups of user 'greedy' need/)
      await store(greedy, topicId, NAMES[0] as string)
    }
    await store(connectionOf(c, login('modest')), topicId, OTHER)
    for (const group of NAMES.slice(0, 2)) await c.admin.deleteGroup(group)
    await store(connectionOf(c, login('greedy')), topicId, next)
  }))

test('without authentication, only the size of the partition limits the offsets', () =>
  simulate(unsecured(1), async (c) => {
    const { topicId } = await c.admin.createTopic('t', { policy: { partitions: PARTITIONS } })
    assert.equal(await fillOffsets(connectionOf(c), topicId), 23)
  }))

test('the members of Kafka groups count towards the share', () =>
  simulate(securedKafka(), async (c) => {
    await setUp(c)
    const join = async (user: string, group: string): Promise<string> => {
      const code = await joinGroup(await loggedIn(c, user), group, new Uint8Array(256 * 1024))
      return code === 0 ? 'ok' : String(code)
    }
    const full = String(KAFKA_ERROR.GROUP_MAX_SIZE_REACHED)
    assert.equal(await fill((group) => join('greedy', group), full), 11)
    assert.equal(await join('modest', OTHER), 'ok')
  }))

test('the members of native groups have a share of the assignments topic, also after a restart', () =>
  simulate(secured(1), async (c) => {
    const topicId = await setUp(c)
    const topics = Array.from({ length: 1000 }, (_, i) => ({
      name: `${i}`.padEnd(240, 't'),
      topicId,
      partitions: 1,
    }))
    const profile = { consumerId: 'c', instanceId: '', clientName: '', sessionTimeoutMs: 10_000 }
    const message = { kind: 'join', profile, topics, rejoin: false } as const
    const join = (user: string, group: string): Promise<string> =>
      outcomeOf(
        connectionOf(c, login(user)).request(
          groupPublish,
          { group, version: -1, previousHeartbeat: -1, message },
          20_000,
        ),
      )
    const count = await fill((group) => join('greedy', group), 'GROUP_FULL')
    await c.start(0)
    assert.equal(await join('greedy', NAMES[count] as string), 'GROUP_FULL')
    assert.equal(await join('modest', OTHER), 'ok')
  }))

test('each user of a role has its own share, although it has no record [long]', () =>
  simulate(secured(0), async (c) => {
    const oidc = new OidcCluster(c)
    await oidc.start({ rolesClaim: 'groups' })
    const topicId = await setUp(c)
    await c.access.grant('role:all', [topicGrant('consume', '*'), groupGrant('consume', '*')])
    const as = (sub: string): BrokerConnection =>
      connectionOf(c, { token: () => oidc.token({ sub, groups: ['all'] }) }, 0, oidc.ports())
    assert.ok((await fillOffsets(as('greedy'), topicId)) > 0)
    assert.equal(await outcomeOf(store(as('modest'), topicId, OTHER)), 'ok')
  }))
