import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as z from 'zod'
import { EastGuardError } from '../../../../src/base/errors.ts'
import { Scope } from '../../../../src/base/scope.ts'
import { CALLS_MAX } from '../../../../src/broker/rpc/call-server.ts'
import { json } from '../../../../src/broker/rpc/json.ts'
import { PeerCalls } from '../../../../src/broker/rpc/peer-calls.ts'
import {
  type DataLinkListener,
  type FlowOptions,
} from '../../../../src/broker/transport/data/types.ts'
import { nodeId } from '../../../../src/model/ids.ts'
import { simWorld } from '../../../../src/sim/world.ts'
import { readDataMessage } from '../../../../src/wire/data/codec.ts'
import { NO_PEERS } from '../../../support/broker/no-peers.ts'
import { driven } from '../../../support/virtual-time.ts'

const PEER = nodeId('b'.repeat(32))
const ECHO = { name: 'test.echo', request: json(z.number()), response: json(z.number()) }
const { clock } = simWorld(1)

/** An endpoint whose frames come back to it as the peer's, when `deliver` is called. */
function loopback(scope = new Scope(clock)): {
  calls: PeerCalls
  deliver: () => Promise<void>
  link: DataLinkListener
} {
  const flows = new Set<FlowOptions>()
  let link: DataLinkListener = () => {}
  const calls = new PeerCalls(nodeId('a'.repeat(32)), scope, {
    ...NO_PEERS,
    onLink(listener) {
      link = listener
    },
    flow(_, options) {
      flows.add(options)
      return { ready() {}, close: () => void flows.delete(options) }
    },
  })
  const deliver = async (): Promise<void> => {
    for (const frame of [...flows].flatMap((flow) => flow.fill(1e6))) {
      const message = readDataMessage(frame.subarray(4))
      assert.ok(message.kind === 'call' || message.kind === 'reply')
      calls.receive(PEER, message)
    }
    await new Promise(setImmediate)
  }
  return { calls, deliver, link }
}

test('responses and typed errors of a peer call reach the caller', async () => {
  const { calls, deliver } = loopback()
  const fields = { hint: 'retry', detail: { segment: 3 } }
  calls.register(ECHO, (n) =>
    n > 0 ? n : Promise.reject(new EastGuardError('NOT_LEADER', 'moved', fields)),
  )
  const [echoed] = await Promise.all([
    calls.call(PEER, ECHO, 7, 100),
    assert.rejects(calls.call(PEER, ECHO, 0, 100), {
      code: 'NOT_LEADER',
      message: 'moved',
      ...fields,
    }),
    assert.rejects(calls.call(PEER, { ...ECHO, name: 'test.none' }, 0, 100), {
      code: 'UNKNOWN_OPERATION',
    }),
    deliver().then(deliver),
  ])
  assert.equal(echoed, 7)
})

test('a failed peer call reports whether it may have run, and is not sent later', async () => {
  const { calls, deliver, link } = loopback()
  const ran: number[] = []
  calls.register(ECHO, (n) => ran.push(n))
  const fails = (n: number, ms: number, code: string): Promise<void> =>
    assert.rejects(calls.call(PEER, ECHO, n, ms), { code })
  await driven(clock, () =>
    Promise.all([fails(1, 10, 'TIMEOUT'), fails(2, 9000, 'CONNECTION_FAILED')]),
  )
  link(PEER, 'out', true, 1)
  const sent = fails(3, 9000, 'CONNECTION_LOST')
  await deliver()
  const unsent = fails(4, 9000, 'CONNECTION_FAILED')
  link(PEER, 'out', false, 1)
  await Promise.all([sent, unsent, deliver()])
  assert.deepEqual(ran, [3])
})

test('peer calls beyond the limit are refused, and stopping fails the pending calls [long]', async () => {
  const scope = new Scope(clock)
  const { calls } = loopback(scope)
  const pending = Promise.all(
    Array.from({ length: CALLS_MAX }, () => calls.call(PEER, ECHO, 1, 100)),
  )
  await assert.rejects(calls.call(PEER, ECHO, 1, 100), { code: 'TOO_MANY_REQUESTS' })
  void scope.stop()
  await assert.rejects(pending, { code: 'BROKER_STOPPED' })
})

test('a JSON request of the wrong shape fails the call without running its handler', async () => {
  const { calls, deliver } = loopback()
  const seen: number[] = []
  calls.register(ECHO, (n) => seen.push(n))
  const refused = assert.rejects(
    calls.call(PEER, { ...ECHO, request: json(z.string()) }, '7', 100),
    {
      message: /expected number, received string/,
    },
  )
  await Promise.all([refused, deliver().then(deliver)])
  assert.deepEqual(seen, [])
})
