// What the simulated disk may and may not lose in a crash. The storage tests rely on these rules.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Disk } from '../../../src/ports/disk.ts'
import { SimClock } from '../../../src/sim/ports/clock.ts'
import {
  type Crash,
  type SimDisk,
  type SimDiskOptions,
  simDisk,
} from '../../../src/sim/ports/disk.ts'
import { fc } from '../../support/fast-check.ts'
import { bytes, filled, readAll, refused } from '../../support/ports/disk.suite.ts'
import { CUT, KILL } from '../../support/storage/until-crash.ts'
import { driven, settle } from '../../support/virtual-time.ts'

const PAGE = 4096
const SECTOR = 512
const POWER_CUT: Crash = { keepUnsynced: false }

async function content(disk: Disk, path: string): Promise<Uint8Array> {
  const file = await disk.open(path, { mode: 'read' })
  return readAll(file, 0)
}

async function names(disk: Disk, path: string): Promise<string[]> {
  return (await disk.list(path)).map((entry) => entry.name).sort()
}

/** A disk with the open, empty file `a`, whose name is durable. */
async function withFile(options?: SimDiskOptions) {
  const sim = simDisk(options)
  const disk = sim.mount()
  const file = await disk.open('a', { mode: 'create' })
  await disk.syncDir('.')
  return { sim, disk, file }
}

/** One disk per seed, each after the same workload and a power cut. */
async function outcomes(seeds: number, live: (sim: SimDisk) => Promise<void>): Promise<SimDisk[]> {
  const after: SimDisk[] = []
  for (let seed = 1; seed <= seeds; seed++) {
    const sim = simDisk({ seed })
    await live(sim)
    sim.crash(CUT)
    after.push(sim)
  }
  return after
}

test('simulated disk: a power cut keeps synced data, and a file name only if its directory was synced', async () => {
  const sim = simDisk()
  const disk = sim.mount()
  const kept = await disk.open('kept', { mode: 'create' })
  const lost = await disk.open('lost', { mode: 'create' })
  await disk.syncDir('.')
  await kept.write([bytes(1, 2)], 0)
  await kept.sync()
  await kept.write([bytes(9)], 0)
  await lost.write([bytes(3)], 0)
  const nameless = await disk.open('nameless', { mode: 'create' })
  await nameless.write([bytes(4)], 0)
  await nameless.sync()
  sim.crash(POWER_CUT)
  const after = sim.mount()
  assert.deepEqual(await names(after, '.'), ['kept', 'lost'])
  assert.deepEqual(await content(after, 'kept'), bytes(1, 2))
  assert.deepEqual(await content(after, 'lost'), bytes())
})

test('simulated disk: unsynced writes survive a process kill, but not a later power cut', async () => {
  const sim = simDisk()
  const file = await sim.mount().open('a', { mode: 'create' })
  await file.write([bytes(1)], 0)
  sim.crash(KILL)
  assert.deepEqual(await content(sim.mount(), 'a'), bytes(1))
  sim.crash(POWER_CUT)
  await refused('not-found', sim.mount().open('a', { mode: 'read' }))
})

test("simulated disk: a killed process's unsynced writes become durable when the next process syncs", async () => {
  const sim = simDisk()
  await (await sim.mount().open('a', { mode: 'create' })).write([bytes(1)], 0)
  sim.crash(KILL)
  const disk = sim.mount()
  await (await disk.open('a', { mode: 'write' })).sync()
  await disk.syncDir('.')
  sim.crash(POWER_CUT)
  assert.deepEqual(sim.bytesOf('a'), bytes(1))
})

test('simulated disk: calls by a crashed process have no effect and never return', async () => {
  const { sim, disk, file } = await withFile()
  await disk.lock('lock')
  let returned = false
  const mark = (): void => {
    returned = true
  }
  sim.crash(KILL)
  void file.write([bytes(1)], 0).then(mark, mark)
  void disk.remove('a').then(mark, mark)
  await settle()
  sim.crash(CUT)
  await settle()
  assert.equal(returned, false)
  const again = sim.mount()
  assert.deepEqual(await content(again, 'a'), bytes())
  await (await again.lock('lock')).release()
})

