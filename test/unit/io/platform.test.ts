import assert from 'node:assert/strict'
import fs from 'node:fs'
import promises from 'node:fs/promises'
import { test } from 'node:test'
import { fileDisk } from '../../../src/io/disk/file-disk.ts'
import { inTempDir } from '../../support/virtual-time.ts'

for (const platform of ['linux', 'darwin']) {
  test(`a durable write uses the sync that flushes the drive on ${platform}`, (t) =>
    inTempDir(async (dir) => {
      const actual = process.platform
      Object.defineProperty(process, 'platform', { value: platform })
      t.after(() => Object.defineProperty(process, 'platform', { value: actual }))
      const open = t.mock.method(fs, 'open')
      t.mock.method(fs, 'fdatasync', (_fd: number, done: (error: Error) => void) =>
        done(new Error('failed')),
      )
      const file = await fileDisk(dir).open('a', { mode: 'create', durable: true })
      const flags = Number(open.mock.calls[0]?.arguments[1])
      assert.equal((flags & fs.constants.O_DSYNC) !== 0, platform === 'linux')
      const write = file.write([Uint8Array.of(1)], 0)
      await (platform === 'linux' ? write : assert.rejects(write, /cannot sync/))
      await file.close()
    }))
}

test('disk space is computed from the statfs fragment size, or else from the block size', async (t) => {
  for (const [frsize, unit] of [
    [512, 512],
    [0, 4096],
    [undefined, 4096],
  ] as const) {
    t.mock.method(promises, 'statfs', async () => ({ frsize, bsize: 4096, blocks: 9, bavail: 2 }))
    assert.deepEqual(await fileDisk('.').space(), { totalBytes: 9 * unit, freeBytes: 2 * unit })
    t.mock.restoreAll()
  }
})
