// Removal of the files and directories that splits and merges leave behind.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Resize } from '../../../../src/core/segment/resize.ts'
import type { Disk } from '../../../../src/ports/disk.ts'
import { segmentFiles } from '../../../../src/storage/recovery/on-disk.ts'
import { readStagedLog } from '../../../../src/storage/staging/log-format.ts'
import { withTopic } from './support.ts'

async function rangesWithState(disk: Disk): Promise<number[]> {
  const { records = [] } = (await readStagedLog(disk)) ?? {}
  const ranges = records.map(({ key }) => key.range)
  for await (const { key, extension } of segmentFiles(disk)) {
    if (extension.endsWith('.state')) ranges.push(key.range)
  }
  return ranges.sort((a, b) => a - b)
}

async function rangeDirectories(disk: Disk): Promise<ReadonlySet<number>> {
  const ranges = new Set<number>()
  for await (const _file of segmentFiles(disk, (_, range) => ranges.add(range)));
  return ranges
}

test("an aborted split's staged states are removed, and those of its retry are kept", (t) =>
  withTopic({}, async ({ admin, machines, sleep }) => {
    const lostReports = t.mock.method(Resize.prototype, 'onStageReport', () => true)
    await assert.rejects(admin.splitRange('t', 0, { timeoutMs: 200 }), /timed out/)
    for (const { lastProcess } of machines)
      assert.deepEqual(await rangesWithState(lastProcess.disk), [1, 2])
    // The staging log is rewritten ten seconds after a drop.
    await sleep(15_000)
    for (const { lastProcess } of machines)
      assert.deepEqual(await rangesWithState(lastProcess.disk), [])
    lostReports.mock.restore()
    await admin.splitRange('t', 0)
    await sleep(1000)
    for (const { lastProcess } of machines)
      assert.deepEqual(await rangesWithState(lastProcess.disk), [1, 2])
  }))

test("a merge removes its parents' staged states", () =>
  withTopic({}, async ({ admin, machines, sleep }) => {
    await admin.splitRange('t', 0)
    await admin.mergeRanges('t', 1, 2)
    await sleep(15_000)
    for (const { lastProcess } of machines)
      assert.deepEqual(await rangesWithState(lastProcess.disk), [3])
  }))

test('a range directory is removed when retention drops the range', () =>
  withTopic({ retentionMs: 5000 }, async ({ client, admin, machines, sleep }, active) => {
    const expectDirectories = async (ranges: readonly number[]): Promise<void> => {
      for (const { lastProcess } of machines)
        assert.deepEqual(await rangeDirectories(lastProcess.disk), new Set(ranges))
    }
    const producer = client.producer()
    // A range gets its directory with its first segment file.
    const writeAll = async (): Promise<void> => {
      for (const { firstPartition: partition } of await active())
        await producer.send({ topic: 't', partition, value: 'old' })
    }
    await writeAll()
    await admin.splitRange('t', 0)
    await writeAll()
    await admin.mergeRanges('t', 1, 2)
    await sleep(200)
    await expectDirectories([0, 1, 2])
    await sleep(15_000)
    await expectDirectories([])
  }))
