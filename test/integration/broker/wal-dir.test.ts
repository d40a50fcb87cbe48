// `wal_dir` on a simulated disk, whose directories `data`, `a` and `b` stand for three devices.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { fromUtf8 } from '../../../src/base/bytes.ts'
import { EastGuardError } from '../../../src/base/errors.ts'
import { OFFSET_GAP } from '../../../src/model/segment/lost.ts'
import type { Disk } from '../../../src/ports/disk.ts'
import { repairDataDir } from '../../../src/server/offline-repair.ts'
import type { Cluster } from '../../../src/sim/cluster.ts'
import type { Machine } from '../../../src/sim/machine.ts'
import { type Crash, type DiskImage, type SimDisk, simDisk } from '../../../src/sim/ports/disk.ts'
import { subDisk } from '../../../src/sim/ports/sub-disk.ts'
import { readNodeFile, writeNodeFile } from '../../../src/storage/datadir/node-file.ts'
import {
  type Expected,
  expectedOf,
  fill,
  makeTopic,
  plainBatch,
  produce,
  readAll,
} from '../../support/broker/batches.ts'
import { TINY_FILES, TINY_WAL_FILE_BYTES } from '../../support/broker/lone-broker.ts'
import { SOAK } from '../../support/seed-count.ts'
import { simulate } from '../../support/simulate.ts'
import { CUT, KILL, untilCrash } from '../../support/storage/until-crash.ts'
import { deferred } from '../../support/time.ts'

const NONE = ''
const SETTINGS = [NONE, 'a', 'b'] as const
const LOSE_ALL: Crash = { keepUnsynced: false }

let seed = 1

class Host {
  readonly cluster: Cluster
  readonly sim: SimDisk
  /** Replaces the disk at a path, as a mount or a symbolic link does. */
  readonly mounts = new Map<string, () => Disk>()

  static async empty(cluster: Cluster): Promise<Host> {
    const host = new Host(cluster)
    const disk = host.sim.mount()
    for (const dir of ['data', 'other', 'a', 'b']) await disk.makeDir(dir)
    await disk.syncDir('.')
    return host
  }

  constructor(cluster: Cluster, image?: DiskImage) {
    this.cluster = cluster
    this.sim = simDisk({ seed: seed++, ...(image && { image }) })
  }

  readonly openDisk = (dir: string): Disk =>
    this.mounts.get(dir)?.() ?? subDisk(this.sim.mount(), dir)

  /** Each data directory has a broker of its own, so that two can run at once. */
  async start(walDir: string, dataDir: string = 'data'): Promise<Machine> {
    const { cluster, openDisk } = this
    const broker = dataDir === 'data' ? 0 : 1
    cluster.machines[broker]?.kill()
    await cluster.start(broker, {
      settings: { walDir, dataDir },
      ports: () => ({ disk: openDisk(dataDir), openDisk }),
    })
    return cluster.machine(broker)
  }

  repair(walDir: string, withoutWal: boolean, accepts: boolean = true): Promise<boolean> {
    const ports = this.cluster.clientPorts()
    return repairDataDir({
      ports: { ...ports, disk: this.openDisk('data'), openDisk: this.openDisk },
      settings: { ...this.cluster.machine().options.settings(), walDir, dataDir: 'data' },
      withoutWal,
      accept: async () => accepts,
    })
  }

  files(dir: string = ''): Map<string, Uint8Array> {
    const paths = this.sim.paths().filter((path) => path.startsWith(dir))
    return new Map(paths.map((path) => [path.slice(dir.length), this.sim.bytesOf(path)]))
  }

  /** Replaces the files below `dir`. */
  async put(dir: string, files: ReadonlyMap<string, Uint8Array>): Promise<void> {
    const disk = this.sim.mount()
    await disk.remove(dir.slice(0, -1))
    await disk.makeDir(dir.slice(0, -1))
    for (const [path, bytes] of files) {
      await disk.makeDir((dir + path).replace(/\/[^/]*$/, ''))
      this.sim.replace(dir + path, bytes)
    }
  }

