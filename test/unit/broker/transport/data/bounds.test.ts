// Queue limits, timeouts and isolation between peers on data links.

import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import type { Streams } from '../../../../../src/ports/streams.ts'
import { DataNet } from '../../../../support/broker/data-transport.ts'

const KIB = 1024

describe('a data link to a peer that does not read', () => {
  it('holds no more memory than the connection limit, and does not delay other peers', async () => {
    const { net, a, b } = await new DataNet(1).withPair()
    const c = await net.start('c')
    const deaf = [a.lead(b, { batchBytes: 20 * KIB }), a.lead(b, { bulk: true, batchBytes: 9000 })]
    const well = a.lead(c, { batchBytes: 20 * KIB })
    await net.run(100)
    b.process.pause()
    const before = deaf.reduce((sum, one) => sum + one.givenBytes, 0)
    for (let i = 0; i < 50; i++) {
      for (const one of [...deaf, well]) one.append(10)
      await net.run(20)
    }
    assert.equal(well.acked, 500)
    const given = deaf.reduce((sum, one) => sum + one.givenBytes, 0) - before
    // What is queued, a turn more, and the network's window.
    assert.ok(given <= (256 + 128 + 256) * KIB, `${given} bytes`)
    b.process.resume()
    await net.until('the deaf one has all', () => deaf.every((one) => one.acked === one.end))
  })

  it('drops and counts control messages beyond the queue limit', async () => {
    const { net, a, b } = await new DataNet(2).withPair({ settings: { controlBytesMax: 10 * KIB } })
    const sender = a.lead(b, { batchBytes: 20 * KIB })
    await net.run(100)
    b.process.pause()
    sender.append(100)
    await net.run(100)
    const word = { kind: 'watermarks', of: [{ channel: 0, highWatermark: 1 }] } as const
    let taken = 0
    for (let i = 0; i < 1000; i++) if (a.links.send(b.id, word)) taken++
    assert.ok(taken > 100 && taken < 500, `${taken} taken`)
    assert.equal(await a.metric('dropped_messages_total'), 1000 - taken)
    b.process.resume()
    await net.run(1000)
    assert.equal(b.words.filter((kind) => kind === 'watermarks').length, taken)
  })

  it('is detected as half-open by the dialer, which serves other peers meanwhile and reconnects', async () => {
    const { net, a, b } = await new DataNet(3).withPair()
    const sender = a.lead(b)
    const other = a.lead(await net.start('c'))
    await net.run(100)
    assert.ok(net.world.network.halfOpen('b', 'a') > 0)
    sender.append(1)
    other.append(1)
    await net.until('the other peer has its entry', () => other.acked === 1, 100)
    const events = (): string[] => a.events.filter((event) => event.startsWith('b '))
    const found = await net.until('the loss is found', () => events().length > 1)
    assert.ok(found > 2000 && found <= 4100, `after ${found} ms`)
    await net.until('it arrives', () => sender.acked === 1, 200)
    assert.deepEqual(events(), ['b out up 1', 'b out down 1', 'b out up 1'])
  })
})

describe('a large entry on a slow link', () => {
  it('is not mistaken for an idle link in either direction', async () => {
    const { net, a, b } = await new DataNet(4).withPair()
    const sender = a.lead(b, { batchBytes: 2000 * KIB })
    await net.run(100)
    net.world.network.change('a', 'b', { bytesPerMs: 100 })
    sender.append(1)
    await net.until('it arrives', () => sender.acked === 1, 60_000)
    assert.deepEqual(a.events, ['b out up 1'])
  })
})

describe('an unreachable peer on the data port', () => {
  it('is redialled with growing back-off, however many flows are waiting', async () => {
    const net = new DataNet(6)
    const calls: number[] = []
    const watched = (real: Streams): Streams => ({
      listen: (address, onConnection) => real.listen(address, onConnection),
      connect: (address, options) => {
        calls.push(net.now())
        return real.connect(address, options)
      },
    })
    const a = await net.start('a', { streams: watched })
    const b = await net.start('b')
    const senders = Array.from({ length: 50 }, () => a.lead(b))
    await net.run(100)
    b.process.kill()
    for (let i = 0; i < 300; i++) {
      for (const one of senders) one.append(1)
      await net.run(100)
    }
    assert.ok(calls.length > 15 && calls.length < 40, `${calls.length} dials in 30 s`)
    assert.equal(a.log.filter((line) => line.startsWith('warn')).length, 2, a.log.join('\n'))
    const again = await net.start('b', { bootCount: 2 })
    // It comes up by itself, and what was appended meanwhile arrives.
    await net.until('the link is up', () => a.events.at(-1) === 'b out up 2', 2500)
    assert.equal(again.events.at(-1), 'a in up 1')
  })

  it('that keeps resetting connections is redialled at a limited rate, and no connection leaks', async () => {
    const { net, a, b } = await new DataNet(7).withPair()
    const sender = a.lead(b)
    for (let i = 0; i < 400; i++) {
      sender.append(1)
      net.world.network.resetConnections('b')
      await net.run(50)
    }
    const ups = a.events.filter((event) => event.startsWith('b out up')).length
    assert.ok(ups < 40, `${ups} links in 20 s`)
    await net.until('all are acknowledged', () => sender.acked === 400)
    assert.deepEqual([await a.metric('links'), await b.metric('connections')], [1, 1])
  })
})
