// Disk failures during a roll. Every acknowledged record must survive a restart.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { TopicId } from '../../../src/model/ids.ts'
import { type Disk, DiskError, type DiskFile } from '../../../src/ports/disk.ts'
import type { BrokerSetup, Cluster } from '../../../src/sim/cluster.ts'
import { type SimDisk, simDisk } from '../../../src/sim/ports/disk.ts'
import { makeTopic, plainBatch, produce, readAll } from '../../support/broker/batches.ts'
import { stageLargeState, startOn, TINY_FILES } from '../../support/broker/lone-broker.ts'
import { batchOf } from '../../support/broker/raw-client.ts'
import { simulate } from '../../support/simulate.ts'

const ENTRIES = 3
/** A disk error is fatal, but the broker must stay correct in the time that its process takes to exit. */
const SLOW_EXIT: BrokerSetup = { expectsFatal: true, exitMs: 10_000 }

function numbered(number: number): Uint8Array {
  return plainBatch(200, 1, 1000 + number, number + 1)
}

/** Batches 0, 1, ... must lie at the offsets that they were acknowledged at. */
async function assertThere(
  cluster: Cluster,
  sim: SimDisk,
  topic: TopicId,
  offsets: readonly number[],
): Promise<void> {
  const again = await startOn(cluster, sim)
  const read = await readAll(again, topic, 0)
  assert.equal(read.error, undefined)
  for (const [number, offset] of offsets.entries()) {
    const found = read.batches.find((batch) => batch.offset === offset)
    const value = Buffer.from(numbered(number).subarray(61)).toString('hex')
    assert.ok(found?.hex.endsWith(value), `batch ${number} is at offset ${offset}`)
  }
  await again.stop()
}

test('a failed cleanup of old range states during the next roll loses no acknowledged record', () =>
  simulate(TINY_FILES, async (cluster) => {
    const sim = simDisk()
    const running = await startOn(cluster, sim, SLOW_EXIT)
    const topic = await makeTopic(running, 't', { partitions: 1, segmentEntries: ENTRIES })
    await stageLargeState(running, topic)
    const held: { list?: () => void; journal?: () => void } = {}
    sim.before = ({ kind, path }) => {
      const list = kind === 'list' && path.endsWith('range-0') && held.list === undefined
      const journal =
        kind === 'write' &&
        path.startsWith('journal') &&
        held.list !== undefined &&
        held.journal === undefined
      if (list) {
        return new Promise((_, reject) => {
          held.list = () => reject(new DiskError('io', path, `cannot list ${path}`))
        })
      }
      if (journal) {
        return new Promise((resolve) => {
          held.journal = resolve
        })
      }
      return undefined
    }
    const offsets: number[] = []
    const send = async (): Promise<void> => {
      offsets.push(await produce(running, topic, 0, numbered(offsets.length)))
    }
    for (let i = 0; i < 2 * ENTRIES; i++) await send()
    await cluster.sleep(10)
    assert.ok(held.list !== undefined && held.journal !== undefined, 'both are on their way')
    held.list()
    await cluster.sleep(1)
    held.journal()
    await cluster.sleep(1)
    for (let i = 0; i < 2 * ENTRIES; i++) await send()
    await assertThere(cluster, sim, topic, offsets)
  }))

function withMethod<T extends object, K extends keyof T>(original: T, name: K, method: T[K]): T {
  return new Proxy(original, {
    get: (target, asked) => {
      if (asked === name) return method
      const value: unknown = Reflect.get(target, asked)
      return typeof value === 'function' ? value.bind(target) : value
    },
  })
}

/** A disk on which the next journal write is stored but reports a failure. */
function failingAfterwards(disk: Disk, armed: () => boolean): Disk {
  const open: Disk['open'] = async (path, options) => {
    const file = await disk.open(path, options)
    if (!path.startsWith('journal/')) return file
    const write: DiskFile['write'] = async (buffers, position) => {
      await file.write(buffers, position)
      if (armed()) throw new DiskError('io', path, `cannot write ${path}`)
    }
    return withMethod(file, 'write', write)
  }
  return withMethod(disk, 'open', open)
}

test('a segment acknowledges nothing more while the outcome of its roll is unknown', () =>
  simulate(TINY_FILES, async (cluster) => {
    const sim = simDisk()
    const failures: Error[] = []
    let armed = false
    const running = await startOn(cluster, sim, {
      ports: ({ disk }) => ({ disk: failingAfterwards(disk, () => armed) }),
      ...SLOW_EXIT,
      onFatal: (error) => failures.push(error),
    })
    const topic = await makeTopic(running, 't', { partitions: 1, segmentEntries: ENTRIES })
    await cluster.sleep(1)
    armed = true
    const offsets: number[] = []
    for (let i = 0; i < ENTRIES + 2; i++) {
      const offset = await produce(running, topic, 0, numbered(i)).catch(() => undefined)
      if (offset !== undefined) offsets.push(offset)
      await cluster.sleep(1)
    }
    assert.ok(failures.length > 0)
    assert.ok(offsets.length >= ENTRIES)
    await assertThere(cluster, sim, topic, offsets)
  }))

test('a forward jump of the wall clock does not expire producer state', () =>
  simulate(TINY_FILES, async (cluster) => {
    const sim = simDisk()
    const first = await startOn(cluster, sim)
    const topic = await makeTopic(first, 't', { partitions: 1, segmentEntries: ENTRIES })
    const batch = (producerId: number, baseSequence: number): Uint8Array =>
      batchOf([`${producerId}`], { producerId, producerEpoch: 0, baseSequence })
    const offset = await produce(first, topic, 0, batch(1, 0))
    first.setWall(30 * 24 * 3600 * 1000)
    for (let i = 0; i < ENTRIES; i++) await produce(first, topic, 0, batch(2, i))
    await cluster.sleep(1)
    const second = await startOn(cluster, sim)
    await produce(second, topic, 0, batch(3, 0))
    assert.equal(
      await produce(second, topic, 0, batch(1, 0)),
      offset,
      'a retry is not stored again',
    )
    await second.stop()
  }))
