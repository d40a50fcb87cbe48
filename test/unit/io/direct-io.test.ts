import assert from 'node:assert/strict'
import fs from 'node:fs'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { startBroker } from '../../../src/app/broker/embedded.ts'
import { prng } from '../../../src/base/prng.ts'
import { alignedMemory } from '../../../src/io/disk/aligned-memory.ts'
import { DirectIo } from '../../../src/io/disk/direct-io.ts'
import { fileDisk } from '../../../src/io/disk/file-disk.ts'
import type { Disk, DiskFile } from '../../../src/ports/disk.ts'
import { simRandom } from '../../../src/sim/ports/random.ts'
import { NO_PROC } from '../../support/platform.ts'
import { inTempDir } from '../../support/virtual-time.ts'

const KIB = 1024
const MIB = 1024 * KIB
const onLinux = { skip: NO_PROC }

interface Rig {
  readonly file: DiskFile
  readonly reasons: string[]
  readonly path: string
  readonly content: () => Buffer
}

function withFile(
  body: (rig: Rig) => Promise<void>,
  options: Parameters<Disk['open']>[1] = { mode: 'create' },
  initial?: Buffer,
): Promise<void> {
  return inTempDir(async (dir) => {
    const reasons: string[] = []
    const path = join(dir, 'a')
    if (initial !== undefined) fs.writeFileSync(path, initial)
    const disk = fileDisk(dir, undefined, new DirectIo((reason) => reasons.push(reason)))
    const file = await disk.open('a', options)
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
function mockDirectOpen(t: TestContext, code?: string): { count: number; durable: number } {
  const opens = { count: 0, durable: 0 }
  const { open } = fs
  t.mock.method(fs, 'open', (path: string, flags: number, ...rest: never[]) => {
    if ((flags & fs.constants.O_DIRECT) !== 0) {
      opens.count++
      if ((flags & fs.constants.O_DSYNC) !== 0) opens.durable++
      if (code !== undefined)
        return (rest.at(-1) as unknown as (e: Error) => void)(systemError(code))
    }
    return Reflect.apply(open, fs, [path, flags & ~fs.constants.O_DIRECT, ...rest])
  })
  return opens
}

function failWrites(t: TestContext, code: string) {
  return t.mock.method(fs, 'write', (...args: ((error: Error) => void)[]) =>
    args.at(-1)?.(systemError(code)),
  )
}

test('the temporary directory supports direct IO, so that the tests below use it', onLinux, (t) =>
  withFile(async ({ file, reasons }) => {
    const write = t.mock.method(fs, 'write')
    await file.write([bytesOf(MIB)], 0, 'uncached')
    if (reasons.length > 0) return t.skip(reasons[0])
    assert.equal(write.mock.calls[0]?.arguments.at(3), MIB)
  }),
)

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

test(
  'aligned memory is written in place only if it is aligned like its position in the file',
  onLinux,
  (t) =>
    withFile(async ({ file, content }) => {
      mockDirectOpen(t)
      const write = t.mock.method(fs, 'write')
      const memory = Buffer.from(alignedMemory(MIB) as SharedArrayBuffer).fill(bytesOf(MIB))
      for (const [from, position, isInPlace] of [
        [0, 0, true],
        [5, 8197, true],
        [0, 5, false],
        [6, 5, false],
      ] as const) {
        write.mock.resetCalls()
        const parts = [memory.subarray(from, 300_001), bytesOf(9000, 2)]
        await file.truncate(0)
        await file.write(parts, position, 'uncached')
        assert.ok(content().subarray(position).equals(Buffer.concat(parts)))
        const written = write.mock.calls[0]?.arguments.at(1) as unknown as Uint8Array
        assert.equal(written.buffer === memory.buffer, isInPlace)
      }
    }),
)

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
  ['EACCES', true],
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
      const write = failWrites(t, code)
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
    failWrites(t, 'EINVAL')
    await file.write([bytesOf(MIB)], 0, 'uncached')
    assert.ok(content().equals(bytesOf(MIB)))
    assert.deepEqual(reasons, ['the file system refuses it (EINVAL)'])
  }),
)

function withLog(bytes: number, body: (rig: Rig) => Promise<void>): Promise<void> {
  return withFile(body, { mode: 'write', durable: true, padded: true }, bytesOf(bytes, 99))
}

