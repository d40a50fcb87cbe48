// Removal of the files and directories that splits and merges leave behind.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Resize } from '../../../../src/core/segment/resize.ts'
import type { Disk } from '../../../../src/ports/disk.ts'
import { listStaged } from '../../../../src/storage/staged.ts'
import { withTopic } from './rig.ts'

async function rangesWithState(disk: Disk): Promise<number[]> {
  return (await listStaged(disk)).states.map(({ key }) => key.range).sort((a, b) => a - b)
}

test("an aborted split's staged states are removed, and those of its retry are kept", (t) =>
  withTopic({}, async ({ admin, disks, sleep }) => {
    const lostReports = t.mock.method(Resize.prototype, 'onStageReport', () => true)
    await assert.rejects(admin.splitRange('t', 0, { timeoutMs: 200 }), /timed out/)
    for (const disk of disks) assert.deepEqual(await rangesWithState(disk), [1, 2])
    await sleep(5000)
    for (const disk of disks) assert.deepEqual(await rangesWithState(disk), [])
    lostReports.mock.restore()
    await admin.splitRange('t', 0)
    await sleep(1000)
    for (const disk of disks) assert.deepEqual(await rangesWithState(disk), [1, 2])
  }))

test('a range directory is removed when retention drops the range', () =>
  withTopic({ retentionMs: 5000 }, async ({ client, admin, disks, sleep }) => {
    const expectDirectories = async (ranges: readonly number[]): Promise<void> => {
      for (const disk of disks) {
        const found = (await listStaged(disk)).ranges.map(({ range }) => range)
        assert.deepEqual(new Set(found), new Set(ranges))
      }
    }
    await client.producer().send({ topic: 't', value: 'old' })
    await admin.splitRange('t', 0)
    await admin.mergeRanges('t', 1, 2)
    await sleep(200)
    await expectDirectories([0, 1, 2, 3])
    await sleep(15_000)
    await expectDirectories([3])
  }))
