import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { ShardedLog } from '../../../../../src/broker/metadata/sharded-log.ts'
import { deferred } from '../../../../support/time.ts'
import { create } from './random-events.ts'
import { type Broker, SHARDS, started, World } from './world.ts'

const FILES_MAX = 4

test('a metadata snapshot that fails on a full disk is retried at intervals without growing the journal', async () => {
  const world = await started(1)
  const [broker] = world.brokers as [Broker]
  const { disk } = broker
  const { log } = broker
  assert.ok(log !== undefined)
  const takenBack = Array.from({ length: SHARDS }, (_, shard) =>
    disk.fail({
      operation: 'write',
      path: `journal/0000000${shard}.snapshot`,
      fault: 'full',
      times: Number.POSITIVE_INFINITY,
    }),
  )
  const files = (): number => disk.paths().filter((path) => path.endsWith('.wal')).length
  while (files() <= 2 * FILES_MAX) {
    create(world, log)
    await world.run(20)
  }
  const { failures } = disk
  const before = files()
  await world.run(30_000)
  const tries = disk.failures - failures
  assert.ok(tries > 2 && tries < 10, `${tries} tries`)
  assert.equal(files(), before)
  for (const takeBack of takenBack) takeBack()
  const saved = (): boolean => disk.paths().some((path) => path.endsWith('.snapshot'))
  assert.ok(await world.runUntil(saved, 10_000))
  assert.deepEqual(world.truth.violations, [])
})

test('shutdown does not wait for a metadata snapshot that is blocked by a full journal', async () => {
  const world = await started(1)
  const [broker] = world.brokers as [Broker]
  const { disk } = broker
  const { log, journal } = broker
  assert.ok(log !== undefined && journal !== undefined)
  disk.capacityBytes = disk.usedBytes()
  const sync = journal.sync.bind(journal)
  // The records after the topic creation cannot be written, and the pending snapshot waits for
  // them.
  journal.sync = () => {
    const synced = sync()
    for (let i = 0; i < 1000; i++) journal.append(i % SHARDS, new Uint8Array(100))
    journal.sync = sync
    return synced
  }
  create(world, log)
  await world.run(1000)
  let closed = false
  const closing = log.close().then(() => {
    closed = true
  })
  await world.run(20_000)
  assert.ok(closed)
  await closing
})

const SHARD = 0
const SNAPSHOT_FILE = 'journal/00000000.snapshot'

/** The first broker leads, and has compacted so much that the other can only be sent a snapshot. */
async function behind(): Promise<{
  readonly world: World
  readonly joining: Broker
  readonly log: ShardedLog
  /** The leader takes the other in. */
  readonly join: () => Promise<void>
}> {
  const world = new World(1, 2)
  const [leader, joining] = world.brokers as [Broker, Broker]
  for (const broker of world.brokers) world.start(broker)
  world.cutOff(joining)
  await world.run(500)
  assert.ok(leader.log !== undefined && joining.log !== undefined)
  const { shards } = leader.log
  for (let i = 0; i < 40; i++) {
    create(world, leader.log)
    await world.run(50)
  }
  assert.ok(shards.committed(SHARD, 1)[0]?.index !== 1, 'the first entries were compacted')
  const join = async (): Promise<void> => {
    assert.equal(shards.change(SHARD, { kind: 'add-learner', node: joining.id }), undefined)
    await world.run(200)
    world.heal()
  }
  return { world, joining, log: joining.log, join }
}

/** For the snapshot; until the answer is called. */
function noRoom({ disk }: Broker): () => void {
  const times = Number.POSITIVE_INFINITY
  return disk.fail({ operation: 'write', path: SNAPSHOT_FILE, fault: 'full', times })
}

test('closing the metadata log waits for a snapshot that is being installed', async () => {
  const { world, joining, log, join } = await behind()
  let writing = false
  const [held, release] = deferred()
  joining.disk.before = async ({ kind, path }) => {
    if (kind !== 'rename' || !path.startsWith(SNAPSHOT_FILE)) return
    writing = true
    await held
  }
  await join()
  assert.ok(await world.runUntil(() => writing, 3000))
  let closed = false
  void log.close().then(() => {
    closed = true
  })
  await world.run(500)
  assert.equal(closed, false)
  release()
  assert.ok(await world.runUntil(() => closed, 3000))
  assert.ok(joining.disk.paths().includes(SNAPSHOT_FILE))
})

test('a broker without space for a metadata snapshot retries, and catches up once there is space', async () => {
  const { world, joining, log, join } = await behind()
  const room = noRoom(joining)
  const { failures } = joining.disk
  await join()
  await world.run(10_000)
  assert.deepEqual(world.truth.violations, [])
  const tries = joining.disk.failures - failures
  assert.ok(tries > 2 && tries < 20, `${tries} tries`)
  const [leader] = world.brokers as [Broker]
  assert.ok(leader.log !== undefined)
  for (let i = 0; i < 8; i++) create(world, leader.log)
  await world.run(1000)
  room()
  const { shards } = leader.log
  const follows = (): boolean =>
    log.shards.view(SHARD)?.appliedIndex === shards.view(SHARD)?.appliedIndex
  assert.equal(follows(), false)
  assert.ok(await world.runUntil(follows, 5000))
  assert.ok(joining.disk.paths().includes(SNAPSHOT_FILE))
})

test('the metadata log can be closed while a snapshot waits for disk space', async () => {
  const { world, joining, log, join } = await behind()
  noRoom(joining)
  await join()
  await world.run(3000)
  let closed = false
  void log.close().then(() => {
    closed = true
  })
  assert.ok(await world.runUntil(() => closed, 3000))
  assert.deepEqual(world.truth.violations, [])
})
