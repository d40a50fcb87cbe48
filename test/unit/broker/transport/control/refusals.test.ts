// Rejected peers and malformed input do not affect other control links.

import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { clusterId, nodeId } from '../../../../../src/model/ids.ts'
import type { Connection } from '../../../../../src/ports/streams.ts'
import { messageFrames, pingFrame, pongFrame } from '../../../../../src/wire/peer/frame.ts'
import {
  type Hello,
  helloFrame,
  PEER_VERSION,
  refusalFrame,
  welcomeFrame,
} from '../../../../../src/wire/peer/hello.ts'
import {
  CLUSTER,
  idOf,
  linkedPair,
  Memory,
  Net,
  type Node,
  numbered,
  startsTo,
} from '../../../../support/broker/control-transport.ts'
import { fc } from '../../../../support/fast-check.ts'

/** A fake peer that sends raw bytes to a broker. */
class Stranger {
  readonly connection: Connection
  readonly got: Uint8Array[] = []
  closed = false

  private constructor(connection: Connection) {
    this.connection = connection
    connection.handle({
      onData: (chunk) => this.got.push(chunk.slice()),
      onClose: () => {
        this.closed = true
      },
    })
  }

  static async dial(net: Net, to: Node): Promise<Stranger> {
    const dialled = net.world.network
      .streams('stranger')
      .connect({ host: to.name, port: 2923 }, { timeoutMs: 1000 })
    await net.run(5)
    return new Stranger(await dialled)
  }

  /** As the broker `from`. */
  static async greeted(net: Net, from: string, to: Node, bootCount: number = 1): Promise<Stranger> {
    const stranger = await Stranger.dial(net, to)
    stranger.send(helloFrame(helloOf(from, to, { starts: startsTo(bootCount) })))
    await net.run(50)
    assert.equal(stranger.closed, false)
    return stranger
  }

  send(...bytes: Uint8Array[]): void {
    this.connection.write(bytes)
  }

  get text(): string {
    return Buffer.concat(this.got).toString('latin1')
  }
}

function helloOf(from: string, to: Node, more: Partial<Hello> = {}): Hello {
  return {
    version: PEER_VERSION,
    clusterId: CLUSTER,
    nodeId: idOf(from),
    starts: startsTo(1),
    to: to.id,
    ...more,
  }
}

function messageFrame(number: number): Uint8Array {
  const [frame] = messageFrames([numbered(number)]).frames
  assert.ok(frame !== undefined)
  return frame
}

function welcomeOf(nodeId: Node['id']): Uint8Array {
  return welcomeFrame({ version: PEER_VERSION, clusterId: CLUSTER, nodeId, starts: startsTo(1) })
}

/** Has `from` look for `to` at a fake peer, which responds to all data with `answers`. */
async function misdirect(net: Net, from: Node, to: Node, answers: readonly Uint8Array[]) {
  const address = { host: 'fake', port: 1 }
  await net.world.network.streams('fake').listen(address, (connection) => {
    connection.handle({ onData: () => connection.write(answers), onClose: () => {} })
  })
  from.addresses.set(to.id, address)
}

