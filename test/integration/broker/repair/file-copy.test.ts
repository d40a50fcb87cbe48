// Copies of verified segments as files, between whole brokers in virtual time.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FILE_CHUNK_BYTES } from '../../../../src/broker/repair/file-transfer.ts'
import { SEGMENT_TIMING } from '../../../../src/core/segment/types.ts'
import { MIB } from '../../../../src/model/topic/policy.ts'
import type { Cluster, Settings } from '../../../../src/sim/cluster.ts'
import type { Machine } from '../../../../src/sim/machine.ts'
import { readValues } from '../../../support/client/read.ts'
import { simulate, timed } from '../../../support/simulate.ts'
import { deferred } from '../../../support/time.ts'
import { background, segmentFile, segmentFiles } from './support.ts'

const VALUES = Array.from({ length: 100 }, (_, i) => `${i}`.padEnd(40_000))
const BYTES = 4_000_000
const WAIT_MS = 100_000

interface Scene {
  readonly cluster: Cluster
  /** The file of the one verified segment. */
  readonly path: string
}

/** Each broker has a block size of its own, so a file shows where it came from. */
function withHistory(
  settings: Settings | ((broker: number) => Settings),
  body: (scene: Scene) => Promise<void>,
  replicationFactor: number = 3,
): Promise<void> {
  const small = { cacheBytes: MIB, unflushedBytesMax: MIB, repairBytesPerSecond: 2 * MIB }
  const sizes = (broker: number): Settings => ({ ...small, blockBytes: 90_000 + 45_000 * broker })
  return simulate({ settings: sizes }, { settings }, async (cluster) => {
    const policy = { partitions: 1, replicationFactor, segmentEntries: VALUES.length }
    await cluster.admin.createTopic('t', { policy })
    const producer = cluster.client.producer({ lingerMs: 0, codec: 'none' })
    for (const value of VALUES) await producer.send({ topic: 't', key: 'k', value })
    await cluster.until(async () => (await firstSegment(cluster)).digest, WAIT_MS)
    await cluster.sleep(1000)
    const holder = cluster.machine(cluster.indexOf((await firstSegment(cluster)).replicas[0]))
    await body({ cluster, path: segmentFile(holder, 0) })
  })
}

async function firstSegment({ admin }: Cluster) {
  return (await admin.describeTopic('t')).ranges[0]?.segments[0] ?? assert.fail()
}

/** Restarts the last broker without its copy. */
async function loseCopy({ cluster, path }: Scene): Promise<Machine> {
  await cluster.stop(2)
  cluster.machine(2).disk.replace(path, undefined)
  await cluster.start(2)
  return cluster.machine(2)
}

/** Resolves in the middle of the next copy, which stands still until the result is called. */
function inMidCopy({ disk }: Machine): Promise<() => void> {
  const [resumed, resume] = deferred()
  return new Promise((resolve) => {
    disk.before = ({ kind, path, position = 0 }) => {
      if (kind !== 'write' || !path.startsWith('trash/') || position < FILE_CHUNK_BYTES)
        return undefined
      disk.before = undefined
      resolve(resume)
      return resumed
    }
  })
}

async function interruptedCopy(scene: Scene) {
  const { cluster } = scene
  const [resume, target] = await Promise.all([inMidCopy(cluster.machine(2)), loseCopy(scene)])
  const first = (await bytesOf(cluster.machine(0), 'repair_source')) > 0 ? 0 : 1
  return { resume, target, source: cluster.machine(first), other: cluster.machine(1 - first) }
}

function bytesOf(machine: Machine, kind: string): Promise<number> {
  return background(machine, 'bytes_total', `kind="${kind}"`)
}

function temporaryFiles({ disk }: Machine): readonly string[] {
  return disk.paths().filter((path) => path.startsWith('trash/'))
}

function hasFileOf({ path }: Scene, target: Machine, ...sources: Machine[]): boolean {
  if (!segmentFiles(target).includes(path)) return false
  const bytes = target.disk.bytesOf(path)
  return sources.some(({ disk }) => Buffer.compare(disk.bytesOf(path), bytes) === 0)
}

function repaired({ cluster }: Scene, target: Machine): Promise<unknown> {
  const isRepaired = () =>
    cluster.logs.some(
      ({ broker, message }) =>
        cluster.machine(broker) === target && message.startsWith('a segment was repaired'),
    )
  return cluster.until(isRepaired, WAIT_MS)
}

async function assertIntact({ cluster }: Scene): Promise<void> {
  assert.equal((await cluster.admin.scrub('t')).damaged, 0)
  assert.deepEqual(await readValues(cluster.client, 't'), VALUES)
  assert.deepEqual(cluster.machines.flatMap(temporaryFiles), [])
}

