import assert from 'node:assert/strict'
import fs from 'node:fs'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { prng } from '../../../src/base/prng.ts'
import { DirectIo } from '../../../src/io/disk/direct-io.ts'
import { fileDisk } from '../../../src/io/disk/file-disk.ts'
import type { DiskFile } from '../../../src/ports/disk.ts'
import { simRandom } from '../../../src/sim/ports/random.ts'
import { inTempDir } from '../ports/support.ts'

const KIB = 1024
const MIB = 1024 * KIB
const onLinux = { skip: process.platform !== 'linux' }

interface Rig {
  readonly file: DiskFile
  readonly reasons: string[]
  readonly path: string
  content(): Buffer
}

function withFile(body: (rig: Rig) => Promise<void>): Promise<void> {
  return inTempDir(async (dir) => {
    const reasons: string[] = []
    const disk = fileDisk(dir, undefined, new DirectIo((reason) => reasons.push(reason)))
    const file = await disk.open('a', { mode: 'create' })
    const path = join(dir, 'a')
    await body({ file, reasons, path, content: () => fs.readFileSync(path) })
    await file.close()
  })
}

function bytesOf(length: number, seed: number = 1): Buffer {
  const run = Buffer.from(simRandom(prng(seed)).bytes(4099))
  return Buffer.alloc(length, run)
}

function systemError(code: string): Error {
  return Object.assign(new Error(code), { code })
}

/** Direct transfers open /proc/self/fd/N. With `code`, that fails; otherwise the flag is dropped. */
function mockDirectOpen(t: TestContext, code?: string): { count: number } {
  const opens = { count: 0 }
  const { open } = fs
  t.mock.method(fs, 'open', (path: string, flags: number, ...rest: never[]) => {
    if ((flags & fs.constants.O_DIRECT) !== 0) {
      opens.count++
      if (code !== undefined)
        return (rest.at(-1) as unknown as (e: Error) => void)(systemError(code))
    }
    return Reflect.apply(open, fs, [path, flags & ~fs.constants.O_DIRECT, ...rest])
  })
  return opens
}

test('uncached appends of any size and alignment leave exactly the bytes that were written', () =>
  withFile(async ({ file, content }) => {
    const sizes = [MIB, 256 * KIB + 1, 4095, 256 * KIB, 300_001, 7, 9 * MIB + 13, 4 * MIB]
    const written: Buffer[] = []
    let position = 0
    for (const [i, size] of sizes.entries()) {
      const bytes = bytesOf(size, i + 1)
      const parts = [bytes.subarray(0, 3), bytes.subarray(3, 3), bytes.subarray(3, size >> 1)]
      await file.write([...parts, bytes.subarray(size >> 1)], position, 'uncached')
      written.push(bytes)
      position += size
      // This also puts the last page into the page cache before the next write.
      assert.ok(content().equals(Buffer.concat(written)), `after write ${i}`)
    }
  }))

test('an uncached write over cached bytes is visible to both kinds of read', () =>
  withFile(async ({ file, content }) => {
    const expected = bytesOf(2 * MIB)
    await file.write([expected], 0)
    const newer = bytesOf(MIB, 2)
    await file.write([newer], 5000, 'uncached')
    expected.set(newer, 5000)
    assert.ok(content().equals(expected))
    const into = Buffer.alloc(2 * MIB)
    assert.equal(await file.read(into, 0, 'uncached'), into.length)
    assert.ok(into.equals(expected))
  }))

test('an uncached read returns unsynced bytes at any position, and stops at the end of the file', () =>
  withFile(async ({ file }) => {
    const bytes = bytesOf(9 * MIB + 77)
    await file.write([bytes], 0)
    for (const [position, length] of [
      [0, MIB],
      [4095, 300_000],
      [1, 9 * MIB],
      [9 * MIB - 5, MIB],
      [9 * MIB + 100, MIB],
    ] as const) {
      const into = Buffer.alloc(length)
      const count = await file.read(into, position, 'uncached')
      const expected = bytes.subarray(position, position + length)
      assert.ok(into.subarray(0, count).equals(expected), `${length} bytes at ${position}`)
    }
  }))

