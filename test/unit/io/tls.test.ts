// The TLS implementation of the Streams port, on real sockets.

import assert from 'node:assert/strict'
import { once } from 'node:events'
import net from 'node:net'
import { Duplex, PassThrough } from 'node:stream'
import { type TestContext, test } from 'node:test'
import tls from 'node:tls'
import { clientStreams } from '../../../src/app/client-tls.ts'
import { utf8 } from '../../../src/base/bytes.ts'
import { nodeStreams, tlsServerStreams } from '../../../src/io/tcp/node-streams.ts'
import { pskClient } from '../../../src/io/tls/psk.ts'
import type { Connection } from '../../../src/ports/streams.ts'
import { issue } from '../../support/certificates.ts'
import { within } from '../../support/time.ts'

const ANY = { host: '127.0.0.1', port: 0 }
const WAIT = { timeoutMs: 20_000 }
const OLD = { identity: 'old', key: new Uint8Array(32).fill(1) }
const NEW = { identity: 'new', key: new Uint8Array(32).fill(2) }
const issuer = await issue({ name: 'CA' })
const ca = issuer.cert
const broker = await issue({ name: 'broker', issuer, hosts: [ANY.host] })
const billing = await issue({ name: 'billing', issuer })

/** An echo server with a certificate, or else with the pre-shared keys. */
async function echoServer(t: TestContext, options?: tls.TlsOptions) {
  const accepted: Connection[] = []
  const refusals: string[] = []
  const onRefused = (_: unknown, fault: string, why: string) => refusals.push(`${fault}: ${why}`)
  const accept = (connection: Connection): void => {
    accepted.push(connection)
    connection.handle({ onData: (chunk) => connection.write([chunk.slice()]), onClose: () => {} })
  }
  const listener = await (options === undefined
    ? nodeStreams.listen(ANY, accept, {
        psk: { keys: [OLD, NEW], plaintextReply: utf8('no'), onRefused },
      })
    : tlsServerStreams({ options, onRefused }).listen(ANY, accept))
  t.after(() => {
    for (const connection of accepted) connection.destroy()
    return listener.close()
  })
  const refusal = async (): Promise<string> => {
    await within(10_000, 'a refusal is reported', () => refusals.length > 0)
    return refusals.splice(0).join()
  }
  return { address: listener.address, accepted, refusal }
}

/** Resolves with the reply, or with the reason for closing. */
function ping(connection: Connection): Promise<string> {
  return new Promise((resolve) => {
    connection.handle({
      onData: (chunk) => {
        resolve(Buffer.from(chunk).toString())
        connection.destroy()
      },
      onClose: (error) => resolve(error?.message ?? 'closed'),
    })
    connection.write([utf8('ping')])
  })
}

test('expired, untrusted and wrong-host certificates are refused with their cause', async (t) => {
  const request = { name: 'broker', issuer, hosts: [ANY.host] }
  for (const [change, cause] of [
    [{ days: -1 }, /certificate has expired/],
    [{ issuer: await issue({ name: 'CA' }) }, /not signed by a trusted.*--tls-ca-file/],
    [{ hosts: ['localhost'] }, /for another host.*127\.0\.0\.1/],
  ] as const) {
    const { address } = await echoServer(t, await issue({ ...request, ...change }))
    await assert.rejects(clientStreams({ ca }).connect(address, WAIT), cause)
    const insecure = clientStreams({ rejectUnauthorized: false })
    assert.equal(await ping(await insecure.connect(address, WAIT)), 'ping')
  }
})

test('a TLS client verifies the server by default, against servername if given', async (t) => {
  const { address } = await echoServer(t, await issue({ name: 'b', issuer, hosts: ['b.test'] }))
  await assert.rejects(clientStreams(true).connect(address, WAIT), /not signed by a trusted/)
  const named = clientStreams({ ca: [Buffer.from(ca)], servername: 'b.test' })
  assert.equal(await ping(await named.connect(address, WAIT)), 'ping')
})

for (const required of [false, true]) {
  test(`only verified client certificates reach a listener (required: ${required})`, async (t) => {
    const options = { ...broker, ca, requestCert: true, rejectUnauthorized: required }
    const { address, accepted, refusal } = await echoServer(t, options)
    const pingAs = async (client: object) =>
      ping(await clientStreams({ ca, ...client }).connect(address, WAIT))
    await pingAs(await issue({ name: 'billing', issuer: await issue({ name: 'other' }) }))
    assert.match(await refusal(), /client certificate is not signed by a trusted/)
    const expired = await issue({ name: 'billing', issuer, days: -1 })
    tls
      .connect({ ...address, ...expired, ca })
      .on('error', () => {})
      .resume()
    assert.match(await refusal(), /client certificate has expired/)
    assert.equal(await pingAs(billing), 'ping')
    assert.match(await pingAs({}), required ? /requires a client certificate/ : /^ping$/)
    const verified = { commonName: 'billing', subject: 'CN=billing' }
    assert.deepEqual(
      accepted.map((each) => each.tls?.clientCertificate),
      required ? [verified] : [verified, undefined],
    )
  })
}

