// Pipelining, idle connections and damaged bytes on the HTTP port, over real sockets.

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { connect, type Socket } from 'node:net'
import { test } from 'node:test'
import { connect as connectTls } from 'node:tls'
import { prng } from '../../../../src/base/prng.ts'
import { startBroker } from '../../../../src/testing.ts'
import { issue, writeCertificate } from '../../../support/certificates.ts'
import { damaged, pick } from '../../../support/damage.ts'
import { numbers } from '../../../support/groups/records.ts'
import { seedCount } from '../../../support/seed-count.ts'
import { inTempDir } from '../../../support/virtual-time.ts'

const HOST = '127.0.0.1'
const LAST = 'connection: close\r\n'

function get(path: string, headers: string = ''): string {
  return `GET ${path} HTTP/1.1\r\nhost: localhost\r\n${headers}\r\n`
}

function post(path: string, value: unknown): string {
  const body = JSON.stringify(value)
  const headers = `content-type: application/json\r\ncontent-length: ${body.length}\r\n`
  return `POST ${path} HTTP/1.1\r\nhost: localhost\r\n${headers}\r\n${body}`
}

/** All that the broker sends until the connection closes. */
function received(socket: Socket): Promise<string> {
  let text = ''
  socket.on('data', (chunk: Buffer) => (text += chunk.toString())).on('error', () => {})
  return new Promise((resolve) => socket.once('close', () => resolve(text)))
}

for (const scheme of ['HTTP', 'HTTPS']) {
  test(`${scheme} connections`, (t) =>
    inTempDir(async (dir) => {
      const issuer = await issue({ name: 'test CA' })
      const tls = writeCertificate(dir, await issue({ name: 'broker', issuer, hosts: [HOST] }))
      await using broker = await startBroker({
        config: { http_api: true, ...(scheme === 'HTTPS' && tls) },
      })
      const address = { host: HOST, port: broker.httpPort ?? assert.fail() }
      const exchange = (requests: string): Promise<string> => {
        const socket =
          scheme === 'HTTPS' ? connectTls({ ...address, ca: issuer.cert }) : connect(address)
        socket.write(requests)
        return received(socket)
      }

      await t.test('pipelined requests take effect and are answered in order', async () => {
        const indexes = numbers(20)
        const pairs = indexes.map(
          (i) =>
            post('/v1/topics/t/records', { records: [{ value: `v${i}` }] }) +
            get('/v1/topics/t/records?last=1'),
        )
        const create = post('/v1/topics', { name: 't', policy: { partitions: 1 } })
        const text = await exchange(create + pairs.join('') + get('/healthz', LAST))
        assert.deepEqual(
          text.match(/"offset":\d+,"error":null|"value":"v\d+"/g),
          indexes.flatMap((i) => [`"offset":${i},"error":null`, `"value":"v${i}"`]),
        )
      })

      await t.test('300 silent sockets leave /healthz working', async () => {
        const silent: Socket[] = []
        try {
          for (let i = 0; i < 300; i++) {
            const socket = connect(address).on('error', () => {})
            silent.push(socket)
            await once(socket, 'connect')
          }
          assert.match(await exchange(get('/healthz', LAST)), /^HTTP\/1.1 200/)
        } finally {
          for (const socket of silent) socket.destroy()
        }
      })
    }))
}

test('damaged bytes on the HTTP port cause no internal error [long]', async () => {
  await using broker = await startBroker({ config: { http_api: true } })
  const address = { host: HOST, port: broker.httpPort ?? assert.fail() }
  const chunked = 'content-type: application/json\r\ntransfer-encoding: chunked\r\n'
  const requests = [
    get('/metrics'),
    get('/v1/topics/%74%c3%a9/records?offset=0&contains=%ff'),
    get('http://localhost/v1/topics?limit=1', 'origin: http://localhost\r\n'),
    get('/v1/topics/t/tail', 'last-event-id: 00.0-0\r\n'),
    post('/v1/topics', { name: '' }),
    `${get('/v1/topics', chunked).replace('GET', 'POST')}2\r\n{}\r\n0\r\n\r\n`,
  ]
  let answered = 0
  for (let seed = 1; seed <= seedCount(10_000, 300); seed++) {
    const rng = prng(seed)
    const socket = connect(address)
    socket.end(damaged(rng, Buffer.from(pick(rng, requests) + pick(rng, requests))))
    const text = await received(socket)
    assert.doesNotMatch(text, /HTTP\/1.1 500/, `seed ${seed}`)
    answered += Number(text !== '')
  }
  assert.ok(answered > 100)
  assert.equal((await fetch(`http://${HOST}:${address.port}/healthz`)).status, 200)
})
