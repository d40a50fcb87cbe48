// Control messages arrive intact, in order, with the correct sender and with batches preserved.

import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { Net, numbered } from '../../../../support/broker/control-transport.ts'
import { fc } from '../../../../support/fast-check.ts'
import { seedCount } from '../../../../support/seed-count.ts'

describe('control links between brokers', () => {
  it('deliver every message in order to its recipient when there are no faults', async () => {
    const sends = fc.array(
      fc.record({
        from: fc.nat(2),
        to: fc.nat(1),
        sizes: fc.array(fc.oneof(fc.nat(40), fc.nat(9000)), { minLength: 1, maxLength: 5 }),
        pauseMs: fc.oneof(fc.constant(0), fc.nat(30)),
      }),
      { maxLength: 60 },
    )
    const holds = fc.asyncProperty(fc.nat(), sends, async (seed, plan) => {
      const net = new Net(seed)
      const nodes = [await net.start('a'), await net.start('b'), await net.start('c')]
      const expected = new Map<string, number[]>()
      for (const [i, { from, to, sizes, pauseMs }] of plan.entries()) {
        const sender = nodes[from]
        const receiver = nodes[(from + 1 + to) % 3]
        assert.ok(sender !== undefined && receiver !== undefined)
        const numbers = sizes.map((_, k) => i * 10 + k)
        const messages = sizes.map((bytes, k) => numbered(i * 10 + k, bytes))
        assert.ok(sender.peers.send(receiver.id, messages))
        const key = `${sender.name}${receiver.name}`
        expected.set(key, [...(expected.get(key) ?? []), ...numbers])
        await net.run(pauseMs)
      }
      await net.run(1000)
      for (const sender of nodes) {
        for (const receiver of nodes) {
          const numbers = expected.get(`${sender.name}${receiver.name}`) ?? []
          assert.deepEqual(receiver.numbersFrom(sender), numbers)
        }
      }
    })
    await fc.assert(holds, { numRuns: seedCount(40, 10) })
  })

  it('report the wall clock of a peer before its first message and periodically afterwards', async () => {
    const { net, a, b } = await new Net(1).withPair()
    let known: number | undefined
    b.onReceive = () => {
      known ??= b.clocks.get(a.id)
    }
    const beganMs = a.process.ports.clock.wall()
    a.send(b, 1)
    await net.run(500)
    assert.deepEqual(b.numbersFrom(a), [1])
    assert.ok(known !== undefined && known >= beganMs)
    for (let second = 0; second < 62; second++) {
      a.send(b, 2)
      await net.run(1000)
    }
    assert.ok((b.clocks.get(a.id) ?? 0) >= beganMs + 59_000)
  })

  it('carry messages that are sent together in one frame', async () => {
    const { net, a, b } = await new Net(1).withPair()
    a.peers.send(
      b.id,
      Array.from({ length: 256 }, (_, shard) => numbered(shard)),
    )
    await net.run(100)
    assert.deepEqual(b.together, [256])
  })

  it('are opened by the first send, and only in its direction', async () => {
    const { net, a, b } = await new Net(1).withPair()
    await net.run(5000)
    assert.equal(await b.metric('connections'), 0)
    assert.ok(a.send(b, 1))
    assert.equal(a.peers.isConnected(b.id), false)
    await net.run(100)
    assert.equal(a.peers.isConnected(b.id), true)
    assert.equal(b.peers.isConnected(a.id), false)
    assert.deepEqual([a.events, b.events], [['b up'], []])
    assert.deepEqual([await a.metric('links'), await b.metric('connections')], [1, 1])
  })

  it('stay up through an hour without messages', async () => {
    const { net, a, b } = await new Net(1).withPair()
    a.send(b, 1)
    await net.run(3_600_000)
    a.send(b, 2)
    await net.run(100)
    assert.deepEqual(b.numbersFrom(a), [1, 2])
    assert.deepEqual(a.events, ['b up'])
  })

  it('allow a reply from within a receive handler', async () => {
    const { net, a, b } = await new Net(1).withPair()
    b.onReceive = () => b.send(a, 7)
    a.send(b, 1)
    await net.run(100)
    assert.deepEqual(a.numbersFrom(b), [7])
  })
})
