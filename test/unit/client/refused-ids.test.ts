import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EastGuardError } from '../../../src/base/errors.ts'
import { ProducerBatch } from '../../../src/client/producer/batch.ts'
import { PartitionQueue } from '../../../src/client/producer/partition-queue.ts'
import { encodeRecord } from '../../../src/client/producer/record.ts'
import { BatchBuilder } from '../../../src/model/batch/encode.ts'
import { baseSequence, producerEpoch } from '../../../src/model/batch/header.ts'

/** A batch of a record with an id and one without is in flight, after an attempt that timed out. */
function secondAttempt() {
  const queue = new PartitionQueue({
    topic: 't',
    partition: 0,
    idempotent: true,
    window: 5,
    settled: () => {},
  })
  const batch = new ProducerBatch(new BatchBuilder(1024), 'none', 0, Infinity)
  const maybeStored: unknown[] = []
  for (const deduplicationId of ['a', undefined]) {
    batch.append(encodeRecord({ topic: 't', value: 'v', deduplicationId }, 0), 1024)
    const failed = ({ detail }: EastGuardError) => maybeStored.push(detail?.['maybeStored'])
    batch.add({ timestamp: 0, round: { live: 1 }, stored: () => {}, failed }, undefined)
  }
  queue.identify({ producerId: 1, epoch: 0 })
  queue.open = batch
  queue.closeBatch()
  assert.equal(queue.take(), batch)
  queue.onNoResponse(batch, new EastGuardError('TIMEOUT', 'no response'), true)
  assert.equal(queue.take(), batch)
  return { queue, batch, maybeStored }
}

test('a batch that a full range refuses is not renumbered while an earlier attempt may still arrive', () => {
  const { queue, batch, maybeStored } = secondAttempt()
  queue.onRejected(batch, new EastGuardError('DEDUPLICATION_FULL', 'no room'))
  assert.deepEqual(maybeStored, [true, true])
  assert.equal(queue.take(), undefined)
})

test('the rest of such a batch keeps its epoch and first sequence, and only the next batch has a new epoch', () => {
  const { queue, batch } = secondAttempt()
  const numbersOf = (each: ProducerBatch | undefined): number[] =>
    [producerEpoch, baseSequence].map((read) => read(queue.bytesOf(each ?? assert.fail())))
  queue.open = new ProducerBatch(new BatchBuilder(), 'none', 0, Infinity)
  queue.open.append(encodeRecord({ topic: 't', value: 'v' }, 0), 1024)
  queue.closeBatch()
  queue.onDuplicates(batch, [{ index: 0, offset: 0 }])
  const rest = queue.take() ?? assert.fail()
  assert.deepEqual([numbersOf(rest), queue.take()], [[0, 0], undefined])
  queue.onStored(rest, 1)
  assert.deepEqual(numbersOf(queue.take()), [1, 0])
})
