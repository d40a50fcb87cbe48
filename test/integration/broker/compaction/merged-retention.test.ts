// Size retention of a topic that was compacted after a merge.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Range } from '../../../../src/core/metadata/types.ts'
import { MIB } from '../../../../src/model/topic/policy.ts'
import type { Cluster } from '../../../../src/sim/cluster.ts'
import { compactNow, scanText, TOPIC, topicOf, withChangelog } from './support.ts'

const POLICY = { cleanupPolicy: 'compact,delete', retentionBytes: MIB, segmentEntries: 1 } as const
const OLD = ['old0', 'old1', 'old2', 'old3', 'old4']

async function send(c: Cluster, partition: number, key: string, bytes = 100_000): Promise<void> {
  await using producer = c.client.producer({ codec: 'none' })
  await producer.send({ topic: TOPIC, partition, key, value: 'v'.repeat(bytes) })
  await c.sleep(100)
}

async function keys(c: Cluster): Promise<string[]> {
  return (await scanText(c.client)).map(({ key }) => String(key)).sort()
}

function sealedRanges(c: Cluster): readonly Range[] {
  return topicOf(c)?.ranges.filter(({ state }) => state === 'sealed') ?? []
}

/** The record `new` is the newest, but the number of its segment is that of the oldest. */
async function mergeAndCompact(c: Cluster): Promise<void> {
  await c.admin.alterTopic(TOPIC, { minCompactionLagMs: 600_000 })
  const [left, right] = await c.admin.splitRange(TOPIC, 0)
  for (const key of OLD) await send(c, 0, key)
  await send(c, 1, 'new', 10)
  await c.admin.mergeRanges(TOPIC, left.range, right.range)
  // Otherwise a job could rewrite each parent alone.
  const isSettled = () =>
    sealedRanges(c).length === 3 &&
    sealedRanges(c).every(({ segments }) => segments.every(({ digest }) => digest !== ''))
  await c.until(isSettled)
  await c.admin.alterTopic(TOPIC, { minCompactionLagMs: 0 })
  assert.equal(await compactNow(c), 'done')
  assert.deepEqual(await keys(c), ['new', ...OLD])
}

test('size retention drops the oldest records of a merged range first [long]', () =>
  withChangelog(POLICY, async (c) => {
    await mergeAndCompact(c)
    let kept = await keys(c)
    const oldCounts = new Set<number>()
    for (let i = 0; kept.includes('new'); i++) {
      assert.ok(i < 20, 'retention has not dropped the parents')
      await send(c, 0, `later${i}`)
      await c.sleep(2000)
      kept = await keys(c)
      const old = kept.filter((key) => OLD.includes(key))
      oldCounts.add(old.length)
      assert.deepEqual(old, kept.includes('new') ? OLD.slice(OLD.length - old.length) : [])
    }
    assert.ok(oldCounts.size > 2, 'the old records went in several steps')
  }))

test('the parents of a merged range are rewritten in place until their records fit into one output', () =>
  withChangelog(POLICY, async (c, generations) => {
    await mergeAndCompact(c)
    await send(c, 0, 'old2', 10)
    assert.equal(await compactNow(c), 'done')
    const offsets = async () =>
      (await scanText(c.client, { partitions: [0] })).map(({ offset }) => offset)
    assert.deepEqual(await offsets(), [0, 1, 3, 4, 5])
    assert.equal(sealedRanges(c).length, 2)
    assert.ok(sealedRanges(c).every(({ segments }) => segments.every((one) => 'generation' in one)))

    await c.sleep(3000)
    const before = generations.size
    await c.sleep(5000)
    assert.equal(generations.size, before, 'jobs repeat without new records')

    // A job is planned with the sizes of its inputs, so the second one moves the records.
    for (const overwritten of [OLD, ['old0']]) {
      for (const key of overwritten) await send(c, 0, key, 10)
      assert.equal(await compactNow(c), 'done')
    }
    assert.deepEqual(sealedRanges(c), [])
    assert.deepEqual(await offsets(), [7, 8, 9, 10, 11])
    assert.deepEqual(await keys(c), ['new', ...OLD])
  }))
