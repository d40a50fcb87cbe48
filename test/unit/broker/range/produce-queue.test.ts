import assert from 'node:assert/strict'
import { test } from 'node:test'
import { queryObjects } from 'node:v8'
import type { ProduceRequest } from '../../../../src/broker/common/sinks.ts'
import { ProduceQueue, ProduceQueueBudget } from '../../../../src/broker/range/produce-queue.ts'
import { produceRequest } from '../../../support/broker/produce-request.ts'

/** A class of its own, so that those in the heap can be counted. */
class Batch extends Uint8Array {}

function produce(slot: number, deadline: number): ProduceRequest {
  const sink = { produced: () => {}, refused: () => {} }
  return { ...produceRequest('0'.repeat(32), 0, new Batch(10), sink), deadline, slot }
}

test('a produce queue that never empties holds no reference to dequeued batches [long]', () => {
  const queue = new ProduceQueue(new ProduceQueueBudget(20))
  queue.push(produce(0, 0))
  for (let slot = 1; slot < 100; slot++) {
    queue.push(produce(slot, 0))
    queue.shift()
  }
  assert.equal(queryObjects(Batch, { format: 'count' }), queue.size)
})

test('expired produces leave the queue and release their bytes; the others keep their order', () => {
  const budget = new ProduceQueueBudget(100)
  const queue = new ProduceQueue(budget)
  for (const [slot, deadline] of [9, 5, 7, 1].entries()) queue.push(produce(slot, deadline))
  const late: number[] = []
  queue.expire(5, ({ slot }) => late.push(slot))
  assert.deepEqual(late, [1, 3])
  assert.equal(budget.bytes, 20)
  assert.deepEqual([queue.shift()?.slot, queue.shift()?.slot, queue.shift()], [0, 2, undefined])
})
