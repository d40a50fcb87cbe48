// The time-out of a request's body, over a real socket and with a mocked interval.

import assert from 'node:assert/strict'
import { connect } from 'node:net'
import { type TestContext, test } from 'node:test'
import { nodeHttp } from '../../../../src/io/http/node-http.ts'
import { HTTP_STALL_MS } from '../../../../src/io/http/timings.ts'
import type { HttpRequest } from '../../../../src/ports/http.ts'
import { eventually } from '../../../support/virtual-time.ts'

/** Sends one part in each HTTP_STALL_MS, and then a last byte. Undefined if the body was cut off. */
async function receivedBytes(
  t: TestContext,
  parts: readonly number[],
): Promise<number | undefined> {
  let request: HttpRequest | undefined
  let body: Promise<Uint8Array | undefined> | undefined
  const listener = await nodeHttp.serve({ host: '127.0.0.1', port: 0 }, async (incoming) => {
    t.mock.timers.enable({ apis: ['setInterval'] })
    request = incoming
    body = incoming.readBody(1_000_000)
    await body
    return { status: 200, contentType: 'text/plain', body: '' }
  })
  const socket = connect(listener.address).on('error', () => {})
  t.after(() => {
    t.mock.timers.reset()
    socket.destroy()
    return listener.close()
  })
  const length = parts.reduce((sum, bytes) => sum + bytes, 1)
  socket.write(`POST / HTTP/1.1\r\nhost: a\r\ncontent-length: ${length}\r\n\r\n`)
  let sentBytes = 0
  for (const bytes of parts) {
    socket.write('x'.repeat(bytes))
    sentBytes += bytes
    const expected = sentBytes
    await eventually(() => request?.transfers()[0]?.doneBytes === expected)
    t.mock.timers.tick(HTTP_STALL_MS)
  }
  socket.write('x')
  return (await body)?.length
}

test('a body may take many time-outs, if 4 KiB arrive in each', async (t) => {
  assert.equal(await receivedBytes(t, [4096, 4096, 4096]), 3 * 4096 + 1)
})

test('a body is cut off once less arrives, however much came before', async (t) => {
  assert.equal(await receivedBytes(t, [100_000, 4095]), undefined)
})
