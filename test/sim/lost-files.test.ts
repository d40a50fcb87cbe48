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

function run(damage: (b: Machine) => void | Promise<void>, forcesEnd: boolean = false) {
  const plan = replicationPlan(3)
  const context = testContext(3, {
    brokers: 3,
    settings: (broker) => replicationSettings(plan, broker),
  })
  return driven(context.world.clock, () => loseAndRead(context, damage, forcesEnd))
}

async function loseAndRead(
  { cluster, violations }: TestContext,
  damage: Parameters<typeof run>[0],
  forcesEnd: boolean,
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
  if (forcesEnd) {
    const { segment } = await client.admin().describeForcedEnd(topic, 0)
    await client.admin().forceEnd(topic, 0, { segment, end: 0 })
  }
  c.start()
  await cluster.sleep(20_000)

  await client.producer().send({ topic, value: 'afterwards' })
  const values = await readValues(client, topic, forcesEnd ? { onUnreadable: 'skip' } : {})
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

async function loseUndetected({ disk }: Machine): Promise<void> {
  loseFiles(disk, 'deleted')
  const inventory = await readInventory(disk.mount())
  assert.ok(inventory !== undefined)
  await writeInventory(disk.mount(), { ...inventory, segments: {} })
}

test('a range also waits for the intact replica if the other has lost a file undetected', async () => {
  const { values, quarantined } = await run(loseUndetected)
  assert.deepEqual(values, [...VALUES, 'afterwards'])
  assert.equal(quarantined.length, 0)
})

test('after a forced end, the intact replica quarantines the lost records and raises an alert', async () => {
  const { values, quarantined, alerts } = await run(loseUndetected, true)
  assert.ok(values.length < VALUES.length)
  assert.equal(alerts.find(({ name }) => name === 'RecordsQuarantined')?.state, 'firing')
  const saved = Buffer.concat(quarantined)
  assert.deepEqual(
    VALUES.filter((value) => !values.includes(value) && !saved.includes(value)),
    [],
  )
})
