import assert from 'node:assert/strict'
import fs from 'node:fs'
import promises from 'node:fs/promises'
import { test } from 'node:test'
import { diskError } from '../../../src/io/disk/faults.ts'
import { fileDisk } from '../../../src/io/disk/file-disk.ts'
import { inTempDir } from '../../support/virtual-time.ts'

test('ENOSPC and EDQUOT count as a full disk in a write, but as an IO failure in a sync', async (t) => {
  await inTempDir(async (dir) => {
    const disk = fileDisk(dir)
    const file = await disk.open('a', { mode: 'create-new' })
    for (const code of ['ENOSPC', 'EDQUOT', 'EIO']) {
      const cause = Object.assign(new Error('what the system says'), { code })
      const failed = { name: 'DiskError', fault: 'io', cause, message: new RegExp(code) }
      assert.equal(diskError('write', 'a', cause).fault, code === 'EIO' ? 'io' : 'full')
      t.mock.method(fs, 'fdatasync', (_fd: number, told: (error: Error) => void) => told(cause))
      await assert.rejects(file.sync(), failed)
      const sync = (): Promise<never> => Promise.reject(cause)
      t.mock.method(promises, 'open', async () => ({ sync, close: async () => {} }))
      await assert.rejects(disk.syncDir('.'), failed)
      t.mock.restoreAll()
    }
    await file.sync()
    await disk.syncDir('.')
    await file.close()
  })
})

test('a disk operation waits for a free file descriptor and then completes', async (t) => {
  await inTempDir(async (dir) => {
    const missed: string[] = []
    const disk = fileDisk(dir, (path) => missed.push(path))
    const none = (code: string): Error => Object.assign(new Error('what the system says'), { code })
    const { open } = fs
    const opens = t.mock.method(fs, 'open', open)
    opens.mock.mockImplementationOnce(((...args: unknown[]) => {
      const told = args.at(-1) as (error: Error) => void
      told(none('EMFILE'))
    }) as typeof open)
    const file = await disk.open('a', { mode: 'create-new' })
    await file.write([new Uint8Array(3)], 0)
    await file.close()
    t.mock
      .method(promises, 'open')
      .mock.mockImplementationOnce(() => Promise.reject(none('ENFILE')))
    await disk.syncDir('.')
    const list = (() => Promise.reject(none('EMFILE'))) as unknown as typeof promises.readdir
    t.mock.method(promises, 'readdir').mock.mockImplementationOnce(list)
    assert.deepEqual(await disk.list('.'), [{ name: 'a', kind: 'file' }])
    assert.deepEqual(missed, ['a', '.', '.'])
  })
})
