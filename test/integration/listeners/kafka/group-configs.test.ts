// The configs of groups. The error codes, sources and synonyms are those of Apache Kafka 4.4.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Cluster } from '../../../../src/sim/cluster.ts'
import { KAFKA_ERROR } from '../../../../src/wire/kafka/errors.ts'
import { DELETE_GROUPS } from '../../../../src/wire/kafka/messages/delete-groups.ts'
import { FIND_COORDINATOR } from '../../../../src/wire/kafka/messages/find-coordinator.ts'
import { LIST_CONFIG_RESOURCES } from '../../../../src/wire/kafka/messages/list-config-resources.ts'
import { addUser, groupGrant, REQUIRED } from '../../../support/access.ts'
import {
  APPEND,
  ConfigClient,
  DELETE,
  type Edit,
  GROUP_RESOURCE,
  SET,
} from '../../../support/kafka/config-client.ts'
import { first } from '../../../support/kafka/partition.ts'
import { connectKafka, type RawClient } from '../../../support/kafka/raw-client.ts'
import {
  commitAs,
  coordinatorFor,
  describeGroup,
  groupId,
  RawConsumer,
  settle,
} from '../../../support/kafka/raw-consumer.ts'
import {
  KAFKA_CLUSTER,
  kafkaListener,
  SLOW_HEARTBEATS,
  unsecured,
} from '../../../support/setups.ts'
import { simulate } from '../../../support/simulate.ts'
import { connectAs } from '../../auth/kafka-support.ts'
import { withStore } from '../../object-storage/support.ts'
import { assertErrorIn, connectTo } from './support.ts'

const { NONE, INVALID_CONFIG, INVALID_REQUEST, GROUP_AUTHORIZATION_FAILED } = KAFKA_ERROR
const TIMEOUT = 'consumer.session.timeout.ms'
const INTERVAL = 'consumer.heartbeat.interval.ms'
const BOTH = { [TIMEOUT]: '60000', [INTERVAL]: '7000' }
const SHORT = { consumerTiming: { sessionTimeoutMs: 6000, heartbeatIntervalMs: 1000 } }

function oneBroker(changes?: Parameters<typeof kafkaListener>[1]) {
  return unsecured(1, { kafka: kafkaListener(0, changes), metadataShards: 1 })
}

function configsOf(client: RawClient, group: string = groupId): ConfigClient {
  return new ConfigClient(client, group, GROUP_RESOURCE)
}

async function configured(client: RawClient): Promise<string[]> {
  const { configResources } = await client.call(LIST_CONFIG_RESOURCES, {
    resourceTypes: [GROUP_RESOURCE],
  })
  return configResources.map(({ resourceName }) => resourceName)
}

function logIn(cluster: Cluster, user: string): Promise<RawClient> {
  return connectAs(cluster, user, cluster.broker().client.host)
}

/** The only member is silent from now on, and must be removed after about this long. */
async function assertSession(cluster: Cluster, client: RawClient, ms: number): Promise<void> {
  await cluster.sleep(ms - 1000)
  assert.equal((await describeGroup(client)).members.length, 1)
  await cluster.sleep(2500)
  assert.equal((await describeGroup(client)).members.length, 0)
}

test('group configs are checked, and an edit that fails or only validates changes nothing', () =>
  simulate(oneBroker(), async (cluster) => {
    const client = await connectKafka(cluster)
    const configs = configsOf(client)
    const refused: Edit[] = [
      ...['44999', '60001', '-1', '', '5e4', '99999999999'].map(
        (text): Edit => [SET, TIMEOUT, text],
      ),
      [SET, 'retention.ms', '1'],
      [APPEND, TIMEOUT, '50000'],
    ]
    for (const edit of refused)
      assert.equal(await configs.edit([[SET, INTERVAL, '7000'], edit]), INVALID_CONFIG, edit.join())
    for (const text of ['4999', '15001'])
      assert.equal(await configs.edit([[SET, INTERVAL, text]]), INVALID_CONFIG)
    assert.equal(await configs.edit([[SET, TIMEOUT, null]]), INVALID_REQUEST)
    assert.equal(await configsOf(client, '').edit([]), INVALID_REQUEST)
    assert.equal((await configsOf(client, '').describe()).errorCode, INVALID_REQUEST)
    assert.equal(await configs.edit([[DELETE, 'unknown']]), NONE)
    assert.equal(await configs.replace(BOTH, true), NONE)
    assert.deepEqual(await configured(client), [])

    await Promise.all([
      configs.edit([[SET, TIMEOUT, ' 060000 ']]),
      configsOf(await connectKafka(cluster)).edit([[SET, INTERVAL, '+7000']]),
    ])
    assert.deepEqual([await configs.explicit(), await configured(client)], [BOTH, [groupId]])
    await configs.replace({ [TIMEOUT]: '45000' })
    assert.deepEqual(await configs.explicit(), { [TIMEOUT]: '45000' })
    await configs.edit([[DELETE, TIMEOUT]])
    assert.deepEqual(await configured(client), [])
  }))

test("a group's value overrides the broker's, and its time-out must exceed its interval", () =>
  simulate(oneBroker(SHORT), async (cluster) => {
    const configs = configsOf(await connectKafka(cluster))
    assert.equal(await configs.edit([[SET, INTERVAL, '6000']]), INVALID_CONFIG)
    assert.equal(await configs.replace(BOTH), NONE)
    assert.equal(await configs.edit([[DELETE, TIMEOUT]]), INVALID_CONFIG)
    const { readOnly, synonyms } = first(
      (await configs.describe({ includeSynonyms: true })).configs,
    )
    assert.equal(readOnly, false)
    assert.deepEqual(synonyms, [
      { name: TIMEOUT, value: '60000', source: 8 },
      { name: `group.${TIMEOUT}`, value: '6000', source: 4 },
      { name: `group.${TIMEOUT}`, value: '45000', source: 5 },
    ])
  }))

