// Control links under network faults. Messages may be lost but are never duplicated, reordered or
// mixed up, and links reconnect.

import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import {
  linkedPair,
  linkFault,
  Net,
  type Node,
  numbered,
} from '../../../../support/broker/control-transport.ts'
import { fc } from '../../../../support/fast-check.ts'
import { seedCount } from '../../../../support/seed-count.ts'

function increasing(numbers: readonly number[]): boolean {
  return numbers.every((number, i) => i === 0 || number > (numbers[i - 1] as number))
}

/** Sends a number every `everyMs` until `ms` have passed. */
async function keepSending(
  net: Net,
  from: Node,
  to: Node,
  ms: number,
  numbers: { next: number },
  everyMs: number = 20,
): Promise<void> {
  for (let passed = 0; passed < ms; passed += everyMs) {
    from.send(to, numbers.next++)
    await net.run(everyMs)
  }
}

describe('a control link that is reset', () => {
  for (const [what, from, to] of [
    ['in the outbound direction', 'a', 'b'],
    ['in the inbound direction', 'b', 'a'],
  ] as const) {
    it(`${what} after any byte reconnects without duplicating or reordering messages`, async () => {
      // More than a hello and a frame are long.
      for (let bytes = 1; bytes <= 150; bytes++) {
        const { net, a, b } = await new Net(bytes).withPair()
        const numbers = { next: 0 }
        const { resets } = net.world.network.counts
        net.world.network.resetAfter(from, to, bytes)
        await keepSending(net, a, b, 300, numbers)
        if (to === 'b') assert.ok(net.world.network.counts.resets > resets)
        await net.until('the link is up', () => a.peers.isConnected(b.id))
        const last = numbers.next
        await keepSending(net, a, b, 100, numbers)
        const received = b.numbersFrom(a)
        assert.ok(increasing(received), received.join(' '))
        for (let number = last; number < numbers.next; number++) {
          assert.ok(received.includes(number), `${number} of ${last} to ${numbers.next - 1}`)
        }
      }
    })
  }

  it('reports that it went down and came back', async () => {
    const { net, a, b } = await linkedPair(5, 1)
    net.world.network.resetConnections('b')
    await net.run(2)
    assert.equal(a.peers.isConnected(b.id), false)
    await net.until('the link is up', () => a.peers.isConnected(b.id), 100)
    assert.deepEqual(a.events, ['b up', 'b down', 'b up'])
    assert.equal(await a.metric('lost_links_total'), 1)
  })
})

describe('a half-open connection', () => {
  it('is detected although its dialer keeps sending', async () => {
    const { net, a, b } = await linkedPair(8, 0)
    net.world.network.halfOpen('b', 'a')
    await keepSending(net, a, b, 4200, { next: 1 }, 100)
    assert.deepEqual(a.events.slice(0, 2), ['b up', 'b down'])
  })
})

describe('an unreachable peer', () => {
  it('delays neither its senders nor other peers', async () => {
    const { net, a, b } = await new Net(10).withPair()
    const c = await net.start('c')
    net.world.network.cut('a', 'b')
    let number = 0
    for (; number < 200; number++) {
      a.send(b, number)
      assert.equal(a.send(c, number), true)
      await net.run(20)
      assert.equal(c.numbersFrom(a).at(-1), number)
    }
    assert.deepEqual(a.events, ['c up'])
    assert.deepEqual(b.received, [])
    net.world.network.heal('a', 'b')
    while (!a.peers.isConnected(b.id)) {
      a.send(b, number)
      await net.run(20)
      assert.ok(number++ < 500)
    }
    a.send(b, number)
    await net.run(20)
    assert.equal(b.numbersFrom(a).at(-1), number)
  })

  it('that refuses connections causes one warning for each outage, however many attempts fail', async () => {
    const { net, a, b } = await new Net(11).withPair()
    b.process.kill()
    await keepSending(net, a, b, 10_000, { next: 0 })
    const told = (): number => a.log.filter((line) => /^warn.*cannot be reached/.test(line)).length
    assert.equal(a.log.filter((line) => line.startsWith('warn')).length, 1)
    assert.ok((await a.metric('failed_dials_total')) > 3)
    assert.ok((await a.metric('dropped_messages_total')) > 400)
    const returned = await net.start('b')
    await keepSending(net, a, returned, 70_000, { next: 0 }, 200)
    assert.ok(a.peers.isConnected(returned.id))
    assert.equal(told(), 1)
    returned.process.kill()
    await keepSending(net, a, returned, 10_000, { next: 1000 })
    assert.equal(told(), 2)
  })
})