test('more uncached writes at once than there are buffers all arrive', () =>
  withFile(async ({ file, content }) => {
    const parts = Array.from({ length: 8 }, (_, i) => bytesOf(MIB, i + 1))
    await Promise.all(parts.map((part, i) => file.write([part], i * MIB, 'uncached')))
    assert.ok(content().equals(Buffer.concat(parts)))
  }))

test('only large uncached transfers are direct', onLinux, (t) =>
  withFile(async ({ file }) => {
    const opens = mockDirectOpen(t)
    await file.write([bytesOf(MIB)], 0)
    await file.write([bytesOf(64 * KIB)], 0, 'uncached')
    await file.read(Buffer.alloc(MIB), 0)
    await file.read(Buffer.alloc(64 * KIB), 0, 'uncached')
    assert.equal(opens.count, 0)
    await file.write([bytesOf(4 * MIB + 5000)], 9, 'uncached')
    await file.read(Buffer.alloc(4 * MIB), 9, 'uncached')
    assert.equal(opens.count, 2)
  }),
)

test('a direct write goes to the open file, not to a new file with its name', onLinux, () =>
  withFile(async ({ file, path, content }) => {
    fs.renameSync(path, `${path}.old`)
    fs.writeFileSync(path, 'new')
    await file.write([bytesOf(MIB)], 0, 'uncached')
    assert.equal(content().toString(), 'new')
    assert.ok(fs.readFileSync(`${path}.old`).equals(bytesOf(MIB)))
  }),
)

for (const [code, isPermanent] of [
  ['EINVAL', true],
  ['ENOENT', true],
  ['EMFILE', false],
] as const) {
  test(`when direct IO fails to open with ${code}, the page cache is used`, onLinux, (t) =>
    withFile(async ({ file, reasons, content }) => {
      const opens = mockDirectOpen(t, code)
      const bytes = bytesOf(MIB + 1)
      await file.write([bytes], 0, 'uncached')
      await file.write([bytes], bytes.length, 'uncached')
      assert.ok(content().equals(Buffer.concat([bytes, bytes])))
      assert.deepEqual([opens.count, reasons.length], isPermanent ? [1, 1] : [2, 0])
    }),
  )
}

for (const [code, fault] of [
  ['ENOSPC', 'full'],
  ['EIO', 'io'],
] as const) {
  test(`a direct write that fails with ${code} reports the fault ${fault}`, onLinux, (t) =>
    withFile(async ({ file, reasons, content }) => {
      mockDirectOpen(t)
      const write = t.mock.method(fs, 'write', (...args: ((error: Error) => void)[]) =>
        args.at(-1)?.(systemError(code)),
      )
      const bytes = bytesOf(MIB)
      // More failures than buffers: each must give its buffer back.
      for (let i = 0; i < 5; i++)
        await assert.rejects(file.write([bytes], 0, 'uncached'), { fault })
      write.mock.restore()
      await file.write([bytes], 0, 'uncached')
      assert.ok(content().equals(bytes))
      assert.deepEqual(reasons, [])
    }),
  )
}

test('a device that refuses the alignment falls back to the page cache', onLinux, (t) =>
  withFile(async ({ file, reasons, content }) => {
    mockDirectOpen(t)
    t.mock.method(fs, 'write', (...args: ((error: Error) => void)[]) =>
      args.at(-1)?.(systemError('EINVAL')),
    )
    await file.write([bytesOf(MIB)], 0, 'uncached')
    assert.ok(content().equals(bytesOf(MIB)))
    assert.deepEqual(reasons, ['the file system refuses it (EINVAL)'])
  }),
)
