// Size retention of a topic that was compacted after a merge.

import assert from 'node:assert/strict'
import type { Range } from '../../../../src/core/metadata/types.ts'
import { MIB } from '../../../../src/model/topic/policy.ts'
import { TOPIC } from '../../../../src/sim/scenarios/compaction/cluster.ts'
import { onCluster, type Rig } from './rig.ts'

const POLICY = { cleanupPolicy: 'compact,delete', retentionBytes: MIB, segmentEntries: 1 } as const
const OLD = ['old0', 'old1', 'old2', 'old3', 'old4']

async function send(rig: Rig, partition: number, key: string, bytes = 100_000): Promise<void> {
  await using producer = rig.client.producer({ codec: 'none' })
  await producer.send({ topic: TOPIC, partition, key, value: 'v'.repeat(bytes) })
  await rig.pause(100)
}

async function keys(rig: Rig): Promise<string[]> {
  return (await rig.scan()).map(({ key }) => String(key)).sort()
}

function sealedRanges({ topic }: Rig): readonly Range[] {
  return topic?.ranges.filter(({ state }) => state === 'sealed') ?? []
}

/** The record `new` is the newest, but the number of its segment is that of the oldest. */
async function mergeAndCompact(rig: Rig): Promise<void> {
  const admin = rig.client.admin()
  await admin.alterTopic(TOPIC, { minCompactionLagMs: 600_000 })
  const [left, right] = await admin.splitRange(TOPIC, 0)
  for (const key of OLD) await send(rig, 0, key)
  await send(rig, 1, 'new', 10)
  await admin.mergeRanges(TOPIC, left.range, right.range)
  // Otherwise a job could rewrite each parent alone.
  const isSettled = () =>
    sealedRanges(rig).length === 3 &&
    sealedRanges(rig).every(({ segments }) => segments.every(({ digest }) => digest !== ''))
  while (!isSettled()) await rig.pause(100)
  await admin.alterTopic(TOPIC, { minCompactionLagMs: 0 })
  assert.equal(await rig.compact(), 'done')
  assert.deepEqual(await keys(rig), ['new', ...OLD])
}

onCluster(
  'size retention drops the oldest records of a merged range first',
  POLICY,
  async (rig) => {
    await mergeAndCompact(rig)
    let kept = await keys(rig)
    const oldCounts = new Set<number>()
    for (let i = 0; kept.includes('new'); i++) {
      assert.ok(i < 20, 'retention has not dropped the parents')
      await send(rig, 0, `later${i}`)
      await rig.pause(2000)
      kept = await keys(rig)
      const old = kept.filter((key) => OLD.includes(key))
      oldCounts.add(old.length)
      assert.deepEqual(old, kept.includes('new') ? OLD.slice(OLD.length - old.length) : [])
    }
    assert.ok(oldCounts.size > 2, 'the old records went in several steps')
  },
)

onCluster(
  'the parents of a merged range are rewritten in place until their records fit into one output',
  POLICY,
  async (rig) => {
    await mergeAndCompact(rig)
    await send(rig, 0, 'old2', 10)
    assert.equal(await rig.compact(), 'done')
    const offsets = async () => (await rig.scan({ partitions: [0] })).map(({ offset }) => offset)
    assert.deepEqual(await offsets(), [0, 1, 3, 4, 5])
    assert.equal(sealedRanges(rig).length, 2)
    assert.ok(
      sealedRanges(rig).every(({ segments }) => segments.every((one) => 'generation' in one)),
    )

    await rig.pause(3000)
    const generations = rig.generations.size
    await rig.pause(5000)
    assert.equal(rig.generations.size, generations, 'jobs repeat without new records')

    // A job is planned with the sizes of its inputs, so the second one moves the records.
    for (const overwritten of [OLD, ['old0']]) {
      for (const key of overwritten) await send(rig, 0, key, 10)
      assert.equal(await rig.compact(), 'done')
    }
    assert.deepEqual(sealedRanges(rig), [])
    assert.deepEqual(await offsets(), [7, 8, 9, 10, 11])
    assert.deepEqual(await keys(rig), ['new', ...OLD])
  },
)