test("a removed broker's replacement writes a segment once, and proves it without a read", () =>
  withHistory({}, async (scene) => {
    const { cluster, path } = scene
    const lost = cluster.broker(2).nodeId
    await cluster.start(3)
    await cluster.sleep(3000)
    cluster.kill(2)
    const target = cluster.machine(3)
    const moved = { read: 0, write: 0 }
    target.disk.before = ({ kind, path: at, bytes = 0 }) => {
      if (kind === 'write' && /^(wal|trash|topics)/.test(at)) moved.write += bytes
      if (kind === 'read' && at === path) moved.read += bytes
    }
    await cluster.admin.setBrokerRole(lost, 'removed')
    await cluster.until(async () => !(await firstSegment(cluster)).replicas.includes(lost), WAIT_MS)
    assert.ok(hasFileOf(scene, target, cluster.machine(0), cluster.machine(1)))
    assert.ok(moved.read === 0 && moved.write < 1.05 * BYTES, JSON.stringify(moved))
  }))

test('a copy that will be the only one is read back before the old one is dropped [long]', () =>
  withHistory(
    {},
    async ({ cluster }) => {
      const old = (await firstSegment(cluster)).replicas[0] ?? assert.fail()
      let faults = 0
      for (const { disk } of cluster.machines) {
        disk.before = ({ kind, path }) => {
          if (kind === 'rename' && /^trash.*log$/.test(path) && faults++ === 0)
            disk.flipBit(path, MIB, 0)
        }
      }
      await cluster.admin.setBrokerRole(old, 'draining')
      await cluster.until(
        async () => !(await firstSegment(cluster)).replicas.includes(old),
        WAIT_MS,
      )
      assert.equal(faults, 2)
      assert.deepEqual(await readValues(cluster.client, 't'), VALUES)
    },
    1,
  ))

test('a copy is also read back if an earlier destination has died and is still a replica [long]', () =>
  withHistory(
    { segmentTiming: { ...SEGMENT_TIMING, repairDelayMs: 8000 } },
    async ({ cluster }) => {
      await cluster.start(3)
      await cluster.sleep(3000)
      const replicas = async () => (await firstSegment(cluster)).replicas
      const old = (await replicas())[0] ?? assert.fail()
      let faults = 0
      for (const { disk } of cluster.machines) {
        disk.before = ({ kind, path }) => {
          if (kind === 'rename' && /^trash.*log$/.test(path) && faults++ === 0)
            disk.flipBit(path, MIB, 0)
        }
      }
      await cluster.admin.setBrokerRole(old, 'draining')
      await cluster.until(async () => (await replicas()).length === 2, WAIT_MS)
      cluster.kill(cluster.indexOf((await replicas())[1]))
      assert.equal(faults, 0)
      await cluster.until(async () => !(await replicas()).includes(old), WAIT_MS)
      assert.equal(faults, 2)
    },
    1,
  ))

test('a copy that takes far longer than repair_delay_ms keeps its rate and its broker [long]', () =>
  withHistory(
    { repairBytesPerSecond: 200_000, segmentTiming: { ...SEGMENT_TIMING, repairDelayMs: 8000 } },
    async (scene) => {
      const { cluster } = scene
      await Promise.all([cluster.start(3), cluster.start(4)])
      const old = cluster.broker(2).nodeId
      await cluster.admin.setBrokerRole(old, 'draining')
      const isMoved = async () => !(await firstSegment(cluster)).replicas.includes(old)
      assert.ok((await timed(cluster, () => cluster.until(isMoved, WAIT_MS))) >= 19_000)
      const copied = await Promise.all([3, 4].map((n) => bytesOf(cluster.machine(n), 'repair')))
      assert.ok(copied.includes(0) && Math.max(...copied) < 1.05 * BYTES, copied.join())
    },
  ))

test('a receiver whose disk stalls requests only a few chunks ahead [long]', () =>
  withHistory({}, async (scene) => {
    const { resume, target, source } = await interruptedCopy(scene)
    await scene.cluster.sleep(5000)
    assert.equal(await bytesOf(source, 'repair_source'), 5 * FILE_CHUNK_BYTES)
    resume()
    await repaired(scene, target)
    assert.ok(hasFileOf(scene, target, source))
  }))

for (const fault of ['kill', 'powerOff'] as const) {
  test(`after a ${fault} of its source, a copy starts again from another [long]`, () =>
    withHistory({}, async (scene) => {
      const { resume, target, source, other } = await interruptedCopy(scene)
      source[fault]()
      resume()
      await repaired(scene, target)
      assert.ok(hasFileOf(scene, target, other) && !hasFileOf(scene, target, source))
      assert.deepEqual(temporaryFiles(target), [])
    }))
}

