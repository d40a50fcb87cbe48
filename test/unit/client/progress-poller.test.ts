import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ProgressPoller } from '../../../src/client/producer/progress-poller.ts'
import type { InFlightRequest } from '../../../src/client/producer/sent-batch.ts'

const MIB = 1024 * 1024
const WAITING = { isDetached: false, isStored: false }
const REROUTED = { isDetached: true, isStored: false }
const STORED = { isDetached: true, isStored: true }

/** A connection that records the ids of polled requests. A hung one never responds. */
function connect(isHung: boolean) {
  const polled: number[] = []
  const request = (_: unknown, { requestId }: { requestId: number }) => {
    polled.push(requestId)
    return isHung ? new Promise(() => {}) : Promise.resolve({ stored: [] })
  }
  return { hello: {}, ready: true, polled, request }
}

function sent(connection: object, count: number, bytes = 100, parts = [WAITING, WAITING]) {
  return Array.from(
    { length: count },
    (_, requestId) =>
      ({ connection, requestId, bytes, parts, sentAtMs: 0 }) as unknown as InFlightRequest,
  )
}

async function tick(poller: ProgressPoller, requests: InFlightRequest[], ...times: number[]) {
  for (const nowMs of times) {
    poller.tick(requests, nowMs)
    await Promise.resolve()
  }
}

test('a hung broker gets one poll per request, at most 32, and other brokers are still polled', async () => {
  const [hung, healthy] = [connect(true), connect(false)]
  await tick(new ProgressPoller(() => {}), [...sent(hung, 40), ...sent(healthy, 1)], 200, 400, 800)
  assert.deepEqual(hung.polled, [...Array(32).keys()])
  assert.deepEqual(healthy.polled, [0, 0, 0])
})

test('a request is polled while a waiting batch has another unstored batch beside it', async () => {
  for (const [parts, polls] of [
    [[WAITING, REROUTED], 1],
    [[WAITING, STORED], 0],
    [[REROUTED, REROUTED], 0],
  ] as const) {
    const connection = connect(false)
    await tick(new ProgressPoller(() => {}), sent(connection, 1, 100, [...parts]), 200)
    assert.equal(connection.polled.length, polls, JSON.stringify(parts))
  }
})

test('at most 32 MiB of requests are polled, until some of them complete', async () => {
  const connection = connect(false)
  const poller = new ProgressPoller(() => {})
  const requests = sent(connection, 10, 4 * MIB)
  await tick(poller, requests, 200, 400)
  assert.equal(Math.max(...connection.polled), 7)
  await tick(poller, requests.slice(1), 800)
  assert.equal(Math.max(...connection.polled), 8)
})

test('a request is polled after three usual response times, but no sooner than 10 ms and no later than 100', async () => {
  for (const [responseMs, slowMs] of [
    [1, 10],
    [10, 30],
    [500, 100],
  ] as const) {
    const connection = connect(false)
    const poller = new ProgressPoller(() => {})
    for (const [i, request] of sent(connection, 500).entries())
      poller.onEnded(request, i % 10 === 0 ? 5000 : responseMs)
    const requests = sent(connection, 1)
    await tick(poller, requests, 0.9 * slowMs)
    assert.deepEqual(connection.polled, [])
    await tick(poller, requests, 1.1 * slowMs)
    assert.deepEqual(connection.polled, [0])
  }
})