describe('a broker refuses a control connection', () => {
  const cases: Readonly<Record<string, (to: Node) => Partial<Hello>>> = {
    'the connecting broker belongs to cluster dddd': () => ({
      clusterId: clusterId('d'.repeat(32)),
    }),
    'both brokers have node id': (to) => ({ nodeId: to.id }),
    'expected node eeee': (to) => ({ nodeId: to.id, to: nodeId('e'.repeat(32)) }),
    ', but reached': () => ({ to: nodeId('e'.repeat(32)) }),
    'unsupported protocol version 1': () => ({ version: 1 }),
    'unsupported protocol version 9': () => ({ version: 9 }),
    'before 0.5.0 cannot run beside this one. Either stop all brokers': () => ({
      version: 3,
      versionMax: 6,
    }),
    'unsupported protocol version 1 to 2': () => ({ version: 1, versionMax: 2 }),
  }
  for (const [why, wrong] of Object.entries(cases)) {
    it(`with an invalid handshake, giving a reason that contains "${why}"`, async () => {
      const net = new Net(1)
      const b = await net.start('b')
      const stranger = await Stranger.dial(net, b)
      stranger.send(helloFrame(helloOf('a', b, wrong(b))), messageFrame(1))
      await net.run(50)
      assert.ok(stranger.text.includes(why), stranger.text)
      assert.equal(stranger.closed, true)
      assert.deepEqual(b.received, [])
      assert.equal(await b.metric('refusals_total'), 1)
      assert.equal(await b.metric('connections'), 0)
    })
  }

  it('from an earlier boot of a known peer, and accepts the same or a later boot', async () => {
    const net = new Net(1)
    const b = await net.start('b')
    await Stranger.greeted(net, 'a', b, 5)
    const old = await Stranger.dial(net, b)
    old.send(helloFrame(helloOf('a', b, { starts: startsTo(4) })))
    await net.run(50)
    assert.match(old.text, /boot 4 conflicts with a known boot/)
    assert.equal(old.closed, true)
    await Stranger.greeted(net, 'a', b, 5)
    await Stranger.greeted(net, 'a', b, 6)
  })

  it('from an earlier boot when it saw the later boot only on an outbound link', async () => {
    const { net, a, b } = await new Net(1).withPair({ bootCount: 3 })
    b.send(a, 1)
    await net.run(100)
    const old = await Stranger.dial(net, b)
    old.send(helloFrame(helloOf('a', b, { starts: startsTo(2) })))
    await net.run(50)
    assert.match(old.text, /directory is stale/)
  })

  it('beyond its connection limit', async () => {
    const net = new Net(1)
    const b = await net.start('b', { settings: { connectionsMax: 2 } })
    await Stranger.greeted(net, 'x', b)
    const second = await Stranger.greeted(net, 'y', b)
    const third = await Stranger.dial(net, b)
    await net.run(10)
    assert.equal(third.closed, true)
    second.connection.destroy()
    await net.run(10)
    await Stranger.greeted(net, 'z', b)
  })

  it('that has waited longest without a handshake, when a new connection needs its slot', async () => {
    const net = new Net(1)
    const b = await net.start('b', { settings: { connectionsMax: 3 } })
    const broker = await Stranger.greeted(net, 'x', b)
    const oldest = await Stranger.dial(net, b)
    const newer = await Stranger.dial(net, b)
    const other = await Stranger.greeted(net, 'y', b)
    assert.deepEqual(
      [broker, oldest, newer, other].map(({ closed }) => closed),
      [false, true, false, false],
    )
  })
})

describe('a dialer that is refused', () => {
  it('logs the reason and retries with back-off', async () => {
    const { net, a, b } = await new Net(2).withPair({ clusterId: clusterId('d'.repeat(32)) })
    for (let number = 0; number < 100; number++) {
      a.send(b, number)
      await net.run(100)
    }
    assert.deepEqual(b.received, [])
    assert.ok(
      a.log.some((line) =>
        line.includes('refused by the peer: the connecting broker belongs to cluster dddd'),
      ),
    )
    const refusals = await b.metric('refusals_total')
    assert.ok(refusals >= 8 && refusals < 20, `${refusals} refusals in 10 s`)
    const told = (): number => b.lines('refused a broker handshake').length
    assert.equal(told(), 1)
    for (let number = 0; number < 120; number++) {
      a.send(b, number)
      await net.run(1000)
    }
    assert.equal(told(), 3, 'once a minute')
    assert.deepEqual(
      new Set(b.lines('refused a broker handshake').map(({ port }) => port)),
      new Set(['cluster']),
    )
  })

  it('sends no messages to a different broker at the address of its peer', async () => {
    const { net, a, b } = await new Net(3).withPair()
    const c = await net.start('c')
    c.send(b, 1)
    await net.run(100)
    // b's old address is c's now; c has a link from a already.
    a.send(c, 1)
    await net.run(100)
    a.addresses.set(b.id, { host: 'c', port: 2923 })
    a.send(b, 2)
    await net.run(100)
    a.send(c, 3)
    await net.run(100)
    assert.deepEqual(c.numbersFrom(a), [1, 3])
    assert.deepEqual(a.events, ['c up'])
    a.addresses.set(b.id, { host: 'b', port: 2923 })
    a.send(b, 4)
    await net.until('the link is up', () => a.peers.isConnected(b.id))
  })
})

