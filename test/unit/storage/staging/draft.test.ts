import assert from 'node:assert/strict'
import { test } from 'node:test'
import { PrioritySemaphore } from '../../../../src/base/limits/priority-semaphore.ts'
import type { Disk } from '../../../../src/ports/disk.ts'
import { simDisk } from '../../../../src/sim/ports/disk.ts'
import { openChecked, readChecked, withFile } from '../../../../src/storage/checked-file.ts'
import { DraftFile } from '../../../../src/storage/staging/draft.ts'

const CONTENT = new Uint8Array(700_000).map((_, at) => at % 251)

async function drafted(disk: Disk): Promise<DraftFile> {
  const draft = new DraftFile(disk, 'draft', new PrioritySemaphore(1))
  for (let piece = 0; piece < 70; piece++) {
    const written = draft.append(CONTENT.subarray(piece * 10_000, (piece + 1) * 10_000))
    await (piece % 20 === 0 ? written : Promise.resolve())
  }
  return draft
}

test('an installed draft survives a power failure as a checksummed file', async () => {
  const sim = simDisk()
  const draft = await drafted(sim.mount())
  await draft.install('state')
  await draft.discard()
  sim.crash({ keepUnsynced: false })
  assert.deepEqual(await readChecked(sim.mount(), 'state'), CONTENT)
})

test('a draft that lost a piece to a full disk is not installed, and leaves no file', async () => {
  const sim = simDisk()
  sim.fail({ operation: 'write', fault: 'full' })
  const draft = await drafted(sim.mount())
  await assert.rejects(draft.install('state'), { fault: 'full' })
  await draft.discard()
  assert.deepEqual(sim.paths(), [])
})

test('a large checksummed file is verified to its end before a piece is returned', async () => {
  const disk = simDisk().mount()
  await (await drafted(disk)).install('state')
  const content = await openChecked(disk, 'state')
  assert.ok(content !== undefined && !(content instanceof Uint8Array))
  assert.deepEqual(await content.read(600_000), CONTENT.subarray(600_000))
  assert.deepEqual(await content.read(0, Infinity), CONTENT)
  await content.close()
  await withFile(disk.open('state', { mode: 'write' }), (file) =>
    file.write([Uint8Array.of(255)], CONTENT.length),
  )
  await assert.rejects(openChecked(disk, 'state'), { code: 'DAMAGED' })
})
