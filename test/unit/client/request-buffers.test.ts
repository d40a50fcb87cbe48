import assert from 'node:assert/strict'
import { test } from 'node:test'
import { RequestBuffers } from '../../../src/client/producer/request-buffers.ts'

test('a request buffer is reused only after its release', () => {
  const buffers = new RequestBuffers()
  const [first, second] = [buffers.take(5000), buffers.take(5000)]
  assert.notEqual(first.buffer, second.buffer)
  buffers.release(first)
  const third = buffers.take(60_000)
  assert.equal(third.buffer, first.buffer)
  assert.equal(third.length, 60_000)
  assert.notEqual(buffers.take(5000).buffer, first.buffer)
})

test("a request buffer from Node's shared pool is never reused", () => {
  const buffers = new RequestBuffers()
  const small = buffers.take(100)
  buffers.release(small)
  assert.notEqual(buffers.take(5000).buffer, small.buffer)
})
