import assert from 'node:assert/strict'
import { once } from 'node:events'
import { connect, createServer } from 'node:net'
import { test } from 'node:test'
import { PortPool } from '../../../src/app/test-cluster/port-pool.ts'
import { nodeStreams } from '../../../src/io/tcp/node-streams.ts'
import { eventually } from '../../support/virtual-time.ts'

const host = '127.0.0.1'
const CLIENTS = 160
const SHARES_PORTS = process.platform === 'linux' && !process.versions.node.startsWith('20.')
const HAS_FFI = process.versions.node.localeCompare('26.9.0', 'en', { numeric: true }) >= 0
const pool = new PortPool()

test('a burst of connections is accepted, several per turn where sockets can share a port', async (t) => {
  const port = await pool.take()
  let accepted = 0
  const listener = await nodeStreams.listen({ host, port }, (connection) => {
    accepted++
    connection.destroy()
  })
  t.after(() => listener.close())
  for (let i = 0; i < CLIENTS; i++)
    connect(port, host)
      .on('error', () => {})
      .resume()
  const counts = new Set<number>()
  await eventually(() => counts.add(accepted).has(CLIENTS))
  if (SHARES_PORTS) assert.ok(counts.size < CLIENTS / 2, `${counts.size} turns`)
  t.diagnostic(`${CLIENTS} connections in ${counts.size} turns`)
})

test('another program cannot join a port with SO_REUSEPORT', async (t) => {
  const address = { host, port: await pool.take() }
  const listener = await nodeStreams.listen(address, () => {})
  t.after(() => listener.close())
  const other = createServer().listen({ ...address, reusePort: true })
  t.after(() => other.close())
  const bound = once(other, 'listening')
  if (SHARES_PORTS && !HAS_FFI) await bound
  else await assert.rejects(bound, /EADDRINUSE|ENOTSUP/)
})

test('a second listener cannot share a port, and gets it once the first has closed', async () => {
  const address = { host, port: await pool.take() }
  const first = await nodeStreams.listen(address, () => {})
  await assert.rejects(
    nodeStreams.listen(address, () => {}),
    /EADDRINUSE/,
  )
  await first.close()
  await (await nodeStreams.listen(address, () => {})).close()
})
