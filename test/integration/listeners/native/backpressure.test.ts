// Clients that send many requests at once, including one that never reads the responses.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { NativeConnection } from '../../../../src/listeners/native/connection.ts'
import type { TopicId } from '../../../../src/model/ids.ts'
import type { Connection, ConnectionHandlers } from '../../../../src/ports/streams.ts'
import type { Cluster } from '../../../../src/sim/cluster.ts'
import { consume } from '../../../../src/wire/native/consume.ts'
import { fetch } from '../../../../src/wire/native/fetch.ts'
import { operationOf, requestFrame } from '../../../../src/wire/native/header.ts'
import { hello } from '../../../../src/wire/native/hello.ts'
import { OPERATION } from '../../../../src/wire/native/operations.ts'
import {
  LISTENER_LIMITS,
  LONE,
  rawClient,
  segmentLogs,
} from '../../../support/broker/lone-broker.ts'
import { simulate } from '../../../support/simulate.ts'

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

async function connected(cluster: Cluster): Promise<Client> {
  const client = new Client()
  new NativeConnection(
    cluster.machine().internals.api,
    cluster.machine().internals.parts.ports,
    LISTENER_LIMITS,
    client,
    () => {},
  )
  const greeting = { versionMin: 1, versionMax: 1, clientName: 'test', clusterId: '' }
  client.handlers?.onData(requestFrame(hello, 1, 1, greeting))
  await cluster.sleep(50)
  return client
}

async function topicWithLargeBatch(cluster: Cluster): Promise<TopicId> {
  const client = await rawClient(cluster)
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

test("fetches beyond a connection's response memory limit wait for earlier responses", () =>
  simulate(LONE, async (cluster) => {
    const topicId = await topicWithLargeBatch(cluster)
    const client = await connected(cluster)
    const taken = counted(cluster.machine().internals.partitions, 'cursor')
    const partitions = [{ topicId, partition: 0, offset: 1, maxBytes: 1 }]
    const request = { maxWaitMs: 100, minBytes: 1, maxBytes: 1, partitions }
    const frames = Array.from({ length: 20 }, (_, i) => requestFrame(fetch, 1, i + 2, request))
    client.handlers?.onData(Buffer.concat(frames))
    await cluster.sleep(50)
    // Each may be answered with a whole batch of the topic: a MiB.
    const most = LISTENER_LIMITS.connectionBytesMax / MIB
    assert.deepEqual([taken(), client.paused, client.answers], [most, true, 0])
    await cluster.until(() => client.answers === 20)
    assert.deepEqual([taken(), client.paused], [20, false])
  }))

test('disk reads and queued bytes stay bounded for a client that does not read its 100 streams', () =>
  simulate(LONE, async (cluster) => {
    const topicId = await topicWithLargeBatch(cluster)
    // A restart empties the cache.
    await cluster.start(0)
    const [log] = segmentLogs(cluster)
    assert.ok(log !== undefined)
    const reads = counted(log, 'read')
    const client = await connected(cluster)
    client.reads = false
    const partitions = [{ topicId, partition: 0, offset: 0 }]
    const request = { creditBytes: 10 * MIB, keySpan: undefined, partitions }
    const frames = Array.from({ length: 100 }, (_, i) => requestFrame(consume, 1, i + 2, request))
    client.handlers?.onData(Buffer.concat(frames))
    await cluster.sleep(50)
    assert.ok(client.queuedBytes <= 8 * MIB, `${client.queuedBytes} bytes wait for the client`)
    assert.ok(reads() <= 16, `${reads()} reads`)
    client.reads = true
    client.queuedBytes = 0
    client.handlers?.onSent?.()
    client.handlers?.onDrain?.()
    await cluster.until(() => reads() >= 100)
  }))
