// All clients write to one topic and read each other's records while the cluster changes.

import assert from 'node:assert/strict'
import { join } from 'node:path'
import { ChildBroker } from '../../../src/app/test-cluster/broker.ts'
import { brokerConfig } from '../../../src/app/test-cluster/config.ts'
import type { TestCluster } from '../../../src/testing.ts'
import { type Driver, TOPIC } from './drivers.ts'
import { type Harness, type Row, readAll, TIMEOUT_MS } from './harness.ts'

export async function failover(harness: Harness, drivers: readonly Driver[]): Promise<void> {
  const { cluster, native } = await harness.startCluster()
  const admin = native.admin()
  await admin.createTopic(TOPIC, { policy: { partitions: 8, rangeMode: 'auto' } })
  // The consumers start from committed offsets and have no reset policy, so a reset stops them.
  for (const { name } of drivers) await admin.resetOffsets(name, 'earliest', { topic: TOPIC })
  const producers = drivers.map((driver, id) => driver.produce(harness, id))
  const consumers = drivers.map((driver) => driver.consume(harness, driver.name, 'none'))

  /** Makes a change, then waits until every consumer has a later record of every producer. */
  async function step<T>(what: string, change: () => Promise<T>): Promise<T> {
    console.log(what)
    const result = await change()
    const earlier = new Set((await readAll(native, TOPIC)).map(({ value }) => value))
    for (const consumer of consumers) {
      await harness.until(`the ${consumer.program.name} has new records of all producers`, () => {
        const later = consumer.rows().filter(({ value }) => !earlier.has(value))
        return new Set(later.map(({ value }) => value.split('.')[0])).size === drivers.length
      })
    }
    return result
  }

  await step('starting the clients', () => cluster.healthy())
  const root = (await admin.describeTopic(TOPIC)).ranges[0] ?? assert.fail('there is no range')
  const { brokers } = await admin.describeCluster()
  const leading = brokers.find(({ nodeId }) => nodeId === root.segments.at(-1)?.replicas[0])
  const leader = cluster.broker(
    cluster.brokers.findIndex(({ port }) => port === leading?.clientPort),
  )
  await step('killing the leader', () => leader.kill())
  await step('restarting it', () => leader.restart())
  await step('adding a fourth broker', () => addBroker(harness, cluster, 'broker-4'))
  const [left, right] = await step('splitting the range', () => admin.splitRange(TOPIC, root.range))
  await step('adding a fifth broker', () => addBroker(harness, cluster, 'broker-5'))
  const [middle] = await step('splitting again', () => admin.splitRange(TOPIC, right.range))
  await step('merging two ranges', () => admin.mergeRanges(TOPIC, left.range, middle.range))

  const sent = await Promise.all(producers.map((stop) => stop()))
  const log = byPartition(await readAll(native, TOPIC))
  checkLog(log, sent)
  console.log(`reading all ${log.length} records with new groups`)
  const fresh = drivers.map((driver) => driver.consume(harness, `${driver.name}-new`, 'earliest'))
  for (const consumer of [...consumers, ...fresh]) {
    const { name } = consumer.program
    await harness.until(
      `the ${name} has all records`,
      () => firstDeliveries(consumer.rows()).length >= log.length,
    )
    assert.deepEqual(
      byPartition(firstDeliveries(consumer.rows())),
      log,
      `the ${name} read a different log`,
    )
  }
}

async function addBroker(harness: Harness, cluster: TestCluster, name: string): Promise<void> {
  const peers = (): string[] =>
    cluster.brokers.map(({ host, ports }) => `${host}:${ports['cluster_port']}`)
  const own = await brokerConfig(name, { kafka_port: 0 }, harness.ports)
  const broker = new ChildBroker({
    ...own,
    name,
    dataDir: join(harness.dir, name),
    timeoutMs: TIMEOUT_MS,
    peers,
  })
  harness.cleanups.push(() => broker.close())
  await broker.start(peers())
}

/** Every record that was sent is stored once, and each producer's keys are in order. */
function checkLog(log: readonly Row[], sent: readonly number[]): void {
  const expected = sent.flatMap((count, id) =>
    Array.from({ length: count }, (_, i) => `${id}.${i}`),
  )
  assert.deepEqual(log.map(({ value }) => value).sort(), expected.sort())
  const latest = new Map<string, number>()
  for (const { key, value } of log) {
    const [id, sequence] = value.split('.')
    assert.ok(Number(sequence) > (latest.get(`${id} ${key}`) ?? -1), `${value} is out of order`)
    latest.set(`${id} ${key}`, Number(sequence))
  }
}

/** Keeps the order within each partition. */
function byPartition(rows: readonly Row[]): Row[] {
  return rows.toSorted((a, b) => a.partition - b.partition)
}

/** A consumer that rejoins its group may read the records since its last commit again. */
function firstDeliveries(rows: readonly Row[]): Row[] {
  return [
    ...new Map(rows.map((row) => [`${row.partition} ${row.offset} ${row.value}`, row])).values(),
  ]
}
