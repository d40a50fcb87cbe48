// Producer backpressure, timeouts and cancellation.

import assert from 'node:assert/strict'
import { getEventListeners } from 'node:events'
import { test } from 'node:test'
import { code } from '../../support/client/error-code.ts'
import { topicWorld } from '../../support/client/world.ts'

test('a full buffer makes send wait and bounds the data in flight', async () => {
  await using w = await topicWorld(1)
  w.broker.fate = () => ({ kind: 'answer', delayMs: 100 })
  const bufferBytes = 20_000
  const producer = w.client.producer({ bufferBytes, maxBatchBytes: 4000, lingerMs: 0 })
  const values = Array.from({ length: 200 }, (_, i) => Buffer.alloc(1000, i))
  let settled = 0
  const sends = values.map(async (value) => {
    await producer.send({ topic: 't', value })
    settled++
  })
  await w.pass(50)
  assert.equal(settled, 0)
  assert.ok(w.broker.receivedBytes <= bufferBytes + 4000, `${w.broker.receivedBytes} bytes`)
  await w.until(Promise.all(sends))
  assert.equal(settled, 200)
})

test('a send that waits for buffer space can be aborted, and its record is never sent', async () => {
  await using w = await topicWorld(1)
  w.broker.fate = () => ({ kind: 'answer', delayMs: 100 })
  const producer = w.client.producer({ bufferBytes: 1100, lingerMs: 0 })
  const first = producer.send({ topic: 't', value: 'x'.repeat(1000) })
  const abort = new AbortController()
  const second = producer.send({ topic: 't', value: 'y'.repeat(1000) }, { signal: abort.signal })
  await w.pass(20)
  abort.abort()
  await assert.rejects(second, code('ABORTED', false))
  await w.until(first)
  await w.until(producer.close())
  assert.equal(w.broker.values(w.topic, 0).length, 1)
})

test('many sends with the same abort signal add one listener and remove it afterwards', async () => {
  await using w = await topicWorld(1)
  const producer = w.client.producer()
  const { signal } = new AbortController()
  let added = 0
  const add = signal.addEventListener.bind(signal)
  signal.addEventListener = (...given: Parameters<typeof add>): void => {
    added++
    add(...given)
  }
  const sends = Array.from({ length: 20_000 }, (_, i) =>
    producer.send({ topic: 't', value: `${i}` }, { signal }),
  )
  assert.equal(getEventListeners(signal, 'abort').length, 1)
  const places = await w.until(Promise.all(sends))
  assert.deepEqual(
    places.map(({ offset }) => offset),
    places.map((_, i) => i),
  )
  assert.equal(added, 1)
  assert.equal(getEventListeners(signal, 'abort').length, 0)
})

test('an abort signal rejects all calls that use it, and no other calls', async () => {
  await using w = await topicWorld(1)
  await w.broker.stop()
  const producer = w.client.producer({ deliveryTimeoutMs: 1000 })
  const abort = new AbortController()
  const { signal } = abort
  const value = 'x'
  const shared = Array.from({ length: 100 }, () => producer.send({ topic: 't', value }, { signal }))
  const other = producer.send({ topic: 't', value })
  const describing = w.client.admin().describeTopic('t', { signal })
  const rejected = Promise.all(
    [...shared, describing].map((waiting) => assert.rejects(waiting, { code: 'ABORTED' })),
  )
  await w.pass(100)
  abort.abort()
  await rejected
  assert.equal(getEventListeners(signal, 'abort').length, 0)
  await assert.rejects(w.until(other), code('TIMEOUT', false))
})

test('the timeout error of a record names the unresponsive broker or the last error', async () => {
  await using w = await topicWorld(1)
  const told = async (idempotent: boolean, what: RegExp): Promise<void> => {
    const producer = w.client.producer({ deliveryTimeoutMs: 1000, idempotent })
    await assert.rejects(w.until(producer.send({ topic: 't', value: 'x' })), what)
  }
  w.broker.fate = () => ({ kind: 'silence', stored: false })
  await told(false, /got no answer from broker:2921 within deliveryTimeoutMs/)
  w.broker.cutOff = true
  await told(true, /the last attempt ended with METADATA_UNAVAILABLE: no leader answers/)
})

test('expired records time out wherever they are queued', async () => {
  await using w = await topicWorld(1)
  await w.broker.stop()
  const producer = w.client.producer({ deliveryTimeoutMs: 500, bufferBytes: 2000 })
  const sends = Array.from({ length: 5 }, () =>
    producer.send({ topic: 't', value: 'x'.repeat(900) }),
  )
  const outcomes = await w.until(Promise.allSettled(sends))
  for (const outcome of outcomes) {
    assert.ok(outcome.status === 'rejected' && code('TIMEOUT', false)(outcome.reason))
  }
  assert.ok(w.clock.monotonic() < 700, `${w.clock.monotonic()} ms`)
})
