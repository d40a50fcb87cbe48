// Settings that change while brokers run, on a secured cluster in virtual time.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { keySpec } from '../../../src/app/config/key.ts'
import type { Admin } from '../../../src/client/api.ts'
import { DYNAMIC_KEY_NAMES, DYNAMIC_KEYS } from '../../../src/model/cluster/config.ts'
import { ALTER_CLIENT_QUOTAS } from '../../../src/wire/kafka/messages/alter-client-quotas.ts'
import { DESCRIBE_CLIENT_QUOTAS } from '../../../src/wire/kafka/messages/describe-client-quotas.ts'
import { whoami } from '../../../src/wire/native/access.ts'
import { alterConfig } from '../../../src/wire/native/config.ts'
import { addUser, connectionOf, login, outcomeOf, topicGrant } from '../../support/access.ts'
import { readAll } from '../../support/client/read.ts'
import { secured } from '../../support/setups.ts'
import { simulate, timed } from '../../support/simulate.ts'
import { loggedIn, securedKafka } from '../auth/kafka-support.ts'

async function valuesOf(admin: Admin, key: string): Promise<string[]> {
  const { entries } = await admin.describeConfig()
  return entries
    .filter((entry) => entry.key === key)
    .map(({ value, source, brokers }) => `${value} from ${source} on ${brokers.length}`)
    .sort()
}

test('the dynamic keys take the same values as in the configuration file', () => {
  for (const key of DYNAMIC_KEY_NAMES) {
    const spec = keySpec(key)
    const inFile = Object.keys(DYNAMIC_KEYS[key]).map((name) => [name, Reflect.get(spec, name)])
    assert.deepEqual(DYNAMIC_KEYS[key], Object.fromEntries(inFile), key)
  }
})

test("a cluster's value overrides the brokers' own, also after a restart and on a new broker, until it is reset", () =>
  simulate(secured(3), async (cluster) => {
    const admin = cluster.admin
    const own = { autoBalance: false, configSources: { auto_balance: 'file' } } as const
    await cluster.sleep(6000)
    cluster.broker(1).reload(own)
    const mixed = (others: number) => ['off from file on 1', `on from default on ${others}`]
    assert.deepEqual(await valuesOf(admin, 'auto_balance'), mixed(2))

    await admin.alterConfig({ auto_balance: true })
    assert.deepEqual(await valuesOf(admin, 'auto_balance'), ['on from cluster on 3'])
    await cluster.start(1, { settings: own })
    await cluster.start(3)
    await cluster.sleep(3000)
    assert.deepEqual(await valuesOf(admin, 'auto_balance'), ['on from cluster on 4'])
    const { entries } = await admin.describeConfig()
    assert.equal(entries.find(({ key }) => key === 'auto_balance')?.changed?.user, 'admin')
    const audited = cluster.logs.filter(({ fields }) => fields['call'] === 'cluster.alterConfig')
    assert.deepEqual(
      audited.map(({ fields }) => [fields['user'], fields['request'], fields['outcome']]),
      [['admin', [{ key: 'auto_balance', value: 'on' }], 'ok']],
    )

    await admin.alterConfig({ auto_balance: null })
    assert.deepEqual(await valuesOf(admin, 'auto_balance'), mixed(3))
    cluster.kill(3)
    assert.equal((await admin.describeConfig()).unknownBrokers.length, 1)
  }))

test('a broker refuses all changes of a request with a bad one, and logs no value of an unknown key', () =>
  simulate(secured(1), async (cluster) => {
    const connection = connectionOf(cluster, login('admin'))
    for (const [key, value, message] of [
      ['log_level', 'loud', /"loud": expected one of debug, info/],
      ['log_level', 'constructor', /expected one of/],
      ['repair_bytes_per_second', '0', /expected a size such as 64MiB, 1048576 to/],
      ['auto_balance', 'on', /auto_balance is given twice/],
      ['loglevel', 'info', /did you mean log_level/],
      ['cluster_key', 'a secret', /^cluster_key is not a key that can change/],
      ['object_store_upload_bytes_per_second', '1MiB', /without an object store/],
    ] as const) {
      const changes = [
        { key: 'auto_balance', value: 'off' },
        { key, value },
      ]
      await assert.rejects(connection.request(alterConfig, { changes }, 5000), {
        code: 'INVALID_CONFIG',
        message,
      })
    }
    assert.deepEqual(await valuesOf(cluster.admin, 'auto_balance'), ['on from default on 1'])
    await cluster.sleep(2000)
    assert.ok(!JSON.stringify(cluster.logs).includes('a secret'))

    await cluster.start(0, { auth: undefined })
    const anonymous = cluster.connect().admin()
    await assert.rejects(anonymous.alterConfig({ default_quota_connections: 1 }), {
      code: 'AUTH_DISABLED',
    })
  }))

