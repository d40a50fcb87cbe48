// When the first seed fails in any way, the client tries the next and reports no error.
// server/response-times.test.ts checks how soon.

import assert from 'node:assert/strict'
import { type AddressInfo, createServer, type Socket } from 'node:net'
import { after, before, test } from 'node:test'
import { EastGuard } from '../../../src/index.ts'
import { startBroker, type TestBroker } from '../../../src/testing.ts'
import { isError } from '../../support/client/error-code.ts'

let broker: TestBroker

before(async () => {
  broker = await startBroker()
})

after(() => broker.stop())

async function listener(
  t: { after(end: () => Promise<void>): void },
  met: (socket: Socket) => void,
): Promise<string> {
  const sockets = new Set<Socket>()
  const server = createServer((socket) => {
    sockets.add(socket)
    socket.on('error', () => {})
    met(socket)
  })
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
  t.after(async () => {
    for (const socket of sockets) socket.destroy()
    await new Promise((resolve) => server.close(resolve))
  })
  return `127.0.0.1:${(server.address() as AddressInfo).port}`
}

const FIRST: Readonly<Record<string, (socket: Socket) => void>> = {
  'never responds': () => {},
  'closes the connection': (socket) => socket.destroy(),
  'speaks HTTP': (socket) => socket.write('HTTP/1.1 400 Bad Request\r\n\r\n'),
}

for (const [what, met] of Object.entries(FIRST)) {
  test(`the client tries the next seed when the first ${what}`, async (t) => {
    const first = await listener(t, met)
    // The call would fail if it waited for the first seed to time out.
    await using client = new EastGuard({ seeds: [first, broker.address], connectTimeoutMs: 60_000 })
    assert.deepEqual(await client.admin().listTopics({ timeoutMs: 30_000 }), [])
  })
}

test('a single seed that is not a broker is reported as such', async (t) => {
  const first = await listener(t, (socket) => socket.write('HTTP/1.1 400 Bad Request\r\n\r\n'))
  await using client = new EastGuard({ seeds: [first] })
  await assert.rejects(
    client.admin().listTopics({ timeoutMs: 300 }),
    isError('CONNECTION_FAILED', /not an EastGuard broker/),
  )
})

test('when the only seed closes the connection, the error suggests checking the port', async (t) => {
  const first = await listener(t, (socket) => socket.destroy())
  await using client = new EastGuard({ seeds: [first] })
  await assert.rejects(
    client.admin().listTopics({ timeoutMs: 300 }),
    isError('CONNECTION_FAILED', /starting or stopping, or the port is not its client_port/),
  )
})

test('seeds of two real clusters are refused before the first write', async () => {
  await using other = await startBroker()
  await using client = new EastGuard({ seeds: [other.address, broker.address] })
  await assert.rejects(client.admin().createTopic('t'), { code: 'CLUSTER_MISMATCH' })
  assert.deepEqual(await client.admin().listTopics(), [])
})
