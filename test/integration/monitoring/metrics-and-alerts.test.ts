// Metrics and alerts of whole brokers, in virtual time.

import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import type { EastGuardClient } from '../../../src/client/client.ts'
import { fetch } from '../../../src/wire/native/fetch.ts'
import { addUser, connectionOf, topicGrant } from '../../support/access.ts'
import { secured, unsecured } from '../../support/setups.ts'
import { simulate, timed } from '../../support/simulate.ts'
import { projectFile } from '../../system/monitoring/prometheus.ts'

async function alerts(client: EastGuardClient): Promise<readonly string[]> {
  return (await client.admin().listAlerts()).map(({ name, state }) => `${name} ${state}`)
}

async function produce(client: EastGuardClient, count: number): Promise<void> {
  const producer = client.producer()
  const record = { topic: 'orders', partition: 0, value: 'some value' }
  await Promise.all(Array.from({ length: count }, () => producer.send(record)))
  await producer.close()
}

test('metrics count traffic, and the series of a deleted topic are removed', () =>
  simulate(unsecured(1), { deadlineMs: 900_000 }, async (cluster) => {
    const client = cluster.connect()
    await client.admin().createTopic('orders')
    await produce(client, 5)
    for await (const { partition } of client.consumer({ topic: 'orders', stopAtEnd: true })) {
      assert.equal(partition, 0)
    }
    await client
      .admin()
      .resetOffsets('billing', { offset: 2 }, { topic: 'orders', partitions: [0] })
    await cluster.sleep(30_000)
    const text = await cluster.machine(0).metrics.render()
    assert.match(text, /topic_produced_records_total\{topic="orders"\} 5\n/)
    assert.match(text, /topic_consumed_records_total\{topic="orders"\} 5\n/)
    assert.match(text, /topic_size_bytes\{topic="orders"\} [1-9]/)
    assert.match(text, /group_lag_records\{group="billing"\} 3\n/)
    assert.match(text, /request_duration_seconds_bucket\{request="produce",le="10"\} [1-5]\n/)
    assert.match(text, /request_duration_seconds_count\{request="create_topic"\} 1\n/)
    assert.match(text, /wal_sync_seconds_count [1-9]/)
    for (const path of ['deploy/prometheus/alerts.yml', 'src/broker/monitoring/monitor.ts']) {
      // This broker has neither TLS nor OIDC. make test-chart looks for their metrics.
      const names = /eastguard_(?!tls_|oidc_)\w+/g
      for (const [name] of readFileSync(projectFile(path), 'utf8').matchAll(names)) {
        assert.ok(text.includes(`# TYPE ${name} `), `${path} uses the unknown metric ${name}`)
      }
    }
    await client.admin().deleteGroup('billing')
    await client.admin().deleteTopic('orders')
    await cluster.sleep(20_000)
    assert.doesNotMatch(await cluster.machine(0).metrics.render(), /"(orders|billing)"/)
  }))

test('the LagGrowing alert fires and clears, and hides names from unauthorized users [long]', () =>
  simulate(secured(1), { deadlineMs: 900_000 }, async (cluster) => {
    const group = {
      operation: 'consume',
      resource: 'group',
      name: 'billing',
      prefix: false,
    } as const
    const onTopic = (['create', 'produce', 'consume'] as const).map((op) =>
      topicGrant(op, 'orders'),
    )
    const owner = await addUser(cluster, 'owner', group, ...onTopic)
    await owner.admin().createTopic('orders')
    await owner.admin().resetOffsets('billing', 'earliest', { topic: 'orders' })
    for (let minute = 0; minute < 7; minute++) {
      if (minute === 4) assert.deepEqual(await alerts(owner), [])
      await produce(owner, 300)
      await cluster.sleep(60_000)
    }
    assert.deepEqual(await alerts(owner), ['LagGrowing firing'])
    assert.deepEqual(await alerts(await addUser(cluster, 'other')), [])
    const text = await cluster.machine(0).metrics.render()
    assert.doesNotMatch(text, /"(orders|billing)"/)
    assert.match(text, /group_lag_records\{group=""\} 2100\n/)
    await owner.admin().resetOffsets('billing', 'latest')
    await cluster.sleep(20_000)
    assert.deepEqual(await alerts(owner), [])
  }))

