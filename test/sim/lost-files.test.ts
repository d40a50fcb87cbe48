// Three brokers, replication factor 3. A misses 1,000 records, B loses its file of them, and C,
// which has the only copy, comes back last.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FILE_LOSSES, loseFiles } from '../../src/sim/faults/lost-files.ts'
import type { Machine } from '../../src/sim/machine.ts'
import { replicationPlan } from '../../src/sim/scenarios/replication/plan.ts'
import { replicationSettings } from '../../src/sim/scenarios/replication/scenario.ts'
import { readInventory, writeInventory } from '../../src/storage/inventory/file.ts'
import { readValues } from '../support/client/read.ts'
import { driven } from '../support/virtual-time.ts'
import { type TestContext, testContext } from './context.ts'

const VALUES = Array.from({ length: 1000 }, (_, i) => `record ${i}`)
const topic = 'orders'

function run(damage: (b: Machine) => void | Promise<void>) {
  const plan = replicationPlan(3)
  const context = testContext(3, {
    brokers: 3,
    settings: (broker) => replicationSettings(plan, broker),
  })
  return driven(context.world.clock, () => loseAndRead(context, damage))
}

async function loseAndRead(
  { cluster, violations }: TestContext,
  damage: Parameters<typeof run>[0],
) {
  const [a, b, c] = cluster.machines as [Machine, Machine, Machine]
  const { client } = cluster
  await cluster.startAll()
  await cluster.sleep(5000)
  const policy = { partitions: 1, replicationFactor: 3, minInsyncReplicas: 2 }
  await client.admin().createTopic(topic, { policy })

  a.kill()
  await cluster.sleep(10_000)
  const producer = client.producer()
  for (let i = 0; i < VALUES.length; i += 100) {
    await Promise.all(VALUES.slice(i, i + 100).map((value) => producer.send({ topic, value })))
  }
  // B must learn that the last entry is committed, or it would keep that entry in its WAL.
  await cluster.sleep(100)
  c.kill()
  await b.stop()
  await damage(b)

  a.start()
  b.start()
  await cluster.sleep(15_000)
  const { issues } = await client.admin().describeCluster()
  c.start()
  await cluster.sleep(20_000)

  await client.producer().send({ topic, value: 'afterwards' })
  const values = await readValues(client, topic)
  assert.deepEqual(violations, [])
  const quarantined = c.disk.paths().filter((path) => path.startsWith('quarantine/'))
  return {
    issues,
    alerts: await client.admin().listAlerts(),
    values,
    quarantined: quarantined.map((path) => Buffer.from(c.disk.bytesOf(path))),
  }
}

for (const loss of FILE_LOSSES) {
  test(`a range waits for the intact replica and loses nothing (segment file: ${loss})${loss === 'deleted' ? '' : ' [long]'}`, async () => {
    const { issues, values, quarantined } = await run((b) => assert.ok(loseFiles(b.disk, loss)))
    assert.deepEqual(values, [...VALUES, 'afterwards'])
    assert.deepEqual(
      issues.map(({ kind }) => kind),
      ['unavailable'],
    )
    assert.equal(quarantined.length, 0)
  })
}

test('if one replica loses a file undetected, the intact replica quarantines the lost records and raises an alert', async () => {
  const { values, quarantined, alerts } = await run(async ({ disk }) => {
    loseFiles(disk, 'deleted')
    const inventory = await readInventory(disk.mount())
    assert.ok(inventory !== undefined)
    await writeInventory(disk.mount(), { ...inventory, segments: {} })
  })
  assert.ok(values.length < VALUES.length)
  assert.equal(alerts.find(({ name }) => name === 'RecordsQuarantined')?.state, 'firing')
  const saved = Buffer.concat(quarantined)
  assert.deepEqual(
    VALUES.filter((value) => !values.includes(value) && !saved.includes(value)),
    [],
  )
})