describe('a newer connection of a node', () => {
  it('replaces the older connection, whose later messages are ignored', async () => {
    const net = new Net(4)
    const b = await net.start('b')
    const older = await Stranger.greeted(net, 'a', b)
    older.send(messageFrame(1))
    await net.run(10)
    const newer = await Stranger.dial(net, b)
    newer.send(helloFrame(helloOf('a', b)))
    await net.run(2)
    older.send(messageFrame(2))
    newer.send(messageFrame(3))
    await net.run(10)
    assert.deepEqual(
      b.received.map(({ number }) => number),
      [1, 3],
    )
    assert.deepEqual([older.closed, newer.closed], [true, false])
    assert.equal(await b.metric('connections'), 1)
    // The older one's end, which comes late, must not make it forget the newer.
    const newest = await Stranger.dial(net, b)
    newest.send(helloFrame(helloOf('a', b)))
    await net.run(10)
    assert.deepEqual([newer.closed, newest.closed], [true, false])
  })
})

describe('invalid frames on a control link', () => {
  it('close their connection at any stage, and affect no other connection', async () => {
    const { net, a, b } = await linkedPair(5, 0)
    let number = 1
    const flipped = fc.record({ at: fc.nat(), bit: fc.nat(7) })
    const garbage = fc.oneof(
      fc.record({ greeted: fc.boolean(), bytes: fc.uint8Array({ minLength: 20, maxLength: 200 }) }),
      flipped.map(({ at, bit }) => {
        const bytes = messageFrame(77).slice()
        // A length that is flipped may announce more than comes: that is not garbage yet.
        const place = 4 + (at % (bytes.length - 4))
        bytes[place] = (bytes[place] as number) ^ (1 << bit)
        return { greeted: true, bytes }
      }),
    )
    const holds = fc.asyncProperty(garbage, async ({ greeted, bytes }) => {
      const bad = await b.metric('bad_frames_total')
      const stranger = greeted ? await Stranger.greeted(net, 'x', b) : await Stranger.dial(net, b)
      stranger.send(bytes)
      // Where random bytes announce more than they bring, silence ends it.
      await net.run(6000)
      assert.equal(stranger.closed, true)
      assert.ok((await b.metric('bad_frames_total')) <= bad + 1)
      a.send(b, number++)
      await net.run(10)
      assert.deepEqual(b.numbersFrom(a), [...Array(number).keys()])
    })
    await fc.assert(holds, { numRuns: 100 })
    assert.deepEqual(a.events, ['b up'])
    assert.ok((await b.metric('bad_frames_total')) > 50)
    assert.equal(await b.metric('connections'), 1)
  })

  const welcome = welcomeOf(idOf('x'))
  const misplaced: Readonly<Record<string, readonly Uint8Array[]>> = {
    'expected a hello frame, got ping': [pingFrame({ number: 1, wallMs: 0 })],
    'unexpected messages before the handshake': [messageFrame(1)],
    'expected a hello frame, got welcome': [welcome],
  }
  for (const [why, frames] of Object.entries(misplaced)) {
    it(`are logged: ${why}`, async () => {
      const net = new Net(6)
      const b = await net.start('b')
      const stranger = await Stranger.dial(net, b)
      stranger.send(...frames)
      await net.run(50)
      assert.equal(stranger.closed, true)
      assert.ok(
        b.log.some((line) => line.endsWith(why)),
        b.log.join('\n'),
      )
    })
  }

  it('are logged once a minute per address, with a count of suppressed repeats', async () => {
    const net = new Net(6)
    const b = await net.start('b')
    for (let i = 0; i < 150; i++) {
      const stranger = await Stranger.dial(net, b)
      stranger.send(i % 2 === 0 ? pingFrame({ number: 1, wallMs: 0 }) : new Uint8Array(40).fill(7))
      await net.run(1000)
      assert.equal(stranger.closed, true)
    }
    const told = b.lines('after a protocol error')
    assert.deepEqual(
      told.map(({ port, alsoSinceLastLine }) => [port, alsoSinceLastLine]),
      [
        ['cluster', undefined],
        ['cluster', 59],
        ['cluster', 59],
      ],
    )
    assert.equal(await b.metric('bad_frames_total'), 150)
  })

  it('include a ping sent before the welcome, which closes the connection', async () => {
    const net = new Net(6)
    const memory = new Memory()
    memory.keep = () => new Promise(() => undefined)
    const b = await net.start('b', { memory })
    const stranger = await Stranger.dial(net, b)
    stranger.send(helloFrame(helloOf('x', b)))
    await net.run(50)
    stranger.send(pingFrame({ number: 1, wallMs: 0 }))
    await net.run(50)
    assert.equal(stranger.closed, true)
    assert.ok(b.log.some((line) => line.endsWith('unexpected ping frame before the welcome')))
  })

  it('include a hello, welcome or pong from the dialer after the handshake', async () => {
    const net = new Net(6)
    const b = await net.start('b')
    for (const frame of [helloFrame(helloOf('x', b)), welcome, pongFrame(1)]) {
      const stranger = await Stranger.greeted(net, 'x', b)
      stranger.send(frame)
      await net.run(50)
      assert.equal(stranger.closed, true)
    }
    assert.equal(await b.metric('bad_frames_total'), 3)
  })

  it('close a link when they come from the dialled peer', async () => {
    const refusal = refusalFrame({ reason: 'cluster', text: 'no' })
    for (const [answers, why] of [
      [[new Uint8Array(40).fill(7)], 'exceeds the limit of 1024 bytes'],
      [[pongFrame(1)], 'expected a welcome frame, got pong'],
      [[welcome], 'the address belongs to node'],
      [[refusal], 'refused by the peer: no (cluster)'],
    ] as const) {
      const { net, a, b } = await new Net(7).withPair()
      const c = await net.start('c')
      await misdirect(net, a, b, answers)
      a.send(c, 1)
      a.send(b, 1)
      await net.run(100)
      assert.ok(
        a.log.some((line) => line.includes(why)),
        a.log.join('\n'),
      )
      assert.deepEqual(a.events, ['c up'])
    }
  })

  it('include a welcome that follows a refusal, which does not bring the link up', async () => {
    for (let seed = 1; seed <= 20; seed++) {
      const { net, a, b } = await new Net(seed).withPair()
      const refusal = refusalFrame({ reason: 'cluster', text: 'no' })
      await misdirect(net, a, b, [Buffer.concat([refusal, welcomeOf(b.id)])])
      a.send(b, 1)
      await net.run(100)
      assert.deepEqual(a.events, [])
    }
  })

  it('include a second welcome from the dialled peer, which closes the link', async () => {
    const { net, a, b } = await new Net(8).withPair()
    await misdirect(net, a, b, [welcomeOf(b.id)])
    a.send(b, 1)
    await net.until('the link is lost', () => a.events.includes('b down'), 2000)
    assert.equal(await a.metric('bad_frames_total'), 1)
  })
})

