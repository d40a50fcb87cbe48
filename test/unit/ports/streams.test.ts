import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import net from 'node:net'
import { mock, test } from 'node:test'
import { clientStreams } from '../../../src/app/client-tls.ts'
import { internals } from '../../../src/io/socket-internals.ts'
import { setDirectWrites } from '../../../src/io/tcp/direct-write.ts'
import { nodeStreams, tlsServerStreams } from '../../../src/io/tcp/node-streams.ts'
import { setOrderedTurns } from '../../../src/io/turn-end.ts'
import type { Connection, Streams } from '../../../src/ports/streams.ts'
import { SimClock } from '../../../src/sim/ports/clock.ts'
import { simNetwork } from '../../../src/sim/ports/network.ts'
import { issue } from '../../support/certificates.ts'
import { NO_PROC } from '../../support/platform.ts'
import { streamsSuite, type WithStreams } from '../../support/ports/streams.suite.ts'
import { deferred } from '../../support/time.ts'
import { driven } from '../../support/virtual-time.ts'

const issuer = await issue({ name: 'CA' })
const options = await issue({ name: 'broker', issuer, hosts: ['127.0.0.1'] })
const psk = { identity: 'key', key: new Uint8Array(32).fill(1) }
const onRefused = () => {}
const TRANSPORTS: Record<string, Streams> = {
  TCP: nodeStreams,
  TLS: {
    ...clientStreams({ ca: issuer.cert }),
    listen: (...all) => tlsServerStreams({ options, onRefused }).listen(...all),
  },
  'pre-shared key': {
    listen: (address, accept) =>
      nodeStreams.listen(address, accept, {
        psk: { keys: [psk], plaintextReply: new Uint8Array(), onRefused },
      }),
    connect: (address, given) => nodeStreams.connect(address, { ...given, psk }),
  },
}

function onLoopback(streams: Streams): WithStreams {
  const host = '127.0.0.1'
  return async (body) =>
    body({ streams, nobody: { host, port: await unusedPort() }, anyPort: { host, port: 0 } })
}

for (const [name, streams] of Object.entries(TRANSPORTS)) {
  streamsSuite(name, onLoopback(streams))
  streamsSuite(`with ordered turns, ${name}`, (body) => {
    setOrderedTurns(true)
    return onLoopback(streams)(body).finally(() => setOrderedTurns(false))
  })
  streamsSuite(`without Node's internals, ${name}`, (body) => {
    const hidden = mock.method(internals, 'of', () => ({}))
    setDirectWrites(true)
    return onLoopback(streams)(body).finally(() => {
      setDirectWrites(false)
      hidden.mock.restore()
    })
  })
}

streamsSuite('with direct writes, TCP', (body) => {
  setDirectWrites(true)
  return onLoopback(nodeStreams)(body).finally(() => setDirectWrites(false))
})

for (const seed of [1, 2, 3]) {
  streamsSuite(`simulated (seed ${seed})`, (body) => {
    const clock = new SimClock()
    const streams = simNetwork({ clock, seed }).streams('a')
    const host = 'a'
    return driven(clock, () =>
      body({ streams, nobody: { host, port: 1 }, anyPort: { host, port: 0 } }),
    )
  })
}

async function unusedPort(): Promise<number> {
  const listener = await nodeStreams.listen({ host: '127.0.0.1', port: 0 }, () => undefined)
  await listener.close()
  return listener.address.port
}

test('TCP: all writes of one event loop turn are sent together', async () => {
  const chunks: number[] = []
  const server = net.createServer((socket) => {
    socket.on('data', (chunk) => chunks.push(chunk.length))
    socket.on('end', () => socket.end())
  })
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
  const { port } = server.address() as net.AddressInfo
  const connection = await nodeStreams.connect({ host: '127.0.0.1', port }, { timeoutMs: 5000 })
  const closed = new Promise<void>((resolve) => {
    connection.handle({ onData: () => undefined, onClose: () => resolve() })
  })
  for (let i = 0; i < 500; i++) connection.write([new Uint8Array(20), new Uint8Array(4)])
  connection.end()
  await closed
  server.close()
  assert.deepEqual(chunks, [12_000])
})

