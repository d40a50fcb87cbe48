// Misbehaving clients of the native listener. The tests check the error, whether the connection
// stays open, and that other clients are still served.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type ErrorCode, errorCodeOf } from '../../../../src/base/errors.ts'
import type { TopicId } from '../../../../src/model/ids.ts'
import type { Cluster } from '../../../../src/sim/cluster.ts'
import { CLIENT_PORT } from '../../../../src/sim/settings.ts'
import { describeCluster } from '../../../../src/wire/native/cluster.ts'
import { consume } from '../../../../src/wire/native/consume.ts'
import { fetch } from '../../../../src/wire/native/fetch.ts'
import { requestFrame, statusOf } from '../../../../src/wire/native/header.ts'
import { hello } from '../../../../src/wire/native/hello.ts'
import { produceFrame } from '../../../../src/wire/native/produce.ts'
import { createTopic, listTopics } from '../../../../src/wire/native/topics.ts'
import { holdWal } from '../../../support/broker/faults.ts'
import { LONE, rawClient, segmentLogs } from '../../../support/broker/lone-broker.ts'
import { batchOf, RawClient, slotOf } from '../../../support/broker/raw-client.ts'
import { fc } from '../../../support/fast-check.ts'
import { numbers } from '../../../support/groups/records.ts'
import { simulate } from '../../../support/simulate.ts'
import { deferred } from '../../../support/time.ts'

const HELLO = { versionMin: 1, versionMax: 1, clientName: 'test', clusterId: '' }

function raw(operation: number, version: number, id: number, body: Uint8Array): Buffer {
  const frame = Buffer.alloc(10 + body.length)
  frame.writeUInt32BE(6 + body.length, 0)
  frame[4] = operation
  frame[5] = version
  frame.writeUInt32BE(id, 6)
  frame.set(body, 10)
  return frame
}

/** A well-behaved client is served too quickly to have waited for another client's timeout. */
async function goodClientIsServed(cluster: Cluster, topic: TopicId): Promise<void> {
  const beganMs = cluster.now
  const client = await rawClient(cluster)
  assert.ok((await client.send(topic, 0, 'good')) >= 0)
  assert.ok(cluster.now - beganMs < 100)
  client.close()
}

/** Lets time pass, and the client do something each time, until its connection has ended. */
async function passesUntilClosed(
  cluster: Cluster,
  closed: Promise<void>,
  each: () => void = () => {},
): Promise<void> {
  let isClosed = false
  void closed.then(() => (isClosed = true))
  await cluster.until('the connection has ended', () => {
    if (!isClosed) each()
    return isClosed
  })
}

function withoutHello(cluster: Cluster): Promise<RawClient> {
  return RawClient.connect(CLIENT_PORT, cluster.machine().host, cluster.ports.streams)
}

async function createdTopic(cluster: Cluster): Promise<TopicId> {
  const client = await rawClient(cluster)
  const topic = await client.createTopic('t')
  client.close()
  return topic
}

async function codeOf(client: RawClient, id: number): Promise<ErrorCode> {
  return errorCodeOf(statusOf(await client.answer(id)))
}

test('anything but a valid hello as the first frame gets an error and closes the connection', () =>
  simulate(LONE, async (cluster) => {
    const cases: [string, Buffer, number, ErrorCode][] = [
      ['a request', raw(7, 1, 5, Buffer.alloc(0)), 5, 'HELLO_REQUIRED'],
      ['HTTP', Buffer.from('GET / HTTP/1.1\r\n\r\n'), 0, 'FRAME_TOO_LARGE'],
      ['a frame too short', Buffer.from([0, 0, 0, 2, 1, 1]), 0, 'MALFORMED_REQUEST'],
      ['a hello cut off', raw(1, 1, 5, Buffer.from([1, 1, 0])), 5, 'MALFORMED_REQUEST'],
      ['a large hello', raw(1, 1, 5, Buffer.alloc(5000)), 0, 'FRAME_TOO_LARGE'],
      [
        'a version of the future',
        Buffer.from(requestFrame(hello, 1, 5, { ...HELLO, versionMin: 9, versionMax: 12 })),
        5,
        'UNSUPPORTED_VERSION',
      ],
      [
        'another cluster',
        Buffer.from(requestFrame(hello, 1, 5, { ...HELLO, clusterId: 'elsewhere' })),
        5,
        'CLUSTER_MISMATCH',
      ],
    ]
    for (const [what, bytes, id, code] of cases) {
      const client = await withoutHello(cluster)
      const answer = codeOf(client, id)
      client.write(bytes)
      assert.equal(await answer, code, what)
      await client.closed
    }
  }))

