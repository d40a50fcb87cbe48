// Which control links are pinged, how soon a dead peer is found, and how unused links are closed.

import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { prng } from '../../../../../src/base/prng.ts'
import { MIB } from '../../../../../src/model/topic/policy.ts'
import { pingFrame } from '../../../../../src/wire/peer/frame.ts'
import { Net, type Node, numbered } from '../../../../support/broker/control-transport.ts'
import { seedCount } from '../../../../support/seed-count.ts'

const PING_BYTES = pingFrame({ number: 0, wallMs: 0 }).length

async function linked(seed: number): Promise<[Net, Node, Node]> {
  const net = new Net(seed)
  const a = await net.start('a')
  const b = await net.start('b')
  a.send(b, 0)
  await net.run(2050)
  return [net, a, b]
}

async function sendEvery(net: Net, a: Node, b: Node, everyMs: number, ms: number): Promise<void> {
  for (let passed = 0; passed < ms; passed += everyMs) {
    a.send(b, 1)
    await net.run(everyMs)
  }
}

async function assertNoFailure(...nodes: Node[]): Promise<void> {
  for (const node of nodes) {
    assert.deepEqual(
      node.log.filter((line) => !/^debug|^info: connected/.test(line)),
      [],
    )
    assert.ok(node.events.every((event) => event.endsWith('up')))
    assert.equal(new Set(node.events).size, node.events.length)
    for (const name of ['lost_links', 'failed_dials', 'dropped_messages', 'bad_frames'])
      assert.equal(await node.metric(`${name}_total`), 0, name)
  }
}

describe('pings', () => {
  async function pingsIn20s(everyMs: number): Promise<number> {
    const [net, a, b] = await linked(1)
    const before = await a.metric('sent_bytes_total')
    a.send(b, 1)
    const messageBytes = (await a.metric('sent_bytes_total')) - before
    await sendEvery(net, a, b, everyMs, 20_000)
    await assertNoFailure(a, b)
    const bytes = (await a.metric('sent_bytes_total')) - before
    return (bytes - messageBytes * (1 + 20_000 / everyMs)) / PING_BYTES
  }

  for (const everyMs of [200, 2000, 10_000]) {
    it(`are not sent with a message every ${everyMs} ms`, async () => {
      assert.ok((await pingsIn20s(everyMs)) <= 1)
    })
  }

  it('report a step of the wall clock within a second', async () => {
    const [net, a, b] = await linked(2)
    const beforeMs = a.process.ports.clock.wall()
    net.world.clock.shiftWall(3_600_000)
    await net.run(1000)
    assert.ok((b.clocks.get(a.id) ?? 0) > beforeMs + 3_600_000)
  })
})

describe('a silent peer', () => {
  for (let phaseMs = 0; phaseMs < 1000; phaseMs += 300) {
    it(`is found within four seconds after steady traffic, phase ${phaseMs}`, async () => {
      for (const keepsSending of [true, false]) {
        const [net, a, b] = await linked(3)
        await sendEvery(net, a, b, 100, 3000 + phaseMs)
        if (!keepsSending) await net.run(200)
        b.process.pause()
        if (keepsSending) await sendEvery(net, a, b, 100, 4100)
        else await net.run(4100)
        assert.deepEqual(a.events, ['b up', 'b down'])
      }
    })

    it(`is found within four seconds of an occasional message, phase ${phaseMs}`, async () => {
      const [net, a, b] = await linked(4)
      await net.run(phaseMs)
      b.process.pause()
      await net.run(10_000)
      a.send(b, 1)
      const foundMs = await net.until('the loss is found', () => !a.peers.isConnected(b.id))
      assert.ok(foundMs >= 3000 && foundMs <= 4010, `after ${foundMs} ms`)
    })

    it(`keeps a busy link through a pause of under three seconds, phase ${phaseMs}`, async () => {
      const [net, a, b] = await linked(5)
      // Pongs then arrive shortly before the dialer's ticks.
      net.world.network.change('b', 'a', { latencyMs: [900, 900] })
      await sendEvery(net, a, b, 50, 5800 + phaseMs)
      b.process.pause()
      await sendEvery(net, a, b, 50, 2900)
      b.process.resume({ timersFirst: false })
      await sendEvery(net, a, b, 50, 3000)
      assert.deepEqual(a.events, ['b up'])
    })
  }

  it('is dropped by the acceptor once it should have closed the link', async () => {
    const [net, a, b] = await linked(6)
    a.process.powerOff({ keepUnsynced: true })
    await net.run(34_000)
    assert.equal(await b.metric('connections'), 0)
  })
})

