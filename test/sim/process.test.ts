import assert from 'node:assert/strict'
import { test } from 'node:test'
import { assert as invariant } from '../../src/base/assert.ts'
import type { Connection } from '../../src/ports/streams.ts'
import { simWorld } from '../../src/sim/world.ts'
import { clockSuite } from '../support/ports/clock.suite.ts'
import { End } from '../support/ports/sim-pair.ts'
import { simulate } from '../support/simulate.ts'
import { driven, settle } from '../support/virtual-time.ts'

for (const rate of [0.95, 1.05]) {
  clockSuite(`simulated machine (rate ${rate})`, (body) => {
    const world = simWorld(1)
    const machineClock = { rate, startMs: 1234.5, wallShiftMs: 0 }
    const life = world.process('a', undefined, undefined, machineClock)
    return driven(world.clock, () => body(life.ports.clock))
  })
}

async function served() {
  const world = simWorld(1)
  const pass = (ms: number): Promise<void> => world.clock.advance(ms, settle)
  const server = world.process('server', world.disk())
  const client = world.process('client')
  const accepted: Connection[] = []
  const ends: End[] = []
  await server.ports.streams.listen({ host: 'server', port: 1 }, (connection) => {
    accepted.push(connection)
    ends.push(new End(connection))
  })
  const connecting = client.ports.streams.connect({ host: 'server', port: 1 }, { timeoutMs: 100 })
  await pass(10)
  const near = new End(await connecting)
  return { world, server, client, near, far: ends[0] as End, accepted, pass }
}

test('a paused simulated process gets no events, then all of them in order on resuming', async () => {
  const { world, server, client, near, far, accepted, pass } = await served()
  const order: string[] = []
  const { clock, datagrams } = server.ports
  await datagrams.bind({ host: 'server', port: 2 }, () => order.push('packet'))
  const socket = await client.ports.datagrams.bind({ host: 'client', port: 2 }, () => undefined)
  const file = await driven(world.clock, () => server.disk.open('f', { mode: 'create' }))
  clock.after(10, () => order.push('timer 10'))
  clock.after(50, () => order.push('timer 50'))
  void file.write([Uint8Array.of(1)], 0).then(() => order.push('disk'))
  server.pause()
  await pass(20)
  near.send(1, 2)
  socket.send(Uint8Array.of(1), { host: 'server', port: 2 })
  const another = client.ports.streams.connect({ host: 'server', port: 1 }, { timeoutMs: 100 })
  await pass(10_000)
  await another
  assert.equal(order.length, 0)
  assert.deepEqual([far.bytes.length, far.closes, near.closes, accepted.length], [0, 0, 0, 1])
  const before = clock.monotonic()
  clock.after(5, () => order.push('timer asked for later'))
  server.resume()
  await pass(0)
  assert.equal(order.join(), 'disk,timer 10,packet,timer 50')
  assert.deepEqual(far.bytes, [1, 2])
  assert.equal(accepted.length, 2)
  assert.equal(clock.monotonic(), before)
  await pass(10)
  assert.equal(order.at(-1), 'timer asked for later')
})

test('a resumed simulated process handles queued events before new ones', async () => {
  const { server, pass } = await served()
  const order: number[] = []
  const { clock } = server.ports
  for (let i = 0; i < 5; i++) {
    clock.after(i, () => {
      order.push(i)
      clock.after(0, () => order.push(10 + i))
    })
  }
  server.pause()
  await pass(100)
  server.resume()
  await pass(0)
  assert.deepEqual(order, [0, 1, 2, 3, 4, 10, 11, 12, 13, 14])
})

test('a resumed simulated process can run its timers first and be paused again before its IO', async () => {
  const { world, server, near, far, pass } = await served()
  const order: string[] = []
  const { clock } = server.ports
  server.pause()
  near.send(1)
  await pass(10)
  clock.after(1, () => {
    order.push(`timer, ${far.bytes.length} bytes read`)
    server.pause()
  })
  await pass(10)
  server.resume({ timersFirst: true })
  await pass(1000)
  assert.deepEqual(order, ['timer, 0 bytes read'])
  assert.equal(far.bytes.length, 0)
  server.resume()
  await pass(0)
  assert.equal(far.bytes.length, 1)
  assert.ok(world.clock.monotonic() > 1000)
})

test('a timer that came due during a simulated pause can still be cancelled on resuming', async () => {
  const { server, pass } = await served()
  const order: string[] = []
  const { clock } = server.ports
  server.pause()
  const late = clock.after(2, () => order.push('late'))
  clock.after(1, () => {
    order.push('first')
    late.cancel()
  })
  await pass(10)
  server.resume()
  await pass(10)
  assert.deepEqual(order, ['first'])
})

test('a paused simulated process keeps its connections and buffers one window of bytes', async () => {
  const { server, near, far, pass } = await served()
  server.pause()
  near.connection.write([new Uint8Array(1_000_000)])
  await pass(120_000)
  assert.equal(near.closes, 0)
  assert.equal(near.connection.queuedBytes, 1_000_000 - 256 * 1024)
  server.resume()
  await pass(1000)
  assert.equal(far.bytes.length, 1_000_000)
})