test('after the hello, an invalid request gets an error and the connection stays open', () =>
  simulate(LONE, async (cluster) => {
    const topic = await createdTopic(cluster)
    const client = await rawClient(cluster)
    const produce = Buffer.concat(
      produceFrame(1, 90, 255, 1000, [slotOf(topic, 0, batchOf(['x']))]),
    )
    const body = produce.subarray(10)
    const wrongAcks = Buffer.from(body)
    wrongAcks[0] = 7
    const cases: [string, number, number, Uint8Array, ErrorCode][] = [
      ['an unknown operation', 250, 1, Buffer.alloc(3), 'UNKNOWN_OPERATION'],
      ['a push from a client', 15, 1, Buffer.alloc(3), 'UNKNOWN_OPERATION'],
      ['a second hello', 1, 1, Buffer.alloc(3), 'MALFORMED_REQUEST'],
      ['another version', 7, 2, Buffer.alloc(0), 'UNSUPPORTED_VERSION'],
      ['a produce of another version', 8, 2, body, 'UNSUPPORTED_VERSION'],
      ['bytes too many', 7, 1, Buffer.alloc(1), 'MALFORMED_REQUEST'],
      ['a produce cut off', 8, 1, body.subarray(0, body.length - 1), 'MALFORMED_REQUEST'],
      [
        'a produce without a batch',
        8,
        1,
        Buffer.from([255, 0, 0, 0, 9, 0, 0]),
        'MALFORMED_REQUEST',
      ],
      ['unknown acks', 8, 1, wrongAcks, 'INVALID_ACKS'],
      ['a count beyond the frame', 9, 1, Buffer.alloc(16, 0xff), 'MALFORMED_REQUEST'],
    ]
    for (const [what, operation, version, bytes, code] of cases) {
      const id = client.id()
      assert.equal(await client.refusal(raw(operation, version, id, bytes), id), code, what)
    }
    assert.equal(await client.send(topic, 0, 'still here'), 0)
  }))

test('topic creation refuses invalid, reserved or existing names and impossible policies', () =>
  simulate(LONE, async (cluster) => {
    const client = await rawClient(cluster)
    const create = async (name: string, policy = {}): Promise<string> => {
      const request = { name, token: '0'.repeat(32), ifNotExists: false, policy }
      return await client.ask(createTopic, request).then(
        () => 'ok',
        (error: { code: string; message: string }) => `${error.code}: ${error.message}`,
      )
    }
    for (const name of ['', '.', '..', 'a b', 'a/b', 'é', 'x'.repeat(250)]) {
      assert.match(await create(name), /^INVALID_TOPIC_NAME/, name)
    }
    assert.equal(await create('x'.repeat(249)), 'ok')
    assert.match(await create('__eastguard_mine'), /^TOPIC_PROTECTED/)
    assert.match(
      await create('three', { replicationFactor: 3 }),
      /^NOT_ENOUGH_BROKERS.*the cluster has 1 broker/,
    )
    assert.match(await create('none', { partitions: 0 }), /^INVALID_POLICY/)
    assert.equal(await create('twice'), 'ok')
    assert.match(await create('twice'), /^TOPIC_EXISTS/)
  }))

test('an oversized frame gets an error and closes the connection after in-flight responses', () =>
  simulate(LONE, async (cluster) => {
    const topic = await createdTopic(cluster)
    const client = await rawClient(cluster)
    const sent = client.send(topic, 0, 'before')
    const refused = codeOf(client, 0)
    client.write(Buffer.from([0x7f, 0, 0, 0, 8, 1]))
    assert.equal(await sent, 0)
    assert.equal(await refused, 'FRAME_TOO_LARGE')
    await client.closed
    await goodClientIsServed(cluster, topic)
  }))

