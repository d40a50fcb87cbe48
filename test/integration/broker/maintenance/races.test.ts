// Metadata commands that are applied after the state that their proposer saw has changed.

import assert from 'node:assert/strict'
import { mock, test } from 'node:test'
import { OutputWriter } from '../../../../src/broker/compaction/output.ts'
import type { Cluster } from '../../../../src/sim/cluster.ts'
import { readAll } from '../../../support/client/read.ts'
import { contentsOf, holdNext, putPairs, segmentsIn, TOPIC, withCluster } from './support.ts'

const KEYS = 'a=1 b=2 c=3 d=4 e=5'

/** Five sealed segments, of which delete-records has emptied the first. */
async function fiveSegments(cluster: Cluster): Promise<void> {
  for (const pair of KEYS.split(' ')) await putPairs(cluster, pair)
  await cluster.until('settling', async () => {
    return (await segmentsIn(cluster)).filter(({ digest }) => digest).length === 5
  })
}

test('deleteRecords keeps the output of a running compaction job', () =>
  withCluster({ policy: { segmentEntries: 1 } }, async (cluster) => {
    await fiveSegments(cluster)
    const commit = holdNext('CommitCompaction')
    await cluster.admin.alterTopic(TOPIC, { cleanupPolicy: 'compact' })
    await cluster.until('the job', () => commit.isHeld)
    const drop = holdNext('DropSegments')
    await cluster.admin.deleteRecords(TOPIC, 1)
    await cluster.until('the drop', () => drop.isHeld)
    commit.release()
    await cluster.until('the commit', () => commit.isAnswered)
    drop.release()
    await cluster.sleep(5000)
    assert.equal(await contentsOf(cluster), 'b=2 c=3 d=4 e=5')
  }))

test('a delayed segment drop keeps the output of a compaction job that started later', () =>
  withCluster(
    { policy: { segmentEntries: 1, cleanupPolicy: 'compact', minCompactionLagMs: 60_000 } },
    async (cluster) => {
      await fiveSegments(cluster)
      const drop = holdNext('DropSegments')
      await cluster.admin.deleteRecords(TOPIC, 1)
      await cluster.until('the drop', () => drop.isHeld)
      await cluster.admin.alterTopic(TOPIC, { minCompactionLagMs: 0 })
      await cluster.admin.compactTopic(TOPIC)
      drop.release()
      await cluster.sleep(3000)
      assert.equal(await contentsOf(cluster), 'b=2 c=3 d=4 e=5')
    },
  ))

for (const changes of [{ retentionMs: -1 }, { cleanupPolicy: 'compact' }] as const) {
  test(`a delayed retention drop deletes nothing after the policy change ${JSON.stringify(changes)}`, () =>
    withCluster({ policy: { retentionMs: 1000 } }, async (cluster) => {
      const drop = holdNext('DropSegments')
      await putPairs(cluster, 'a=1')
      await cluster.until('the drop', () => drop.isHeld)
      await cluster.admin.alterTopic(TOPIC, changes)
      drop.release()
      await cluster.sleep(3000)
      assert.equal(await contentsOf(cluster), 'a=1')
    }))
}

test("a delayed drop for a range's share deletes nothing once the limit is for the whole topic", () =>
  withCluster(
    {
      policy: {
        partitions: 8,
        retentionScope: 'range',
        retentionBytes: 2 ** 20,
        segmentEntries: 1,
      },
    },
    async (cluster) => {
      const drop = holdNext('DropSegments')
      await putPairs(cluster, 'a=1')
      await putPairs(cluster, `b=${'x'.repeat(200_000)}`)
      await cluster.until('the drop', () => drop.isHeld)
      await cluster.admin.alterTopic(TOPIC, { retentionScope: 'topic' })
      drop.release()
      await cluster.sleep(3000)
      assert.equal((await readAll(cluster.client, TOPIC)).length, 2)
    },
  ))

/** Drains a follower of the open segment while `hold` keeps a job from committing. */
async function drainDuringJob(cluster: Cluster, isHeld: () => boolean, release: () => void) {
  await putPairs(cluster, 'a=1 a=2')
  await cluster.until('the job', isHeld)
  const drained = (await segmentsIn(cluster)).at(-1)?.replicas.at(-1) ?? assert.fail('no replica')
  const holdsNothing = async (): Promise<boolean> =>
    (await segmentsIn(cluster)).every(({ replicas }) => !replicas.includes(drained))
  await cluster.admin.setBrokerRole(drained, 'removed')
  await cluster.until('the drain', holdsNothing, 60_000)
  cluster.machine(cluster.indexOf(drained)).kill({ keepUnsynced: true }, 1e9, 'is retired')
  release()
  await cluster.until('a new job', async () => {
    assert.ok(await holdsNothing(), 'the removed broker holds a segment again')
    return (await contentsOf(cluster)) === 'a=2'
  })
  assert.ok(await holdsNothing(), 'the removed broker holds the output')
}

const DRAIN = { brokers: 4, policy: { cleanupPolicy: 'compact', segmentEntries: 1 } } as const

test('a compaction commit is refused after a replica of its output was removed', () =>
  withCluster(DRAIN, (cluster) => {
    const commit = holdNext('CommitCompaction')
    return drainDuringJob(
      cluster,
      () => commit.isHeld,
      () => commit.release(),
    )
  }))

test('compaction aborts if a replica of its output is removed before the commit', () =>
  withCluster(DRAIN, (cluster) => {
    let release: (() => void) | undefined
    const finish: OutputWriter['finish'] = Reflect.get(OutputWriter.prototype, 'finish')
    mock.method(OutputWriter.prototype, 'finish', async function (this: OutputWriter) {
      const output = await finish.call(this)
      if (release === undefined)
        await new Promise<void>((resolve) => {
          release = resolve
        })
      return output
    })
    return drainDuringJob(
      cluster,
      () => release !== undefined,
      () => release?.(),
    )
  }))
