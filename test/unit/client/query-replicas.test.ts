import assert from 'node:assert/strict'
import { test } from 'node:test'
import { clusterWorld } from '../../support/client/world.ts'

test('each broker describes its own replicas; brokers that are down, unresponsive or hold none are omitted', async () => {
  const w = await clusterWorld({ brokers: 5, partitions: 1, replicationFactor: 4 })
  const admin = w.client.admin()
  const topic = await w.until(admin.describeTopic('t'))
  await w.cluster.down(1)
  w.cluster.member(2).broker.setDeaf(true)
  const beganMs = w.clock.monotonic()
  const views = await w.until(admin.describeReplicas(topic))
  assert.deepEqual(
    [...views.keys()].toSorted(),
    [0, 3].map((i) => w.cluster.member(i).node),
  )
  assert.ok(w.clock.monotonic() - beganMs < 3100)
  await w.until(w.client.close())
})
