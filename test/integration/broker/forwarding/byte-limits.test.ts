// The limits on the memory that calls between brokers and forwarded batches may hold.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EastGuardError } from '../../../../src/base/errors.ts'
import * as s from '../../../../src/base/schema.ts'
import { Scope } from '../../../../src/base/scope.ts'
import { ACKS_ALL, append } from '../../../../src/broker/api.ts'
import { CallServer } from '../../../../src/broker/rpc/call-server.ts'
import { decodeBody, ERROR_CODEC, type PeerMethod } from '../../../../src/broker/rpc/method.ts'
import { PeerCalls } from '../../../../src/broker/rpc/peer-calls.ts'
import type { FlowOptions } from '../../../../src/broker/transport/data/types.ts'
import { BatchBuilder } from '../../../../src/model/batch/encode.ts'
import { nodeId } from '../../../../src/model/ids.ts'
import { MIB } from '../../../../src/model/topic/policy.ts'
import { simWorld } from '../../../../src/sim/world.ts'
import { readDataMessage } from '../../../../src/wire/data/codec.ts'
import { NO_PEERS } from '../../../support/broker/no-peers.ts'
import { forwarding, withOutsider } from './support.ts'

const NODE = nodeId('a'.repeat(32))
const EMPTY = new Uint8Array(0)
const HALF_LIMIT = new Uint8Array(32 * MIB)
const OVERSIZED = new Uint8Array(65 * MIB + 1)

/** A server whose replies stay queued until `replies` takes them. */
function serving(response: Uint8Array): {
  call: (body?: Uint8Array) => Promise<void>
  replies: () => string[]
} {
  let flow: FlowOptions | undefined
  const server = new CallServer({
    ...NO_PEERS,
    flow(_, options) {
      flow = options
      return { ready() {}, close() {} }
    },
  })
  server.register('m', () => response)
  const replies = (): string[] => {
    const frame = flow?.fill(0) ?? []
    if (frame.length === 0) return []
    const reply = readDataMessage(Buffer.concat(frame).subarray(4))
    assert.ok(reply.kind === 'reply')
    return [reply.failed ? decodeBody(ERROR_CODEC, reply.body).code : 'ok', ...replies()]
  }
  return {
    call: (body = EMPTY) =>
      server.receive(NODE, { kind: 'call', id: 0, method: 'm', body, timeoutMs: 100 }),
    replies,
  }
}

test('a caller refuses an oversized request, and any request while 64 MiB are in flight', async () => {
  const calls = new PeerCalls(NODE, new Scope(simWorld(1).clock), NO_PEERS)
  const method: PeerMethod<Uint8Array, number> = {
    name: 'test.size',
    request: s.blob,
    response: s.u32,
  }
  // One call never ends, so that the accounting is not reset.
  calls.register(method, ({ length }) => (length === 1 ? new Promise<number>(() => {}) : length))
  const call = (body: Uint8Array): Promise<number> => calls.call(NODE, method, body, 100)
  void call(new Uint8Array(1))
  await assert.rejects(call(OVERSIZED), { code: 'FRAME_TOO_LARGE' })
  await Promise.all([
    call(HALF_LIMIT),
    call(HALF_LIMIT),
    assert.rejects(call(EMPTY), { code: 'TOO_MANY_REQUESTS' }),
  ])
  assert.equal(await call(EMPTY), 0)
})

test('a broker refuses peer calls while 64 MiB of requests are running', async () => {
  const { call, replies } = serving(new Uint8Array(1))
  await Promise.all([call(HALF_LIMIT), call(HALF_LIMIT), call()])
  await call()
  assert.deepEqual(replies(), ['TOO_MANY_REQUESTS', 'ok', 'ok', 'ok'])
})

test('unread replies stop new peer calls at 64 MiB and are dropped at 128 MiB [long]', async () => {
  const { call, replies } = serving(HALF_LIMIT)
  for (let i = 0; i < 3; i++) await call()
  assert.deepEqual(replies(), ['ok', 'ok', 'TOO_MANY_REQUESTS'])
  await Promise.all(Array.from({ length: 6 }, () => call()))
  assert.deepEqual(replies(), ['ok', 'ok', 'ok', 'ok'])
})

test('an oversized response to a peer call becomes an error', async () => {
  const { call, replies } = serving(OVERSIZED)
  await call()
  assert.deepEqual(replies(), ['FRAME_TOO_LARGE'])
})

test('a remote read returns at most 4 MiB, and at most 64 MiB wait to be forwarded [long]', (t) =>
  withOutsider({ replicationFactor: 1 }, async ({ leader, outsider, topicId, read }) => {
    const builder = new BatchBuilder()
    builder.append(null, new Uint8Array(MIB - 200), [], 0)
    const batch = builder.finish()
    const forward = async (count: number): Promise<Record<string, number>> => {
      const batches = Array.from({ length: count }, () => ({
        topicId,
        partition: 0,
        batch: Uint8Array.from(batch),
      }))
      const request = { acks: ACKS_ALL, timeoutMs: 1000, batches }
      const counts: Record<string, number> = {}
      for (const result of await append(outsider.api.records, forwarding(), request)) {
        const outcome = result instanceof EastGuardError ? result.code : 'stored'
        counts[outcome] = (counts[outcome] ?? 0) + 1
      }
      return counts
    }
    assert.deepEqual(await forward(6), { stored: 6 })

    const served = t.mock.method(CallServer.prototype, 'run')
    const maxBytes = 16 * MIB
    const partitions = [{ topicId, partition: 0, offset: 0, maxBytes }]
    await read(outsider, 0, { partitions, maxBytes })
    const sizes = await Promise.all(
      served.mock.calls.map(async ({ result }) => (await result)?.length ?? 0),
    )
    assert.equal(Math.round(Math.max(...sizes) / MIB), 4)

    leader.machine.kill()
    assert.deepEqual(await forward(66), { TIMEOUT: 64, TOO_MANY_REQUESTS: 2 })
    assert.deepEqual(await forward(1), { TIMEOUT: 1 })
  }))