test('simulated disk: a durable write survives a power cut, but plain writes to the same file do not', async () => {
  const sim = simDisk()
  const disk = sim.mount()
  const durable = await disk.open('a', { mode: 'create', durable: true })
  const ordinary = await disk.open('a', { mode: 'write' })
  await disk.syncDir('.')
  await durable.allocate(3 * PAGE)
  await ordinary.write([filled(PAGE, 7)], 0)
  await durable.write([bytes(5)], PAGE)
  sim.crash(POWER_CUT)
  const kept = await content(sim.mount(), 'a')
  assert.equal(kept.length, 3 * PAGE)
  assert.deepEqual([kept[0], kept[PAGE]], [0, 5])
})

test('simulated disk: a durable write does not persist unsynced bytes in its page or the unsynced length', async () => {
  const sim = simDisk()
  const disk = sim.mount()
  const ordinary = await disk.open('a', { mode: 'create' })
  const durable = await disk.open('a', { mode: 'write', durable: true })
  await disk.syncDir('.')
  await ordinary.write([filled(200, 7)], 0)
  await durable.write([filled(10, 5)], 100)
  assert.deepEqual(sim.bytesOf('a').subarray(98, 112), bytes(7, 7, ...filled(10, 5), 7, 7))
  sim.crash(POWER_CUT)
  assert.deepEqual(sim.bytesOf('a'), bytes(...filled(100, 0), ...filled(10, 5)))
})

test('simulated disk: a rename is atomic, and is durable only if its source or target directory is synced', async () => {
  const run = async (sync: string): Promise<string[][]> => {
    const sim = simDisk()
    const disk = sim.mount()
    await disk.makeDir('from')
    await disk.makeDir('to')
    await (await disk.open('from/a', { mode: 'create' })).close()
    await disk.syncDir('from')
    await disk.syncDir('.')
    await disk.rename('from/a', 'to/b')
    await disk.syncDir(sync)
    sim.crash(POWER_CUT)
    const after = sim.mount()
    return [await names(after, 'from'), await names(after, 'to')]
  }
  assert.deepEqual(await run('.'), [['a'], []])
  assert.deepEqual(await run('to'), [[], ['b']])
  assert.deepEqual(await run('from'), [[], ['b']])
})

test('simulated disk: the old name of a file does not reappear after a synced rename and a power cut', async () => {
  const sim = simDisk()
  const disk = sim.mount()
  await disk.makeDir('to')
  await disk.syncDir('.')
  await (await disk.open('a', { mode: 'create' })).close()
  await disk.rename('a', 'to/a')
  await disk.syncDir('to')
  await disk.syncDir('.')
  sim.crash(POWER_CUT)
  assert.deepEqual(await names(sim.mount(), '.'), ['to'])
  assert.deepEqual(await names(sim.mount(), 'to'), ['a'])
})

test('simulated disk: unsynced directory changes survive independently, but in order for each file', async () => {
  const after = await outcomes(300, async (sim) => {
    const disk = sim.mount()
    for (const path of ['old', 'gone']) await (await disk.open(path, { mode: 'create' })).close()
    await disk.syncDir('.')
    await disk.rename('old', 'moved')
    await disk.rename('moved', 'again')
    await disk.remove('gone')
    await (await disk.open('made', { mode: 'create' })).close()
  })
  const seen = new Set(after.map((sim) => sim.paths().join(' ')))
  const expected: string[] = []
  for (const gone of ['gone', '']) {
    for (const made of ['made', '']) {
      for (const moved of ['old', 'moved', 'again']) {
        expected.push(
          [gone, made, moved]
            .filter((name) => name !== '')
            .sort()
            .join(' '),
        )
      }
    }
  }
  assert.deepEqual([...seen].sort(), expected.sort())
})

