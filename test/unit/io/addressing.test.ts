// Name resolution and IP families, over loopback sockets with a mocked resolver.

import assert from 'node:assert/strict'
import dns, { type LookupAddress } from 'node:dns'
import { networkInterfaces } from 'node:os'
import { type TestContext, test } from 'node:test'
import { HostCache } from '../../../src/io/dns/host-cache.ts'
import { nodeStreamsWith } from '../../../src/io/tcp/node-streams.ts'
import { nodeDatagrams } from '../../../src/io/udp/node-datagrams.ts'
import type { Address } from '../../../src/ports/streams.ts'
import { simLog } from '../../../src/sim/ports/log.ts'
import { pause, within } from '../../support/time.ts'

const HOST = '127.0.0.1'
const NAME = 'broker.test'
const PACKET = Uint8Array.of(1)
const HAS_IPV6 = Object.values(networkInterfaces())
  .flat()
  .some((each) => each?.address === '::1')

type Answer = () => Promise<LookupAddress[]>
const up: Answer = async () => [{ address: HOST, family: 4 }]
const down: Answer = () => Promise.reject(new Error('EAI_AGAIN'))
const hanging: Answer = () => new Promise(() => {})

function setUp(t: TestContext) {
  const state = { nowMs: 0, answer: up }
  const lookups = t.mock.method(dns.promises, 'lookup', () => state.answer()).mock
  const clock = { monotonic: () => state.nowMs }
  const log = simLog()
  const hosts = new HostCache(clock, log)
  const senders: Address[] = []
  const bind = async (host: string) => {
    const socket = await nodeDatagrams(clock, log, hosts).bind({ host, port: 0 }, (_, from) =>
      senders.push(from),
    )
    t.after(() => socket.close())
    return socket
  }
  const resolve = () => new Promise((done) => hosts.resolve(NAME, done))
  return {
    state,
    lookups,
    hosts,
    senders,
    bind,
    resolve,
    logged: () => log.lines.map(({ message }) => message),
  }
}

test('packets and new connections use the last good address while DNS fails or hangs', async (t) => {
  const { state, lookups, hosts, senders, bind, logged } = setUp(t)
  const socket = await bind(HOST)
  const streams = nodeStreamsWith(hosts.lookup)
  const listener = await streams.listen({ host: HOST, port: 0 }, (accepted) => accepted.destroy())
  t.after(() => listener.close())
  for (const answer of [up, down, down, hanging, hanging]) {
    state.answer = answer
    state.nowMs += 10_000
    senders.length = 0
    for (let i = 0; i < 10; i++) socket.send(PACKET, { ...socket.address, host: NAME })
    await within(5000, 'the packets arrive', () => senders.length === 10)
    const connection = await streams.connect(
      { ...listener.address, host: NAME },
      { timeoutMs: 5000 },
    )
    connection.destroy()
  }
  assert.equal(lookups.callCount(), 4)
  assert.deepEqual(logged(), ['DNS lookup failed; using the last known address'])
})

test('the DNS cache picks up a name that appears late or changes its address', async (t) => {
  const { state, resolve, logged } = setUp(t)
  state.answer = down
  assert.match(String(await resolve()), /DNS lookup failed: EAI_AGAIN/)
  state.answer = up
  state.nowMs += 1000
  assert.deepEqual(await resolve(), await up())
  assert.equal(logged().at(-1), 'DNS lookup works again')
  state.answer = async () => [{ address: '127.0.0.2', family: 4 }]
  state.nowMs += 1000
  await resolve()
  await pause(0)
  assert.deepEqual(await resolve(), await state.answer())
})

test('an IPv6 socket reaches IPv4 peers by address and by name', {
  skip: !HAS_IPV6 && 'there is no IPv6',
}, async (t) => {
  const { bind, senders } = setUp(t)
  const [v4, v6] = [await bind(HOST), await bind(`::ffff:${HOST}`)]
  v6.send(PACKET, v4.address)
  v6.send(PACKET, { ...v4.address, host: NAME })
  v4.send(PACKET, { ...v6.address, host: HOST })
  await within(5000, 'the packets arrive', () => senders.length === 3)
  assert.deepEqual(
    senders.map(({ host }) => host),
    [HOST, HOST, HOST],
  )
})

test('a peer in an unreachable IP family is logged once', {
  skip: !HAS_IPV6 && 'there is no IPv6',
}, async (t) => {
  const { bind, logged } = setUp(t)
  const [v4, v6] = [await bind(HOST), await bind('::1')]
  for (let i = 0; i < 3; i++) v4.send(PACKET, v6.address)
  assert.equal(logged().length, 1)
  assert.match(logged().join(), /cannot send to \[::1\].*no IPv4 address/)
})