test('a client that sends no hello is disconnected; an idle client that sent one is not', () =>
  simulate(LONE, { settings: { helloTimeoutMs: 60, frameTimeoutMs: 60 } }, async (cluster) => {
    const idle = await rawClient(cluster)
    const silent = await withoutHello(cluster)
    await passesUntilClosed(cluster, silent.closed)
    await cluster.sleep(100)
    await idle.ask(describeCluster, {})
  }))

test('a client that sends a frame byte by byte is disconnected at the frame timeout', () =>
  simulate(LONE, { settings: { frameTimeoutMs: 150 } }, async (cluster) => {
    const topic = await createdTopic(cluster)
    const slow = await rawClient(cluster)
    const frame = raw(7, 1, 1, Buffer.alloc(100_000))
    let at = 0
    const drip = (): void => {
      slow.write(frame.subarray(at, ++at))
    }
    drip()
    await goodClientIsServed(cluster, topic)
    await passesUntilClosed(cluster, slow.closed, drip)
    assert.ok(at < frame.length, 'all of it was taken')
  }))

test('a client that keeps its connection half-open after an error is disconnected', () =>
  simulate(LONE, { settings: { answerTimeoutMs: 80 } }, async (cluster) => {
    const stubborn = await cluster.ports.streams.connect(cluster.broker().client, {
      timeoutMs: 1000,
    })
    const [ended, onEnd] = deferred()
    const [closed, onClosed] = deferred()
    stubborn.handle({ onData: () => {}, onEnd, onClose: () => onClosed() })
    stubborn.write([Buffer.from('GET / HTTP/1.1\r\n\r\n')])
    await ended
    await passesUntilClosed(cluster, closed, () => stubborn.write([Buffer.from('x')]))
    assert.ok(cluster.logs.some(({ message }) => message.includes('did not close its end')))
  }))

test('the frame timeout excludes the time during which the broker paused reading', () =>
  simulate(LONE, { settings: { requestsInFlightMax: 1, frameTimeoutMs: 100 } }, async (cluster) => {
    const topic = await createdTopic(cluster)
    const client = await rawClient(cluster)
    const release = holdWal(cluster.machine())
    const [first, second] = [client.id(), client.id()]
    const answers = [client.answer(first), client.answer(second)] as const
    const frameOf = (id: number): Buffer =>
      Buffer.concat(produceFrame(1, id, 255, 5000, [slotOf(topic, 0, batchOf(['x']))]))
    client.write(Buffer.concat([frameOf(first), frameOf(second).subarray(0, 20)]))
    await cluster.until(() => segmentLogs(cluster).length > 0)
    await cluster.sleep(250)
    release()
    assert.equal(statusOf(await answers[0]), 0)
    // The rest of the timeout is for the network.
    await cluster.sleep(95)
    client.write(frameOf(second).subarray(20))
    assert.equal(statusOf(await answers[1]), 0)
  }))

test('a client that disconnects in the middle of a produce frame leaves no record and no memory in use', () =>
  simulate(LONE, async (cluster) => {
    const topic = await createdTopic(cluster)
    const whole = Buffer.concat(
      produceFrame(1, 9, 255, 1000, [slotOf(topic, 0, batchOf(['half']))]),
    )
    for (let length = 1; length < whole.length; length += 7) {
      const client = await rawClient(cluster)
      client.write(whole.subarray(0, length))
      client.socket.end()
      await client.closed
    }
    await cluster.until(
      () => cluster.machine().metrics.readGauge('eastguard_client_memory_bytes') === 0,
    )
    const good = await rawClient(cluster)
    assert.equal((await good.fetch(topic, 0, 0)).highWatermark, 0)
    good.close()
    await goodClientIsServed(cluster, topic)
  }))

test('in-flight produces of a disconnected client are stored, and other clients are unaffected', () =>
  simulate(LONE, async (cluster) => {
    const topic = await createdTopic(cluster)
    const client = await rawClient(cluster)
    const release = holdWal(cluster.machine())
    const lost = client.send(topic, 0, 'orphan')
    await cluster.until(() => segmentLogs(cluster).length > 0)
    client.close()
    await assert.rejects(lost, { code: 'CONNECTION_LOST' })
    release()
    const good = await rawClient(cluster)
    assert.equal((await good.fetch(topic, 0, 0, { maxWaitMs: 100 })).highWatermark, 1)
  }))

