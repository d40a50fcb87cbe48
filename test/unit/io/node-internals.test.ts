// Fails on a version of Node that lacks an undocumented part listed in src/io/README.md.
// ports/streams.test.ts runs the sockets' fallbacks.

import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { fstatSync } from 'node:fs'
import net from 'node:net'
import { type TestContext, test } from 'node:test'
import tls from 'node:tls'
import {
  descriptorOf,
  handleSentBytes,
  plainSocketOf,
  withOnRead,
} from '../../../src/io/socket-internals.ts'
import { issue } from '../../support/certificates.ts'
import { NO_PROC } from '../../support/platform.ts'
import { deferred, within } from '../../support/time.ts'

async function sockets(t: TestContext) {
  const server = net.createServer({ pauseOnConnect: true })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const near = net.connect((server.address() as net.AddressInfo).port, '127.0.0.1')
  const [far] = (await once(server, 'connection')) as [net.Socket]
  server.close()
  for (const socket of [near, far]) t.after(() => socket.destroy())
  return { near, far }
}

async function assertPartlySent(socket: net.Socket): Promise<void> {
  const bytes = 64 * 2 ** 20
  socket.write(new Uint8Array(bytes))
  await within(10_000, 'a part is counted', () => (handleSentBytes(socket) ?? 0) > 20_000)
  assert.ok((handleSentBytes(socket) ?? bytes) < bytes)
}

test('a socket has a descriptor, and counts the sent part of a write', async (t) => {
  const { far } = await sockets(t)
  assert.ok(fstatSync(descriptorOf(far) ?? assert.fail()).isSocket())
  await assertPartlySent(far)
})

test('a TLS socket knows its plain socket, and counts the sent part of a write', async (t) => {
  const { near, far } = await sockets(t)
  const server = tls.createServer(await issue({ name: 'broker' }))
  server.emit('connection', far)
  const client = tls.connect({ socket: near, rejectUnauthorized: false })
  const [secure] = (await once(server, 'secureConnection')) as [tls.TLSSocket]
  for (const socket of [client, secure]) socket.on('error', () => {})
  assert.equal(plainSocketOf(secure), far)
  await assertPartlySent(secure)
})

test('an accepted socket can read into a given buffer', async (t) => {
  const { near, far } = await sockets(t)
  const buffer = Buffer.alloc(4)
  const [read, onRead] = deferred<number>()
  const callback = (bytes: number): boolean => {
    onRead(bytes)
    return true
  }
  const moved = withOnRead(far, { buffer, callback }) ?? assert.fail()
  t.after(() => moved.destroy())
  near.write('ping')
  assert.deepEqual([await read, String(buffer)], [4, 'ping'])
})

/** Applies a broker's tuning in a new process, and prints whether an object was collected. */
function tuneV8(before: string) {
  const program = `
    ${before}
    const { tuneHeap } = await import('./build/src/cli/server/heap.js')
    const { compilerTuner } = await import('./build/src/cli/server/compiler.js')
    const { collectGarbage } = await import('./build/src/io/garbage.js')
    tuneHeap([], 2 ** 31)
    compilerTuner([], process.versions.node)(1000)
    const garbage = new WeakRef({})
    await new Promise(setImmediate)
    collectGarbage('young')
    collectGarbage('all')
    console.log(garbage.deref() ? 'kept' : 'collected')`
  return spawnSync(process.execPath, ['--input-type=module', '-e', program], { encoding: 'utf8' })
}

test('V8 knows the flags of a broker, and collects garbage on request', () => {
  const { stdout, stderr } = tuneV8('')
  assert.deepEqual([stdout, stderr], ['collected\n', ''])
})

test('a broker goes on if V8 knows none of its flags', () => {
  const { status, stderr } = tuneV8(`
    import v8 from 'node:v8'
    import { syncBuiltinESMExports } from 'node:module'
    const set = v8.setFlagsFromString
    v8.setFlagsFromString = () => set('--no-such-flag')
    syncBuiltinESMExports()`)
  assert.equal(status, 0, stderr)
  assert.match(stderr, /no-such-flag/)
})

test('the young generation of a broker with 512 MiB stops doubling at 32 MiB [long]', () => {
  const program = `
    import { getHeapSpaceStatistics } from 'node:v8'
    const { tuneHeap } = await import('./build/src/cli/server/heap.js')
    tuneHeap([], 2 ** 29)
    const kept = []
    let peak = 0
    for (let i = 0; i < 4000; i++) {
      kept[i % 100] = new Array(8192).fill(i)
      await new Promise(setImmediate)
      const young = getHeapSpaceStatistics().find((space) => space.space_name === 'new_space')
      peak = Math.max(peak, young.space_size / 2 ** 20)
    }
    console.log(peak)`
  const { stdout, stderr } = spawnSync(process.execPath, ['--input-type=module', '-e', program], {
    encoding: 'utf8',
  })
  assert.equal(stderr, '')
  assert.ok(Number(stdout) > 8 && Number(stdout) < 48, stdout)
})

