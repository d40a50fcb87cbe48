// The consumer's idle timeout. A consumer that has caught up ends normally; one that could not read
// fails on time and reports the cause.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EastGuardError } from '../../../src/base/errors.ts'
import type { ConsumerOptions } from '../../../src/client/api.ts'
import { type ClusterWorld, clusterWorld } from '../../support/client/world.ts'

const IDLE_MS = 10_000
/** Partition 1 is kept by broker 1 alone. */
const SHAPE = { brokers: 2, partitions: 2, replicationFactor: 1 }

interface Ended {
  readonly values: readonly string[]
  readonly error: EastGuardError | undefined
  readonly tookMs: number
}

async function read(w: ClusterWorld, options: Partial<ConsumerOptions>): Promise<Ended> {
  const beganMs = w.clock.monotonic()
  const values: string[] = []
  let error: EastGuardError | undefined
  const run = async (): Promise<void> => {
    const consumer = w.client.consumer({ topic: 't', idleTimeoutMs: IDLE_MS, ...options })
    for await (const { value } of consumer) values.push(Buffer.from(value ?? []).toString())
  }
  await w.until(
    run().catch((thrown: unknown) => {
      assert.ok(thrown instanceof EastGuardError, String(thrown))
      error = thrown
    }),
  )
  return { values, error, tookMs: w.clock.monotonic() - beganMs }
}

async function filled(): Promise<ClusterWorld> {
  const w = await clusterWorld(SHAPE)
  const producer = w.client.producer()
  for (const partition of [0, 1]) {
    await w.until(producer.send({ topic: 't', partition, value: `${partition}` }))
  }
  await w.until(producer.close())
  w.cluster.spread()
  return w
}

test('a consumer that has caught up ends without an error at its idle timeout, or earlier with stopAtEnd', async () => {
  await using w = await filled()
  const all = await read(w, {})
  assert.deepEqual([all.values.toSorted(), all.error], [['0', '1'], undefined])
  assert.ok(all.tookMs >= IDLE_MS && all.tookMs < IDLE_MS + 1000, `${all.tookMs} ms`)
  const none = await read(w, { from: 'latest' })
  assert.deepEqual([none.values, none.error], [[], undefined])
  assert.ok((await read(w, { stopAtEnd: true })).tookMs < 1000)
})

for (const stopAtEnd of [true, false]) {
  test(`a consumer fails within its idle timeout when a partition cannot be read${stopAtEnd ? ' and its end is not known' : ''}`, async () => {
    await using w = await filled()
    await w.cluster.down(1)
    const { values, error, tookMs } = await read(w, { stopAtEnd })
    assert.deepEqual(values, [])
    assert.ok(error !== undefined && /'t'/.test(error.message), error?.message)
    assert.ok(tookMs <= IDLE_MS, `${tookMs} ms`)
  })
}

test('an idle consumer fails with an error naming the partition that became unavailable', async () => {
  await using w = await filled()
  const reading = read(w, {})
  await w.pass(1000)
  await w.cluster.down(1)
  const { values, error, tookMs } = await reading
  assert.deepEqual(values.toSorted(), ['0', '1'])
  assert.match(error?.message ?? '', /partition 1 of 't' to its end/)
  assert.ok(tookMs <= IDLE_MS + 1000, `${tookMs} ms`)
})
