// Data links deliver each channel's entries once and in order, with and without faults.

import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { linkFault } from '../../../../support/broker/control-transport.ts'
import { DataNet, type DataNode, type Sender } from '../../../../support/broker/data-transport.ts'
import { fc } from '../../../../support/fast-check.ts'
import { seedCount } from '../../../../support/seed-count.ts'

async function allArrive(net: DataNet, withinMs: number = 20_000): Promise<void> {
  for (const node of net.nodes) {
    for (const sender of node.senders) {
      await net.until(
        `${node.name} to ${sender.to.name} ${sender.channel}: all of ${sender.end} are acknowledged`,
        () => sender.acked === sender.end,
        withinMs,
      )
      assert.equal(sender.to.haveOf(sender, node), sender.end)
    }
  }
}

describe('links on the data port', () => {
  it('deliver all entries of all channels, large and small, in order', async () => {
    const appends = fc.array(
      fc.record({
        from: fc.nat(2),
        to: fc.nat(1),
        channel: fc.nat(2),
        entries: fc.integer({ min: 1, max: 30 }),
        pauseMs: fc.oneof(fc.constant(0), fc.nat(30)),
      }),
      { maxLength: 40 },
    )
    const holds = fc.asyncProperty(fc.nat(), appends, async (seed, plan) => {
      const net = new DataNet(seed)
      const nodes = [await net.start('a'), await net.start('b'), await net.start('c')]
      const senders = new Map<string, Sender>()
      for (const { from, to, channel, entries, pauseMs } of plan) {
        const leader = nodes[from] as DataNode
        const follower = nodes[(from + 1 + to) % 3] as DataNode
        const key = `${from} ${to} ${channel}`
        const batchBytes = (n: number): number => (n % 10 === 9 ? 70_000 : 7 * n)
        const sender =
          senders.get(key) ?? leader.lead(follower, { bulk: channel === 2, batchBytes })
        senders.set(key, sender)
        sender.append(entries)
        await net.run(pauseMs)
      }
      await allArrive(net)
    })
    await fc.assert(holds, { numRuns: seedCount(20, 5) })
  })

  it('are opened with a flow and reported to both sides with their boot counts', async () => {
    const net = new DataNet(1)
    const a = await net.start('a', { bootCount: 3 })
    const b = await net.start('b', { bootCount: 5 })
    await net.run(1000)
    assert.equal(await b.metric('connections'), 0)
    a.lead(b)
    await net.run(100)
    assert.deepEqual([a.events, b.events], [['b out up 5'], ['a in up 3']])
    assert.deepEqual([await a.metric('links'), await b.metric('connections')], [1, 1])
  })

  it('are opened by a control message, which is dropped until the link is up', async () => {
    const { net, a, b } = await new DataNet(1).withPair()
    const open = { kind: 'watermarks', of: [] } as const
    assert.equal(a.links.send(b.id, open), false)
    assert.equal(await a.metric('dropped_messages_total'), 1)
    await net.run(100)
    assert.equal(a.links.send(b.id, open), true)
    await net.run(100)
    assert.deepEqual(b.words, ['watermarks'])
    // The peer has not dialled: there is nothing on which an answer could go.
    assert.equal(a.links.send(b.id, { kind: 'acks', of: [] }), false)
  })

  it('stay up through an hour without entries', async () => {
    const { net, a, b } = await new DataNet(1).withPair()
    const sender = a.lead(b)
    await net.run(3_600_000)
    sender.append(3)
    await allArrive(net, 100)
    assert.deepEqual([a.events.length, b.events.length], [1, 1])
  })

  it('stop polling a closed flow, and stop dialling when the last flow closes', async () => {
    const { net, a, b } = await new DataNet(1).withPair()
    const [one, two] = [a.lead(b), a.lead(b)]
    await net.run(100)
    one.append(5)
    one.close()
    one.close()
    two.append(5)
    await net.run(100)
    assert.deepEqual([one.acked, two.acked], [0, 5])
    two.close()
    b.process.kill()
    await net.run(10_000)
    const dials = await a.metric('failed_dials_total')
    await net.run(60_000)
    assert.equal(await a.metric('failed_dials_total'), dials)
  })

  it('carry an entry of the maximum size', async () => {
    const { net, a, b } = await new DataNet(2).withPair()
    a.lead(b, { batchBytes: 64 * 1024 * 1024 - 61 }).append(1)
    a.lead(b).append(10)
    await allArrive(net)
    assert.equal(await b.metric('bad_frames_total'), 0)
  })
})

describe('a data connection that is reset', () => {
  for (const [what, from, to] of [
    ['in the outbound direction', 'a', 'b'],
    ['in the inbound direction', 'b', 'a'],
  ] as const) {
    it(`${what} after any byte reconnects and resumes at the next entry`, async () => {
      // More than a hello, the words and some frames are long.
      for (let bytes = 1; bytes <= 700; bytes += bytes < 150 ? 1 : 7) {
        const { net, a, b } = await new DataNet(bytes).withPair()
        const senders = [a.lead(b), a.lead(b, { batchBytes: 10 })]
        net.world.network.resetAfter(from, to, bytes)
        for (let i = 0; i < 10; i++) {
          for (const sender of senders) sender.append(1)
          await net.run(10)
        }
        await allArrive(net)
      }
    })
  }
})

describe('random faults between three brokers', () => {
  it('do not prevent any entry from arriving exactly once and in order', async () => {
    const holds = fc.asyncProperty(
      fc.nat(),
      fc.array(linkFault(3000), { minLength: 1, maxLength: 10 }),
      async (seed, faults) => {
        const net = new DataNet(seed)
        const nodes = [await net.start('a'), await net.start('b'), await net.start('c')]
        for (const from of nodes) {
          for (const to of nodes) {
            if (from === to) continue
            from.lead(to)
            from.lead(to, { bulk: true, batchBytes: 5000 })
          }
        }
        const appendAll = (): void => {
          for (const { senders } of nodes) for (const sender of senders) sender.append(1)
        }
        await net.inject(faults, { leastBytesPerMs: 20, everyMs: 100 }, appendAll)
        await allArrive(net, 60_000)
        for (const node of nodes) assert.equal(await node.metric('bad_frames_total'), 0)
      },
    )
    await fc.assert(holds, { numRuns: seedCount(15, 5) })
  })
})
