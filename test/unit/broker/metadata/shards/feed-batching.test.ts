// Topic creations are batched for the brokers that neither proposed nor hold the topic.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { RaftScheduler } from '../../../../../src/broker/metadata/shards/raft-scheduler.ts'
import { newTopicId, TOPIC_ID_RANDOM_BYTES } from '../../../../../src/model/cluster/shards.ts'
import { SimClock } from '../../../../../src/sim/ports/clock.ts'
import type { Journal } from '../../../../../src/storage/journal/journal.ts'
import { createTopic, node, placement } from '../../../../support/metadata.ts'
import { settling } from '../../../../support/virtual-time.ts'
import { SHARDS, World } from './world.ts'

test('the metadata feed delays only topic creations, and not to their proposer or replicas', async (t) => {
  const world = new World(1, 4)
  for (const broker of world.brokers) world.start(broker)
  await world.run(3000)
  const [leader, proposer, holder, other] = world.brokers
  assert.ok(leader && proposer?.log && holder && other)
  for (let shard = 0; shard < SHARDS; shard++) proposer.log.shards.onLeaderHint(shard, leader.id, 1)
  const { mock } = t.mock.method(RaftScheduler.prototype, 'sendLater')
  const topicCounts = () => world.brokers.map(({ log }) => log?.localTopics().size)
  const topicId = newTopicId('t', new Uint8Array(TOPIC_ID_RANDOM_BYTES))
  const create = createTopic({ name: 't', topicId, placement: [placement('', [holder.id])] })
  await Promise.all([proposer.log.propose(create), world.run(500)])
  assert.deepEqual(topicCounts(), [1, 1, 1, 1])
  await Promise.all([proposer.log.propose({ kind: 'DeleteTopic', topicId }), world.run(500)])
  assert.deepEqual(topicCounts(), [0, 0, 0, 0])
  assert.deepEqual(
    mock.calls.map((call) => call.arguments[0]),
    [other.id],
  )
})

test('delayed feed messages are sent in order, with the next message to the peer or after 20 ms', async () => {
  const clock = new SimClock()
  const settle = settling()
  const frames: unknown[] = []
  const scheduler = new RaftScheduler({
    clock,
    journal: {} as Journal,
    send: (to, messages) => frames.push([clock.monotonic(), to, messages]),
    onEffects: () => {},
    failed: (error) => assert.fail(error),
  })
  const feed = (shard: number) => ({ kind: 'feed', shard, entries: [] }) as const
  for (const shard of [1, 2]) {
    scheduler.sendLater(node(1), feed(shard))
    scheduler.sendLater(node(2), feed(shard))
    await clock.advance(5, settle)
  }
  scheduler.send(node(1), feed(3))
  scheduler.sendLater(node(1), feed(4))
  await clock.advance(100, settle)
  assert.deepEqual(frames, [
    [10, node(1), [1, 2, 3, 4].map(feed)],
    [20, node(2), [1, 2].map(feed)],
  ])
})