test('the DamageFound alert fires when the only replica is corrupt', () =>
  simulate(unsecured(1), { deadlineMs: 900_000 }, async (cluster) => {
    const client = cluster.connect()
    await client.admin().createTopic('orders', { policy: { segmentEntries: 1 } })
    await produce(client, 1)
    await cluster.sleep(5000)
    const { disk } = cluster.machine(0)
    for (const path of disk.paths().filter((one) => one.includes('topics'))) {
      const at = Buffer.from(disk.bytesOf(path)).indexOf('some value')
      if (at >= 0) disk.flipBit(path, at, 0)
    }
    await client.admin().scrub()
    assert.ok((await alerts(client)).includes('DamageFound firing'))
  }))

test('any broker reports a filling disk, a lost broker and a blocked drain [long]', () =>
  simulate(unsecured(3), { deadlineMs: 900_000 }, async (cluster) => {
    await cluster.sleep(5000)
    const client = cluster.connect()
    const admin = client.admin()
    await admin.createTopic('orders', { policy: { replicationFactor: 3 } })
    await produce(client, 1)
    assert.deepEqual(await alerts(client), [])

    const { disk } = cluster.machine(1)
    disk.capacityBytes = Math.ceil(disk.usedBytes() / 0.87)
    await cluster.sleep(20_000)
    assert.ok((await alerts(client)).includes('DiskFilling firing'))
    disk.capacityBytes = Number.POSITIVE_INFINITY

    await cluster.stop(2)
    await cluster.sleep(110_000)
    assert.deepEqual(await alerts(client), ['BrokerDown firing', 'UnderReplicated pending'])
    await cluster.sleep(30_000)
    assert.deepEqual(await alerts(client), [
      'BrokerDown firing',
      'MarginReduced firing',
      'UnderReplicated firing',
    ])
    const rendered = await Promise.all(
      [0, 1].map((index) => cluster.machine(index).metrics.render()),
    )
    assert.deepEqual(rendered.join('\n').match(/(?<=^eastguard_margin_).*/gm), [
      'brokers{} 0',
      'zones{} 0',
      'reduced{} 1',
    ])

    await admin.setBrokerRole(cluster.broker(1).nodeId, 'draining')
    const drain = (await admin.listAlerts()).find(({ name }) => name === 'DrainStalled')
    assert.match(drain?.message ?? '', /left on broker \d: \d+; broker \d was stopped/)
    await admin.setBrokerRole(cluster.broker(1).nodeId, 'member')
    await cluster.start(2)
    await cluster.sleep(30_000)
    assert.deepEqual(await alerts(client), [])

    await Promise.all([cluster.stop(1), cluster.stop(2)])
    await cluster.sleep(40_000)
    const critical = ['RangesUnavailable firing', 'ShardsUnavailable firing']
    assert.deepEqual((await alerts(client)).slice(0, 2), critical)
    await assert.rejects(admin.createTopic('late', { timeoutMs: 20_000 }))
    assert.match(
      await cluster.machine(0).metrics.render(),
      /\{state="metadata_(read|proposal)"\} [1-9]/,
    )
    assert.match(await cluster.machine(0).metrics.render(), /\{state="election"\} 1\n/)
  }))

