// A failed assertion is logged, counted and alerted on, whoever catches it.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { startBroker } from '../../../src/app/broker/embedded.ts'
import { EastGuard } from '../../../src/app/client.ts'
import { assert as invariant } from '../../../src/base/assert.ts'
import { CallServer } from '../../../src/broker/rpc/call-server.ts'
import { ThreadWorker } from '../../../src/io/worker/thread-worker.ts'
import type { NodeId } from '../../../src/model/ids.ts'
import { NO_PEERS } from '../../support/broker/no-peers.ts'

async function failInPeerCall(): Promise<void> {
  const server = new CallServer(NO_PEERS)
  server.register('faulty', () => {
    invariant(false, 'a peer call is correct')
  })
  const call = {
    kind: 'call',
    id: 1,
    method: 'faulty',
    body: new Uint8Array(),
    timeoutMs: 1,
  } as const
  await server.receive('peer' as NodeId, call)
}

async function failInWorkerThread(): Promise<void> {
  const worker = new ThreadWorker('./build/bin/compaction-worker.js')
  await assert.rejects(worker.call({ kind: 'endMap' }))
  await worker.stop()
}

test('assertions that fail in a peer call or a worker thread are logged and fire an alert', async (t) => {
  const written = t.mock.method(process.stderr, 'write', () => true)
  const logged = (): string => written.mock.calls.map((call) => String(call.arguments[0])).join('')
  {
    await using broker = await startBroker()
    await using client = new EastGuard({ seeds: [broker.address] })
    const alert = async () =>
      (await client.admin().listAlerts()).find(({ name }) => name === 'AssertionFailed')
    assert.equal(await alert(), undefined)

    await failInPeerCall()
    await failInWorkerThread()
    const fired = await alert()
    assert.equal(fired?.state, 'firing')
    assert.match(fired.message, /since it started: 2$/)
    assert.match(logged(), /an assertion failed.*a peer call is correct/s)
    assert.match(logged(), /an assertion failed.*the first request starts a partition/s)
    const metrics = await fetch(`http://127.0.0.1:${broker.httpPort}/metrics`)
    assert.match(await metrics.text(), /^eastguard_failed_assertions 2$/m)
  }
  written.mock.resetCalls()
  await failInPeerCall()
  assert.equal(logged(), '', 'a stopped broker logs nothing')
})
