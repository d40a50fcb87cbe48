// An SDK of release 0.1.0 describes the cluster with every topic lookup.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { TopicTotals } from '../../../src/broker/monitoring/topic-totals.ts'
import { EastGuard } from '../../../src/index.ts'
import { runBroker } from '../../support/broker/harness.ts'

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
