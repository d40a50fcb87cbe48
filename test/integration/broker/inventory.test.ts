// Missing, truncated and stale files on a single broker are reported as damage until
// `repair --accept-loss` has run.

import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { gunzipSync } from 'node:zlib'
import type { Cluster } from '../../../src/sim/cluster.ts'
import { FILE_LOSSES, loseFiles } from '../../../src/sim/faults/lost-files.ts'
import { type SimDisk, simDisk } from '../../../src/sim/ports/disk.ts'
import { directoryOf } from '../../../src/storage/checked-file.ts'
import { fill, makeTopic, plainBatch, produce, readAll } from '../../support/broker/batches.ts'
import { repair, startOn, TINY_FILES } from '../../support/broker/lone-broker.ts'
import { simulate } from '../../support/simulate.ts'

/** A stopped broker with 12 records, and a backup from the same run when it had 6. */
async function written(cluster: Cluster) {
  const disk = simDisk()
  const running = await startOn(cluster, disk)
  const topicId = await makeTopic(running, 'orders', { partitions: 1 })
  await fill(running, topicId, 1, 3)
  await running.internals.parts.store.flush()
  const backup = simDisk({ image: disk.snapshot() })
  await fill(running, topicId, 1, 3)
  await running.stop()
  return { disk, backup, topicId }
}

/** Returns the number of losses reported. */
async function acceptLoss(cluster: Cluster, disk: SimDisk): Promise<number> {
  return (await repair(cluster, disk, true)).losses.length
}

type Fault = (disk: SimDisk, backup: SimDisk) => unknown

function restore(pattern: RegExp): Fault {
  return (disk, backup) => {
    for (const path of backup.paths())
      if (pattern.test(path)) disk.replace(path, backup.bytesOf(path))
  }
}

const FAULTS = new Map<string, Fault>([
  ['topics/ deleted', (disk) => disk.replace('topics', undefined)],
  ['topics/ stale', restore(/^topics/)],
  ['topics/ and inventory stale', restore(/^(topics|inventory)/)],
  ['wal/ stale', restore(/^wal/)],
  ['inventory zeroed', (disk) => disk.replace('inventory', new Uint8Array(200))],
])
for (const loss of FILE_LOSSES) FAULTS.set(`segment file: ${loss}`, (disk) => loseFiles(disk, loss))

for (const [name, fault] of FAULTS) {
  test(`lost or stale files are reported as damage until the loss is accepted (${name})`, () =>
    simulate(TINY_FILES, async (cluster) => {
      const { disk, backup, topicId } = await written(cluster)
      fault(disk, backup)
      assert.ok(
        (await acceptLoss(cluster, simDisk({ image: disk.snapshot() }))) > 0,
        'before any start',
      )
      for (let start = 0; start < 2; start++) {
        const running = await startOn(cluster, disk)
        await assert.rejects(produce(running, topicId, 0, plainBatch(100, 1, 0, 1)), {
          code: 'DAMAGED',
        })
        assert.equal((await readAll(running, topicId, 0)).error?.code, 'DAMAGED')
        await running.stop()
        // Deleting the list of damaged segments does not hide the loss.
        disk.replace('damaged', undefined)
      }
      assert.ok((await acceptLoss(cluster, disk)) > 0)
      assert.equal(await acceptLoss(cluster, disk), 0)
      const running = await startOn(cluster, disk)
      const offset = await produce(running, topicId, 0, plainBatch(100, 1, 0, 1))
      assert.equal((await readAll(running, topicId, 0, offset)).batches.length, 1)
      await running.stop()
    }))
}

test('offsets of a deleted segment file are not reused if its index is left', () =>
  simulate(TINY_FILES, async (cluster) => {
    const { disk, topicId } = await written(cluster)
    loseFiles(disk, 'deleted')
    await acceptLoss(cluster, disk)
    const running = await startOn(cluster, disk)
    assert.equal((await readAll(running, topicId, 0)).error?.code, 'RECORDS_LOST')
    assert.equal(await produce(running, topicId, 0, plainBatch(100, 1, 0, 1)), 12)
    await running.stop()
  }))

test('a data directory with node.json format 4 opens intact, and later file loss is detected', () =>
  simulate(TINY_FILES, async (cluster) => {
    // Path -> base64 content, written by the last version without an inventory: 12 records.
    const packed = gunzipSync(readFileSync('test/integration/broker/before-inventory.json.gz'))
    const disk = simDisk()
    for (const [path, content] of Object.entries(
      JSON.parse(packed.toString()) as Record<string, string>,
    )) {
      await disk.mount().makeDir(directoryOf(path))
      disk.replace(path, Buffer.from(content, 'base64'))
    }
    const upgraded = await startOn(cluster, disk)
    const topicId = upgraded.internals.parts.store.keys()[0]?.topicId
    assert.ok(topicId !== undefined)
    const { batches, end, error } = await readAll(upgraded, topicId, 0)
    assert.deepEqual([batches.length, end, error], [6, 12, undefined])
    await upgraded.stop()
    loseFiles(disk, 'with-inventory')
    const damaged = await startOn(cluster, disk)
    assert.equal((await readAll(damaged, topicId, 0)).error?.code, 'DAMAGED')
    await damaged.stop()
  }))