test('packets for a paused simulated process are dropped when its buffer is full', async () => {
  const { server, client, pass } = await served()
  let got = 0
  await server.ports.datagrams.bind({ host: 'server', port: 2 }, () => got++)
  const socket = await client.ports.datagrams.bind({ host: 'client', port: 2 }, () => undefined)
  server.pause()
  for (let i = 0; i < 1000; i++) socket.send(new Uint8Array(1000), { host: 'server', port: 2 })
  await pass(10)
  server.resume()
  await pass(0)
  assert.equal(got, 212)
})

test('a pending disk operation of a paused simulated process is lost in a crash', async () => {
  const world = simWorld(3)
  const pass = (ms: number): Promise<void> => world.clock.advance(ms, settle)
  const disk = world.disk()
  const life = world.process('server', disk)
  let answered = false
  void life.disk.open('f', { mode: 'create' }).then(() => {
    answered = true
  })
  life.pause()
  await pass(100)
  life.kill({ keepUnsynced: false })
  life.resume()
  await pass(100)
  assert.equal(answered, false)
  assert.deepEqual(disk.paths(), [])
  const next = world.process('server', disk)
  void next.disk.open('g', { mode: 'create' })
  await pass(10)
  assert.deepEqual(disk.paths(), ['g'])
})

test('peers of a simulated process see a reset when it is killed, but not when it loses power', async () => {
  const killed = await served()
  killed.server.kill()
  await killed.pass(10)
  assert.match(killed.near.error ?? '', /ECONNRESET/)
  const dark = await served()
  dark.server.powerOff({ keepUnsynced: false })
  await dark.pass(8000)
  assert.deepEqual([dark.near.closes, dark.far.closes], [0, 0])
  dark.world.process('server')
  dark.near.send(1)
  await dark.pass(10)
  assert.match(dark.near.error ?? '', /ECONNRESET/)
})

test('simulated machine clocks drift at their own rates, and a wall clock jump affects only one', async () => {
  const world = simWorld(1)
  const slow = { rate: 0.97, startMs: 0, wallShiftMs: 0 }
  const fast = { rate: 1.02, startMs: 5000, wallShiftMs: 0 }
  const a = world.process('a', undefined, undefined, slow).ports.clock
  const b = world.process('b', undefined, undefined, fast).ports.clock
  const order: string[] = []
  a.after(1000, () => order.push('a'))
  b.after(1000, () => order.push('b'))
  const began = { a: a.monotonic(), b: b.monotonic(), wall: b.wall() }
  await world.clock.advance(1010, settle)
  assert.deepEqual(order, ['b'])
  await world.clock.advance(990, settle)
  assert.deepEqual(order, ['b', 'a'])
  assert.ok(Math.abs(a.monotonic() - began.a - 1940) < 1e-6)
  assert.ok(Math.abs(b.monotonic() - began.b - 2040) < 1e-6)
  fast.wallShiftMs += 86_400_000
  assert.equal(b.wall() - a.wall(), 86_400_000)
  assert.ok(Math.abs(b.monotonic() - began.b - 2040) < 1e-6)
})

/** A small life: a server that stores what it is sent and answers when it is durable, and a client with jitter. */
async function transcript(seed: number): Promise<string[]> {
  const world = simWorld(seed)
  const lines: string[] = []
  const say = (what: string): void => {
    lines.push(`${world.clock.monotonic().toFixed(3)} ${what}`)
  }
  const serverProcess = world.process('server', world.disk())
  const server = { ...serverProcess.ports, disk: serverProcess.disk }
  const client = world.process('client').ports
  let done = false
  void (async () => {
    const file = await server.disk.open('log', { mode: 'create', durable: true })
    let end = 0
    await server.streams.listen({ host: 'server', port: 1 }, (connection) => {
      connection.handle({
        onData: (chunk) => {
          say(`server got ${chunk.length}`)
          const at = end
          end += chunk.length
          const kept = chunk.slice()
          void file.write([kept], at).then(() => connection.write([kept.subarray(0, 1)]))
        },
        onClose: () => say('server closed'),
      })
    })
    const connection = await client.streams.connect({ host: 'server', port: 1 }, { timeoutMs: 50 })
    connection.handle({
      onData: (chunk) => say(`client got ${chunk.length}`),
      onClose: () => {
        done = true
      },
    })
    for (let i = 0; i < 10; i++) {
      connection.write([client.random.bytes(30_000)])
      await new Promise<void>((resolve) => {
        client.clock.after(client.random.float() * 10, resolve)
      })
    }
    connection.end()
  })()
  await world.clock.runUntil(() => done, settle)
  return lines
}

test('a simulated world repeats its trace exactly for one seed, and differs for another', async () => {
  const first = await transcript(1)
  assert.ok(first.length > 20)
  assert.deepEqual(await transcript(1), first)
  assert.notDeepEqual(await transcript(2), first)
})

test('a deadlocked simulation fails instead of hanging', async () => {
  const { clock } = simWorld(1)
  await assert.rejects(
    clock.runUntil(() => false, settle),
    /standstill/,
  )
})
test('a simulated test fails at an assertion that the code catches', async () => {
  const run = simulate({ brokers: 0 }, async () =>
    assert.throws(() => invariant(false, 'it holds')),
  )
  await assert.rejects(run, { message: 'it holds' })
})
