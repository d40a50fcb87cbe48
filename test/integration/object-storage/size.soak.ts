// Backups and restores of many topics and of many segments, in virtual time.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { forEachConcurrently } from '../../../src/base/concurrently.ts'
import { simulate } from '../../support/simulate.ts'
import { recordsOf, withStore } from './support.ts'

test('a backup of 1,000 topics is restored whole', () =>
  simulate(withStore(), async (c) => {
    const producer = c.client.producer()
    const topics = Array.from({ length: 1000 }, (_, i) => `t${i}`)
    await forEachConcurrently(topics, 50, async (topic) => {
      await c.admin.createTopic(topic, { policy: { partitions: 1 } })
      await producer.send({ topic, value: topic })
    })
    await c.admin.backup()
    await forEachConcurrently(topics, 50, (topic) => c.admin.deleteTopic(topic))
    await c.sleep(10_000)
    assert.equal((await c.admin.restore()).topicsDone, topics.length)
    await forEachConcurrently(topics, 50, async (topic) =>
      assert.deepEqual(await recordsOf(c.client, topic), [`0@0 ${topic}`]),
    )
  }))

test('a topic with too many segments for one metadata command is restored with fewer', () =>
  simulate(withStore(), async (c) => {
    const policy = { partitions: 1024, ranges: 1, rangeMode: 'fixed', segmentEntries: 1 } as const
    await c.admin.createTopic('t', { policy })
    const producer = c.client.producer()
    for (let i = 0; i < 600; i++)
      await producer.send({ topic: 't', partition: i % 7, value: `${i}` })
    await c.admin.backup()
    await c.admin.restore({ topic: 't', newName: 'copy' })
    const count = async (topic: string) =>
      (await c.admin.describeTopic(topic)).ranges[0]?.segments.length ?? 0
    assert.ok((await count('copy')) < 0.6 * (await count('t')))
    for (const topic of ['t', 'copy']) await producer.send({ topic, partition: 0, value: 'new' })
    const records = await recordsOf(c.client, 'copy')
    assert.equal(records.length, 601)
    assert.deepEqual(records, await recordsOf(c.client, 't'))
  }))

test('a topic with too many segments for one response is described in part, and says so', () =>
  simulate(withStore(), async (c) => {
    const policy = { partitions: 10_000, ranges: 1, rangeMode: 'fixed', segmentEntries: 1 } as const
    const producer = c.client.producer()
    for (const [topic, segments] of [
      ['a', 120],
      ['b', 120],
      ['c', 220],
    ] as const) {
      await c.admin.createTopic(topic, { policy })
      for (let i = 0; i < segments; i++) await producer.send({ topic, partition: 0, value: `${i}` })
    }
    const views = await c.admin.describeTopics(['a', 'b', 'c'])
    assert.deepEqual(
      views.map(({ isPartial, ranges }) => [isPartial, (ranges[0]?.segments.length ?? 0) > 1]),
      [
        [undefined, true],
        [undefined, true],
        [true, false],
      ],
    )
  }))
