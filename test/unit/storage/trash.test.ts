import assert from 'node:assert/strict'
import { test } from 'node:test'
import { simDisk } from '../../../src/sim/ports/disk.ts'
import { Trash } from '../../../src/storage/trash.ts'

test('the trash can remove a file and its parent directory concurrently', async () => {
  const device = simDisk()
  const disk = device.mount()
  const trash = new Trash(disk)
  await trash.empty()
  await disk.makeDir('topics/t/range-0')
  const file = await disk.open('topics/t/range-0/1.log', { mode: 'create' })
  await file.close()
  await Promise.all([trash.remove(['topics/t/range-0/1.log']), trash.remove(['topics/t/range-0'])])
  assert.deepEqual(device.paths(), [])
  assert.deepEqual(await disk.list('topics/t'), [])
})
