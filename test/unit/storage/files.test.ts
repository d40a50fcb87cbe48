import assert from 'node:assert/strict'
import { test } from 'node:test'
import { fileDisk } from '../../../src/io/disk/file-disk.ts'
import { faultyDisk } from '../../../src/io/faults/faulty-disk.ts'
import { type Disk, DiskError } from '../../../src/ports/disk.ts'
import { SimClock } from '../../../src/sim/ports/clock.ts'
import { simDisk } from '../../../src/sim/ports/disk.ts'
import { readChecked, writeChecked } from '../../../src/storage/checked-file.ts'
import { LogFile, OpenFiles } from '../../../src/storage/segment/file.ts'
import { Trash } from '../../../src/storage/trash.ts'
import { inTempDir } from '../../support/virtual-time.ts'

test('a failed write of a checksummed file keeps the old file and leaves no temporary one', async () => {
  const sim = simDisk()
  const disk = sim.mount()
  const old = Uint8Array.of(1, 2, 3)
  await writeChecked(disk, 'file', old)
  sim.fail({ operation: 'write', fault: 'full' })
  sim.fail({ operation: 'sync', fault: 'io' })
  for (let i = 0; i < 2; i++) {
    await assert.rejects(writeChecked(disk, 'file', new Uint8Array(100)), DiskError)
    assert.deepEqual(sim.paths(), ['file'])
    assert.deepEqual(await readChecked(disk, 'file'), old)
  }
})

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

test('concurrent unsynced writes and reads stay within the open file limit', () =>
  inTempDir(async (dir) => {
    const disk = fileDisk(dir)
    let count = 0
    let peak = 0
    const open: Disk['open'] = async (path, options) => {
      const file = await disk.open(path, options)
      peak = Math.max(peak, ++count)
      const close = file.close.bind(file)
      file.close = () => close().finally(() => count--)
      return file
    }
    const cache = new OpenFiles({ ...disk, open }, 3)
    await Promise.all(
      Array.from({ length: 30 }, async (_, i) => {
        const file = new LogFile(cache, `file-${i}`)
        // A failed open that two callers share gives back exactly one slot.
        await Promise.all([assert.rejects(file.size()), assert.rejects(file.size())])
        await file.write([Uint8Array.of(i)], 0)
        assert.deepEqual([...(await file.read(0, 1))], [i])
        await file.close()
      }),
    )
    assert.deepEqual({ peak, count }, { peak: 3, count: 0 })
  }))

test("a sync that fails while an open file is evicted fails the file's next sync", () =>
  inTempDir(async (dir) => {
    const { disk, faults } = faultyDisk(fileDisk(dir), new SimClock())
    const cache = new OpenFiles(disk, 1)
    const [a, b] = [new LogFile(cache, 'a'), new LogFile(cache, 'b')]
    await a.write([Uint8Array.of(1)], 0)
    faults.failNext('sync', 'io')
    await b.write([Uint8Array.of(2)], 0)
    await b.sync()
    await assert.rejects(a.sync(), { fault: 'io' })
    await Promise.all([a.close(), b.close()])
  }))
