import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { chmod, link, mkdir, open, readdir, stat, symlink } from 'node:fs/promises'
import { join } from 'node:path'
import { test } from 'node:test'
import { fileDisk, ROOT_BYTES_MAX } from '../../../src/io/disk/file-disk.ts'
import { MIB } from '../../../src/model/topic/policy.ts'
import { DiskError, PATH_BYTES_MAX } from '../../../src/ports/disk.ts'
import { simDisk } from '../../../src/sim/ports/disk.ts'
import { NO_PROC } from '../../support/platform.ts'
import { diskSuite, refused } from '../../support/ports/disk.suite.ts'
import { deepPath } from '../../support/temp-dir.ts'
import { inTempDir } from '../../support/virtual-time.ts'

diskSuite('file', (body) => inTempDir((dir) => body(fileDisk(dir))))
diskSuite('simulated', (body) => body(simDisk().mount()))

test('the simulated disk has the path limit of a real disk with the deepest root', () =>
  inTempDir(async (dir) => {
    const real = fileDisk(deepPath(dir, ROOT_BYTES_MAX))
    for (const disk of [real, simDisk().mount()]) {
      const lock = await disk.lock('lock')
      const start = `${'d'.repeat(200)}/`
      await disk.makeDir(start.padEnd(PATH_BYTES_MAX, 'a'))
      await refused('io', disk.makeDir(start.padEnd(PATH_BYTES_MAX + 1, 'b')))
      await lock.release()
    }
  }))

const FILE_DISK = new URL('../../../src/io/disk/file-disk.js', import.meta.url).href

/** A process that takes the lock, says so, and waits to be killed. */
const HOLDER = `
const { fileDisk } = await import(${JSON.stringify(FILE_DISK)})
await fileDisk(process.argv[1]).lock('lock').then(
  () => { console.log('held'); setInterval(() => {}, 1000) },
  (error) => console.log(error.fault),
)`

async function holder(dir: string): Promise<{ said: string; kill(): Promise<void> }> {
  const child = spawn(process.execPath, ['--input-type=module', '-e', HOLDER, dir])
  const [first] = (await once(child.stdout, 'data')) as [Buffer]
  return {
    said: first.toString().trim(),
    kill: async () => {
      if (child.exitCode !== null) return
      const gone = once(child, 'exit')
      child.kill('SIGKILL')
      await gone
    },
  }
}

test('the disk lock excludes other processes, names its owner, and is freed when the owner is killed', () =>
  inTempDir(async (dir) => {
    const other = await holder(dir)
    assert.equal(other.said, 'held')
    await assert.rejects(fileDisk(dir).lock('lock'), /held by process \d+/)
    await other.kill()
    const lock = await fileDisk(dir).lock('lock')
    assert.equal((await holder(dir)).said, 'locked')
    await lock.release()
  }))

test('taking the disk lock repeatedly leaves only one directory entry', () =>
  inTempDir(async (dir) => {
    for (let i = 0; i < 5; i++) await (await fileDisk(dir).lock('lock')).release()
    assert.deepEqual(await readdir(join(dir, 'lock')), ['5'])
    assert.deepEqual(await readdir(dir), ['lock'])
  }))

test('the disk lock works in a directory whose path is longer than a socket address', () =>
  inTempDir(async (dir) => {
    const disk = fileDisk(join(dir, 'long'.repeat(40)))
    const lock = await disk.lock('lock')
    await refused('locked', disk.lock('lock'))
    await lock.release()
  }))

test('the disk lock can be taken when its directory exists but is empty', () =>
  inTempDir(async (dir) => {
    await mkdir(join(dir, 'lock'))
    await (await fileDisk(dir).lock('lock')).release()
  }))

test('opening or locking in a directory without write permission fails as denied', () =>
  inTempDir(async (dir) => {
    await chmod(dir, 0o555)
    // Permissions do not apply to root.
    const isRoot = process.getuid?.() === 0
    if (isRoot) process.seteuid?.('nobody')
    try {
      await refused('denied', fileDisk(dir).open('a', { mode: 'create' }))
      await refused('denied', fileDisk(dir).lock('lock'))
    } finally {
      if (isRoot) process.seteuid?.(0)
    }
    await chmod(dir, 0o755)
  }))

test('the disk lock never has two owners under contention', () =>
  inTempDir(async (dir) => {
    let owners = 0
    let taken = 0
    const contend = async (): Promise<void> => {
      for (let i = 0; i < 20; i++) {
        const lock = await fileDisk(dir)
          .lock('lock')
          .catch((error: unknown) => {
            assert.ok(error instanceof DiskError && error.fault === 'locked')
          })
        if (lock === undefined) continue
        assert.equal(++owners, 1)
        taken++
        // The others try meanwhile.
        await stat(dir)
        owners--
        await lock.release()
      }
    }
    await Promise.all(Array.from({ length: 6 }, contend))
    assert.ok(taken > 0)
  }))

test('locking fails instead of retrying forever where no directory can be created', {
  skip: NO_PROC,
  timeout: 10_000,
}, async () => {
  await refused('not-found', fileDisk('/proc/eastguard').lock('lock'))
})

test('file disk: what it creates is private, and what exists keeps its mode', () =>
  inTempDir(async (dir) => {
    const umask = process.umask(0o022)
    const modes = (...paths: string[]): Promise<string[]> =>
      Promise.all(
        paths.map(async (path) => ((await stat(join(dir, path))).mode & 0o777).toString(8)),
      )
    try {
      await mkdir(join(dir, 'old'))
      for (const root of ['parent/new', 'old']) {
        const disk = fileDisk(join(dir, root))
        const lock = await disk.lock('lock')
        await disk.makeDir('a/b')
        await (await disk.open('file', { mode: 'create' })).close()
        await lock.release()
        const inside = ['lock', 'a', 'a/b', 'file'].map((path) => join(root, path))
        assert.deepEqual(await modes(...inside), ['700', '700', '700', '600'])
      }
      assert.deepEqual(await modes('parent', 'parent/new', 'old'), ['755', '700', '755'])
    } finally {
      process.umask(umask)
    }
  }))

test('removing a large file truncates it in steps, but only if it has no other link', () =>
  inTempDir(async (dir) => {
    const path = join(dir, 'file')
    await using file = await open(path, 'w')
    await file.truncate(33 * MIB)
    await link(path, join(dir, 'hard'))
    await symlink(path, join(dir, 'symbolic'))
    const sizes: number[] = []
    for (const name of ['symbolic', 'file', 'hard']) {
      await fileDisk(dir).remove(name)
      sizes.push((await file.stat()).size / MIB)
    }
    assert.deepEqual(sizes, [33, 33, 1])
    assert.deepEqual(await readdir(dir), [])
  }))