test('a member gets a change at its next heartbeat, and the config outlasts its group', () =>
  simulate(oneBroker({ consumerSessionTimeoutMsMax: 90_000 }), async (cluster) => {
    const client = await coordinatorFor(cluster)
    const member = new RawConsumer(client, 'a')
    await settle(member)
    await commitAs(client, member, 0)
    assert.equal(await configsOf(client).replace({ ...BOTH, [TIMEOUT]: '90000' }), NONE)
    const { heartbeatIntervalMs, memberEpoch } = await member.send()
    assert.deepEqual([heartbeatIntervalMs, memberEpoch], [7000, member.memberEpoch])
    await assertSession(cluster, client, 90_000)

    assertErrorIn(await client.call(DELETE_GROUPS, { groupsNames: [groupId] }), 'NONE')
    const next = new RawConsumer(client, 'b')
    await settle(next)
    await configsOf(client).edit([[DELETE, TIMEOUT]])
    assert.equal((await next.send()).heartbeatIntervalMs, 7000)
    await assertSession(cluster, client, 45_000)
  }))

test('stored values outlast a restart, and are held to the new settings', () =>
  simulate(oneBroker(), async (cluster) => {
    await configsOf(await connectKafka(cluster)).replace(BOTH)
    await cluster.stop(0)
    await cluster.start(0, oneBroker({ ...SHORT, consumerSessionTimeoutMsMax: 7000 }))
    const client = await coordinatorFor(cluster)
    assert.deepEqual(await configsOf(client).explicit(), BOTH)
    const member = new RawConsumer(client, 'a')
    await settle(member)
    assert.equal((await member.send()).heartbeatIntervalMs, 3500)
    await assertSession(cluster, client, 7000)
  }))

test("a new coordinator gives a silent member the group's session time-out", () =>
  simulate(
    KAFKA_CLUSTER,
    {
      settings: (i) => ({
        kafka: kafkaListener(i, SHORT),
        defaultReplicationFactor: 3,
        metadataTiming: SLOW_HEARTBEATS,
      }),
    },
    async (cluster) => {
      const client = await coordinatorFor(cluster)
      assert.equal(await configsOf(client).replace(BOTH), NONE)
      const member = new RawConsumer(client, 'a')
      await settle(member)
      const { host } = await client.call(FIND_COORDINATOR, { key: groupId }, 0)
      const hosts = [0, 1].map((i) => cluster.broker(i).client.host)
      const other = await connectTo(cluster, first(hosts.filter((each) => each !== host)))
      cluster.machineAt(host).kill()
      await cluster.sleep(50_000)
      member.client = await connectKafka(
        cluster,
        await other.call(FIND_COORDINATOR, { key: groupId }, 0),
      )
      const { errorCode, heartbeatIntervalMs } = await member.send()
      assert.deepEqual([errorCode, heartbeatIntervalMs], [NONE, 7000])
    },
  ))

test('group configs need grants on their group, and a change is audited', () =>
  simulate(oneBroker(), { auth: REQUIRED }, async (cluster) => {
    await addUser(cluster, 'owner', groupGrant('delete', groupId))
    await addUser(cluster, 'member', groupGrant('consume', groupId))
    await addUser(cluster, 'other', groupGrant('delete', 'other'))
    const denied = GROUP_AUTHORIZATION_FAILED
    for (const [user, ...expected] of [
      ['owner', NONE, NONE, NONE, [groupId]],
      ['member', denied, denied, NONE, [groupId]],
      ['other', denied, denied, denied, []],
    ] as const) {
      const client = await logIn(cluster, user)
      const configs = configsOf(client)
      const altered = [await configs.replace(BOTH, true), await configs.replace(BOTH)]
      const { errorCode } = await configs.describe()
      assert.deepEqual([...altered, errorCode, await configured(client)], expected, user)
    }
    await cluster.sleep(2000)
    const changes = cluster.logs
      .map(({ fields }) => fields)
      .filter(({ audit, call }) => audit === 'change' && call === 'groupConfigs.alter')
    assert.deepEqual(
      changes.map(({ user, group }) => [user, group]),
      [['owner', groupId]],
    )
    assert.match(JSON.stringify(changes), /sessionTimeoutMs.*60000/)
  }))

test('a restore brings back the configs of the groups that have none', async () => {
  const setup = {
    ...withStore({}, { kafka: kafkaListener(0), defaultReplicationFactor: 1 }),
    brokers: 1,
  }
  const objects = new Map<string, Uint8Array>()
  const restore = async (cluster: Cluster) => {
    const source = cluster.storeAt('old')
    for (const [key, bytes] of objects) await source.connect().put(key, bytes)
    return await cluster.admin.restore({ from: 'old' })
  }
  await simulate(setup, async (cluster) => {
    const client = await logIn(cluster, 'admin')
    for (const group of [groupId, 'changed']) await configsOf(client, group).replace(BOTH)
    await cluster.admin.backup()
    for (const key of cluster.store.keys()) objects.set(key, cluster.store.peek(key) as Uint8Array)
  })
  await simulate(setup, async (cluster) => {
    const client = await logIn(cluster, 'admin')
    await configsOf(client, 'changed').replace({ [TIMEOUT]: '50000' })
    await restore(cluster)
    assert.deepEqual(await configsOf(client).explicit(), BOTH)
    assert.deepEqual(await configsOf(client, 'changed').explicit(), { [TIMEOUT]: '50000' })
  })
})
