// Calls while brokers are down. Their errors give the cause that the surviving brokers report,
// rather than "connection refused".

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EastGuardError } from '../../../src/base/errors.ts'
import type { Cluster } from '../../../src/client/network/cluster.ts'
import { deliveryTimeout } from '../../../src/client/producer/errors.ts'
import type { Lane } from '../../../src/client/producer/lane.ts'
import { code } from '../../support/client/error-code.ts'
import { type ClusterWorld, clusterWorld } from '../../support/client/world.ts'

const SEEDS = ['b1:2921', 'b2:2921', 'b0:2921']

async function started(replicationFactor: number = 1): Promise<ClusterWorld> {
  return clusterWorld({ brokers: 3, partitions: 3, replicationFactor }, 1, { seeds: SEEDS })
}

/** Only broker 0 lives, and can decide nothing alone. */
async function loseMost({ cluster }: ClusterWorld): Promise<void> {
  await cluster.down(1)
  await cluster.down(2)
  cluster.member(0).broker.cutOff = true
}

test('the error from a live broker is reported, whichever seed is tried last', async () => {
  await using w = await started()
  await loseMost(w)
  for (let timeoutMs = 1000; timeoutMs <= 5000; timeoutMs += 250) {
    const described = w.client.admin().describeTopic('t', { timeoutMs })
    await assert.rejects(w.until(described), code('METADATA_UNAVAILABLE'), `${timeoutMs} ms`)
  }
})

test('a seed may take more than two seconds to respond, even when other seeds exist', async () => {
  await using w = await started()
  await loseMost(w)
  w.cluster.member(0).broker.searchMs = 2600
  const admin = w.client.admin()
  await assert.rejects(
    w.until(admin.describeTopic('t', { timeoutMs: 5000 })),
    code('METADATA_UNAVAILABLE'),
  )
})

test('a consumer that times out fails with the underlying METADATA_UNAVAILABLE error', async () => {
  await using w = await started()
  const consumer = w.client.consumer({
    topic: 't',
    partitions: [1],
    unavailableTimeoutMs: 20_000,
  })
  const next = consumer[Symbol.asyncIterator]().next()
  next.catch(() => {})
  await w.pass(1000)
  await loseMost(w)
  await assert.rejects(w.until(next), code('METADATA_UNAVAILABLE'))
})

test("a producer's timeout error gives the cluster's reason why the partition is unavailable", async () => {
  await using w = await started(2)
  const why = 'too few brokers: 1 can hold a segment that needs 2'
  const issue = { topic: 't', range: 1, segment: 0, kind: 'unavailable', why } as const
  for (const { broker } of w.cluster.members) broker.issues = [issue]
  await w.cluster.down(1)
  const producer = w.client.producer({ lingerMs: 0, deliveryTimeoutMs: 10_000 })
  const sent = producer.send({ topic: 't', partition: 1, value: 'x' })
  await assert.rejects(w.until(sent), (error: EastGuardError) => {
    assert.match(
      error.message,
      /brokers 2 and 3, of which broker 2 is down \(too few brokers: 1 can hold/,
    )
    assert.equal(error.hint, 'start broker 2')
    return code('TIMEOUT')(error)
  })
})

test('end offset lookups and reads name the replica that is down', async () => {
  await using w = await started()
  const running = w.client.consumer({ topic: 't', partitions: [1], unavailableTimeoutMs: 10_000 })
  const next = running[Symbol.asyncIterator]().next()
  next.catch(() => {})
  await w.pass(1000)
  await w.cluster.down(1)
  const alone = (error: EastGuardError): boolean => {
    assert.match(error.message, /partition 1 of 't' is stored on broker 2 alone, which is down$/)
    assert.equal(error.hint, 'start broker 2')
    return code('CONNECTION_FAILED')(error)
  }
  await assert.rejects(w.until(next), alone)
  const late = w.client.consumer({ topic: 't', stopAtEnd: true, idleTimeoutMs: 5000 })
  await assert.rejects(w.until(late[Symbol.asyncIterator]().next()), alone)
  await assert.rejects(w.until(w.client.admin().listOffsets('t', 'latest')), alone)
})

test('a consumer that starts while a partition is unavailable retries for unavailableTimeoutMs', async () => {
  await using w = await started()
  const producer = w.client.producer({ lingerMs: 0 })
  await w.until(producer.send({ topic: 't', partition: 1, value: 'x' }))
  await w.cluster.down(1)
  const first = (unavailableTimeoutMs: number) => {
    const consumer = w.client.consumer({ topic: 't', stopAtEnd: true, unavailableTimeoutMs })
    const next = consumer[Symbol.asyncIterator]().next()
    return next.then(
      ({ value }) => value?.offset,
      (error: EastGuardError) => error.code,
    )
  }
  const results = Promise.all([first(50_000), first(90_000), first(Infinity)])
  await w.pass(70_000)
  await w.cluster.up(1)
  assert.deepEqual(await w.until(results), ['CONNECTION_FAILED', 0, 0])
})

test('a failed offset lookup names the broker that is down, not the last redirect', async () => {
  await using w = await started(2)
  // 2 has heard nothing of it, and 3, which leads, is down.
  w.cluster.member(1).lags = true
  w.cluster.moveAndSpread(1, [2, 1])
  await w.cluster.down(2)
  const listed = w.client.admin().listOffsets('t', 'latest', { partitions: [1], timeoutMs: 5000 })
  await assert.rejects(w.until(listed), (error: EastGuardError) => {
    assert.match(error.message, /stored on brokers 2 and 3, of which broker 3 is down$/)
    return code('CONNECTION_FAILED')(error)
  })
})

test("a producer's error quotes NOT_LEADER when no broker knows the new leader", async () => {
  await using w = await started(3)
  for (const { broker } of w.cluster.members) broker.refuse = () => 'NOT_LEADER'
  const producer = w.client.producer({ lingerMs: 0, deliveryTimeoutMs: 5000 })
  await assert.rejects(
    w.until(producer.send({ topic: 't', value: 'x' })),
    /stored on brokers 1, 2 and 3: refused: NOT_LEADER/,
  )
})

test('a delivery timeout names the silent leader even if the route lookup also timed out', async () => {
  await using w = await clusterWorld({ brokers: 3, partitions: 1, replicationFactor: 3 })
  const real = Reflect.get(w.client, 'cluster') as Cluster
  const route = await w.until(real.route('t', { atMs: Infinity, signal: undefined }))
  const lane = { topic: { route }, queue: { partition: 0 } } as Lane
  const lookupError = (): EastGuardError => new EastGuardError('TIMEOUT', 'a seed is silent')
  const cluster = { lookupError } as unknown as Cluster
  assert.match(deliveryTimeout(cluster, 5, 't', undefined, lane).message, /got no answer from/)
  assert.match(deliveryTimeout(cluster, 5, 't').message, /a seed is silent/)
})

test('each broker describes its own replicas; brokers that are down, unresponsive or hold none are omitted', async () => {
  await using w = await clusterWorld({ brokers: 5, partitions: 1, replicationFactor: 4 })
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
})
