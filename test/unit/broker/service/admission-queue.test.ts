import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate as turn } from 'node:timers/promises'
import { AdmissionQueue } from '../../../../src/broker/service/admission-queue.ts'

const BATCH = new Uint8Array(2 ** 20)
const PASSED = Promise.resolve(undefined)

test('a slow check holds up the later batches of its key, and no others', async () => {
  const left: string[] = []
  const queue = new AdmissionQueue(() => left.push('commit'))
  queue.add('records', 'a', BATCH, turn(undefined), () => left.push('first of a'))
  queue.add('records', 'a', BATCH, PASSED, () => left.push('second of a'))
  queue.add('records', 'b', BATCH, PASSED, () => left.push('b'))
  await queue.lastOf('a')
  assert.deepEqual(left, ['b', 'commit', 'first of a', 'commit', 'second of a', 'commit'])
  assert.equal(queue.isEmpty, true)
})

test('64 MiB that wait for a coordinator leave no room for transactions, but for record checks', async () => {
  const queue = new AdmissionQueue(() => {})
  for (let i = 0; i < 64; i++) {
    assert.equal(queue.overflowOf('transaction'), undefined)
    queue.add('transaction', 'a', BATCH, PASSED, () => {})
  }
  assert.match(queue.overflowOf('transaction')?.message ?? '', /transaction coordinators/)
  assert.equal(queue.overflowOf('records'), undefined)
  await queue.lastOf('a')
  assert.equal(queue.overflowOf('transaction'), undefined)
})
