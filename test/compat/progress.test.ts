import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EastGuard } from '../../src/index.ts'
import { startBroker } from '../../src/testing.ts'
import { within } from '../support/time.ts'
import { previousSdk } from './checkout.ts'

test("the current and the previous SDK continue from each other's progress", async () => {
  const old = await previousSdk()
  await using broker = await startBroker()
  await using current = new EastGuard({ seeds: [broker.address] })
  await using previous = new old.EastGuard({ seeds: [broker.address] })
  await current.admin().createTopic('t', { policy: { partitions: 1 } })
  const done: number[] = []
  const attempts: number[] = []
  for (const [turn, client] of [previous, current, previous, current].entries()) {
    await client.producer().sendBatch(['late', 'k'].map((key) => ({ topic: 't', key, value: 'v' })))
    const consumer = client.consumer({ group: 'g', topic: 't', sessionTimeoutMs: 30_000 })
    const ended = consumer.run({
      nonBlockingRetries: true,
      retry: { attempts: Infinity, backoffMs: 3_600_000 },
      concurrency: 2,
      eachRecord: ({ offset }, { attempt }) => {
        if (offset > 0) return done.push(offset)
        attempts.push(attempt)
        throw new Error('down')
      },
    })
    await within(
      30_000,
      'both keys are called',
      () => Math.min(done.length, attempts.length) > turn,
    )
    await Promise.all([consumer.close(), ended])
    for (const each of [previous, current])
      assert.equal((await each.admin().describeProgress('g')).waitingRecords[0]?.attempts, turn + 1)
    assert.equal(await client.admin().retryAllRecords('g'), 1)
  }
  assert.deepEqual(done, [1, 3, 5, 7])
})
