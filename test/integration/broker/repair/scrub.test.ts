// The scrub from the CLI and SDK down to the disks, in virtual time.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EastGuardError } from '../../../../src/base/errors.ts'
import type { ScrubReport } from '../../../../src/client/admin/scrub-api.ts'
import type { Machine } from '../../../../src/sim/machine.ts'
import { inspectSegment } from '../../../../src/storage/segment/inspect.ts'
import { readValues } from '../../../support/client/read.ts'
import {
  inSyncCount,
  metric,
  runCommand,
  segmentFile,
  segmentFiles,
  threeOf,
  VALUES,
  withSegments,
} from './support.ts'

const FAULTS: Record<string, (member: Machine, path: string) => unknown> = {
  'a flipped bit in a record': ({ disk }, path) => disk.flipBit(path, 6000, 1),
  'a flipped bit in the file header': ({ disk }, path) => disk.flipBit(path, 100, 1),
  'a flipped bit in a block header': ({ disk }, path) => disk.flipBit(path, 4120, 1),
  'a deleted file': ({ disk }, path) => disk.mount().remove(path),
  'a truncated file': async ({ disk }, path) => {
    const file = await disk.mount().open(path, { mode: 'write' })
    await file.truncate(4096)
    await file.close()
  },
  'an unreadable sector': ({ disk }, path) =>
    disk.fail({ operation: 'read', path, fault: 'io', times: 2 }),
}

function summary({ damaged, repaired, healthy }: ScrubReport): unknown {
  return { damaged, repaired, healthy }
}

async function digestOf({ disk }: Machine, path: string): Promise<string | undefined> {
  const found = await inspectSegment(disk.mount(), path, { digest: true })
  assert.equal(found.fault, undefined)
  return 'digest' in found ? found.digest : undefined
}

for (const [name, inject] of Object.entries(FAULTS)) {
  test(`a scrub repairs ${name} in sealed and open segments on any replica [long]`, () =>
    withSegments({}, async (cluster) => {
      const expected = [...VALUES]
      for (const member of cluster.machines) {
        const paths = [segmentFile(member, 0), segmentFile(member, -1)]
        const digests = (): Promise<unknown> => Promise.all(paths.map((p) => digestOf(member, p)))
        const before = await digests()
        for (const path of paths) await inject(member, path)
        assert.deepEqual(summary(await cluster.admin.scrub()), {
          damaged: 2,
          repaired: 2,
          healthy: true,
        })
        assert.equal(await metric(member, 'repaired_total'), 2)
        const value = 'more'.repeat(1000)
        await cluster.client.producer({ codec: 'none' }).send({ topic: 't', value })
        expected.push(value)
        await cluster.sleep(3000)
        assert.deepEqual(await digests(), before)
      }
      assert.deepEqual(await readValues(cluster.client, 't'), expected)
    }))
}

test('the background scrub repairs damage that is never read [long]', () =>
  withSegments({ scrub: { intervalMs: 20, bytesPerSecond: 2 ** 20 } }, async (cluster) => {
    const [member, other] = threeOf(cluster)
    const path = segmentFile(member, 0)
    member.disk.flipBit(path, 6000, 0)
    await cluster.sleep(4000)
    assert.equal(await digestOf(member, path), await digestOf(other, path))
    assert.equal(await metric(member, 'damaged_total'), 1)
    assert.equal(await metric(member, 'repaired_total'), 1)
    assert.equal(await metric(member, 'unrepaired_segments'), 0)
    assert.equal(await metric(other, 'damaged_total'), 0)
    assert.ok((await metric(other, 'last_completed_timestamp_seconds')) > 0)
  }))

test('concurrent scrubs share the rate limit and report progress', () =>
  withSegments({ scrub: { intervalMs: 0, bytesPerSecond: 50_000 } }, async (cluster) => {
    const member = cluster.machine()
    const bytes = segmentFiles(member).reduce((sum, p) => sum + member.disk.bytesOf(p).length, 0)
    const seen = new Set<number>()
    const startMs = cluster.now
    await Promise.all([
      cluster.admin.scrub('t', { onProgress: (r) => seen.add(r.bytesRead) }),
      cluster.admin.scrub(),
    ])
    const seconds = (cluster.now - startMs) / 1000
    assert.ok(Math.abs(seconds - (2 * bytes) / 50_000) < 0.5, `took ${seconds} s`)
    assert.equal(await metric(member, 'bytes_total'), 2 * bytes)
    assert.ok(seen.size > 5)
  }))