describe('a connection whose peer never identifies itself', () => {
  it('is closed after the handshake timeout, even if bytes keep trickling in', async () => {
    const net = new Net(9)
    const b = await net.start('b')
    const stranger = await Stranger.dial(net, b)
    const hello = helloFrame(helloOf('a', b))
    for (let at = 0; at < 30 && !stranger.closed; at++) {
      stranger.send(hello.subarray(at, at + 1))
      await net.run(100)
    }
    assert.equal(stranger.closed, true)
  })
})

describe('a peer that sends pings but does not read the pongs', () => {
  it('is disconnected before the queued pongs exceed a memory limit', async () => {
    const net = new Net(10)
    const b = await net.start('b')
    const stranger = await Stranger.greeted(net, 'a', b)
    stranger.connection.pause()
    const pings = Buffer.concat(
      Array.from({ length: 1000 }, (_, i) => pingFrame({ number: i, wallMs: 0 })),
    )
    let sent = 0
    while (!stranger.closed && sent < 1000) {
      stranger.send(pings)
      await net.run(5)
      if ((await b.metric('bad_frames_total')) > 0) break
      sent++
    }
    // A window of the network's and what may wait.
    const pongBytes = sent * 1000 * pongFrame(0).length
    assert.ok(pongBytes < 500_000, `${pongBytes} bytes of pongs`)
    assert.ok(b.log.some((line) => line.endsWith('the peer is not reading its pongs')))
  })
})
