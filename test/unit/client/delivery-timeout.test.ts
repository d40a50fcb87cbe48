import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EastGuardError } from '../../../src/base/errors.ts'
import type { Cluster } from '../../../src/client/network/cluster.ts'
import { deliveryTimeout } from '../../../src/client/producer/errors.ts'
import type { Lane } from '../../../src/client/producer/lane.ts'
import { clusterWorld } from '../../support/client/world.ts'

test('a delivery timeout names the silent leader even if the route lookup also timed out', async () => {
  const w = await clusterWorld({ brokers: 3, partitions: 1, replicationFactor: 3 })
  const real = Reflect.get(w.client, 'cluster') as Cluster
  const route = await w.until(real.route('t', { atMs: Infinity, signal: undefined }))
  const lane = { topic: { route }, queue: { partition: 0 } } as Lane
  const lookupError = (): EastGuardError => new EastGuardError('TIMEOUT', 'a seed is silent')
  const cluster = { lookupError } as unknown as Cluster
  assert.match(deliveryTimeout(cluster, 5, 't', undefined, lane).message, /got no answer from/)
  assert.match(deliveryTimeout(cluster, 5, 't').message, /a seed is silent/)
  await w.until(w.client.close())
})