/** Writes as a log does, and checks all but the padding after each write. */
async function writeLog(
  { file, content }: Rig,
  seed: number,
  sizes: readonly number[],
): Promise<void> {
  const random = prng(seed)
  const expected = content()
  let position = 5000
  for (const [i, size] of sizes.entries()) {
    const bytes = bytesOf(size, i + 1)
    await file.write([bytes.subarray(0, 9), bytes.subarray(9)], position)
    expected.set(bytes, position)
    const end = position + size
    const [actual, pageEnd] = [content(), Math.ceil(end / 4096) * 4096]
    actual.copy(expected, end, end, pageEnd)
    assert.ok(actual.equals(expected), `write ${i} of ${size} bytes at ${position}`)
    // The next write may replace this one, or go anywhere.
    const choice = random.float()
    if (choice < 0.05) position = Math.floor(random.float() * position)
    else if (choice > 0.3) position = end
  }
}

test('a padded write changes only its own bytes and the rest of its last page [long]', async () => {
  for (let seed = 1; seed <= 3; seed++) {
    const random = prng(seed)
    const sizes = Array.from({ length: 100 }, () =>
      Math.max(1, Math.floor(random.float() < 0.2 ? 4096 : 14_000 * random.float() ** 3)),
    )
    await withLog(MIB, (rig) => writeLog(rig, seed, sizes))
  }
  await withLog(20 * MIB, (rig) => writeLog(rig, 1, [9 * MIB + 1, 56, 56, 5 * MIB, 56]))
})

test('a log is written with O_DSYNC and O_DIRECT, without reading it', onLinux, async (t) => {
  const open = t.mock.method(fs, 'open')
  const [read, writev] = [t.mock.method(fs, 'read'), t.mock.method(fs, 'writev')]
  await withLog(MIB, async ({ file, reasons }) => {
    // Each group replaces a mark, and some marks cross a page boundary.
    for (let position = 0; position < 100_000; position += 4090) {
      await file.write([bytesOf(4090)], position)
      await file.write([bytesOf(56)], position + 4090)
    }
    if (reasons.length > 0) return t.skip('the temporary directory has no direct IO')
    const { O_DSYNC, O_DIRECT } = fs.constants
    const flags = open.mock.calls.map(
      ({ arguments: [, flag] }) => Number(flag) & (O_DSYNC | O_DIRECT),
    )
    assert.deepEqual(flags, [O_DSYNC, O_DSYNC | O_DIRECT])
    assert.deepEqual([read.mock.callCount(), writev.mock.callCount()], [0, 0])
  })
})

test('padding does not extend a file whose length is not a multiple of a page', () =>
  withLog(10_000, async ({ file, content }) => {
    await file.write([bytesOf(4000)], 4000)
    await file.write([bytesOf(1000, 2)], 8000)
    await file.write([bytesOf(10, 3)], 8100)
    assert.equal(content().length, 10_000)
    const expected = [bytesOf(4000), bytesOf(100, 2), bytesOf(10, 3)]
    assert.ok(content().subarray(4000, 8110).equals(Buffer.concat(expected)))
  }))

for (const outcome of ['EINVAL', 'a short count'] as const) {
  test(`a padded write that gets ${outcome} is completed through the page cache`, onLinux, (t) => {
    mockDirectOpen(t)
    t.mock.method(fs, 'write', (...args: ((error: Error | null, count?: number) => void)[]) =>
      outcome === 'EINVAL' ? args.at(-1)?.(systemError(outcome)) : args.at(-1)?.(null, 512),
    )
    return withLog(MIB, (rig) => writeLog(rig, 1, [100, 9000, 56, 56]))
  })
}

test('a padded write that fails is reported', onLinux, (t) => {
  mockDirectOpen(t)
  failWrites(t, 'EIO')
  return withLog(MIB, ({ file }) => assert.rejects(file.write([bytesOf(9)], 0), { fault: 'io' }))
})

test('closing a log file frees its buffer for the next one', onLinux, (t) =>
  inTempDir(async (dir) => {
    const opens = mockDirectOpen(t)
    const disk = fileDisk(dir, undefined, new DirectIo(assert.fail))
    for (let i = 0; i < 10; i++)
      await (await disk.open('a', { mode: 'create', durable: true, padded: true })).close()
    assert.equal(opens.count, 10)
  }),
)

test('a broker opens its WAL with O_DIRECT unless direct_io is off', onLinux, async (t) => {
  const opens = mockDirectOpen(t)
  await (await startBroker({ config: { direct_io: 'off' } })).stop()
  assert.equal(opens.count, 0)
  await (await startBroker()).stop()
  assert.equal(opens.durable, 2, 'the WAL and the journal')
})
