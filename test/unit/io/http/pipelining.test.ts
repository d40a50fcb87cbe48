// Pipelined requests over real sockets, with and without TLS.

import assert from 'node:assert/strict'
import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import { once } from 'node:events'
import { connect, type Socket } from 'node:net'
import { text } from 'node:stream/consumers'
import { type TestContext, test } from 'node:test'
import { connect as connectTls } from 'node:tls'
import { nodeHttp, nodeHttps } from '../../../../src/io/http/node-http.ts'
import type { HttpRequest, HttpResponse } from '../../../../src/ports/http.ts'
import { issue } from '../../../support/certificates.ts'
import { pause, within } from '../../../support/time.ts'

const HOST = '127.0.0.1'
const issuer = await issue({ name: 'test CA' })
const certificate = await issue({ name: 'broker', issuer, hosts: [HOST] })

function request(path: string, headers: string = '', body: string = ''): string {
  return `${body ? 'POST' : 'GET'} ${path} HTTP/1.1\r\nhost: a\r\n${headers}\r\n${body}`
}

function post(path: string, body: string, headers: string = ''): string {
  return request(path, `${headers}content-length: ${body.length}\r\n`, body)
}

const CHUNKED = request('/chunked', 'transfer-encoding: chunked\r\n', '2\r\nab\r\n0\r\n\r\n')
const LAST = request('/last', 'connection: close\r\n')

/** Answers with the path and the length of the body. It never answers /stall. */
async function handle(incoming: HttpRequest): Promise<HttpResponse> {
  const { path } = incoming
  if (path === '/stall') await incoming.closed
  const body = path === '/unread' ? undefined : await incoming.readBody(1_000_000)
  const padding = path === '/large' ? ' '.repeat(8_000_000) : ''
  return { status: 200, contentType: 'text/plain', body: `<${path} ${body?.length}>${padding}` }
}

async function answers(socket: Socket): Promise<string[]> {
  return (await text(socket)).match(/(?<=<).*?(?=>)|(?<=HTTP\/1.1 )[14]\d\d/g) ?? []
}

/** Counts the requests for which Node has made objects. */
function countParsed(t: TestContext): () => number {
  const onStart = t.mock.fn()
  subscribe('http.server.request.start', onStart)
  t.after(() => unsubscribe('http.server.request.start', onStart))
  return () => onStart.mock.callCount()
}

for (const scheme of ['HTTP', 'HTTPS']) {
  const open = async (t: TestContext): Promise<Socket> => {
    const isTls = scheme === 'HTTPS'
    const http = isTls ? nodeHttps({ options: certificate, onRefused: () => {} }) : nodeHttp
    const listener = await http.serve({ host: HOST, port: 0 }, handle)
    const { address } = listener
    const socket = isTls ? connectTls({ ...address, ca: issuer.cert }) : connect(address)
    t.after(() => {
      socket.destroy()
      return listener.close()
    })
    await once(socket, isTls ? 'secureConnect' : 'connect')
    return socket.setNoDelay()
  }

  test(`${scheme}: requests are not parsed while an earlier one is unanswered`, async (t) => {
    const parsed = countParsed(t)
    const refused = request('/', 'expect: nothing\r\n')
    for (const stalled of [request('/stall'), post('/stall', 'body')]) {
      const before = parsed()
      const socket = await open(t)
      socket.write(refused + CHUNKED + stalled + (refused + request('/')).repeat(500))
      await within(10_000, 'the stalled request is parsed', () => parsed() - before >= 3)
      assert.equal(parsed() - before, 3)
    }
  })

  test(`${scheme}: a pipeline of any length is answered in order [long]`, async (t) => {
    const socket = await open(t)
    const paths = Array.from({ length: 5000 }, (_, i) => `/${i}`)
    socket.write(paths.map((path) => request(path)).join('') + LAST)
    assert.deepEqual(await answers(socket), [...paths.map((path) => `${path} 0`), '/last 0'])
  })

  test(`${scheme}: large bodies and responses can be pipelined`, async (t) => {
    const socket = await open(t)
    const body = request('/inner').repeat(10_000)
    const round = post('/unread', body) + request('/large') + post('/read', body)
    socket.write(round + round + LAST)
    const expected = ['/unread undefined', '/large 0', `/read ${body.length}`]
    assert.deepEqual(await answers(socket), [...expected, ...expected, '/last 0'])
  })

  test(`${scheme}: a pipeline may be split at any byte [long]`, async (t) => {
    const socket = await open(t)
    const received = answers(socket)
    const round = [
      request('/get'),
      post('/post', 'a\r\n\r'),
      CHUNKED,
      '\r\n',
      post('/continue', 'a', 'expect: 100-continue\r\n'),
      post('/upgrade', 'a', 'connection: upgrade\r\nupgrade: h2c\r\n'),
    ].join('')
    const expected = []
    for (let at = 0; at < round.length; at++) {
      socket.write(round.slice(0, at))
      await pause(1)
      socket.write(round.slice(at))
      await pause(1)
      expected.push('/get 0', '/post 4', '/chunked 2', '100', '/continue 1', '/upgrade 1')
    }
    socket.write(LAST)
    assert.deepEqual(await received, [...expected, '/last 0'])
  })
}
