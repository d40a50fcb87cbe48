// Listings and descriptions, served by a broker that keeps none of the topics in them.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { ApiList, ApiListedGroup } from '../../../src/model/http-api.ts'
import type { Cluster } from '../../../src/sim/cluster.ts'
import { brokerHost } from '../../../src/sim/settings.ts'
import { DESCRIBE_TRANSACTIONS } from '../../../src/wire/kafka/messages/describe-transactions.ts'
import { FIND_COORDINATOR } from '../../../src/wire/kafka/messages/find-coordinator.ts'
import { METADATA } from '../../../src/wire/kafka/messages/metadata.ts'
import { listTopics } from '../../../src/wire/native/topics.ts'
import {
  addUser,
  connectionOf,
  groupGrant,
  login,
  PASSWORD,
  REQUIRED,
  topicGrant,
} from '../../support/access.ts'
import { connectKafka, RawClient } from '../../support/kafka/raw-client.ts'
import { groupId, RawConsumer, settle } from '../../support/kafka/raw-consumer.ts'
import { RawTransaction } from '../../support/kafka/raw-transaction.ts'
import { kafkaListener, secured, WITH_HTTP } from '../../support/setups.ts'
import { simulate } from '../../support/simulate.ts'
import { scram, singleBroker } from '../auth/kafka-support.ts'
import { idGrant } from '../auth/transaction-support.ts'
import { HttpClient, httpAs } from '../listeners/http/client.ts'
import { BROKERS, form, SETTINGS, SETTLE_MS, TOPICS, topicsKept } from './partial-views.ts'

const KEY_TYPE = { group: 0, transaction: 1 }

function withListeners(
  run: (c: Cluster) => Promise<void>,
  mode: 'required' | 'optional' = 'required',
): Promise<void> {
  const settingsOf = (broker: number) => ({
    ...SETTINGS,
    ...WITH_HTTP,
    kafka: kafkaListener(broker, { requestBytesMax: 2 ** 20 }),
  })
  return simulate(secured(0), async (c) => {
    await form(c, {}, settingsOf, { ...REQUIRED, mode })
    await run(c)
  })
}

async function kafka(c: Cluster, user: string | undefined, broker: number): Promise<RawClient> {
  const client = await connectKafka(c, c.broker(broker).kafka, c.clientPorts())
  if (user !== undefined) assert.equal(await scram(client, user), 0)
  return client
}

function http(c: Cluster, user: string, broker: number): HttpClient {
  return httpAs(c, user, PASSWORD, broker)
}

/** The first request creates the system topic. */
async function coordinatorOf(
  c: Cluster,
  key: string,
  kind: keyof typeof KEY_TYPE,
): Promise<number> {
  const client = await kafka(c, 'admin', 0)
  const find = () => client.call(FIND_COORDINATOR, { key, keyType: KEY_TYPE[kind] }, 2)
  await find()
  await c.sleep(SETTLE_MS)
  const { host } = await find()
  return BROKERS.find((index) => brokerHost(index) === host) ?? assert.fail('no coordinator')
}

/** The topics that the broker lacks: at least `min`. */
function topicsLacked(c: Cluster, broker: number, min: number): readonly string[] {
  const kept = topicsKept(c, broker)
  const lacked = TOPICS.filter((name) => !kept.includes(name))
  assert.ok(lacked.length >= min, `the broker lacks only ${lacked.length} topics`)
  return lacked
}

function assertLacks(c: Cluster, broker: number, topics: readonly string[]): void {
  assert.deepEqual(
    topicsKept(c, broker).filter((name) => topics.includes(name)),
    [],
  )
}

function brokerWithFewestTopics(c: Cluster): number {
  return BROKERS.reduce((a, b) => (topicsKept(c, b).length < topicsKept(c, a).length ? b : a))
}

/** Lets `app` consume every other topic that the broker lacks. Returns those, sorted. */
async function grantSome(c: Cluster, broker: number): Promise<readonly string[]> {
  const permitted = topicsLacked(c, broker, 3).filter((_, i) => i % 2 === 0)
  const grants = permitted.map((name) => topicGrant('consume', name))
  await addUser(c, 'app', groupGrant('consume', groupId), ...grants)
  await c.sleep(SETTLE_MS)
  assertLacks(c, broker, permitted)
  return permitted.toSorted()
}