test('a copy starts again if its source gets a file with other blocks [long]', () =>
  withHistory({}, async (scene) => {
    const { cluster, path } = scene
    const { resume, target, source, other } = await interruptedCopy(scene)
    source.disk.flipBit(path, 6000, 0)
    const scrubbed = cluster.admin.scrub('t')
    await repaired(scene, source)
    resume()
    await Promise.all([scrubbed, repaired(scene, target)])
    assert.ok(hasFileOf(scene, target, other))
    assert.ok(!cluster.logs.some(({ message }) => message.endsWith('segment is invalid')))
    await assertIntact(scene)
  }))

test('a damaged source is passed over, and then repairs its own copy [I8] [long]', () =>
  withHistory({}, async (scene) => {
    const { resume, target, source, other } = await interruptedCopy(scene)
    source.disk.flipBit(scene.path, BYTES - 1000, 0)
    resume()
    await repaired(scene, source)
    assert.ok(hasFileOf(scene, target, other) && hasFileOf(scene, source, other))
    await assertIntact(scene)
  }))

test('two sources that are damaged in different places still give a whole copy [long]', () =>
  withHistory({}, async (scene) => {
    const { resume, source, other } = await interruptedCopy(scene)
    source.disk.flipBit(scene.path, BYTES - 1000, 0)
    other.disk.flipBit(scene.path, 6000, 0)
    resume()
    for (const machine of scene.cluster.machines) await repaired(scene, machine)
    await assertIntact(scene)
  }))

test('a damaged copy stays until its replacement is complete, and readers get every record [long]', () =>
  withHistory({}, async (scene) => {
    const { cluster, path } = scene
    const target = cluster.machine(cluster.indexOf((await firstSegment(cluster)).replicas[0]))
    target.disk.flipBit(path, 2 * MIB, 0)
    const damaged = target.disk.bytesOf(path)
    const state = { isRepaired: false }
    const read = async (): Promise<void> => {
      while (!state.isRepaired) {
        assert.deepEqual(await readValues(cluster.client, 't'), VALUES)
        await cluster.sleep(300)
      }
    }
    const work = Promise.all([read(), cluster.admin.scrub('t')])
    const resume = await inMidCopy(target)
    assert.equal(Buffer.compare(target.disk.bytesOf(path), damaged), 0)
    resume()
    await repaired(scene, target)
    state.isRepaired = true
    await work
    await assertIntact(scene)
  }))

for (const end of ['stop', 'powerOff'] as const) {
  test(`after a ${end} in mid-copy, a broker copies again and leaves no temporary file [long]`, () =>
    withHistory({ repairBytesPerSecond: MIB / 2 }, async (scene) => {
      const { resume, target } = await interruptedCopy(scene)
      resume()
      if (end === 'stop') await target.stop()
      else target.powerOff({ keepUnsynced: 'some' })
      assert.ok(!segmentFiles(target).includes(scene.path))
      await scene.cluster.start(2)
      await repaired(scene, target)
      await assertIntact(scene)
    }))
}

const REMOVALS: Record<string, (cluster: Cluster) => Promise<unknown>> = {
  retention: ({ admin }) => admin.alterTopic('t', { retentionMs: 1000 }),
  compaction: ({ admin }) => admin.alterTopic('t', { cleanupPolicy: 'compact' }),
  "the topic's deletion": ({ admin }) => admin.deleteTopic('t'),
}
for (const [name, remove] of Object.entries(REMOVALS)) {
  test(`${name} ends a copy, which leaves no file [I15] [long]`, () =>
    withHistory({}, async (scene) => {
      const { cluster, path } = scene
      const { resume, target, source } = await interruptedCopy(scene)
      await remove(cluster)
      await cluster.until(() => !segmentFiles(source).includes(path), WAIT_MS)
      resume()
      await cluster.sleep(3000)
      assert.ok(!segmentFiles(target).includes(path))
      assert.deepEqual(temporaryFiles(target), [])
      assert.equal(target.metrics.readGauge('eastguard_segments_under_repair'), 0)
    }))
}

test('a copy that no longer fits frees its space for writes, and waits for room [long]', () =>
  withHistory({}, async (scene) => {
    const { cluster } = scene
    const { resume, target, source, other } = await interruptedCopy(scene)
    target.fill(2 * MIB)
    await cluster.sleep(1500)
    resume()
    await cluster.sleep(20_000)
    assert.deepEqual(temporaryFiles(target), [])
    assert.ok(!cluster.logs.some(({ message }) => message.startsWith('the disk is full')))
    target.setFull(false)
    await repaired(scene, target)
    assert.ok(hasFileOf(scene, target, source, other))
  }))
