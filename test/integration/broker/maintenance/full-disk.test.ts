// Groups on brokers whose free space is below the reserve.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { MIB } from '../../../../src/model/topic/policy.ts'
import type { Cluster } from '../../../../src/sim/cluster.ts'
import { contentsOf, putPairs, restartAll, segmentsIn, TOPIC, withCluster } from './support.ts'

const settings = { reserveBytes: 256 * MIB }

async function fillDisks(cluster: Cluster, count: number): Promise<void> {
  for (const machine of cluster.machines.slice(0, count)) machine.fill(100 * MIB)
  await cluster.sleep(2000)
}

/** Joins the group, reads one record, commits and leaves. */
async function readOne(cluster: Cluster): Promise<string | undefined> {
  await using consumer = cluster.client.consumer({ topic: TOPIC, group: 'g' })
  for await (const { key } of consumer) {
    await consumer.commit()
    return key?.toString()
  }
  return undefined
}

async function assertSendFails(cluster: Cluster): Promise<void> {
  const producer = cluster.client.producer({ deliveryTimeoutMs: 8000 })
  const send = (): Promise<unknown> => producer.send({ topic: TOPIC, key: 'v', value: 'v' })
  // A leader with space takes one more record, which the following roll commits.
  await assert.rejects(send().then(send), { code: 'STORAGE_FULL' })
}

for (const [brokers, full] of [
  [1, 1],
  [3, 2],
  [3, 3],
] as const) {
  test(`groups start, deliver and commit with ${full} of ${brokers} disks full, also after restarts [long]`, () =>
    withCluster({ brokers, settings }, async (cluster) => {
      await putPairs(cluster, 'a=1 b=2 c=3')
      await fillDisks(cluster, full)
      assert.equal(await readOne(cluster), 'a')
      await assertSendFails(cluster)
      await restartAll(cluster)
      assert.equal(await readOne(cluster), 'b')
      // The second of these restarts finds empty open segments.
      await restartAll(cluster)
      await cluster.sleep(15_000)
      await restartAll(cluster)
      assert.equal(await readOne(cluster), 'c')
      await assertSendFails(cluster)
      for (const machine of cluster.machines) machine.clearFaults()
      await putPairs(cluster, 'd=4')
      assert.match((await readOne(cluster)) ?? '', /^[vd]$/)
    }))
}

test('every consumer finds the only replica that serves a segment, wherever it starts [long]', () =>
  withCluster({ brokers: 3, settings }, async (cluster) => {
    await putPairs(cluster, 'a=1')
    const [segment] = await segmentsIn(cluster)
    // The full followers cannot store the segment's last record, so they redirect its readers.
    for (const node of segment?.replicas.slice(1) ?? [])
      cluster.machine(cluster.indexOf(node)).fill(100 * MIB)
    await cluster.sleep(2000)
    await assertSendFails(cluster)
    await restartAll(cluster)
    await cluster.sleep(5000)
    for (let i = 0; i < 12; i++) assert.equal(await contentsOf(cluster), 'a=1 v=v')
  }))

test('a group fails over while all disks are full [long]', () =>
  withCluster({ brokers: 3, settings }, async (cluster) => {
    await putPairs(cluster, 'a=1 b=2 c=3 d=4')
    await fillDisks(cluster, 3)
    const keys = [await readOne(cluster)]
    for (const machine of cluster.machines) {
      machine.kill({ keepUnsynced: false }, 30_000, 'crashes')
      keys.push(await readOne(cluster))
      assert.equal(machine.ready, false, 'the group did not wait for the broker')
      await cluster.sleep(45_000)
    }
    assert.deepEqual(keys, ['a', 'b', 'c', 'd'])
  }))

test('a purge by retention_ms frees full disks, and writes resume [long]', () =>
  withCluster({ brokers: 3, settings }, async (cluster) => {
    const producer = cluster.client.producer({ codec: 'none' })
    const record = { topic: TOPIC, key: 'a', value: new Uint8Array(MIB / 2) }
    for (let i = 0; i < 24; i++) await producer.send(record)
    await restartAll(cluster)
    await cluster.sleep(15_000)
    for (const machine of cluster.machines) machine.fill(settings.reserveBytes - 4 * MIB)
    await cluster.sleep(2000)
    await assertSendFails(cluster)
    await cluster.admin.alterTopic(TOPIC, { retentionMs: 1000 })
    await cluster.sleep(5000)
    await cluster.admin.alterTopic(TOPIC, { retentionMs: -1 })
    await putPairs(cluster, 'b=2')
    assert.equal(await contentsOf(cluster), 'b=2')
  }))

test('an alert fires while a full disk keeps a replica from copying its segment [long]', () =>
  withCluster({ brokers: 3, settings }, async (cluster) => {
    const { admin, machines } = cluster
    const isFiring = async (): Promise<boolean> =>
      (await admin.listAlerts()).some(({ name }) => name === 'RepairStalled')
    await putPairs(cluster, 'a=1')
    const last = machines[2] ?? assert.fail()
    last.kill({ keepUnsynced: false }, 10_000, 'crashes')
    await putPairs(cluster, 'b=2')
    last.fill(100 * MIB)
    await cluster.sleep(280_000)
    assert.equal(await isFiring(), false)
    await cluster.until('the alert', isFiring, 60_000)
    last.clearFaults()
    await cluster.until('the repair', async () => !(await isFiring()))
  }))

test('a topic can be created while the disk of one seed is full', () =>
  withCluster({ brokers: 3, settings }, async (cluster) => {
    for (const [i, machine] of cluster.machines.entries()) {
      machine.fill(100 * MIB)
      await cluster.sleep(2000)
      await cluster.admin.createTopic(`new-${i}`)
      assert.equal((await cluster.admin.describeTopic(`new-${i}`)).name, `new-${i}`)
      machine.clearFaults()
      await cluster.sleep(5000)
    }
  }))
