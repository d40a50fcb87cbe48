// Queue limits, timeouts, reconnect back-off and shutdown of control links.

import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import type { Streams } from '../../../../../src/ports/streams.ts'
import { PEER_MESSAGE_BYTES_MAX } from '../../../../../src/wire/peer/frame.ts'
import {
  linkedPair,
  Net,
  type Node,
  numbered,
} from '../../../../support/broker/control-transport.ts'

const KIB = 1024

describe('the queue for a peer that does not read', () => {
  it('is bounded; the excess is dropped, counted and logged once, and other peers are unaffected', async () => {
    const { net, a, b } = await new Net(1).withPair({ settings: { outboxBytesMax: 3 * KIB * KIB } })
    const c = await net.start('c')
    a.send(b, 0)
    a.send(c, 0)
    await net.run(100)
    b.process.pause()
    let taken = 0
    for (let number = 1; number <= 100; number++) {
      if (a.peers.send(b.id, [numbered(number, 100 * KIB)])) taken++
      assert.equal(a.send(c, number), true)
      await net.run(10)
    }
    assert.equal(c.numbersFrom(a).length, 101)
    // Besides what the network's window holds.
    const most = 3 * KIB * KIB + 256 * KIB
    assert.ok(taken * 100 * KIB <= most, `${taken} taken`)
    assert.ok(taken * 100 * KIB > most - 200 * KIB, `${taken} taken`)
    assert.equal(await a.metric('dropped_messages_total'), 100 - taken)
    assert.equal(a.log.filter((line) => line.includes('the send queue is full')).length, 1)
    b.process.resume()
    await net.run(500)
    const expected = Array.from({ length: taken + 1 }, (_, number) => number)
    assert.deepEqual(b.numbersFrom(a), expected)
    assert.ok(a.peers.send(b.id, [numbered(500, 100 * KIB)]))
    await net.run(500)
    assert.equal(b.numbersFrom(a).at(-1), 500)
  })

  it('is counted as dropped when the link is lost', async () => {
    const { net, a, b } = await linkedPair(2, 0)
    b.process.pause()
    // The connection has enough after a MiB; what is sent then waits before it.
    for (let number = 1; number <= 10; number++) {
      a.peers.send(b.id, [numbered(number, 1000 * KIB)])
      await net.run(10)
    }
    net.world.network.resetConnections('a')
    await net.run(10)
    const dropped = await a.metric('dropped_messages_total')
    assert.ok(dropped >= 7 && dropped < 10, `${dropped} dropped`)
  })
})

describe('a message sent while connecting', () => {
  it('is queued up to a limit and sent first once the link is up', async () => {
    const { net, a, b } = await new Net(3).withPair({ settings: { dialBytesMax: 10 * KIB } })
    net.world.network.change('a', 'b', { latencyMs: [50, 50] })
    const taken = [1, 2, 3, 4, 5].map((number) => a.peers.send(b.id, [numbered(number, 3 * KIB)]))
    assert.deepEqual(taken, [true, true, true, false, false])
    await net.until('the link is up', () => a.peers.isConnected(b.id))
    a.send(b, 6)
    await net.run(200)
    assert.deepEqual(b.numbersFrom(a), [1, 2, 3, 6])
  })

  it('is dropped if the connection attempt fails', async () => {
    const { net, a, b } = await new Net(4).withPair()
    net.world.network.cut('a', 'b')
    assert.equal(a.send(b, 1), true)
    await net.run(1010)
    assert.equal(await a.metric('dropped_messages_total'), 1)
    assert.equal(a.send(b, 2), false)
    net.world.network.heal('a', 'b')
    await net.until('the link is up', () => a.peers.isConnected(b.id))
    a.send(b, 3)
    await net.run(10)
    assert.deepEqual(b.numbersFrom(a), [3])
  })

  it('is dropped while the address is unknown', async () => {
    const { net, a, b } = await new Net(5).withPair()
    a.addresses.set(b.id, undefined)
    assert.equal(a.send(b, 1), false)
    await net.run(10)
    a.addresses.set(b.id, { host: 'b', port: 2923 })
    await net.until('the link is up', () => a.peers.isConnected(b.id), 60)
  })
})