test('simulated disk: a crash during a directory removal can leave any subset of its files', async () => {
  const seen = new Set<string>()
  for (const sim of await outcomes(200, async (disk) => {
    const mounted = disk.mount()
    await mounted.makeDir('d')
    for (const path of ['d/a', 'd/b']) await (await mounted.open(path, { mode: 'create' })).close()
    await mounted.syncDir('d')
    await mounted.syncDir('.')
    await mounted.remove('d')
  })) {
    const top = await names(sim.mount(), '.')
    seen.add([...top, ...sim.paths()].join(' '))
  }
  assert.deepEqual([...seen].sort(), ['', 'd', 'd d/a', 'd d/a d/b', 'd d/b'])
})

test('simulated disk: after a power cut, each unsynced sector holds either its old or a newer content', async () => {
  const mixed = { pages: 0, sectors: 0 }
  await fc.assert(
    fc.asyncProperty(fc.nat(), fc.integer({ min: 1, max: 8 }), async (seed, pages) => {
      const sim = simDisk({ seed })
      const disk = sim.mount()
      const file = await disk.open('a', { mode: 'create' })
      await file.write([filled(pages * PAGE, 1)], 0)
      await file.sync()
      await disk.syncDir('.')
      // One write done but not synced, one under way.
      await file.write([filled(pages * PAGE, 2)], 0)
      void file.write([filled(2 * PAGE, 3)], (pages - 1) * PAGE)
      sim.crash(CUT)
      const after = sim.bytesOf('a')
      assert.ok(after.length >= pages * PAGE && after.length <= (pages + 1) * PAGE)
      const seen = new Set<string>()
      for (let page = 0; page < pages; page++) {
        const sectors = new Set<number>()
        for (let at = page * PAGE; at < (page + 1) * PAGE; at += SECTOR) {
          const values = new Set(after.subarray(at, at + SECTOR))
          assert.equal(values.size, 1)
          const [value = 0] = values
          assert.ok(value >= 1 && value <= (page < pages - 1 ? 2 : 3))
          sectors.add(value)
        }
        if (sectors.size > 1) mixed.sectors++
        seen.add([...sectors].join())
      }
      if (seen.size > 1) mixed.pages++
    }),
    { numRuns: 200 },
  )
  assert.ok(mixed.pages > 0 && mixed.sectors > 0)
})

test('simulated disk: a page written twice, and the file length, may revert to the intermediate version', async () => {
  const after = await outcomes(200, async (sim) => {
    const disk = sim.mount()
    const file = await disk.open('a', { mode: 'create' })
    await disk.syncDir('.')
    await file.write([filled(1, 1)], 0)
    await file.write([filled(3 * PAGE, 2)], 0)
  })
  const seen = new Set(after.map((sim) => `${sim.bytesOf('a')[0]} of ${sim.bytesOf('a').length}`))
  const lengths = new Set(after.map((sim) => sim.bytesOf('a').length))
  assert.deepEqual(lengths, new Set([0, 1, PAGE, 2 * PAGE, 3 * PAGE]))
  assert.ok(seen.has('1 of 1') && seen.has(`1 of ${3 * PAGE}`) && seen.has(`2 of ${3 * PAGE}`))
})

test('simulated disk: a sync covers only writes made before it began', async () => {
  const clock = new SimClock()
  let delayMs = 0
  const sim = simDisk({ later: (run) => void clock.after(delayMs, run) })
  await driven(clock, async () => {
    const disk = sim.mount()
    const file = await disk.open('a', { mode: 'create' })
    await disk.syncDir('.')
    await file.write([bytes(1, 1)], 0)
    delayMs = 10
    const synced = file.sync()
    delayMs = 0
    await file.write([bytes(2)], 1)
    await file.write([bytes(3)], PAGE)
    await synced
  })
  sim.crash(POWER_CUT)
  assert.deepEqual(sim.bytesOf('a'), bytes(1, 1))
})

