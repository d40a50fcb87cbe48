import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EastGuardError } from '../../../src/base/errors.ts'
import { ACKS_ALL, append, requestContext, startFetch } from '../../../src/broker/api.ts'
import { TopicTotals } from '../../../src/broker/monitoring/topic-totals.ts'
import { EastGuard } from '../../../src/index.ts'
import { runBroker } from '../../support/broker/harness.ts'
import { batchOf } from '../../support/broker/raw-client.ts'

test('append reports each batch in order and wakes a long poll', async () => {
  await using running = await runBroker()
  const { records, topics } = running.broker.api
  const context = requestContext()
  const request = { name: 't', policy: { partitions: 1 }, creationToken: '', ifNotExists: false }
  const { topicId } = (await topics.create(context, request)).topic
  const fetch = startFetch(records, context, running.broker.parts.ports.clock, {
    partitions: [{ topicId, partition: 0, offset: 0, maxBytes: 1 }],
    minBytes: 1,
    maxBytes: 1000,
    maxWaitMs: 60_000,
  })
  const options = { acks: ACKS_ALL, timeoutMs: 10_000 }
  const batches = [0, 7, 0].map((partition) => ({ topicId, partition, batch: batchOf(['a', 'b']) }))
  const results = await append(records, context, { ...options, batches })
  assert.deepEqual(
    results.map((result) => (result instanceof EastGuardError ? result.code : result.baseOffset)),
    [0, 'UNKNOWN_PARTITION', 2],
  )
  const [fetched] = await fetch.result
  assert.deepEqual(
    fetched?.entries.map((entry) => entry.baseOffset),
    [0],
  )
  assert.deepEqual(await append(records, context, { ...options, batches: [] }), [])
})

test('many descriptions of the cluster share one disk query and one list of alerts', async (t) => {
  await using running = await runBroker()
  await using client = new EastGuard({ seeds: [`127.0.0.1:${running.port}`] })
  const admin = client.admin()
  const read = t.mock.method(TopicTotals.prototype, 'read')
  const before = running.spaceCalls()
  await Promise.all(Array.from({ length: 200 }, () => admin.describeCluster()))
  await admin.createTopic('t')
  assert.equal((await admin.describeCluster()).topics, 1)
  assert.equal(running.spaceCalls(), before + 1)
  assert.equal(new Set(read.mock.calls.map(({ arguments: [, alerts] }) => alerts)).size, 1)
  running.clock.advance(1000)
  await admin.describeCluster()
  assert.equal(running.spaceCalls(), before + 2)
})
