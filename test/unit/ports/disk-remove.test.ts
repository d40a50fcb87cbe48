import assert from 'node:assert/strict'
import fs from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { fileDisk } from '../../../src/io/disk/file-disk.ts'
import { MIB } from '../../../src/model/topic/policy.ts'

test('removing a large file truncates it in steps, but only if it has no other link', async (t) => {
  const dir = await fs.mkdtemp(join(tmpdir(), 'eastguard-remove-'))
  t.after(() => fs.rm(dir, { recursive: true }))
  const path = join(dir, 'file')
  await using file = await fs.open(path, 'w')
  await file.truncate(33 * MIB)
  await fs.link(path, join(dir, 'hard'))
  await fs.symlink(path, join(dir, 'symbolic'))
  const sizes: number[] = []
  for (const name of ['symbolic', 'file', 'hard']) {
    await fileDisk(dir).remove(name)
    sizes.push((await file.stat()).size / MIB)
  }
  assert.deepEqual(sizes, [33, 33, 1])
  assert.deepEqual(await fs.readdir(dir), [])
})