test('a client that never reads its responses is held back and disconnected, and others are served', () =>
  simulate(
    LONE,
    { settings: { answerTimeoutMs: 200, answerBytesMax: 65_536 } },
    async (cluster) => {
      const topic = await createdTopic(cluster)
      const filler = await rawClient(cluster)
      for (let i = 0; i < 4; i++) await filler.send(topic, 1, 'x'.repeat(900_000))
      filler.close()
      const client = await rawClient(cluster)
      client.socket.pause()
      const partitions = [{ topicId: topic, partition: 1, offset: 0, maxBytes: 4_000_000 }]
      const request = { maxWaitMs: 0, minBytes: 1, maxBytes: 4_000_000, partitions }
      for (let id = 1; id < 200; id++) client.write(requestFrame(fetch, 1, id, request))
      await goodClientIsServed(cluster, topic)
      const held = cluster.machine().metrics.readGauge('eastguard_client_memory_bytes') ?? 0
      assert.ok(held > 0 && held < 20_000_000, `${held} bytes for 199 responses of 3.6 MB`)
      // The kernel tells of the reset only when something is written.
      await passesUntilClosed(cluster, client.closed, () => {
        client.write(requestFrame(listTopics, 1, 1000, { after: '', limit: 1 }))
      })
      await goodClientIsServed(cluster, topic)
    },
  ))

test('a connection at its in-flight request limit is not read until responses are sent', () =>
  simulate(LONE, { settings: { requestsInFlightMax: 10 } }, async (cluster) => {
    const topic = await createdTopic(cluster)
    const client = await rawClient(cluster)
    const release = holdWal(cluster.machine())
    const end = (): number => segmentLogs(cluster)[0]?.end ?? 0
    const sent: Promise<number>[] = []
    for (let i = 0; i < 40; i++) {
      sent.push(client.send(topic, 0, `${i}`))
      // Each in a chunk of its own: what has come with the last one is taken, too.
      if (i < 10) await cluster.until(() => end() === i + 1)
    }
    const other = await rawClient(cluster)
    await other.fetch(topic, 0, 0)
    assert.equal(end(), 10)
    release()
    assert.deepEqual(await Promise.all(sent), numbers(40))
  }))

test('connections above the limit are closed, and a disconnect frees a slot', () =>
  simulate(LONE, { settings: { connectionsMax: 2 } }, async (cluster) => {
    const first = await rawClient(cluster)
    await rawClient(cluster)
    const third = await withoutHello(cluster)
    await third.closed
    first.close()
    await first.closed
    for (;;) {
      const again = await withoutHello(cluster)
      const answer = again.ask(hello, HELLO).then(
        () => true,
        () => false,
      )
      if (await answer) {
        again.close()
        break
      }
    }
  }))

test('random bytes after the hello do not affect other clients', () =>
  simulate(LONE, async (cluster) => {
    const topic = await createdTopic(cluster)
    await fc.assert(
      fc.asyncProperty(
        fc.array(fc.uint8Array({ minLength: 1, maxLength: 200 }), { minLength: 1, maxLength: 5 }),
        fc.boolean(),
        async (chunks, framed) => {
          const client = await rawClient(cluster)
          for (const [i, chunk] of chunks.entries()) {
            client.write(framed ? raw(chunk[0] as number, 1, i, chunk.subarray(1)) : chunk)
          }
          client.socket.end()
          await client.closed
        },
      ),
      { numRuns: 60 },
    )
    await goodClientIsServed(cluster, topic)
  }))

test('shutdown completes an in-flight produce, and ends a long poll and a stream', () =>
  simulate(LONE, async (cluster) => {
    const topic = await createdTopic(cluster)
    const client = await rawClient(cluster)
    const release = holdWal(cluster.machine())
    const sent = client.send(topic, 0, 'last')
    await cluster.until(() => segmentLogs(cluster).length > 0)
    const polled = client.fetch(topic, 1, 0, { maxWaitMs: 60_000 })
    const partitions = [{ topicId: topic, partition: 0, offset: 0 }]
    await client.ask(consume, { creditBytes: 1 << 20, keySpan: undefined, partitions })
    const stopping = cluster.stop(0)
    assert.deepEqual((await polled).batches, [])
    release()
    assert.equal(await sent, 0)
    await client.closed
    await stopping
    assert.deepEqual(
      client.pushes.filter(({ batches }) => batches.length > 0),
      [],
    )
  }))