test('a new rate applies to a scrub that is running', () =>
  simulate(secured(1), async (cluster) => {
    const admin = cluster.admin
    await admin.createTopic('t', { policy: { partitions: 1, segmentEntries: 4 } })
    const producer = cluster.client.producer()
    for (let i = 0; i < 40; i++) await producer.send({ topic: 't', value: 'x'.repeat(100_000) })
    await admin.alterConfig({ scrub_bytes_per_second: '10KiB/s' })
    const tookMs = timed(cluster, () => admin.scrub('t'))
    await cluster.sleep(20_000)
    await admin.alterConfig({ scrub_bytes_per_second: '100MiB' })
    assert.equal(Math.floor((await tookMs) / 5000), 4)
  }))

test('a higher catch_up_min_bytes_per_second ends a replay sooner on a busy broker', () =>
  simulate(secured(1, { cacheBytes: 64 * 1024 }), async (cluster) => {
    const { admin, client } = cluster
    for (const topic of ['old', 'busy'])
      await admin.createTopic(topic, { policy: { partitions: 1 } })
    const producer = client.producer({ codec: 'none' })
    const batch = Array.from({ length: 500 }, () => ({ topic: 'old', value: new Uint8Array(1000) }))
    for (let i = 0; i < 20; i++) await producer.sendBatch(batch)
    const replayMs = async (): Promise<number> => {
      await cluster.sleep(10_000)
      let isDone = false
      const writing = (async () => {
        for (; !isDone; await cluster.sleep(20)) await producer.send({ topic: 'busy', value: 'v' })
      })()
      await cluster.sleep(500)
      const ms = await timed(cluster, () => readAll(client, 'old'))
      isDone = true
      await writing
      return ms
    }
    const slowedMs = await replayMs()
    await admin.alterConfig({ catch_up_min_bytes_per_second: '1024GiB' })
    const fastMs = await replayMs()
    assert.ok(slowedMs > 3 * fastMs, `${slowedMs} ms, then ${fastMs} ms`)
  }))

test('default quotas limit the users without their own, on connections that are open', () =>
  simulate(secured(1), async (cluster) => {
    await cluster.admin.createTopic('t', { policy: { partitions: 1 } })
    const grants = [topicGrant('produce', 't'), topicGrant('consume', 't')]
    const [plain, exempt] = [
      await addUser(cluster, 'plain', ...grants),
      await addUser(cluster, 'exempt', ...grants),
    ]
    const most = Number.MAX_SAFE_INTEGER
    await cluster.access.setQuota('exempt', {
      produceBytesPerSecond: most,
      consumeBytesPerSecond: most,
      connections: most,
    })
    const secondsOf = async (work: () => Promise<unknown>) =>
      Math.round((await timed(cluster, work)) / 1000)
    const write = (client: typeof plain) =>
      secondsOf(async () => {
        const producer = client.producer()
        for (let i = 0; i < 6; i++) await producer.send({ topic: 't', value: 'x'.repeat(10_000) })
      })
    const read = (client: typeof plain) =>
      secondsOf(async () => {
        let count = 0
        for await (const _ of client.consumer({ topic: 't', from: 'earliest' }))
          if (++count === 6) break
      })
    assert.equal(await write(plain), 0)
    await cluster.admin.alterConfig({
      default_quota_produce_bytes_per_second: 10_000,
      default_quota_consume_bytes_per_second: 10_000,
    })
    assert.deepEqual([await write(plain), await write(exempt)], [5, 0])
    assert.deepEqual([(await read(plain)) >= 3, await read(exempt)], [true, 0])

    await cluster.admin.alterConfig({ default_quota_connections: 1 })
    const connect = (user: string) =>
      outcomeOf(connectionOf(cluster, login(user)).request(whoami, {}, 5000))
    assert.deepEqual([await connect('plain'), await connect('exempt')], ['CONNECTION_QUOTA', 'ok'])
    assert.equal(await connect('admin'), 'ok')
  }))

test("Kafka's default user has the default quota", () =>
  simulate(securedKafka(), async (cluster) => {
    const kafka = await loggedIn(cluster, 'admin')
    const entity = [{ entityType: 'user', entityName: null }]
    const alter = async (remove: boolean, validateOnly: boolean) => {
      const ops = [{ key: 'producer_byte_rate', value: 4096, remove }]
      const { entries } = await kafka.call(ALTER_CLIENT_QUOTAS, {
        entries: [{ entity, ops }],
        validateOnly,
      })
      assert.equal(entries[0]?.errorCode, 0)
    }
    const described = async (matchType: number) => {
      const components = [{ entityType: 'user', matchType, match: null }]
      const { entries } = await kafka.call(DESCRIBE_CLIENT_QUOTAS, { components, strict: true })
      return entries?.map(({ entity, values }) => [entity[0]?.entityName, values[0]?.value])
    }
    await alter(false, true)
    assert.deepEqual(await described(1), [])
    await alter(false, false)
    for (const matchType of [1, 2]) assert.deepEqual(await described(matchType), [[null, 4096]])
    assert.deepEqual(await valuesOf(cluster.admin, 'default_quota_produce_bytes_per_second'), [
      '4096 from cluster on 1',
    ])
    await alter(true, false)
    assert.deepEqual(await described(2), [])
  }))
