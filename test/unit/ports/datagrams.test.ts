import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { test } from 'node:test'
import { ANSWER_MAGIC, PING_MAGIC, writeEcho } from '../../../src/base/echo.ts'
import { nodeDatagrams } from '../../../src/io/udp/node-datagrams.ts'
import type { Datagrams } from '../../../src/ports/datagrams.ts'
import type { Address } from '../../../src/ports/streams.ts'
import { SimClock } from '../../../src/sim/ports/clock.ts'
import { Gate } from '../../../src/sim/ports/gate.ts'
import { simLog } from '../../../src/sim/ports/log.ts'
import { simNetwork } from '../../../src/sim/ports/network.ts'
import { deferred } from '../../support/time.ts'
import { driven } from '../../support/virtual-time.ts'

const NONCE = Uint8Array.of(1, 2, 3, 4, 5, 6, 7, 8)
const PING = writeEcho(PING_MAGIC, NONCE)
const ANSWER = writeEcho(ANSWER_MAGIC, NONCE)

function datagramsSuite(
  name: string,
  run: (body: (datagrams: Datagrams, host: string) => Promise<void>) => Promise<void>,
): void {
  test(`${name} datagrams: a packet arrives intact with its sender address`, () =>
    run(async (datagrams, host) => {
      const anyPort = { host, port: 0 }
      const [arrival, arrived] = deferred<{ packet: Uint8Array; from: Address }>()
      const receiver = await datagrams.bind(anyPort, (packet, from) => arrived({ packet, from }))
      const sender = await datagrams.bind(anyPort, () => undefined)
      sender.send(Uint8Array.of(1, 2, 3), receiver.address)
      const { packet, from } = await arrival
      assert.deepEqual([...packet], [1, 2, 3])
      assert.deepEqual(from, sender.address)
      await sender.close()
      await sender.close()
      sender.send(Uint8Array.of(1), receiver.address)
      await receiver.close()
    }))

  test(`${name} datagrams: the socket answers a ping by itself, and passes on all else`, () =>
    run(async (datagrams, host) => {
      let [arrival, arrived] = deferred<string>()
      const bind = (who: string) =>
        datagrams.bind({ host, port: 0 }, (packet) => arrived(`${who} ${packet.join()}`))
      const [sender, receiver] = [await bind('sender'), await bind('receiver')]
      const exchange = (packet: Uint8Array): Promise<string> => {
        ;[arrival, arrived] = deferred<string>()
        sender.send(packet, receiver.address)
        return arrival
      }
      assert.equal(await exchange(PING), `sender ${ANSWER.join()}`)
      for (const other of [ANSWER, PING.subarray(0, -1), Uint8Array.of(...PING, 0)])
        assert.equal(await exchange(other), `receiver ${other.join()}`)
      await Promise.all([sender.close(), receiver.close()])
    }))

  test(`${name} datagrams: sending to an unbound port succeeds; a port binds only once`, () =>
    run(async (datagrams, host) => {
      const socket = await datagrams.bind({ host, port: 0 }, () => undefined)
      const gone = await datagrams.bind({ host, port: 0 }, () => undefined)
      await gone.close()
      socket.send(Uint8Array.of(1), gone.address)
      await assert.rejects(
        datagrams.bind(socket.address, () => undefined),
        /in use/,
      )
      await socket.close()
      await (await datagrams.bind(socket.address, () => undefined)).close()
    }))
}

datagramsSuite('UDP', (body) => body(nodeDatagrams(new SimClock(), simLog()), '127.0.0.1'))
datagramsSuite('simulated', (body) => {
  const clock = new SimClock()
  return driven(clock, () => body(simNetwork({ clock, seed: 1 }).datagrams('a'), 'a'))
})

test('a blocked event loop answers pings, and keeps only some of the other packets', async (t) => {
  const [flood, lastByte] = [2000, 9]
  const [end, ended] = deferred<void>()
  let received = 0
  const datagrams = nodeDatagrams(new SimClock(), simLog())
  const socket = await datagrams.bind({ host: '127.0.0.1', port: 0 }, (packet) => {
    if (packet[0] === lastByte) ended()
    else received++
  })
  t.after(() => socket.close())
  // Each packet is followed by a ping, so the kernel's buffer never fills.
  const peer = `
    const socket = require('node:dgram').createSocket('udp4')
    let left = ${flood}
    const next = () => {
      if (left-- === 0) return socket.close()
      socket.send(Buffer.alloc(1000))
      socket.send(Buffer.from([${PING.join()}]))
    }
    socket.on('message', next).connect(${socket.address.port}, '127.0.0.1', next)`
  assert.equal(spawnSync(process.execPath, ['-e', peer], { timeout: 60_000 }).status, 0)
  const again = setInterval(() => socket.send(Uint8Array.of(lastByte), socket.address), 10)
  await end.finally(() => clearInterval(again))
  assert.ok(received > 100 && received < flood / 2, `${received} packets were kept`)
})

test('a simulated process answers pings with a blocked event loop, but not while paused', async () => {
  const clock = new SimClock()
  const network = simNetwork({ clock, seed: 1 })
  const gate = new Gate(clock)
  let answers = 0
  const asked = await network.datagrams('a', gate).bind({ host: 'a', port: 1 }, () => undefined)
  const asker = await network.datagrams('b').bind({ host: 'b', port: 1 }, () => answers++)
  const answersAfter = async (act: () => void): Promise<number> => {
    act()
    asker.send(PING, asked.address)
    await clock.advance(100, () => Promise.resolve())
    return answers
  }
  assert.equal(await answersAfter(() => gate.hold('event-loop')), 1)
  assert.equal(await answersAfter(() => gate.hold('process')), 1)
  assert.equal(await answersAfter(() => gate.release()), 3)
  assert.equal(await answersAfter(() => gate.close()), 3)
})

test('simulated packets are lost, duplicated and reordered deterministically for a seed', async () => {
  const run = async (seed: number): Promise<number[]> => {
    const clock = new SimClock()
    const options = { clock, seed, packetLoss: 0.2, packetDoubling: 0.2 }
    const datagrams = simNetwork(options).datagrams('a')
    const got: number[] = []
    const receiver = await datagrams.bind({ host: 'a', port: 1 }, (packet) => {
      got.push(packet[0] as number)
    })
    const sender = await datagrams.bind({ host: 'a', port: 2 }, () => undefined)
    for (let i = 0; i < 100; i++) sender.send(Uint8Array.of(i), receiver.address)
    await clock.advance(100, () => Promise.resolve())
    return got
  }
  const got = await run(1)
  assert.deepEqual(await run(1), got)
  assert.notDeepEqual(await run(2), got)
  assert.ok(new Set(got).size < 100, 'some are lost')
  assert.ok(new Set(got).size < got.length, 'some are doubled')
  assert.notDeepEqual(
    [...got].sort((a, b) => a - b),
    got,
    'some are overtaken',
  )
})
