// Brokers persist the boot ids of their peers. A broker started from an outdated data directory is
// rejected and stops sending.

import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { newestStart } from '../../../../../src/model/cluster/boot-history.ts'
import {
  idOf,
  Memory,
  Net,
  startNumber,
  startsTo,
} from '../../../../support/broker/control-transport.ts'

describe('the boot id of a connecting broker', () => {
  it('is remembered by peers on both inbound and outbound connections', async () => {
    const net = new Net(1)
    const a = await net.start('a', { bootCount: 3 })
    const b = await net.start('b', { bootCount: 5 })
    a.send(b, 1)
    await net.until('it came', () => b.numbersFrom(a).length === 1)
    assert.deepEqual(b.memory.lastStartOf(a.id), startNumber(3))
    assert.deepEqual(a.memory.lastStartOf(b.id), startNumber(5))
  })

  it('is persisted before the handshake completes, without delaying other peers', async () => {
    const { net, a, b } = await new Net(2).withPair()
    const { memory } = b
    const c = await net.start('c')
    c.send(b, 1)
    await net.until('it came', () => b.numbersFrom(c).length === 1)
    let kept = (): void => {}
    memory.keep = () => new Promise((resolve) => (kept = resolve))
    a.send(b, 1)
    await net.run(200)
    assert.deepEqual(memory.lastStartOf(a.id), startNumber(1))
    assert.equal(a.peers.isConnected(b.id), false)
    c.send(b, 2)
    await net.until('it came', () => b.numbersFrom(c).length === 2)
    kept()
    await net.until('it came', () => b.numbersFrom(a).length === 1)
    // It is no news any more.
    memory.keep = () => assert.fail('nothing is to be kept')
    a.process.kill()
    const again = await net.start('a')
    again.send(b, 7)
    await net.until('it came', () => b.numbersFrom(again).length === 2)
  })

  it('fails the handshake if it cannot be persisted, and a later attempt succeeds', async () => {
    const { net, a, b } = await new Net(3).withPair()
    const { memory } = b
    memory.keep = () => {
      memory.starts.clear()
      return Promise.reject(new Error('the disk is full'))
    }
    a.send(b, 1)
    await net.run(200)
    assert.equal(a.peers.isConnected(b.id), false)
    assert.equal(await b.metric('connections'), 0)
    assert.ok(
      b.log.some((line) => line.endsWith('could not persist its boot id: the disk is full')),
    )
    assert.deepEqual(a.refusedBy, [])
    memory.keep = () => Promise.resolve()
    await net.until('it is let in', () => a.send(b, 2) && b.numbersFrom(a).length > 0)
  })

  it('is refused if a later boot is seen while it is being persisted', async () => {
    const net = new Net(4)
    const memory = new Memory()
    const b = await net.start('b', { memory })
    const kept: (() => void)[] = []
    memory.keep = () => new Promise((resolve) => kept.push(resolve))
    const old = await net.start('a', { bootCount: 4 })
    old.send(b, 1)
    await net.until('the first is being kept', () => kept.length === 1)
    memory.starts.set(old.id, startNumber(5))
    kept[0]?.()
    await net.until('it is refused', () => old.refusedBy.length === 1)
    assert.deepEqual(b.received, [])
  })
})

describe('a broker restored from an older data directory', () => {
  /** Broker `b`, which has met the fifth boot of `a`. */
  async function knowingBootFive(seed: number) {
    const net = new Net(seed)
    const memory = new Memory()
    memory.starts.set(idOf('a'), startNumber(5))
    return { net, b: await net.start('b', { memory }), memory }
  }

  const copies = {
    'with a lower boot count': startsTo(4),
    'with a diverged history and an equal boot count': startsTo(5, 5, 1),
    'with a diverged history and a higher boot count': startsTo(20, 5, 1),
  }
  for (const [what, starts] of Object.entries(copies)) {
    it(`${what} is rejected, learns which peer rejected it, and stops sending`, async () => {
      const { net, b, memory } = await knowingBootFive(5)
      const c = await net.start('c')
      const a = await net.start('a', { starts })
      a.send(c, 1)
      c.send(a, 1)
      await net.until('others have not met it', () => c.numbersFrom(a).length === 1)
      await net.until('others reach it', () => a.numbersFrom(c).length === 1)
      a.send(b, 1)
      await net.until('it is refused', () => a.refusedBy.length > 0)
      assert.deepEqual(a.refusedBy, [b.id])
      assert.equal(a.send(c, 2), false)
      assert.equal(a.send(b, 2), false)
      c.send(a, 2)
      await net.run(5000)
      assert.deepEqual(c.numbersFrom(a), [1])
      assert.deepEqual(a.numbersFrom(c), [1])
      assert.deepEqual(b.received, [])
      assert.deepEqual(a.refusedBy, [b.id])
      assert.deepEqual(memory.lastStartOf(a.id), startNumber(5))
      await a.peers.stop()
    })

    it(`${what} is also rejected by peers that dial it`, async () => {
      const { net, b, memory } = await knowingBootFive(6)
      const a = await net.start('a', { starts })
      b.send(a, 1)
      await net.run(300)
      assert.deepEqual(b.events, [])
      assert.ok(b.log.some((line) => /the peer's data directory is stale/.test(line)))
      assert.deepEqual(a.received, [])
      assert.deepEqual(memory.lastStartOf(a.id), startNumber(5))
    })
  }

  it('is accepted by boot count when its boot history is too short to compare', async () => {
    const { net, b, memory } = await knowingBootFive(7)
    const starts = startsTo(60, 5, 1)
    const a = await net.start('a', { starts })
    a.send(b, 1)
    await net.until('it came', () => b.numbersFrom(a).length === 1)
    assert.deepEqual(memory.lastStartOf(a.id), newestStart(starts))
  })
})

describe('a handshake refused because the address belongs to another broker', () => {
  it('does not make any broker stop sending', async () => {
    const { net, a, b } = await new Net(8).withPair()
    const c = await net.start('c')
    a.addresses.set(b.id, { host: 'c', port: 2923 })
    a.send(b, 1)
    await net.run(200)
    a.send(c, 1)
    await net.until('it came', () => c.numbersFrom(a).length === 1)
    assert.deepEqual(a.refusedBy, [])
  })
})
