// The life cycle of the compaction worker.

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { test } from 'node:test'
import type { Worker as Thread } from 'node:worker_threads'
import { CODECS } from '../../../../src/base/compression/codecs.ts'
import { Scope } from '../../../../src/base/scope.ts'
import { OnDemandWorker } from '../../../../src/broker/compaction/on-demand-worker.ts'
import { EastGuard } from '../../../../src/index.ts'
import { ThreadWorker } from '../../../../src/io/worker/thread-worker.ts'
import type { Worker } from '../../../../src/ports/worker.ts'
import { simWorker } from '../../../../src/sim/ports/worker.ts'
import { simWorld } from '../../../../src/sim/world.ts'
import { startBroker } from '../../../../src/testing.ts'
import { driven } from '../../../support/virtual-time.ts'

test('the compaction worker starts on demand, is reused, and ends when idle or stopped', () => {
  const { clock } = simWorld(1)
  const sleep = (ms: number): Promise<void> => new Promise((resolve) => clock.after(ms, resolve))
  const started: Worker<void, void>[] = []
  const states = (): boolean[] => started.map(({ running }) => running)
  const scope = new Scope(clock)
  const workers = new OnDemandWorker<void, void>(scope, () => {
    const worker = simWorker<void, void>(clock, () => sleep(20_000))
    started.push(worker)
    return worker
  })
  const job = (): Promise<void> => workers.use((worker) => worker.call())
  return driven(clock, async () => {
    assert.deepEqual(states(), [])
    await job()
    await job()
    assert.deepEqual(states(), [true])
    await sleep(11_000)
    await job()
    assert.deepEqual(states(), [false, true])
    await scope.stop()
    await assert.rejects(job(), { code: 'BROKER_STOPPED' })
    assert.deepEqual(states(), [false, false])
  })
})

test('an exception in the compaction worker rejects the current and later calls with its message', async () => {
  const worker = new ThreadWorker('./build/bin/compaction-worker.js')
  const expected = /crashed: .*the first request starts a partition/
  await assert.rejects(worker.call({ kind: 'endMap' }), expected)
  await assert.rejects(worker.call({ kind: 'endMap' }), expected)
  assert.equal(worker.running, false)
  await worker.stop()
})

test('a compaction worker that dies fails one job with an alert, and shutdown stops its replacement [long]', async () => {
  await using broker = await startBroker({ config: { retention_check_ms: '1h' } })
  await using client = new EastGuard({ seeds: [broker.address] })
  const admin = client.admin()
  // Each topic also has batches that exceed the shared buffer.
  const valueOf = (key: unknown): string => 'v'.repeat(key === 'none' ? 2_200_000 : 20_000)
  const offsets = async (topic: string): Promise<number[]> => {
    const found: number[] = []
    for await (const { offset, key, value } of client.consumer({ topic, stopAtEnd: true })) {
      if (textOf(value) === valueOf(textOf(key))) found.push(offset)
    }
    return found
  }
  const isFiring = async (): Promise<boolean> =>
    (await admin.listAlerts()).some(
      ({ name, state }) => name === 'CompactionFailing' && state === 'firing',
    )
  for (const topic of ['first', 'second']) {
    await admin.createTopic(topic, {
      policy: { partitions: 1, cleanupPolicy: 'compact', maxMessageBytes: 3e6 },
    })
    for (const codec of [...CODECS, ...CODECS]) {
      await using producer = client.producer({ codec, maxBatchBytes: 3e6 })
      await producer.send({ topic, key: codec, value: valueOf(codec), headers: { é: 'h' } })
    }
  }
  process.once('worker', (thread: Thread) => void thread.terminate())
  await assert.rejects(admin.compactTopic('first'), { code: 'INTERNAL', message: /thread exited/ })
  const successor = once(process, 'worker')
  await admin.compactTopic('second')
  assert.deepEqual(await offsets('second'), [5, 6, 7, 8, 9])
  assert.equal((await offsets('first')).length, 10)
  assert.equal(await isFiring(), true)
  await admin.compactTopic('first')
  assert.deepEqual(await offsets('first'), [5, 6, 7, 8, 9])
  assert.equal(await isFiring(), false)
  const [thread] = (await successor) as [Thread]
  await broker.stop()
  assert.equal(thread.threadId, -1)
})

function textOf(bytes: Uint8Array | null): string | null {
  return bytes && Buffer.from(bytes).toString()
}