describe('a control message', () => {
  it('over the frame size limit is dropped and reported, while other messages arrive', async () => {
    const { net, a, b } = await linkedPair(6, 0)
    const messages = [numbered(1), numbered(2, PEER_MESSAGE_BYTES_MAX), numbered(3)]
    assert.equal(a.peers.send(b.id, messages), false)
    await net.run(1000)
    assert.deepEqual(b.numbersFrom(a), [0, 1, 3])
    assert.equal(await a.metric('dropped_messages_total'), 1)
    assert.ok(a.log.some((line) => line.includes('exceed the frame size limit')))
  })

  it('just under the frame size limit is delivered', async () => {
    const { net, a, b } = await linkedPair(6, 0)
    assert.ok(a.peers.send(b.id, [numbered(1, PEER_MESSAGE_BYTES_MAX - 100), numbered(2)]))
    await net.run(2000)
    assert.deepEqual(b.numbersFrom(a), [0, 1, 2])
  })
})

/** Brokers `a` and `b`. Notes when each dial of `a` began and how many were under way. */
async function watched(seed: number) {
  const net = new Net(seed)
  const calls: number[] = []
  const most = { atOnce: 0 }
  let underWay = 0
  const streams = (real: Streams): Streams => ({
    listen: (address, onConnection) => real.listen(address, onConnection),
    connect: async (address, options) => {
      calls.push(net.now())
      most.atOnce = Math.max(most.atOnce, ++underWay)
      try {
        return await real.connect(address, options)
      } finally {
        underWay--
      }
    },
  })
  return { ...(await net.withPair({ streams })), calls, most }
}

async function sendFor(net: Net, from: Node, to: Node, ms: number): Promise<void> {
  for (let passed = 0; passed < ms; passed += 5) {
    from.send(to, passed)
    await net.run(5)
  }
}

describe('connection attempts of a control link', () => {
  it('back off exponentially with jitter, up to two seconds, when they are refused', async () => {
    const { net, a, b, calls, most } = await watched(7)
    b.process.kill()
    await sendFor(net, a, b, 30_000)
    const pauses = calls.slice(1).map((at, i) => at - (calls[i] as number))
    assert.ok(pauses.length > 15 && pauses.length < 40, `${pauses.length} dials`)
    for (const [i, pause] of pauses.entries()) {
      const whole = Math.min(2000, 50 * 2 ** i)
      assert.ok(pause >= whole / 2 && pause <= whole + 10, `pause ${i} is ${pause} ms`)
    }
    assert.ok(new Set(pauses.slice(8).map(Math.round)).size > 5, 'they are not all alike')
    assert.equal(most.atOnce, 1)
  })

  it('that get no response time out after a second, one at a time', async () => {
    const { net, a, b, calls, most } = await watched(8)
    net.world.network.cut('a', 'b')
    await sendFor(net, a, b, 30_000)
    assert.ok(calls.length >= 10 && calls.length < 20, `${calls.length} dials`)
    assert.equal(most.atOnce, 1)
  })

  it('fail after a second if the handshake gets no response', async () => {
    const { net, a, b } = await new Net(9).withPair()
    await net.world.network.streams('mute').listen({ host: 'mute', port: 1 }, (connection) => {
      connection.handle({ onData: () => {}, onClose: () => {} })
    })
    a.addresses.set(b.id, { host: 'mute', port: 1 })
    a.send(b, 1)
    await net.run(999)
    assert.equal(await a.metric('failed_dials_total'), 0)
    await net.run(2)
    assert.equal(await a.metric('failed_dials_total'), 1)
  })

  it('stop when nothing more is sent to the peer', async () => {
    const { net, a, b, calls } = await watched(10)
    a.send(b, 1)
    await net.run(100)
    b.process.kill()
    await net.run(60_000)
    // The link that was lost is tried once more.
    assert.equal(calls.length, 2)
    a.send(b, 2)
    assert.equal(calls.length, 3)
  })

  it('restart without back-off when a stable link is lost', async () => {
    const { net, a, b, calls } = await watched(18)
    net.world.network.cut('a', 'b')
    await sendFor(net, a, b, 20_000)
    net.world.network.heal('a', 'b')
    await sendFor(net, a, b, 3000)
    assert.equal(a.peers.isConnected(b.id), true)
    await net.run(2000)
    const dials = calls.length
    net.world.network.resetConnections('b')
    await net.run(2)
    assert.equal(calls.length, dials + 1)
    await net.until('the link is up', () => a.peers.isConnected(b.id), 10)
  })

  it('back off when a peer accepts connections and drops them at once', async () => {
    const { net, a, b, calls } = await watched(11)
    for (let passed = 0; passed < 10_000; passed += 5) {
      a.send(b, passed)
      await net.run(5)
      if (a.peers.isConnected(b.id)) net.world.network.resetConnections('b')
    }
    assert.ok(calls.length < 20, `${calls.length} dials`)
  })
})