test('a stalled drain reports its causes and completes once they are resolved [long]', () =>
  simulate(unsecured(3), { deadlineMs: 900_000 }, async (cluster) => {
    await cluster.sleep(5000)
    const client = cluster.connect()
    const admin = client.admin()
    await admin.createTopic('orders', { policy: { replicationFactor: 3 } })
    await produce(client, 1)
    await cluster.stop(2)
    await admin.setBrokerRole(cluster.broker(1).nodeId, 'draining')
    await cluster.sleep(340_000)
    assert.match(JSON.stringify(cluster.logs), /left on broker \d: \d+; broker \d was stopped/)
    assert.match(await cluster.machine(0).metrics.render(), /\{state="drain"\} 1\n/)

    await admin.setBrokerRole(cluster.broker(2).nodeId, 'removed')
    await cluster.sleep(10_000)
    const tooFew = /min_insync_replicas 2, more than the remaining brokers \(1\)/
    assert.match(JSON.stringify(await admin.listAlerts()), tooFew)
    await admin.alterTopic('orders', { replicationFactor: 1, minInsyncReplicas: 1 })
    await cluster.sleep(30_000)
    assert.deepEqual(await alerts(client), [])
    await cluster.stop(1)
    let records = 0
    for await (const _ of client.consumer({ topic: 'orders', stopAtEnd: true })) records++
    assert.equal(records, 1)
    await admin.createTopic('alone')
  }))

test('a long wait for seeds is counted in the timeout metric', () =>
  simulate(unsecured(0), { deadlineMs: 900_000 }, async (cluster) => {
    const joining = cluster.start(1)
    await cluster.sleep(35_000)
    assert.match(await cluster.machine(1).metrics.render(), /\{state="join"\} 1\n/)
    await Promise.all([joining, cluster.start(0)])
  }))

test('an evicted group member is counted once in the timeout metric', () =>
  simulate(unsecured(1), { deadlineMs: 900_000 }, async (cluster) => {
    const client = cluster.connect()
    await client.admin().createTopic('orders')
    const join = (instanceId: string) => {
      const consumer = client.consumer({ group: 'billing', topic: 'orders', instanceId })
      void consumer.run({ eachRecord: () => {} })
      return consumer
    }
    const [silent, ...others] = ['a', 'b', 'c'].map(join)
    await cluster.sleep(5000)
    await silent?.close({ leaveGroup: false })
    await cluster.sleep(10_000)
    await Promise.all(others.map((consumer) => consumer.close()))
    assert.match(await cluster.machine(0).metrics.render(), /\{state="group_session"\} 1\n/)
  }))

test('a fetch counts its records as consumed once, however often it reads them', () =>
  simulate(unsecured(1), { deadlineMs: 900_000 }, async (cluster) => {
    const client = cluster.connect()
    const { topicId } = await client.admin().createTopic('orders')
    const partitions = [{ topicId, partition: 0, offset: 0, maxBytes: 1e6 }]
    const request = { partitions, maxWaitMs: 5000, minBytes: 1e6, maxBytes: 1e6 }
    const response = connectionOf(cluster).request(fetch, request, 9000)
    for (let i = 0; i < 3; i++) await produce(client, 5)
    await response
    assert.match(
      await cluster.machine(0).metrics.render(),
      /consumed_records_total\{topic="orders"\} 15\n/,
    )
  }))

test('fetch latency excludes the wait for records', () =>
  simulate(unsecured(1), { deadlineMs: 900_000 }, async (cluster) => {
    const { topicId } = await cluster.connect().admin().createTopic('orders')
    const connection = connectionOf(cluster)
    const fetchAt = (offset: number) => {
      const partitions = [{ topicId, partition: 0, offset, maxBytes: 1000 }]
      return connection.request(
        fetch,
        { partitions, maxWaitMs: 5000, minBytes: 1, maxBytes: 1000 },
        9000,
      )
    }
    assert.ok((await timed(cluster, () => fetchAt(0))) >= 5000)
    await fetchAt(99)
    const text = await cluster.machine(0).metrics.render()
    assert.match(text, /request_duration_seconds_bucket\{request="fetch",le="1"\} 2\n/)
    assert.match(text, /request_errors_total\{request="fetch"\} 1\n/)
  }))