test('simulated disk: a crash can be scheduled at any operation, and its outcome depends only on the seed', async () => {
  const run = async (at: number, seed: number): Promise<string> => {
    const sim = simDisk({ seed })
    const crashed = sim.crashAt(at, CUT)
    void (async () => {
      const disk = sim.mount()
      await disk.makeDir('d')
      const file = await disk.open('d/a', { mode: 'create' })
      await file.write([filled(40_000, 1)], 0)
      await file.sync()
      await disk.syncDir('d')
      await disk.syncDir('.')
      await file.write([filled(40_000, 2)], 20_000)
      await file.sync()
    })()
    await crashed
    const after = sim.mount()
    if (!(await names(after, '.')).includes('d')) return ''
    if (!(await names(after, 'd')).includes('a')) return 'd'
    return Buffer.from(await content(after, 'd/a')).toString('latin1')
  }
  for (let at = 1; at <= 8; at++) assert.equal(await run(at, at), await run(at, at))
  const endings = new Set<string>()
  for (let seed = 0; seed < 10; seed++) endings.add(await run(8, seed))
  assert.ok(endings.size > 1)
})

test('simulated disk: an operation in progress at a kill may be complete, partial or not started', async () => {
  const seen = new Map<string, Set<string>>()
  for (let seed = 1; seed <= 100; seed++) {
    const fate = async (what: string, run: (disk: Disk) => void): Promise<void> => {
      const sim = simDisk({ seed })
      const disk = sim.mount()
      await disk.makeDir('d')
      const file = await disk.open('d/a', { mode: 'create' })
      await file.write([filled(2 * PAGE, 1)], 0)
      run(disk)
      sim.crash(KILL)
      const found = [...(await names(sim.mount(), '.')), ...sim.paths()].join(' ')
      seen.set(what, (seen.get(what) ?? new Set()).add(found))
    }
    await fate('rename', (disk) => void disk.rename('d/a', 'b'))
    await fate('remove', (disk) => void disk.remove('d'))
    await fate('open', (disk) => void disk.open('b', { mode: 'create-new' }))
    await fate('makeDir', (disk) => void disk.makeDir('x/y'))
  }
  assert.deepEqual([...(seen.get('rename') ?? [])].sort(), ['b d b', 'd d/a'])
  assert.deepEqual([...(seen.get('remove') ?? [])].sort(), ['', 'd', 'd d/a'])
  assert.deepEqual([...(seen.get('open') ?? [])].sort(), ['b d b d/a', 'd d/a'])
  assert.deepEqual([...(seen.get('makeDir') ?? [])].sort(), ['d d/a', 'd x d/a'])
})

test('simulated disk: a flipped bit survives a power cut', async () => {
  const { sim, file } = await withFile()
  await file.write([filled(2 * PAGE, 0)], 0)
  await file.sync()
  await file.write([bytes(9)], PAGE + 10)
  sim.flipBit('a', PAGE + 5, 3)
  assert.equal(sim.bytesOf('a')[PAGE + 5], 8)
  sim.crash(POWER_CUT)
  const after = sim.bytesOf('a')
  assert.deepEqual([after[PAGE + 5], after[PAGE + 10]], [8, 0])
  assert.throws(() => sim.flipBit('a', 2 * PAGE, 0), /beyond the end/)
})

test('simulated disk: a snapshot can be cloned independently or restored, with its unsynced state', async () => {
  const { sim, disk, file } = await withFile()
  await file.write([bytes(1)], 0)
  await file.sync()
  await file.write([bytes(2)], 0)
  const image = sim.snapshot()
  const clone = simDisk({ image })
  await file.write([bytes(3)], 0)
  await disk.rename('a', 'b')
  assert.deepEqual(clone.bytesOf('a'), bytes(2))
  clone.crash(POWER_CUT)
  assert.deepEqual(clone.bytesOf('a'), bytes(1))
  assert.deepEqual([sim.paths(), sim.bytesOf('b')], [['b'], bytes(3)])
  sim.restore(image)
  assert.deepEqual([sim.paths(), sim.bytesOf('a')], [['a'], bytes(2)])
  sim.crash(POWER_CUT)
  assert.deepEqual(sim.bytesOf('a'), bytes(1))
})