const LISTINGS: Record<string, (c: Cluster, broker: number) => Promise<unknown>> = {
  async native(c, broker) {
    const connection = connectionOf(c, login('app'), broker)
    const names: string[] = []
    for (let more = true; more; ) {
      const page = await connection.request(
        listTopics,
        { after: names.at(-1) ?? '', limit: 1 },
        5000,
      )
      names.push(...page.topics.map(({ name }) => name))
      more = page.more
    }
    return names
  },
  async Kafka(c, broker) {
    const { topics } = await (await kafka(c, 'app', broker)).call(METADATA, { topics: null })
    return topics.map(({ name }) => name ?? '').sort()
  },
  async HTTP(c, broker) {
    const { total, items } = await http(c, 'app', broker).ok<ApiList<{ name: string }>>(
      'GET /v1/topics',
    )
    assert.equal(total, items.length)
    return items.map(({ name }) => name)
  },
}

for (const [protocol, list] of Object.entries(LISTINGS)) {
  test(`the ${protocol} listing has exactly the permitted topics, although the broker keeps none`, () =>
    withListeners(async (c) => {
      const broker = brokerWithFewestTopics(c)
      const permitted = await grantSome(c, broker)
      assert.deepEqual(await list(c, broker), permitted)
    }))
}

test('a pattern selects exactly the permitted topics, although the coordinator keeps none [long]', () =>
  withListeners(async (c) => {
    const topics = await c.admin.describeTopics(TOPICS)
    const names = new Map(topics.map(({ topicId, name }): [string, string] => [topicId, name]))
    await c.access.grant('admin', [groupGrant('consume', groupId)])
    const broker = await coordinatorOf(c, groupId, 'group')
    const permitted = await grantSome(c, broker)
    const member = new RawConsumer(await kafka(c, 'app', broker), 'a', {
      subscribedTopicNames: [],
      subscribedTopicRegex: 'pay-.*',
    })
    await settle(member)
    assert.deepEqual(
      member.assigned.map(({ topicId }) => names.get(topicId) ?? '').sort(),
      permitted,
    )
  }))

test('DescribeTransactions names the permitted topics that the coordinator does not keep [long]', () =>
  withListeners(async (c) => {
    await c.access.grant('admin', [idGrant('produce', 'id'), topicGrant('produce', 'pay-*')])
    const broker = await coordinatorOf(c, 'id', 'transaction')
    const topics = topicsLacked(c, broker, 2).slice(0, 2)
    const [permitted = ''] = topics
    await addUser(c, 'app', idGrant('describe', 'id'), topicGrant('describe', permitted))
    const client = await kafka(c, 'admin', broker)
    const { identity } = await RawTransaction.start(singleBroker(c, client, permitted), 'id')
    for (const topic of topics)
      assert.equal(
        await new RawTransaction(singleBroker(c, client, topic), identity).addPartition(),
        'NONE',
      )
    // Checking a user's grants fetches the topics. Nothing does that for an anonymous client.
    for (const [user, visible] of [
      [undefined, topics],
      ['admin', topics],
      ['app', [permitted]],
    ] as const) {
      await c.sleep(SETTLE_MS)
      assertLacks(c, broker, topics)
      const viewer = await kafka(c, user, broker)
      const described = await viewer.call(DESCRIBE_TRANSACTIONS, { transactionalIds: ['id'] })
      assert.deepEqual(
        described.transactionStates.map((state) => [state.errorCode, state.topics]),
        [[0, visible.map((topic) => ({ topic, partitions: [0] }))]],
      )
    }
  }, 'optional'))

test("the list of groups counts a group's lag on permitted topics that the broker does not keep [long]", () =>
  withListeners(async (c) => {
    const broker = brokerWithFewestTopics(c)
    const producer = c.client.producer()
    for (const topic of TOPICS) {
      await c.admin.resetOffsets(groupId, 'earliest', { topic })
      for (const value of 'abc') await producer.send({ topic, value })
    }
    await c.sleep(SETTLE_MS)
    const permitted = await grantSome(c, broker)
    const lags = async (query: string): Promise<unknown[]> => {
      const line = `GET /v1/groups?status=true${query}`
      const { items } = await http(c, 'app', broker).ok<ApiList<ApiListedGroup>>(line)
      return items.map(({ group, status }) => [group, status?.lag])
    }
    assert.deepEqual(await lags(''), [[groupId, null]], 'the other topics leave the sum unknown')
    for (const topic of permitted) assert.deepEqual(await lags(`&topic=${topic}`), [[groupId, 3]])
  }))