/** How many MiB stay resident after a broker with 512 MiB has freed 100 buffers of 1 MiB. */
function freeBuffers(flags: readonly string[], variables: Record<string, string> = {}) {
  const program = `
    const { tuneHeap } = await import('./build/src/cli/server/heap.js')
    tuneHeap([], 2 ** 29)
    // After this, glibc by default takes all smaller buffers from its heap.
    Buffer.alloc(2 ** 24, 1)
    gc()
    gc()
    const before = process.memoryUsage.rss()
    const buffers = Array.from({ length: 101 }, () => Buffer.alloc(2 ** 20, 1))
    globalThis.last = buffers.pop()
    buffers.length = 0
    gc()
    gc()
    console.log((process.memoryUsage.rss() - before) / 2 ** 20)`
  const args = [...flags, '--expose-gc', '--input-type=module', '-e', program]
  const env = { ...process.env, ...variables }
  const { stdout, stderr } = spawnSync(process.execPath, args, { encoding: 'utf8', env })
  assert.equal(stderr, '')
  return Number.parseFloat(stdout)
}

const HAS_FFI = process.versions.node.localeCompare('26.9.0', 'en', { numeric: true }) >= 0
/** What platforms.md asks for before Node 26.9. */
const MALLOC_VARIABLE = { MALLOC_MMAP_THRESHOLD_: '131072' }

test('a broker with 512 MiB returns freed buffers to the system, before Node 26.9 with a variable', {
  skip: NO_PROC,
}, () => {
  const keptMib = freeBuffers([], HAS_FFI ? {} : MALLOC_VARIABLE)
  assert.ok(keptMib < 20, `${keptMib} MiB`)
})

test('a broker with 512 MiB goes on without node:ffi', () => {
  assert.ok(Number.isFinite(freeBuffers(HAS_FFI ? ['--no-experimental-ffi'] : [])))
})

/** Runs `work` in a process that is near a limit of 512 MiB, and returns the number that it prints. */
function nearTheLimit(work: string): number {
  const program = `
    import { setTimeout as sleep } from 'node:timers/promises'
    import { getHeapSpaceStatistics } from 'node:v8'
    import { collectGarbage, limitGarbage, shouldFreeMemory } from './build/src/io/garbage.js'
    globalThis.resident = Buffer.alloc(380 * 2 ** 20, 1)
    limitGarbage(2 ** 29)
    ${work}`
  // With these, V8 itself begins no full collection.
  const flags = ['--no-incremental-marking', '--initial-old-space-size=1024', '--input-type=module']
  const command = ['ulimit -n 256 && exec "$@"', 'sh', process.execPath, ...flags, '-e', program]
  const { stdout, stderr } = spawnSync('sh', ['-c', ...command], {
    encoding: 'utf8',
    timeout: 120_000,
  })
  assert.equal(stderr, '')
  return Number.parseFloat(stdout)
}

const OPEN_ALL_FILES = `
  const { openSync } = await import('node:fs')
  try {
    for (;;) openSync('/dev/null')
  } catch (error) {
    if (error.code !== 'EMFILE') throw error
  }`

for (const [broker, setup] of [
  ['a broker near its 512 MiB', ''],
  ['such a broker without a free file descriptor', OPEN_ALL_FILES],
])
  test(`${broker} collects long-lived garbage early`, () => {
    const peakMib = nearTheLimit(`
      ${setup}
      let peak = 0
      for (let i = 0; i < 40; i++) {
        while (!shouldFreeMemory()) await sleep(5)
        globalThis.kept = new Array(2 ** 19).fill(i)
        collectGarbage('young')
        for (let turn = 0; turn < 3; turn++) await new Promise(setImmediate)
        const large = getHeapSpaceStatistics().find((space) => space.space_name === 'large_object_space')
        peak = Math.max(peak, large.space_used_size / 2 ** 20)
      }
      console.log(peak)`)
    assert.ok(peakMib > 16 && peakMib < 48, `${peakMib} MiB`)
  })

test('without a free file descriptor, the metrics report an unknown resident size', {
  skip: NO_PROC,
}, () => {
  const bytes = nearTheLimit(`
    const { promMetrics } = await import('./build/src/io/metrics/prom-metrics.js')
    const metrics = promMetrics(true)
    ${OPEN_ALL_FILES}
    await metrics.render()
    console.log(metrics.residentBytes() ?? -1)`)
  assert.equal(bytes, -1)
})

test('a broker that stays near its 512 MiB works four times as long as it has paused', () => {
  const workedMs = nearTheLimit(`
    // The clock stands still, except that a pause takes 10 ms.
    const readings = [0, 0, 10]
    let nowMs = 10
    performance.now = () => readings.shift() ?? nowMs
    collectGarbage('all')
    while (!shouldFreeMemory()) nowMs++
    console.log(nowMs - 10)`)
  assert.equal(workedMs, 40)
})
