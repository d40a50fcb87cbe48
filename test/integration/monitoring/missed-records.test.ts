// The alert about records that were removed before a group read them.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { groupPartition, OFFSETS_TOPIC } from '../../../src/model/topic/system-topics.ts'
import type { Cluster } from '../../../src/sim/cluster.ts'
import { filledTopic } from '../../support/groups/filled-topic.ts'
import { claimAll, waitingAt } from '../../support/groups/progress.ts'
import { unsecured } from '../../support/setups.ts'
import { simulate } from '../../support/simulate.ts'
import { connectAnew, resetOffset, securedKafka } from '../auth/kafka-support.ts'

/** Each group with its number of records, after two rounds of the lag meter. */
async function missed(c: Cluster): Promise<string[]> {
  await c.sleep(35_000)
  return (await c.admin.listAlerts())
    .filter(({ name, state }) => name === 'RecordsMissed' && state === 'firing')
    .map(({ subject, message }) => `${subject} ${message.split(' ').at(-1)}`)
}

async function expire(c: Cluster, topic: string): Promise<void> {
  await c.admin.alterTopic(topic, { retentionMs: '2160ms' })
  while ((await c.admin.describeTopic(topic)).logStartOffsets[0] === 0) await c.sleep(100)
}

test('retention of unread records raises an alert for an hour, and an idle group raises none [long]', () =>
  simulate(unsecured(1), { deadlineMs: 5_000_000 }, async (c) => {
    for (const topic of ['t', 'old']) await filledTopic(c, topic, 100)
    for (const group of ['g', 'deleted'])
      await c.admin.resetOffsets(group, { offset: 28 }, { topic: 't' })
    for (const group of ['done', 'idle', 'back'])
      await c.admin.resetOffsets(group, 'earliest', { topic: 'old' })
    await c.admin.resetOffsets('done', 'latest', { topic: 't' })
    await expire(c, 't')
    assert.deepEqual(await missed(c), ['deleted 72', 'g 72'])
    assert.match(await c.machine().metrics.render(), /group_missed_records\{group="g"\} 72\n/)
    const lines = c.logs.filter(({ message }) => message.includes('before a group read them'))
    assert.deepEqual(
      lines.map(({ fields }) => fields['topic']),
      ['t', 't'],
    )
    await c.admin.deleteGroup('deleted')
    await c.sleep(3_400_000)
    assert.deepEqual(await missed(c), ['g 72'])
    await c.sleep(200_000)
    await claimAll(c.client, 't', 'done')
    await expire(c, 'old')
    await c.admin.resetOffsets('idle', 'earliest')
    assert.deepEqual(await missed(c), [])
    await claimAll(c.client, 'old', 'back')
    assert.deepEqual(await missed(c), ['back 100'])
  }))

test('between two checks, a commit after the removal raises the alert, and one before it does not', () =>
  simulate(securedKafka('off'), async (c) => {
    await filledTopic(c, 't', 100)
    const kafka = await connectAnew(c)
    const worker = await claimAll(c.client, 't', 'worker')
    await worker.commit(20, waitingAt([20]))
    for (const group of ['java', 'quick']) await resetOffset(kafka, group, 't', 10)
    await c.admin.resetOffsets('sdk', { offset: 30 }, { topic: 't' })
    while (!(await c.machine().metrics.render()).includes('{group="sdk"}')) await c.sleep(1000)
    await resetOffset(kafka, 'quick', 't', 90)
    await c.admin.deleteRecords('t', 90)
    await resetOffset(kafka, 'java', 't', 100)
    await worker.commit(95, waitingAt([95], { sequence: 2 }))
    for await (const _ of c.client.consumer({
      group: 'sdk',
      topic: 't',
      onOffsetOutOfRange: 'earliest',
      stopAtEnd: true,
    }));
    assert.deepEqual(await missed(c), ['java 80', 'sdk 60', 'worker 70'])
  }))

test('a removed transaction marker is not a missed record, also after a restart', () =>
  simulate(unsecured(1), async (c) => {
    await c.admin.createTopic('t', { policy: { partitions: 1 } })
    await c.client
      .producer({ transactionalId: 'x' })
      .transaction((tx) => tx.send({ topic: 't', value: 'v' }))
    await c.sleep(1000)
    await c.admin.resetOffsets('g', { offset: 1 }, { topic: 't' })
    await c.sleep(20_000)
    await expire(c, 't')
    await claimAll(c.client)
    assert.deepEqual(await missed(c), [])
    await c.start(0)
    await claimAll(c.client, 't', 'g', 2)
    assert.deepEqual(await missed(c), [])
  }))

test('a new coordinator raises the alert for a member that commits nothing [long]', () =>
  simulate(unsecured(3, { defaultReplicationFactor: 3 }), { warmUpMs: 10_000 }, async (c) => {
    await filledTopic(c, 't', 100)
    await c.admin.resetOffsets('g', { offset: 28 }, { topic: 't' })
    await c.client.consumer({ group: 'g', topic: 't' })[Symbol.asyncIterator]().next()
    const { ranges } = await c.admin.describeTopic(OFFSETS_TOPIC)
    const range = ranges.find(({ endPartition }) => groupPartition('g') < endPartition)
    c.kill(c.indexOf(range?.segments.at(-1)?.replicas[0]))
    await c.sleep(10_000)
    await expire(c, 't')
    assert.deepEqual(await missed(c), ['g 72'])
  }))

test("a self-assigning Kafka consumer's first commit at a new coordinator raises the alert", () =>
  simulate(securedKafka('off'), async (c) => {
    await filledTopic(c, 't', 100)
    await resetOffset(await connectAnew(c), 'java', 't', 10)
    await c.start(0)
    await c.admin.deleteRecords('t', 90)
    await resetOffset(await connectAnew(c), 'java', 't', 100)
    assert.deepEqual(await missed(c), ['java 80'])
  }))