  get logDirs(): string[] {
    const logs = this.sim.paths().filter((path) => /^\w+\/wal\//.test(path))
    return [...new Set(logs.map((path) => path.split('/')[0] ?? ''))]
  }

  get format(): unknown {
    return (JSON.parse(fromUtf8(this.sim.bytesOf('data/node.json'))) as { format: number }).format
  }

  /** The refusal must leave every file as it was. */
  async refuses(work: () => Promise<unknown>, code: string, words: RegExp): Promise<void> {
    const before = this.files()
    await assert.rejects(work(), (error: unknown) => {
      assert.ok(error instanceof EastGuardError, String(error))
      assert.match(`${error.code} ${error.message}; ${error.hint}`, words)
      return error.code === code
    })
    assert.deepEqual(this.files(), before)
  }

  mismatches(dir: string, words: RegExp, dataDir?: string): Promise<void> {
    return this.refuses(() => this.start(dir, dataDir), 'DATA_DIR_MISMATCH', words)
  }

  async serves(
    dir: string,
    expected: Expected,
    note: string = '',
    dataDir?: string,
  ): Promise<void> {
    const running = await this.start(dir, dataDir)
    const { batches, error } = await readAll(running, expected.topicId, 0)
    assert.equal(error, undefined, note)
    assert.deepEqual(batches, expected.batches[0], note)
    await running.stop()
  }
}

/** A killed broker whose acknowledged records are only in the WAL. */
async function killed(cluster: Cluster, dir: string): Promise<{ host: Host; expected: Expected }> {
  const host = await Host.empty(cluster)
  const running = await host.start(dir)
  const topicId = await makeTopic(running, 'orders', { partitions: 1 })
  await fill(running, topicId, 1, 12)
  const expected = await expectedOf(running, 'orders', topicId, 1)
  host.sim.crash(KILL)
  assert.ok(!host.sim.paths().some((path) => path.endsWith('.log')))
  return { host, expected }
}

/** Runs one boot that writes and flushes. `midway` runs before that, with the broker idle. */
async function bootAndWrite(
  host: Host,
  dir: string,
  { topicId }: Expected,
  midway: () => void = () => {},
): Promise<Expected> {
  const running = await host.start(dir)
  await host.cluster.sleep(1)
  midway()
  await fill(running, topicId, 1, 5)
  const expected = await expectedOf(running, 'orders', topicId, 1)
  await running.stop()
  return expected
}

for (const [from, to] of [
  [NONE, 'a'],
  ['a', 'b'],
  ['a', NONE],
] as const) {
  test(`wal_dir from '${from}' to '${to}' loses nothing with a crash at any step, whichever setting follows [long]`, () =>
    simulate(TINY_FILES, async (cluster) => {
      const { host: original, expected } = await killed(cluster, from)
      const image = original.sim.snapshot()
      let at = 1
      for (let isMoved = false; !isMoved; at++) {
        for (const [i, crash] of [KILL, CUT, LOSE_ALL].entries()) {
          if (!SOAK && i !== at % 2) continue
          const host = new Host(cluster, image)
          await untilCrash(host.sim, at, crash, () => host.start(to))
          isMoved = (await readNodeFile(host.openDisk('data')))?.starting === 2
          // The start that cleans up is interrupted too.
          const second = SETTINGS[(at + i) % 3] ?? NONE
          await untilCrash(host.sim, host.sim.operations + 1 + ((at * 7) % 90), CUT, () =>
            host.start(second),
          )
          const last = SETTINGS[Math.floor(at / 3) % 3] ?? NONE
          const note = `operation ${at}, ${String(crash.keepUnsynced)}, then '${second}', '${last}'`
          await host.serves(last, expected, note)
          assert.deepEqual(host.logDirs, [last === NONE ? 'data' : last], note)
          // Released versions read format 5, and refuse a newer one.
          assert.equal(host.format, last === NONE ? 5 : 6, note)
        }
      }
      assert.ok(at > 60, `${at} operations`)
    }))
}

test('a missing wal_dir is refused, whether its mount point is empty or absent and the key set or not', () =>
  simulate(TINY_FILES, async (cluster) => {
    const { host, expected } = await killed(cluster, 'a')
    for (const hidden of ['other', 'absent']) {
      host.mounts.set('a', () => host.openDisk(hidden))
      for (const dir of SETTINGS)
        await host.mismatches(dir, /log in a is missing.*mount its device/)
    }
    host.mounts.clear()
    await host.serves('a', expected)
  }))

test('a new wal_dir is never created', () =>
  simulate(TINY_FILES, async (cluster) => {
    const { host } = await killed(cluster, NONE)
    for (const dataDir of ['data', 'other'])
      await host.refuses(() => host.start('absent', dataDir), 'DATA_DIR_UNUSABLE', /does not exist/)
  }))

test('a WAL or a data directory from an earlier boot, or from earlier in the last one, is refused', () =>
  simulate(TINY_FILES, async (cluster) => {
    for (const isSameBoot of [false, true]) {
      const { host, expected } = await killed(cluster, 'a')
      let old = { wal: host.files('a/'), data: host.files('data/') }
      const now = await bootAndWrite(host, 'a', expected, () => {
        if (isSameBoot) old = { wal: host.files('a/'), data: host.files('data/') }
      })
      const current = { wal: host.files('a/'), data: host.files('data/') }
      await host.put('a/', old.wal)
      for (const dir of SETTINGS)
        await host.mismatches(dir, /log in a is.* older.*current log back/)
      await host.put('a/', current.wal)
      await host.put('data/', old.data)
      for (const dir of SETTINGS) await host.mismatches(dir, /data directory is the older copy/)
      await host.put('data/', current.data)
      await host.serves('a', now)
    }
  }))

test('a WAL left from before wal_dir changed is neither used nor overwritten', () =>
  simulate(TINY_FILES, async (cluster) => {
    const { host, expected } = await killed(cluster, 'a')
    const left = host.files('a/')
    await bootAndWrite(host, 'b', expected)
    await host.put('a/', left)
    await host.mismatches('a', /in a is left from an earlier boot: the broker last used .* in b/)
    host.mounts.set('b', () => host.openDisk('absent'))
    await host.mismatches('a', /in a is from boot 1, older/)
  }))

test('a data directory from before or during a move does not overwrite the moved WAL', () =>
  simulate(TINY_FILES, async (cluster) => {
    const { host, expected } = await killed(cluster, NONE)
    const copies = [host.files('data/')]
    host.sim.before = ({ kind, path }) => {
      if (kind === 'sync' && path.startsWith('a/') && copies.length === 1)
        copies.push(host.files('data/'))
    }
    await bootAndWrite(host, 'a', expected)
    assert.equal(copies.length, 2)
    for (const copy of copies) {
      await host.put('data/', copy)
      await host.mismatches('a', /in a is from boot 2, newer/)
    }
  }))

test("another broker's wal_dir or data directory is refused, while it runs and after", () =>
  simulate(TINY_FILES, async (cluster) => {
    const { host, expected } = await killed(cluster, 'a')
    await host.mismatches(
      'a',
      /node.json is missing.*keep this log and choose another wal_dir/,
      'other',
    )
    await (await host.start('b', 'other')).stop()
    await host.mismatches('a', /in a belongs to node.*a wal_dir of its own/, 'other')
    const running = await host.start('a')
    await cluster.sleep(1)
    for (const dir of ['a', 'data'])
      await host.refuses(() => host.start(dir, 'other'), 'DATA_DIR_IN_USE', /a wal_dir of its own/)
    await running.stop()
    host.mounts.set('a', () => subDisk(host.sim.mount(), 'b'))
    await host.mismatches('a', /in a belongs to node/)
    host.mounts.clear()
    await host.serves('a', expected)
  }))

test('a WAL that was remounted or moved by hand is used where it is, unless the original is there too', () =>
  simulate(TINY_FILES, async (cluster) => {
    const { host, expected } = await killed(cluster, 'a')
    await host.put('b/', host.files('a/'))
    await host.mismatches('b', /in b may be a copy/)
    await host.sim.mount().remove('a')
    await host.serves('b', expected)
    await host.put('data/wal/', host.files('b/wal/'))
    await host.sim.mount().remove('b')
    await host.serves(NONE, expected)
    assert.equal(host.format, 5)
  }))

test("a copy of a data directory never moves the original's WAL, and starts with a copy of it", () =>
  simulate(TINY_FILES, async (cluster) => {
    const { host, expected } = await killed(cluster, 'a')
    await host.put('other/', host.files('data/'))
    for (const dir of [NONE, 'b'])
      await host.mismatches(
        dir,
        /in a was last used by the data directory data.*copy a too/,
        'other',
      )
    const original = host.files('a/')
    await host.put('b/', original)
    await host.serves('b', expected, '', 'other')
    await host.serves(NONE, expected, '', 'other')
    assert.deepEqual(host.files('a/'), original)
    await host.serves('a', expected)
  }))

test('a moved data directory keeps its wal_dir, and can change it at the next start', () =>
  simulate(TINY_FILES, async (cluster) => {
    const { host, expected } = await killed(cluster, 'a')
    await host.put('other/', host.files('data/'))
    await host.sim.mount().remove('data')
    for (const dir of ['a', 'b']) await host.serves(dir, expected, '', 'other')
    assert.deepEqual(host.logDirs, ['b'])
  }))

/** Kills the broker before its first such operation. */
async function killAt(host: Host, dir: string, kind: string, path: RegExp): Promise<void> {
  await new Promise<void>((resolve, reject) => {
    host.sim.before = (operation) => {
      if (operation.kind !== kind || !path.test(operation.path)) return
      host.sim.before = undefined
      host.sim.crash(LOSE_ALL)
      resolve()
    }
    host.start(dir).then(() => reject(new Error('the start finished')), reject)
  })
}

test('the copy of an interrupted move is not used in place of a missing WAL', () =>
  simulate(TINY_FILES, async (cluster) => {
    const { host } = await killed(cluster, 'a')
    await killAt(host, 'b', 'sync', /^b\/wal\/0+2/)
    // A power cut may keep any of the names.
    await host.put('b/wal/', new Map([...host.files('a/wal/')].slice(0, 1)))
    host.mounts.set('a', () => host.openDisk('absent'))
    await host.mismatches('b', /in a is missing/)
  }))

test('the rest of a move does not remove the WAL through a second path to it', () =>
  simulate(TINY_FILES, async (cluster) => {
    const { host, expected } = await killed(cluster, 'a')
    await killAt(host, 'b', 'remove', /^a\/wal\/0/)
    host.mounts.set('a', () => ({
      ...host.openDisk('b'),
      lock: (path) => subDisk(host.sim.mount(), 'a').lock(path),
    }))
    await host.serves('b', expected)
  }))

test('a move to a full device leaves the WAL where it was', () =>
  simulate(TINY_FILES, async (cluster) => {
    const { host, expected } = await killed(cluster, NONE)
    const cancel = host.sim.fail({ operation: 'write', path: 'a/', fault: 'full', spared: 1 })
    await assert.rejects(host.start('a'), /cannot be moved to a, and stays where it is.*full/)
    cancel()
    assert.deepEqual(host.logDirs, ['data'])
    await host.serves(NONE, expected)
  }))

test('a full WAL device refuses writes until a flush frees a file, and loses none', () =>
  simulate(TINY_FILES, async (cluster) => {
    const host = await Host.empty(cluster)
    const device = simDisk({ capacityBytes: 2.5 * TINY_WAL_FILE_BYTES })
    host.mounts.set('a', () => device.mount())
    const running = await host.start('a')
    const topicId = await makeTopic(running, 'orders', { partitions: 1 })
    const codes: string[] = []
    const [resumed, resume] = deferred()
    host.sim.before = ({ path }) => (path.endsWith('.log') ? resumed : undefined)
    for (let i = 0; i < 60; i++) {
      const sent = produce(running, topicId, 0, plainBatch(2000, 1, 1000, i))
      const code = await sent.then(
        () => 'ok',
        (error: EastGuardError) => error.code,
      )
      codes.push(code)
      await cluster.sleep(1)
      if (code === 'ok') continue
      resume()
      await cluster.sleep(3000)
    }
    assert.deepEqual(new Set(codes), new Set(['ok', 'STORAGE_FULL']))
    assert.doesNotMatch(codes.join(), /STORAGE_FULL,STORAGE_FULL/)
    const expected = await expectedOf(running, 'orders', topicId, 1)
    assert.equal(expected.ends[0], codes.filter((code) => code === 'ok').length)
    for (const disk of [host.sim, device]) disk.crash(LOSE_ALL)
    // A start needs room for a new WAL file if both of the old ones are in use.
    device.capacityBytes += TINY_WAL_FILE_BYTES
    await host.serves('a', expected)
  }))

test('repair opens only the WAL that it is given, and does not move it', () =>
  simulate(TINY_FILES, async (cluster) => {
    const { host, expected } = await killed(cluster, 'a')
    for (const dir of [NONE, 'b'])
      await host.refuses(() => host.repair(dir, false), 'DATA_DIR_MISMATCH', /in a .*--wal-dir/)
    assert.ok(await host.repair('a', false))
    assert.deepEqual(host.logDirs, ['a'])
    await host.serves('a', expected)
  }))

test('repair --without-wal keeps the flushed records of a lone broker whose WAL is lost', () =>
  simulate(TINY_FILES, async (cluster) => {
    const { host, expected } = await killed(cluster, 'a')
    const flushed = await bootAndWrite(host, 'a', expected)
    await host.refuses(() => host.repair(NONE, true), 'DATA_DIR_UNUSABLE', /log is available/)
    await fill(await host.start('a'), expected.topicId, 1, 3)
    host.sim.crash(KILL)
    await host.put('a/', new Map())
    const before = host.files()
    assert.ok(!(await host.repair('a', true, false)))
    assert.deepEqual(host.files(), before)

    const image = host.sim.snapshot()
    const inCluster = new Host(cluster, image)
    const record = await readNodeFile(inCluster.openDisk('data'))
    assert.ok(record !== undefined)
    await writeNodeFile(inCluster.openDisk('data'), { ...record, peers: [{ host: 'b', port: 1 }] })
    await inCluster.refuses(() => inCluster.repair('a', true), 'DATA_DIR_UNUSABLE', /of a cluster/)

    // Until the repair has recorded the loss, the empty log is not taken for the whole one.
    const interrupted = new Host(cluster, image)
    interrupted.sim.fail({ operation: 'makeDir', path: 'data/topics', fault: 'io' })
    await assert.rejects(interrupted.repair('a', true))
    await interrupted.mismatches('a', /older copy/)

    assert.ok(await host.repair('a', true))
    const { batches, error } = await readAll(await host.start('a'), flushed.topicId, 0)
    assert.deepEqual(batches, flushed.batches[0])
    assert.equal(error?.detail['nextOffset'], (flushed.ends[0] ?? 0) + OFFSET_GAP)
  }))

test('a start with little free space does not need the directory that the WAL has left', () =>
  simulate(TINY_FILES, async (cluster) => {
    const { host, expected } = await killed(cluster, NONE)
    await host.serves('a', expected)
    host.sim.capacityBytes = host.sim.usedBytes() + 512 * 1024 * 1024
    host.sim.fail({ operation: 'list', path: 'data/wal', fault: 'io', times: 100 })
    await host.serves('a', expected)
  }))