describe('a slow link', () => {
  it('is not considered dead while bytes arrive', async () => {
    const { net, a, b } = await linkedPair(12, 0)
    net.world.network.change('a', 'b', { bytesPerMs: 20 })
    // Twenty seconds of data, with every ping queued after it.
    const bytes = 40_000
    for (let number = 1; number <= 10; number++) {
      assert.ok(a.peers.send(b.id, [numbered(number, bytes)]))
    }
    await net.run(25_000)
    assert.deepEqual(a.events, ['b up'])
    assert.equal(b.numbersFrom(a).at(-1), 10)
  })
})

describe('a process that was paused', () => {
  it('does not mistake its own pause for a dead link', async () => {
    const { net, a, b } = await new Net(13).withPair()
    a.send(b, 1)
    await net.run(1500)
    a.process.pause()
    await net.run(3700)
    a.process.resume({ timersFirst: true })
    await net.run(2000)
    assert.deepEqual(a.events, ['b up'])
  })
})

describe('a restarted broker', () => {
  it('is reconnected at once when it dials, despite any pending back-off', async () => {
    const { net, a, b } = await new Net(14).withPair()
    b.process.kill()
    // Long enough for the longest pauses.
    await keepSending(net, a, b, 20_000, { next: 0 })
    const again = await net.start('b', { bootCount: 2 })
    again.send(a, 1)
    const took = await net.until('the link is up', () => a.peers.isConnected(b.id))
    assert.ok(took < 10, `${took} ms`)
  })

  it('is reconnected at once, even though its host went down unnoticed', async () => {
    const { net, a, b } = await linkedPair(15, 1)
    b.process.powerOff({ keepUnsynced: true })
    await net.run(500)
    const again = await net.start('b', { bootCount: 2 })
    again.send(a, 1)
    await net.run(10)
    a.send(again, 2)
    await net.run(10)
    assert.deepEqual(again.numbersFrom(a), [2])
    assert.deepEqual(a.events, ['b up', 'b down', 'b up'])
  })
})

describe('random faults between three brokers', () => {
  it('never duplicate or reorder control messages, and delivery resumes afterwards', async () => {
    const holds = fc.asyncProperty(
      fc.nat(),
      fc.array(linkFault(400), { minLength: 1, maxLength: 12 }),
      async (seed, faults) => {
        const net = new Net(seed)
        const nodes = [await net.start('a'), await net.start('b'), await net.start('c')]
        let number = 0
        const sendAll = (): void => {
          for (const from of nodes) for (const to of nodes) if (from !== to) from.send(to, number)
          number++
        }
        await net.inject(faults, { leastBytesPerMs: 2, everyMs: 50 }, sendAll)
        // A half-open link is found in four seconds; a dial to a peer that did not answer in one, after two more.
        for (let passed = 0; passed < 12_000; passed += 50) {
          sendAll()
          await net.run(50)
        }
        const last = number
        for (let i = 0; i < 20; i++) {
          sendAll()
          await net.run(50)
        }
        const expected = Array.from({ length: 20 }, (_, i) => last + i)
        for (const from of nodes) {
          for (const to of nodes) {
            if (from === to) continue
            const received = to.numbersFrom(from)
            assert.ok(increasing(received), `${from.name} to ${to.name}: ${received.join(' ')}`)
            assert.deepEqual(received.slice(-20), expected, `${from.name} to ${to.name}`)
          }
        }
        for (const node of nodes) assert.equal(await node.metric('bad_frames_total'), 0)
      },
    )
    await fc.assert(holds, { numRuns: seedCount(20, 5) })
  })
})