// Simulated disk faults other than crashes: IO errors, a full disk, latency and ignored syncs.

test('simulated disk: after a failed sync, later syncs succeed but a power cut exposes the loss', async () => {
  const fates = new Set<string>()
  for (let seed = 1; seed <= 60; seed++) {
    const { sim, file } = await withFile({ seed })
    await file.write([filled(2 * PAGE, 1)], 0)
    await file.sync()
    await file.write([filled(2 * PAGE, 2)], 0)
    sim.fail({ operation: 'sync', fault: 'io' })
    await refused('io', file.sync())
    const read = sim.bytesOf('a')
    await file.sync()
    sim.crash(POWER_CUT)
    const left = sim.bytesOf('a')
    fates.add([read[0], read[PAGE], left[0], left[PAGE]].join(''))
  }
  // Kept in memory and lost; and dropped from memory at once; and among them pages that stayed dirty.
  for (const fate of ['2211', '1111', '2221']) assert.ok(fates.has(fate), fate)
  for (const fate of fates) assert.match(fate, /^(2222|2221|2212|2211|1111|2121|1212)$/)
})

test('simulated disk: a page lost by a failed sync is durable once it is rewritten and synced', async () => {
  const { sim, file } = await withFile({ seed: 2 })
  await file.write([filled(PAGE, 1)], 0)
  sim.fail({ operation: 'sync', fault: 'io' })
  await refused('io', file.sync())
  await file.write([filled(2 * PAGE, 2)], 0)
  await file.sync()
  sim.crash(POWER_CUT)
  assert.deepEqual(sim.bytesOf('a'), filled(2 * PAGE, 2))
})

test('simulated disk: a write fails if its buffer changes before it completes', async () => {
  const file = await simDisk().mount().open('a', { mode: 'create' })
  const buffer = bytes(1, 2, 3)
  const writing = file.write([buffer], 0)
  buffer[0] = 9
  await assert.rejects(writing, /changed before it was done/)
})

test('simulated disk: a full disk refuses to grow until files are removed or space is added', async () => {
  const sim = simDisk({ capacityBytes: 100 })
  const disk = sim.mount()
  const file = await disk.open('a', { mode: 'create' })
  await file.write([new Uint8Array(60)], 0)
  await refused('full', file.allocate(101))
  assert.equal(await file.size(), 60)
  await refused('full', file.write([new Uint8Array(50)], 60))
  // A short write came before the error.
  assert.ok((await file.size()) <= 100)
  await file.truncate(60)
  await file.write([new Uint8Array(60)], 0)
  assert.deepEqual(await disk.space(), { totalBytes: 100, freeBytes: 40 })
  await disk.remove('a')
  const other = await disk.open('b', { mode: 'create' })
  await other.write([new Uint8Array(100)], 0)
  await refused('full', other.write([bytes(1)], 100))
  sim.capacityBytes = 200
  await other.allocate(200)
})

test('simulated disk: an injected fault hits the named operations a set number of times, and can be cancelled', async () => {
  const sim = simDisk()
  const disk = sim.mount()
  const [a, b] = [
    await disk.open('a', { mode: 'create' }),
    await disk.open('b', { mode: 'create' }),
  ]
  sim.fail({ operation: 'write', path: 'a', fault: 'read-only', spared: 1, times: 2 })
  await b.write([bytes(1)], 0)
  await a.write([bytes(1)], 0)
  await refused('read-only', a.write([bytes(2)], 0))
  await refused('read-only', a.write([bytes(2)], 0))
  await a.write([bytes(3)], 0)
  for (const operation of ['open', 'rename', 'read', 'syncDir'] as const) {
    const heal = sim.fail({ operation, fault: 'io', times: 2 })
    const attempt = (): Promise<unknown> => {
      if (operation === 'open') return disk.open('a', { mode: 'read' })
      if (operation === 'rename') return disk.rename('b', 'c')
      return operation === 'read' ? a.read(new Uint8Array(1), 0) : disk.syncDir('.')
    }
    await refused('io', attempt())
    heal()
    if (operation !== 'rename') await attempt()
  }
})