test('an aborted scrub stops on the brokers [long]', () =>
  withSegments({ scrub: { intervalMs: 0, bytesPerSecond: 3000 } }, async (cluster) => {
    const abort = new AbortController()
    const options = { signal: abort.signal, onProgress: () => abort.abort() }
    await assert.rejects(cluster.admin.scrub('t', options), { code: 'ABORTED' })
    await cluster.sleep(31_000)
    const bytes = await metric(cluster.machine(), 'bytes_total')
    await cluster.sleep(10_000)
    assert.equal(await metric(cluster.machine(), 'bytes_total'), bytes)
  }))

test('describing a topic notices a deleted file without a scrub', () =>
  withSegments({}, async (cluster) => {
    const member = cluster.machine(2)
    await member.disk.mount().remove(segmentFile(member, 0))
    assert.equal(await inSyncCount(cluster), 2)
    await cluster.sleep(3000)
    assert.equal(await inSyncCount(cluster), 3)
    assert.equal(await metric(member, 'repaired_total'), 1)
  }))

test('a damaged replica is kept when the other replicas have undetected damage [long]', () =>
  withSegments({}, async (cluster) => {
    const [member, ...others] = threeOf(cluster)
    const path = segmentFile(member, 0)
    for (const { disk } of others) disk.flipBit(path, 6000, 0)
    const file = await member.disk.mount().open(path, { mode: 'write' })
    await file.truncate(40_000)
    await inSyncCount(cluster)
    await cluster.sleep(3000)
    assert.deepEqual(summary(await cluster.admin.scrub('t')), {
      damaged: 3,
      repaired: 0,
      healthy: false,
    })
    assert.equal(member.disk.bytesOf(path).length, 40_000)
    assert.equal(await inSyncCount(cluster), 0)
  }))

test('damage to the only replica is counted once, shown as not in sync, and fails the scrub command', () =>
  withSegments({ replicationFactor: 1 }, async (cluster) => {
    const { ranges } = await cluster.admin.describeTopic('t')
    const member = cluster.machine(cluster.indexOf(ranges[0]?.segments[0]?.replicas[0]))
    member.disk.flipBit(segmentFile(member, 0), 6000, 0)
    const { text, error } = await runCommand(cluster, 'scrub', 't')
    assert.match(text, /unrepaired: broker \d, t, range 0, segment \d\n.*damaged at byte 4096/)
    assert.equal(error instanceof EastGuardError && error.code, 'DAMAGED')
    const json = (await runCommand(cluster, 'scrub', '--json')).text
    assert.deepEqual(summary(JSON.parse(json) as ScrubReport), {
      damaged: 1,
      repaired: 0,
      healthy: false,
    })
    assert.equal(await metric(member, 'damaged_total'), 1)
    assert.equal(await metric(member, 'unrepaired_segments'), 1)
    assert.equal(await inSyncCount(cluster), 0)
    assert.deepEqual(await readValues(cluster.client, 't'), VALUES)
  }))

test('a scrub reports a file that cannot be opened and a stopped broker, but not as damage', () =>
  withSegments({}, async (cluster) => {
    const member = cluster.machine(2)
    await assert.rejects(cluster.admin.scrub('other'), { code: 'UNKNOWN_TOPIC' })
    member.disk.fail({ operation: 'open', path: segmentFile(member, 0), fault: 'denied' })
    const { unchecked, damaged, healthy } = await cluster.admin.scrub()
    assert.deepEqual([unchecked, damaged, healthy], [1, 0, false])
    assert.equal((await runCommand(cluster, 'scrub')).error, undefined)
    await member.broker.stop()
    assert.match(String((await runCommand(cluster, 'scrub')).error), /1 broker did not finish/)
  }))