describe('an unused link', () => {
  async function closed(seed: number): Promise<[Net, Node, Node]> {
    const [net, a, b] = await linked(seed)
    await net.run(27_000)
    assert.equal(await b.metric('connections'), 1)
    await net.run(4000)
    assert.equal(await a.metric('links'), 0)
    assert.equal(await b.metric('connections'), 0)
    return [net, a, b]
  }

  it('is closed and reopened without a sign of failure, even for a large message', async () => {
    const [net, a, b] = await closed(7)
    assert.ok(a.peers.isConnected(b.id))
    assert.ok(a.peers.send(b.id, [numbered(1, 2 * MIB)]))
    await net.run(500)
    assert.deepEqual(b.numbersFrom(a), [0, 1])
    await assertNoFailure(a, b)
  })

  it('reaches a peer that has restarted meanwhile', async () => {
    const [net, a, b] = await closed(9)
    b.process.kill()
    const again = await net.start('b', { bootCount: 2 })
    a.send(again, 1)
    await net.run(100)
    assert.deepEqual(again.numbersFrom(a), [1])
    await assertNoFailure(a, again)
  })

  for (const fault of ['has died', 'has no address']) {
    it(`goes down on its next use if the peer ${fault}, but not inside the call`, async () => {
      const [net, a, b] = await closed(10)
      if (fault === 'has died') b.process.kill()
      else a.addresses.delete(b.id)
      a.send(b, 1)
      assert.deepEqual(a.events, ['b up'])
      await net.run(20)
      assert.deepEqual(a.events, ['b up', 'b down'])
      assert.equal(await a.metric('dropped_messages_total'), 1)
    })
  }

  it('is reported as lost, not closed, if its last message may not have arrived', async () => {
    const { net, a, b } = await new Net(11).withPair({ settings: { idleMs: 1000 } })
    a.send(b, 0)
    await net.run(500)
    net.world.network.cut('a', 'b')
    a.send(b, 1)
    await net.run(6000)
    assert.deepEqual(a.events, ['b up', 'b down'])
  })

  it('loses no message while both ends close and reopen at random', async () => {
    for (let seed = 0; seed < seedCount(200, 10); seed++) {
      const random = prng(seed)
      const upTo = (max: number): number => Math.floor(random.float() * max)
      const net = new Net(seed)
      const a = await net.start('a', { settings: { idleMs: 1000 } })
      const b = await net.start('b', { settings: { idleMs: 1000 } })
      net.world.network.change('a', 'b', { latencyMs: [1, 1 + upTo(100)] })
      const numbers = Array.from({ length: 40 }, (_, number) => number)
      for (const number of numbers) {
        assert.ok(a.send(b, number) && b.send(a, number))
        // Links close at whole seconds.
        await net.run(1000 * (1 + upTo(4)) - (net.now() % 1000) + upTo(5) - 2)
      }
      await net.run(1000)
      assert.deepEqual(b.numbersFrom(a), numbers, `seed ${seed}`)
      assert.deepEqual(a.numbersFrom(b), numbers, `seed ${seed}`)
      assert.ok(a.lines('closed an unused').length > 3 && b.lines('closed an unused').length > 3)
      await assertNoFailure(a, b)
    }
  })
})
