// A named pipe without a writer blocks `open` as a hung share does.

import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { rm } from 'node:fs/promises'
import { test } from 'node:test'
import { promisify } from 'node:util'
import { PIECE_BYTES } from '../../../../src/io/object-store/file-messages.ts'
import { openObjectStore } from '../../../../src/io/object-store/open.ts'
import { fails } from '../../../support/ports/object-store.suite.ts'
import { inTempDir } from '../../../support/virtual-time.ts'

const run = promisify(execFile)
const OPEN = new URL('../../../../src/io/object-store/open.js', import.meta.url).href

const PROGRAM = `
  import { writeFile } from 'node:fs/promises'
  const { openObjectStore } = await import(process.argv[1])
  const dir = process.argv[2]
  const open = (timeoutMs) => openObjectStore('file://' + dir, { timeoutMs })
  const hang = (store) => Promise.allSettled([1, 2, 3, 4, 5].map(() => store.get('hung')))
  const stores = await Promise.all([open(1000), open(1000), open(1000)])
  void hang(await open(60000))
  await Promise.all(stores.map(hang))
  for (const store of stores) store.close()
  await writeFile(dir + '/wal', 'record')
  await (await open(20000)).put('own', new Uint8Array(1))
  process.once('SIGTERM', () => process.exit(0))
  process.kill(process.pid, 'SIGTERM')
`

test('hung stores, open or closed, block neither other files nor the exit', () =>
  inTempDir(async (dir) => {
    await run('mkfifo', [`${dir}/hung`])
    const args = ['--input-type=module', '-e', PROGRAM, OPEN, dir]
    await run(process.execPath, args, { timeout: 30_000, killSignal: 'SIGKILL' })
  }))

test('a store works again although its earlier calls hang for good', () =>
  inTempDir(async (dir) => {
    await run('mkfifo', [`${dir}/k`])
    const store = await openObjectStore(`file://${dir}`, { timeoutMs: 3000 })
    await Promise.all(Array.from({ length: 9 }, () => fails('unavailable', store.get('k'))))
    await rm(`${dir}/k`)
    await store.put('k', Uint8Array.of(1))
    assert.deepEqual(await store.get('k'), Uint8Array.of(1))
    store.close()
  }))

test('large objects that travel in pieces at the same time stay whole and apart', () =>
  inTempDir(async (dir) => {
    const store = await openObjectStore(`file://${dir}`, { timeoutMs: 30_000 })
    const sizes = [PIECE_BYTES, PIECE_BYTES + 1, 2 * PIECE_BYTES, 9 * PIECE_BYTES - 1]
    const objects = sizes.map((size) => randomBytes(size))
    await Promise.all(objects.map((bytes, i) => store.put(`k${i}`, bytes)))
    const read = await Promise.all(objects.map((_, i) => store.get(`k${i}`)))
    assert.deepEqual(
      read.map((bytes, i) => objects[i]?.equals(bytes)),
      [true, true, true, true],
    )
    store.close()
  }))
