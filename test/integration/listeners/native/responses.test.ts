// The responses that the native listener writes to a connection.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { NativeConnection } from '../../../../src/listeners/native/connection.ts'
import type { Connection, ConnectionHandlers } from '../../../../src/ports/streams.ts'
import type { Cluster } from '../../../../src/sim/cluster.ts'
import { describeTopics } from '../../../../src/wire/native/describe-topics.ts'
import { fetch } from '../../../../src/wire/native/fetch.ts'
import { readResponse, requestFrame } from '../../../../src/wire/native/header.ts'
import { hello } from '../../../../src/wire/native/hello.ts'
import { OPERATION } from '../../../../src/wire/native/operations.ts'
import {
  LISTENER_LIMITS,
  LONE,
  loseBatches,
  segmentLogs,
  withTopic,
} from '../../../support/broker/lone-broker.ts'
import { simulate } from '../../../support/simulate.ts'

/** A connection that keeps the very buffers that it is given. */
class Kept implements Connection {
  readonly remote = { host: 'here', port: 1 }
  readonly queuedBytes = 0
  readonly sentBytes = 0
  highWaterBytes = 1024 * 1024
  readonly writes: (readonly Uint8Array[])[] = []
  private handlers: ConnectionHandlers | undefined
  private onWrite: (() => void) | undefined

  handle(handlers: ConnectionHandlers): void {
    this.handlers = handlers
  }
  write(buffers: readonly Uint8Array[]): boolean {
    this.writes.push(buffers)
    this.onWrite?.()
    return true
  }
  /** Resolves with what is written in answer. */
  async ask(frame: Uint8Array): Promise<readonly Uint8Array[]> {
    const written = new Promise<void>((resolve) => {
      this.onWrite = resolve
    })
    this.handlers?.onData(frame)
    await written
    return this.writes.at(-1) ?? []
  }
  pause(): void {}
  resume(): void {}
  end(): void {}
  destroy(): void {}
}

async function greeted(cluster: Cluster): Promise<Kept> {
  const kept = new Kept()
  new NativeConnection(
    cluster.machine().internals.api,
    cluster.machine().internals.parts.ports,
    LISTENER_LIMITS,
    kept,
    () => {},
  )
  const versions = { versionMin: 1, versionMax: 1 }
  await kept.ask(requestFrame(hello, 1, 1, { ...versions, clientName: 'test', clusterId: '' }))
  return kept
}

test('a fetch response uses the buffers that the store returns without copying them', (t) =>
  withTopic({ partitions: 1 }, async (cluster, client, topicId) => {
    for (const value of ['one', 'two', 'three']) await client.send(topicId, 0, value)
    client.close()
    const read = t.mock.method(segmentLogs(cluster)[0] ?? assert.fail(), 'readCached')

    const maxBytes = 1024 * 1024
    const partitions = [{ topicId, partition: 0, offset: 0, maxBytes }]
    const kept = await greeted(cluster)
    const request = { maxWaitMs: 0, minBytes: 1, maxBytes, partitions }
    const parts = await kept.ask(requestFrame(fetch, 1, 7, request))
    const stored = read.mock.calls.flatMap(({ result = [] }) => result.map(({ batch }) => batch))
    assert.equal(stored.length, 3)
    for (const batch of stored) {
      const same = parts.filter(
        (part) => part.buffer === batch.buffer && part.byteOffset === batch.byteOffset,
      )
      assert.equal(same.length, 1)
    }
    const answer = readResponse(fetch, Buffer.concat(parts).subarray(4))
    assert.equal(
      Buffer.compare(Buffer.concat(answer.partitions[0]?.batches ?? []), Buffer.concat(stored)),
      0,
    )
  }))

test('a consumer that reaches lost records receives the offset to resume from', () =>
  withTopic({ partitions: 1 }, async (cluster, client, topicId) => {
    for (const value of ['0', 'lost 1', 'lost 2', '3']) await client.send(topicId, 0, value)
    client.close()
    await loseBatches(cluster, 'lost')

    const eastguard = cluster.client
    const read = async (offset: number, values: string[]): Promise<void> => {
      const consumer = eastguard.consumer({ topic: 't', from: { offset }, stopAtEnd: true })
      for await (const { value } of consumer) values.push(Buffer.from(value ?? []).toString())
    }
    const before: string[] = []
    await assert.rejects(read(0, before), {
      code: 'RECORDS_LOST',
      message:
        "offsets 1 to 2 of 't', partition 0: the records, or the outcome of their transactions, were lost; the next offset that can be read is 3",
      detail: { topic: 't', partition: 0, offset: 1, nextOffset: 3 },
    })
    const behind: string[] = []
    await read(3, behind)
    assert.deepEqual([before, behind], [['0'], ['3']])
  }))

test('a brief topic description omits old segments and log start offsets; a full one has them', () =>
  withTopic({ partitions: 2, segmentEntries: 1 }, async (_cluster, client, topicId) => {
    for (let i = 0; i < 4; i++) await client.send(topicId, 0, `${i}`)
    const views = async (brief: boolean): Promise<[unknown, number, number]> => {
      const { topics } = await client.ask(describeTopics, { names: ['t'], brief })
      const [only] = topics
      assert.ok(only !== undefined && 'topic' in only)
      const { logStartOffsets, ranges } = only.topic
      return [only.brief, logStartOffsets.length, ranges[0]?.segments.length ?? 0]
    }
    assert.deepEqual(await views(true), [true, 0, 1])
    const [brief, starts, segments] = await views(false)
    assert.deepEqual([brief, starts], [false, 2])
    assert.ok(segments >= 4, `${segments} segments`)
  }))

test('every request type has a handler', () =>
  simulate(LONE, async (cluster) => {
    const unanswered = new Set<number>([OPERATION.CONSUME_CREDIT, OPERATION.CONSUME_CLOSE])
    const kept = await greeted(cluster)
    for (const [name, operation] of Object.entries(OPERATION)) {
      // Most handlers reject this invalid body, which shows that they read it.
      const frame = Buffer.from([0, 0, 0, 9, operation, 1, 0, 0, 0, 9, 1, 1, 1])
      if (unanswered.has(operation)) continue
      const [answer] = await kept.ask(frame)
      assert.equal(answer?.[4], operation, name)
    }
  }))
