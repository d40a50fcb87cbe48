import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EastGuardError } from '../../../src/base/errors.ts'
import { ACKS_ALL, append, requestContext, startFetch } from '../../../src/broker/api.ts'
import { TopicTotals } from '../../../src/broker/monitoring/topic-totals.ts'
import { LONE } from '../../support/broker/lone-broker.ts'
import { batchOf } from '../../support/broker/raw-client.ts'
import { simulate } from '../../support/simulate.ts'

test('append reports each batch in order and wakes a long poll', () =>
  simulate(LONE, async (cluster) => {
    const { records, topics } = cluster.machine().internals.api
    const context = requestContext()
    const request = { name: 't', policy: { partitions: 1 }, creationToken: '', ifNotExists: false }
    const { topicId } = (await topics.create(context, request)).topic
    const fetch = startFetch(records, context, cluster.machine().internals.parts.ports.clock, {
      partitions: [{ topicId, partition: 0, offset: 0, maxBytes: 1 }],
      minBytes: 1,
      maxBytes: 1000,
      maxWaitMs: 60_000,
    })
    const options = { acks: ACKS_ALL, timeoutMs: 10_000 }
    const batches = [0, 7, 0].map((partition) => ({
      topicId,
      partition,
      batch: batchOf(['a', 'b']),
    }))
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
  }))

test('many descriptions of the cluster share one disk query and one list of alerts', (t) =>
  simulate(LONE, async (cluster) => {
    // The log store queries the disk on each full second, so the descriptions come in between.
    await cluster.sleep(500)
    const space = t.mock.method(cluster.machine().lastProcess.disk, 'space')
    const { admin } = cluster
    const read = t.mock.method(TopicTotals.prototype, 'read')
    await Promise.all(Array.from({ length: 200 }, () => admin.describeCluster()))
    await admin.createTopic('t')
    assert.equal((await admin.describeCluster()).topics, 1)
    assert.equal(space.mock.callCount(), 1)
    assert.equal(new Set(read.mock.calls.map(({ arguments: [, alerts] }) => alerts)).size, 1)
    await cluster.sleep(1000)
    space.mock.resetCalls()
    await admin.describeCluster()
    assert.equal(space.mock.callCount(), 1)
  }))