test('simulated disk: a failed write leaves a random prefix, which is not durable by itself', async () => {
  for (const durable of [false, true]) {
    const lengths = new Set<number>()
    for (let seed = 1; seed <= 40; seed++) {
      const sim = simDisk({ seed })
      const disk = sim.mount()
      const file = await disk.open('a', { mode: 'create', durable })
      await disk.syncDir('.')
      sim.fail({ operation: 'write', fault: 'io' })
      await refused('io', file.write([filled(9000, 1)], 0))
      const { length } = sim.bytesOf('a')
      assert.deepEqual(new Set(sim.bytesOf('a')).size, length === 0 ? 0 : 1)
      lengths.add(length)
      await file.write([bytes(2)], 0)
      sim.crash(POWER_CUT)
      assert.ok(sim.bytesOf('a').length <= (durable ? length : 0))
    }
    assert.ok(lengths.size > 20)
  }
})

test('simulated disk: random faults are deterministic for a seed, and stop when their rates are cleared', async () => {
  const run = async (seed: number): Promise<string> => {
    const sim = simDisk({ seed, faults: { write: 0.2, read: 0.1 } })
    const disk = sim.mount()
    const file = await disk.open('a', { mode: 'create' })
    let outcomes = ''
    for (let i = 0; i < 200; i++) {
      const work = i % 2 === 0 ? file.write([bytes(i)], 0) : file.read(new Uint8Array(1), 0)
      outcomes += await work.then(
        () => '.',
        () => (i % 2 === 0 ? 'w' : 'r'),
      )
    }
    sim.faults = {}
    for (let i = 0; i < 50; i++) await file.write([bytes(i)], 0)
    return outcomes
  }
  const first = await run(1)
  assert.equal(await run(1), first)
  assert.notEqual(await run(2), first)
  const failed = (kind: string): number => first.split(kind).length - 1
  assert.ok(failed('w') > 8 && failed('w') < 35 && failed('r') > 2 && failed('r') < 25, first)
})

test('simulated disk: slow operations take virtual time and complete out of order', async () => {
  const clock = new SimClock()
  const sim = simDisk({
    faults: { slow: 0.5, slowMs: 1000 },
    later: (run, slowMs) => void clock.after(slowMs, run),
  })
  await driven(clock, async () => {
    const file = await sim.mount().open('a', { mode: 'create' })
    const order: number[] = []
    const write = async (i: number): Promise<void> => {
      await file.write([bytes(i)], i)
      order.push(i)
    }
    await Promise.all(Array.from({ length: 20 }, (_, i) => write(i)))
    assert.notDeepEqual(
      order,
      [...order].sort((a, b) => a - b),
    )
  })
  assert.ok(clock.monotonic() > 100)
})

test('simulated disk: a hook can delay or fail any operation, and the trace records each one', async () => {
  const sim = simDisk({ trace: true })
  const disk = sim.mount()
  const file = await disk.open('a', { mode: 'create' })
  let release = (): void => undefined
  sim.before = ({ kind }) =>
    kind === 'write' ? new Promise<void>((resolve) => (release = resolve)) : undefined
  let written = false
  const writing = file.write([bytes(1, 2)], 7).then(() => {
    written = true
  })
  await file.sync()
  assert.equal(written, false)
  release()
  await writing
  sim.before = ({ path }) => {
    if (path === 'a') throw new Error('not this one')
  }
  await assert.rejects(disk.rename('a', 'b'), /not this one/)
  sim.before = undefined
  assert.deepEqual(sim.trace, [
    { number: 1, kind: 'open', path: 'a' },
    { number: 2, kind: 'write', path: 'a', position: 7, bytes: 2 },
    { number: 3, kind: 'sync', path: 'a' },
    { number: 4, kind: 'rename', path: 'a', to: 'b' },
  ])
  sim.forgetTrace()
  assert.deepEqual(sim.trace, [])
})
