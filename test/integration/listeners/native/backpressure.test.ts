// Clients that send many requests at once, including one that never reads the responses.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { NativeConnection } from '../../../../src/listeners/native/connection.ts'
import type { TopicId } from '../../../../src/model/ids.ts'
import type { Connection, ConnectionHandlers } from '../../../../src/ports/streams.ts'
import { consume } from '../../../../src/wire/native/consume.ts'
import { fetch } from '../../../../src/wire/native/fetch.ts'
import { operationOf, requestFrame } from '../../../../src/wire/native/header.ts'
import { hello } from '../../../../src/wire/native/hello.ts'
import { OPERATION } from '../../../../src/wire/native/operations.ts'
import { type Running, runBroker, SETTINGS } from '../../../support/broker/harness.ts'
import { RawClient } from '../../../support/broker/raw-client.ts'
import { eventually } from '../../../support/virtual-time.ts'

const MIB = 1024 * 1024

/** The client's side of a connection; what is written to it stays queued as long as it does not read. */
class Client implements Connection {
  readonly remote = { host: 'here', port: 1 }
  queuedBytes = 0
  readonly sentBytes = 0
  highWaterBytes = 1024
  reads = true
  paused = false
  answers = 0
  handlers: ConnectionHandlers | undefined

  handle(handlers: ConnectionHandlers): void {
    this.handlers = handlers
  }
  write(buffers: readonly Uint8Array[]): boolean {
    for (const { length } of buffers) if (!this.reads) this.queuedBytes += length
    for (const buffer of buffers) {
      if (buffer.length > 12 && operationOf(buffer.subarray(4)) === OPERATION.FETCH) this.answers++
    }
    return this.queuedBytes <= this.highWaterBytes
  }
  pause(): void {
    this.paused = true
  }
  resume(): void {
    this.paused = false
  }
  end(): void {}
  destroy(): void {}
}

async function connected(running: Running): Promise<Client> {
  const client = new Client()
  new NativeConnection(running.broker.api, running.broker.parts.ports, SETTINGS, client, () => {})
  const greeting = { versionMin: 1, versionMax: 1, clientName: 'test', clusterId: '' }
  client.handlers?.onData(requestFrame(hello, 1, 1, greeting))
  await turns()
  return client
}

async function turns(): Promise<void> {
  for (let i = 0; i < 50; i++) await new Promise((resolve) => setImmediate(resolve))
}

async function withTopic(running: Running): Promise<TopicId> {
  const client = await RawClient.ready(running.port)
  const topicId = await client.createTopic('t', { partitions: 1 })
  await client.send(topicId, 0, 'x'.repeat(500_000))
  client.close()
  return topicId
}

/** How often something is begun. */
function counted<K extends string>(
  of: Record<K, (...args: never[]) => unknown>,
  name: K,
): () => number {
  let times = 0
  const real = of[name].bind(of)
  of[name] = (...args: never[]) => {
    times++
    return real(...args)
  }
  return () => times
}

test("fetches beyond a connection's response memory limit wait for earlier responses", async () => {
  await using running = await runBroker()
  const topicId = await withTopic(running)
  const client = await connected(running)
  const taken = counted(running.broker.partitions, 'cursor')
  const partitions = [{ topicId, partition: 0, offset: 1, maxBytes: 1 }]
  const request = { maxWaitMs: 100, minBytes: 1, maxBytes: 1, partitions }
  const frames = Array.from({ length: 20 }, (_, i) => requestFrame(fetch, 1, i + 2, request))
  client.handlers?.onData(Buffer.concat(frames))
  await turns()
  // Each may be answered with a whole batch of the topic: a MiB.
  const most = SETTINGS.connectionBytesMax / MIB
  assert.deepEqual([taken(), client.paused, client.answers], [most, true, 0])
  await eventually(() => {
    running.clock.advance(100)
    return client.answers === 20
  })
  assert.deepEqual([taken(), client.paused], [20, false])
})

test('disk reads and queued bytes stay bounded for a client that does not read its 100 streams', async () => {
  await using running = await runBroker()
  const topicId = await withTopic(running)
  const [log] = running.store.logs.values()
  assert.ok(log !== undefined)
  log.cold = true
  const reads = counted(log, 'read')
  const client = await connected(running)
  client.reads = false
  const partitions = [{ topicId, partition: 0, offset: 0 }]
  const request = { creditBytes: 10 * MIB, keySpan: undefined, partitions }
  const frames = Array.from({ length: 100 }, (_, i) => requestFrame(consume, 1, i + 2, request))
  client.handlers?.onData(Buffer.concat(frames))
  await turns()
  assert.ok(client.queuedBytes <= 8 * MIB, `${client.queuedBytes} bytes wait for the client`)
  assert.ok(reads() <= 16, `${reads()} reads`)
  client.reads = true
  client.queuedBytes = 0
  client.handlers?.onSent?.()
  client.handlers?.onDrain?.()
  await eventually(() => reads() >= 100)
})
