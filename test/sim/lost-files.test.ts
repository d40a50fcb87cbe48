// Three brokers, replication factor 3. A misses 1,000 records, B loses its file of them, and C,
// which has the only copy, comes back last.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { fromUtf8 } from '../../src/base/bytes.ts'
import { FILE_LOSSES, loseFiles } from '../../src/sim/faults/lost-files.ts'
import type { Machine } from '../../src/sim/machine.ts'
import { Brokers } from '../../src/sim/scenarios/replication/brokers.ts'
import { replicationPlan } from '../../src/sim/scenarios/replication/plan.ts'
import { connect } from '../../src/sim/workloads/client-settings.ts'
import { simWorld } from '../../src/sim/world.ts'
import { readInventory, writeInventory } from '../../src/storage/inventory/file.ts'
import { settle } from '../support/virtual-time.ts'

const KILL = { keepUnsynced: true } as const
const STAYS_DOWN_MS = 3_600_000
const VALUES = Array.from({ length: 1000 }, (_, i) => `record ${i}`)
const topic = 'orders'

async function run(damage: (b: Machine) => void | Promise<void>) {
  const world = simWorld(3)
  const { clock } = world
  const violations: string[] = []
  const watcher = { trace: () => {}, violation: (what: string) => void violations.push(what) }
  const brokers = new Brokers(world, replicationPlan(3), watcher)
  const [a, b, c] = brokers.all as [Machine, Machine, Machine]
  const client = connect('client', { ports: world.process('client').ports, brokers: 3 })
  const finish = async <T>(work: Promise<T>): Promise<T> => {
    let done = false
    void Promise.allSettled([work]).then(() => {
      done = true
    })
    await clock.runUntil(() => done, settle)
    return work
  }
  for (const machine of brokers.all) machine.start()
  await clock.advance(15_000, settle)
  const policy = { partitions: 1, replicationFactor: 3, minInsyncReplicas: 2 }
  await finish(client.admin().createTopic(topic, { policy }))

  a.kill(KILL, STAYS_DOWN_MS, 'is killed')
  await clock.advance(10_000, settle)
  const producer = client.producer()
  for (let i = 0; i < VALUES.length; i += 100) {
    await finish(
      Promise.all(VALUES.slice(i, i + 100).map((value) => producer.send({ topic, value }))),
    )
  }
  // B must learn that the last entry is committed, or it would keep that entry in its WAL.
  await clock.advance(100, settle)
  c.kill(KILL, STAYS_DOWN_MS, 'is killed')
  await finish(b.stop(STAYS_DOWN_MS))
  await finish(Promise.resolve(damage(b)))

  a.start()
  b.start()
  await clock.advance(15_000, settle)
  const { issues } = await finish(client.admin().describeCluster())
  c.start()
  await clock.advance(20_000, settle)

  await finish(client.producer().send({ topic, value: 'afterwards' }))
  const values: string[] = []
  const read = async (): Promise<void> => {
    for await (const { value } of client.consumer({ topic, stopAtEnd: true })) {
      values.push(fromUtf8(value ?? new Uint8Array(0)))
    }
  }
  await finish(read())
  assert.deepEqual(violations, [])
  const quarantined = c.disk.paths().filter((path) => path.startsWith('quarantine/'))
  return {
    issues,
    values,
    quarantined: quarantined.map((path) => Buffer.from(c.disk.bytesOf(path))),
  }
}

for (const loss of FILE_LOSSES) {
  test(`a range waits for the intact replica and loses nothing (segment file: ${loss})`, async () => {
    const { issues, values, quarantined } = await run((b) => assert.ok(loseFiles(b.disk, loss)))
    assert.deepEqual(values, [...VALUES, 'afterwards'])
    assert.deepEqual(
      issues.map(({ kind }) => kind),
      ['unavailable'],
    )
    assert.equal(quarantined.length, 0)
  })
}

test('if one replica loses a file undetected, the intact replica quarantines the lost records', async () => {
  const { values, quarantined } = await run(async ({ disk }) => {
    loseFiles(disk, 'deleted')
    const inventory = await readInventory(disk.mount())
    assert.ok(inventory !== undefined)
    await writeInventory(disk.mount(), { ...inventory, segments: {} })
  })
  assert.ok(values.length < VALUES.length)
  const saved = Buffer.concat(quarantined)
  assert.deepEqual(
    VALUES.filter((value) => !values.includes(value) && !saved.includes(value)),
    [],
  )
})
