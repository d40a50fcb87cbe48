// What waits, for how long, and what a peer can do to others.

import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import type { Streams } from '../../../src/ports/streams.ts'
import { DataNet, quantile } from './support.ts'

const KIB = 1024

describe('a peer that takes nothing', () => {
  it('holds no more memory than a connection may, and the others get theirs', async () => {
    const net = new DataNet(1)
    const a = await net.start('a')
    const b = await net.start('b')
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

  it('drops words beyond a bound, and counts them', async () => {
    const net = new DataNet(2)
    const a = await net.start('a', { settings: { wordBytesMax: 10 * KIB } })
    const b = await net.start('b')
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

  it('is found by its dialer, who goes on elsewhere meanwhile', async () => {
    const net = new DataNet(3)
    const a = await net.start('a')
    const b = await net.start('b')
    const sender = a.lead(b)
    await net.run(100)
    assert.ok(net.world.network.halfOpen('b', 'a') > 0)
    sender.append(1)
    const found = await net.until('the loss is found', () => a.events.length > 1)
    assert.ok(found > 2000 && found <= 4100, `after ${found} ms`)
    await net.until('it arrives', () => sender.acked === 1, 200)
    assert.deepEqual(a.events, ['b out up 1', 'b out down 1', 'b out up 1'])
  })
})

describe('a large entry on a slow link', () => {
  it('is not taken for silence, whichever way it goes', async () => {
    const net = new DataNet(4)
    const a = await net.start('a')
    const b = await net.start('b')
    const sender = a.lead(b, { batchBytes: 2000 * KIB })
    await net.run(100)
    net.world.network.change('a', 'b', { bytesPerMs: 100 })
    sender.append(1)
    await net.until('it arrives', () => sender.acked === 1, 60_000)
    assert.deepEqual(a.events, ['b out up 1'])
  })
})

interface Link {
  readonly bytesPerMs: number
  /** Each way. */
  readonly latencyMs: number
  /** What the follower takes before it acknowledges. */
  readonly syncMs: number
}

const GIGABIT = 125_000
const LARGE_BYTES = 60 * KIB
/** Many times what a connection holds: it never runs out, and whatever queued behind it would show. */
const BACKLOG = 100
const SMALL_ENTRIES = 30
/** Of the simulated network. */
const WINDOW_BYTES = 256 * KIB

/** The p99 of a flow with few entries, alone or beside one with a standing backlog; and the rate of that one. */
async function measure(
  { bytesPerMs, latencyMs, syncMs }: Link,
  beside?: { readonly bulk: boolean },
): Promise<{ readonly p99Ms: number; readonly bytesPerMs: number }> {
  const net = new DataNet(5)
  const a = await net.start('a')
  const b = await net.start('b')
  const backMs = latencyMs + syncMs
  net.world.network.change('a', 'b', { latencyMs: [latencyMs, latencyMs], bytesPerMs })
  net.world.network.change('b', 'a', { latencyMs: [backMs, backMs], bytesPerMs })
  const small = a.lead(b)
  const large = a.lead(b, { ...beside, batchBytes: LARGE_BYTES })
  await net.run(100)
  const beganMs = net.now()
  while (small.acked < SMALL_ENTRIES) {
    assert.ok(net.now() - beganMs < 1000, 'the small flow gets its turn')
    if (beside !== undefined) large.append(BACKLOG - (large.end - large.acked))
    if (small.end < SMALL_ENTRIES) small.append(1)
    await net.run(WINDOW_BYTES / bytesPerMs)
  }
  return {
    p99Ms: quantile(small.tookMs, 0.99),
    bytesPerMs: (b.haveOf(large, a) * LARGE_BYTES) / (net.now() - beganMs),
  }
}

/** The small flow's p99 without and with a flow that takes all that the link, or its window, carries. */
async function saturated(link: Link, bulk: boolean): Promise<readonly [number, number]> {
  const alone = await measure(link)
  const beside = await measure(link, { bulk })
  const share = beside.bytesPerMs / Math.min(link.bytesPerMs, WINDOW_BYTES / link.latencyMs)
  assert.ok(share > 0.8, `the large flow gets ${share} of the link`)
  return [alone.p99Ms, beside.p99Ms]
}

for (const bulk of [false, true]) {
  describe(`a small flow beside a ${bulk ? 'bulk' : 'plain'} one with a standing backlog`, () => {
    for (const [what, link] of [
      ['the window', { bytesPerMs: 10 * GIGABIT, latencyMs: 0.5, syncMs: 0 }],
      ['a link of 10 Gbit/s', { bytesPerMs: 10 * GIGABIT, latencyMs: 0.1, syncMs: 0.5 }],
    ] as const) {
      it(`waits at most twice as long when that fills ${what}`, async () => {
        const [alone, beside] = await saturated(link, bulk)
        assert.ok(beside <= 2 * alone, `p99 ${beside} ms beside, ${alone} ms alone`)
      })
    }

    it('waits on a slower link only for what the connection has taken already', async () => {
      const link = { bytesPerMs: GIGABIT, latencyMs: 0.1, syncMs: 0.5 }
      const [alone, beside] = await saturated(link, bulk)
      // What is queued, a turn more, and the network's window.
      const aheadMs = ((256 + 128) * KIB + WINDOW_BYTES) / link.bytesPerMs
      assert.ok(beside <= alone + aheadMs, `p99 ${beside} ms beside, ${alone} ms alone`)
    })
  })
}

describe('a peer that is not there', () => {
  it('is dialled again after pauses that grow, however many flows want it', async () => {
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

  it('that comes and goes all the time gets few connections, and none is left over', async () => {
    const net = new DataNet(7)
    const a = await net.start('a')
    const b = await net.start('b')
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