test('TCP: writes keep their order and are counted when the socket takes only a part', async (t) => {
  setDirectWrites(true)
  t.after(() => setDirectWrites(false))
  const received: Buffer[] = []
  const [accepted, accept] = deferred<net.Socket>()
  const server = net.createServer({ pauseOnConnect: true }, accept)
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
  const { port } = server.address() as net.AddressInfo
  const connection = await nodeStreams.connect({ host: '127.0.0.1', port }, { timeoutMs: 5000 })
  const [sent, onAllSent] = deferred<number>()
  const parts = Array.from({ length: 64 }, (_, i) => Buffer.alloc(i % 2 === 0 ? 999_999 : 7, i))
  let isWriting = true
  connection.handle({
    onData: () => undefined,
    onSent() {
      if (!isWriting && connection.queuedBytes === 0) onAllSent(connection.sentBytes)
    },
    onClose: () => undefined,
  })
  const socket = await accepted
  socket.on('data', (chunk) => received.push(chunk)).pause()
  for (const [i, part] of parts.entries()) {
    connection.write([part])
    await new Promise(setImmediate)
    if (i !== 40) continue
    assert.ok(connection.queuedBytes > 0, 'the socket is full')
    socket.resume()
  }
  isWriting = false
  connection.write([Buffer.from('end')])
  const all = Buffer.concat([...parts, Buffer.from('end')])
  assert.equal(await sent, all.length)
  connection.end()
  await new Promise((resolve) => socket.on('close', resolve))
  server.close()
  assert.ok(Buffer.concat(received).equals(all))
})

test('TCP: keep-alive is enabled on idle connections', {
  skip: NO_PROC,
}, async () => {
  let far: Connection | undefined
  const listener = await nodeStreams.listen({ host: '127.0.0.1', port: 0 }, (connection) => {
    far = connection
  })
  const { address } = listener
  const near = await nodeStreams.connect(address, { timeoutMs: 5000 })
  while (far === undefined) await new Promise((resolve) => setImmediate(resolve))
  const port = address.port.toString(16).toUpperCase().padStart(4, '0')
  const established = readFileSync('/proc/net/tcp', 'utf8')
    .split('\n')
    .map((line) => line.trim().split(/\s+/))
    .filter(
      ([, from = '', to = '', state]) => state === '01' && `${from}${to}`.includes(`:${port}`),
    )
  // The keep-alive timer must be active at both ends.
  assert.deepEqual(
    established.map((fields) => fields[5]?.slice(0, 2)),
    ['02', '02'],
  )
  near.destroy()
  far.destroy()
  await listener.close()
})

test('TCP: a reset by the peer closes the connection with an error naming the peer', async () => {
  const [closed, onClose] = deferred<Error | undefined>()
  const listener = await nodeStreams.listen({ host: '127.0.0.1', port: 0 }, (connection) => {
    connection.handle({ onData: () => undefined, onClose })
  })
  const socket = net.connect(listener.address.port, '127.0.0.1', () => socket.resetAndDestroy())
  const error = await closed
  await listener.close()
  assert.match(error?.message ?? '', /connection with 127\.0\.0\.1:\d+ lost.*ECONNRESET/)
})

test('simulated streams: a killed process gets no further events, and its peers see a reset', async () => {
  const clock = new SimClock()
  const network = simNetwork({ clock, seed: 5 })
  await driven(clock, async () => {
    const heard: string[] = []
    const listener = await network.streams('b').listen({ host: 'b', port: 1 }, (connection) => {
      connection.handle({
        onData: () => heard.push('b data'),
        onClose: () => heard.push('b close'),
      })
    })
    const connection: Connection = await network
      .streams('a')
      .connect(listener.address, { timeoutMs: 100 })
    const closed = new Promise<void>((resolve) => {
      connection.handle({
        onData: () => undefined,
        onClose: (error) => {
          heard.push(`a ${error?.message.includes('ECONNRESET')}`)
          resolve()
        },
      })
    })
    network.kill('b')
    connection.write([new Uint8Array(10)])
    await closed
    assert.deepEqual(heard, ['a true'])
    await assert.rejects(network.streams('a').connect(listener.address, { timeoutMs: 100 }))
  })
})