test('each pre-shared key gives TLS 1.3 with ChaCha20 and an ephemeral key', async (t) => {
  const { address } = await echoServer(t)
  for (const psk of [OLD, NEW]) {
    assert.equal(await ping(await nodeStreams.connect(address, { ...WAIT, psk })), 'ping')
  }
  const tcp = net.connect(address)
  const received: Buffer[] = []
  const readable = tcp.on('data', (chunk: Buffer) => received.push(chunk)).pipe(new PassThrough())
  const socket = tls.connect({
    socket: Duplex.from({ readable, writable: tcp }),
    ...pskClient(OLD),
  })
  t.after(() => socket.on('error', () => {}).destroy())
  await once(socket, 'secureConnect')
  assert.equal(socket.getCipher().name, 'TLS_CHACHA20_POLY1305_SHA256')
  assert.ok(hasKeyShare(Buffer.concat(received)))
})

/** RFC 8446, 4.1.3. Node 22's `getEphemeralKeyInfo` does not report a hybrid key exchange. */
function hasKeyShare(serverHello: Buffer): boolean {
  const [sessionIdAt, keyShare] = [43, 51]
  const extensionsAt = sessionIdAt + 1 + serverHello.readUInt8(sessionIdAt) + 5
  const end = extensionsAt + serverHello.readUInt16BE(extensionsAt - 2)
  for (let at = extensionsAt; at < end; at += 4 + serverHello.readUInt16BE(at + 2))
    if (serverHello.readUInt16BE(at) === keyShare) return true
  return false
}

test('a TLS peer with an unknown, wrong or missing pre-shared key is refused', async (t) => {
  const { address, accepted, refusal } = await echoServer(t)
  const connect = (identity: string) =>
    nodeStreams.connect(address, { ...WAIT, psk: { ...NEW, identity } })
  await assert.rejects(connect('unknown'), { fault: 'rejected' })
  assert.match(await refusal(), /^rejected/)
  await assert.rejects(connect('old'), { fault: 'other' })
  assert.match(await refusal(), /^other/)
  assert.equal(await ping(await nodeStreams.connect(address, WAIT)), 'no')
  assert.match(await refusal(), /^plaintext/)
  await assert.rejects(clientStreams({ rejectUnauthorized: false }).connect(address, WAIT))
  assert.equal(accepted.length, 0)
})

test('a client with a pre-shared key refuses a server that uses a certificate or no TLS', async (t) => {
  const options = { ...WAIT, psk: OLD }
  const { address } = await echoServer(t, broker)
  await assert.rejects(nodeStreams.connect(address, options), /certificate/)
  const plain = await nodeStreams.listen(ANY, (connection) => {
    connection.handle({ onData: () => connection.write([new Uint8Array(9)]), onClose: () => {} })
  })
  t.after(() => plain.close())
  await assert.rejects(nodeStreams.connect(plain.address, options), { fault: 'plaintext' })
})

test('an altered TLS record closes the connection and is not delivered', async (t) => {
  const { address, accepted } = await echoServer(t)
  const proxy = net.createServer((near) => {
    const far = net.connect(address).on('error', () => near.destroy())
    far
      .pipe(near)
      .on('error', () => {})
      .on('close', () => far.destroy())
    near.on('data', (chunk: Buffer) => {
      if (accepted.length > 0) chunk.writeUInt8(chunk.readUInt8(6) ^ 1, 6)
      far.write(chunk)
    })
  })
  await once(proxy.listen(ANY), 'listening')
  t.after(() => proxy.close())
  const { port } = proxy.address() as net.AddressInfo
  const connection = await nodeStreams.connect({ ...ANY, port }, { ...WAIT, psk: OLD })
  await within(10_000, 'the handshake completes', () => accepted.length > 0)
  assert.match(await ping(connection), /closed|lost/)
})

test('a stalled TLS handshake is dropped at its deadline', { timeout: 30_000 }, async (t) => {
  const { address } = await echoServer(t)
  t.mock.timers.enable({ apis: ['setTimeout'] })
  const socket = net
    .connect(address)
    .on('error', () => {})
    .resume()
  socket.write(Uint8Array.of(0x16, 3))
  const ticker = setInterval(() => t.mock.timers.tick(5000), 20)
  await new Promise((resolve) => socket.once('close', resolve))
  clearInterval(ticker)
  assert.equal(socket.bytesRead, 0)
})

test('reset() ends a TLS or a plain connection with a reset', async (t) => {
  const secure = tlsServerStreams({ options: broker, onRefused: () => {} })
  for (const [server, client] of [
    [secure, clientStreams({ ca })],
    [nodeStreams, nodeStreams],
  ] as const) {
    let error: Error | undefined
    const listener = await server.listen(ANY, (connection) => {
      const onData = (chunk: Uint8Array) => void connection.write([chunk.slice()])
      connection.handle({ onData, onClose: (why) => (error = why) })
    })
    t.after(() => listener.close())
    const connection = await client.connect(listener.address, WAIT)
    await new Promise((resolve) => {
      connection.handle({ onData: () => connection.reset?.(), onClose: resolve })
      connection.write([utf8('x')])
    })
    await within(10_000, 'the server sees the reset', () => /ECONNRESET/.test(`${error?.message}`))
  }
})