describe('stopping the control transport', () => {
  it('flushes queued messages, closes all connections and receives nothing more', async () => {
    const { net, a, b } = await new Net(12).withPair()
    const c = await net.start('c')
    b.send(a, 0)
    a.send(b, 0)
    await net.run(100)
    // Beyond what the connection takes at once.
    for (let number = 1; number <= 5; number++) {
      assert.ok(a.peers.send(b.id, [numbered(number, 500 * KIB)]))
    }
    a.send(c, 1)
    b.send(a, 1)
    let stopped = false
    const stopping = a.peers.stop().then(() => {
      stopped = true
    })
    assert.equal(a.peers.isConnected(b.id), false)
    assert.equal(a.send(b, 6), false)
    await net.run(900)
    await stopping
    assert.ok(stopped)
    assert.deepEqual(b.numbersFrom(a), [0, 1, 2, 3, 4, 5])
    assert.deepEqual(a.numbersFrom(b), [0])
    assert.deepEqual(c.received, [])
    await net.run(20_000)
    assert.equal(await a.metric('connections'), 0)
    assert.equal(await b.metric('connections'), 0)
    assert.deepEqual(a.events, ['b up'])
  })

  it('waits only about a second for a peer that does not read', async () => {
    const { net, a, b } = await new Net(13).withPair()
    a.send(b, 0)
    b.send(a, 0)
    await net.run(100)
    b.process.pause()
    for (let number = 1; number <= 5; number++) a.peers.send(b.id, [numbered(number, 500 * KIB)])
    let stopped = false
    const stopping = a.peers.stop().then(() => {
      stopped = true
    })
    await net.run(900)
    assert.equal(stopped, false)
    await net.run(200)
    await stopping
    assert.equal(await a.metric('connections'), 0)
  })

  it('cancels connection attempts and back-off in any state, and may be done twice', async () => {
    for (const afterMs of [0, 0.2, 1, 500, 1010, 1020]) {
      const { net, a, b } = await new Net(14).withPair()
      if (afterMs >= 500) net.world.network.cut('a', 'b')
      a.send(b, 0)
      await net.run(afterMs)
      const stopping = Promise.all([a.peers.stop(), a.peers.stop()])
      await net.run(1100)
      await stopping
      net.world.network.calm()
      const { received } = b
      const before = received.length
      await net.run(10_000)
      assert.equal(received.length, before)
      assert.equal(await b.metric('connections'), 0)
      assert.equal(await a.metric('links'), 0)
    }
  })

  it('closes its listener', async () => {
    const { net, a, b } = await new Net(15).withPair()
    await a.peers.stop()
    b.send(a, 1)
    await net.run(100)
    assert.equal(b.peers.isConnected(a.id), false)
    assert.equal(await b.metric('failed_dials_total'), 1)
  })

  it('is allowed from a receive handler', async () => {
    const { net, a, b } = await new Net(16).withPair()
    let stopping: Promise<void> | undefined
    b.onReceive = () => {
      stopping = b.peers.stop()
    }
    a.send(b, 1)
    a.send(b, 2)
    await net.run(1200)
    assert.ok(stopping !== undefined)
    await stopping
    assert.deepEqual(b.numbersFrom(a), [1])
  })
})

describe('an error thrown by a receive handler', () => {
  it('is rethrown and never blamed on the sender', async () => {
    const { net, a, b } = await new Net(17).withPair()
    b.onReceive = () => {
      throw new RangeError('a bug')
    }
    a.send(b, 1)
    await assert.rejects(net.run(100), /a bug/)
    assert.equal(await b.metric('bad_frames_total'), 0)
  })
})
