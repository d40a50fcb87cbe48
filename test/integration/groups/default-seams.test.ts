// Idle groups, previews and pipelines beside restores, fail-overs, grants and open transactions.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Client } from '../../../src/client/api.ts'
import { OFFSETS_TOPIC } from '../../../src/model/topic/system-topics.ts'
import type { Cluster } from '../../../src/sim/cluster.ts'
import { addUser, groupGrant, topicGrant } from '../../support/access.ts'
import { openTransaction } from '../../support/client/open-transactions.ts'
import { numbers } from '../../support/groups/records.ts'
import { splitOrMerge } from '../../support/kafka/partition.ts'
import { SLOW_HEARTBEATS } from '../../support/setups.ts'
import { simulate } from '../../support/simulate.ts'
import { allowTransactions } from '../object-storage/backup-support.ts'
import { withStore } from '../object-storage/support.ts'
import { createFilled, ONE_BROKER, values, writeEach } from './support.ts'

const RETENTION_MS = 8000
const THREE = withStore({}, { offsetsRetentionMs: RETENTION_MS, metadataTiming: SLOW_HEARTBEATS })

async function resume(c: Cluster, group: string, topic: string): Promise<number[]> {
  const offsets = []
  const consumer = c.client.consumer({ group, topic, from: 'latest', stopAtEnd: true })
  for await (const { offset } of consumer) offsets.push(offset)
  return offsets
}

async function restartLeaders(c: Cluster): Promise<void> {
  for (const at of [1, 2, 0]) {
    c.kill(at)
    await c.sleep(4000)
    await c.start(at)
    await c.sleep(2000)
  }
}

test('idle groups outlast compaction, a split, fail-overs and a restore, but not their topic [long]', () =>
  simulate(THREE, async (c) => {
    const { admin } = c
    await admin.createTopic('compacted', { policy: { partitions: 1, cleanupPolicy: 'compact' } })
    for (const value of 'abc')
      await c.client.producer().send({ topic: 'compacted', key: 'k', value })
    for (const topic of ['restored', 'recreated']) await createFilled(c, topic, 1, 3)
    for (const topic of ['compacted', 'restored', 'recreated'])
      await admin.resetOffsets(topic, { offset: 1 }, { topic })
    await admin.compactTopic('compacted')
    await c.sleep(1.5 * RETENTION_MS)
    await c.access.grant('admin', [topicGrant('reshape', OFFSETS_TOPIC)])
    await admin.splitRange(OFFSETS_TOPIC, 0)
    await admin.backup()
    for (const topic of ['restored', 'recreated']) await admin.deleteTopic(topic)
    await createFilled(c, 'recreated', 1, 3)
    await c.sleep(2000)
    await admin.restore({ topic: 'restored' })
    await restartLeaders(c)
    await c.sleep(2 * RETENTION_MS)
    assert.deepEqual(
      (await admin.listGroups()).map(({ group }) => group),
      ['compacted', 'restored'],
    )
    assert.deepEqual(await resume(c, 'compacted', 'compacted'), [2])
    assert.deepEqual(await resume(c, 'restored', 'restored'), [1, 2])
  }))

test('a pipeline with the least grants refuses a replay after a split, fail-overs and a trim of its output [long]', () =>
  simulate(THREE, async (c) => {
    await createFilled(c, 'in', 1, 10)
    await createFilled(c, 't', 2)
    const grants = [
      topicGrant('consume', 'in'),
      topicGrant('produce', 't'),
      groupGrant('consume', 'g'),
    ]
    const user = await addUser(c, 'copier', ...grants)
    const run = (client: Client): Promise<unknown> =>
      client
        .pipeline({
          input: { group: 'g', topic: 'in', stopAtEnd: true },
          output: { topic: 't' },
          transform: ({ offset }) => ({ key: `${offset}`, value: `${offset}` }),
        })
        .run()
    await run(user)
    await splitOrMerge(c)
    await c.admin.deleteRecords('t', 'latest')
    await restartLeaders(c)
    const replay = { code: 'INVALID_ARGUMENT', hint: /new group name/ }
    await assert.rejects(user.admin().resetOffsets('g', 'earliest'), replay)
    await writeEach(c, 'in', 1, 2)
    await run(user)
    assert.deepEqual((await values(c, 't')).sort(), ['10', '11'])
    await c.admin.deleteGroup('g')
    await assert.rejects(run(user), replay)
  }))

test('a preview counts records behind an open transaction, and names only the groups that its user may see [long]', () =>
  simulate(THREE, async (c) => {
    await allowTransactions(c)
    await createFilled(c, 't', 2, 5)
    await openTransaction(c.client, [{ topic: 't', partition: 0, value: 'open' }], 'tx')
    await splitOrMerge(c)
    await writeEach(c, 't', 2, 5)
    for (const group of ['mine', 'other'])
      await c.admin.resetOffsets(group, 'earliest', { topic: 't' })
    const user = await addUser(c, 'owner', topicGrant('delete', 't'), groupGrant('consume', 'mine'))
    const { impact } = await user.admin().deleteTopic('t', { dryRun: true })
    assert.equal(impact?.records, 21)
    assert.deepEqual(
      impact.groups.map(({ group, unread }) => [group, unread]),
      [['mine', 21]],
    )
    await c.sleep(5000)
    const change = { retentionMs: '3s' } as const
    const preview = await c.admin.alterTopic('t', change, { dryRun: true })
    await c.admin.alterTopic('t', change)
    await c.sleep(10_000)
    const { logStartOffsets } = await c.admin.describeTopic('t')
    assert.equal(
      preview.impact?.records,
      logStartOffsets.reduce((a, b) => a + b),
    )
  }))

test('a preview covers 2,000 partitions and 800 groups [long]', () =>
  simulate(ONE_BROKER, async (c) => {
    await createFilled(c, 't', 2000, 1)
    await createFilled(c, 'small', 1, 1)
    await Promise.all(
      numbers(800).map((i) => c.admin.resetOffsets(`g${i}`, 'earliest', { topic: 'small' })),
    )
    await c.admin.resetOffsets('wide', 'earliest', { topic: 't' })
    const previewOf = async (topic: string) =>
      (await c.admin.deleteTopic(topic, { dryRun: true })).impact
    const [wide, small] = [await previewOf('t'), await previewOf('small')]
    assert.deepEqual([wide?.records, wide?.groups[0]?.unread], [2000, 2000])
    assert.deepEqual([small?.groups.length, small?.hasAllGroups], [800, true])
  }))
