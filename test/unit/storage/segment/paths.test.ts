import assert from 'node:assert/strict'
import { test } from 'node:test'
import { topicId } from '../../../../src/model/ids.ts'
import { type Disk, NAME_BYTES_MAX, PATH_BYTES_MAX } from '../../../../src/ports/disk.ts'
import { simDisk } from '../../../../src/sim/ports/disk.ts'
import { renameTopicDirs } from '../../../../src/storage/recovery/provisional-catalog.ts'
import { parseTopicDir, topicDir, UNNAMED } from '../../../../src/storage/segment/paths.ts'
import { stagedPath } from '../../../../src/storage/staging/files.ts'

const ID = topicId('a'.repeat(32))
const LONGEST = 'n'.repeat(249)
const CATALOG = { topicName: () => LONGEST, segments: () => [] }

test('every topic name gives a directory that fits, and a name that fits is kept', () => {
  for (let length = 1; length <= LONGEST.length; length++) {
    const name = LONGEST.slice(0, length)
    const dir = topicDir(name, ID).slice('topics/'.length)
    assert.ok(dir.length <= NAME_BYTES_MAX)
    assert.equal(dir, `${length <= 222 ? name : `${name.slice(0, 221)}+`}-${ID}`)
    const parsed = parseTopicDir(dir) ?? assert.fail(dir)
    assert.equal(topicDir(parsed.name, parsed.id), `topics/${dir}`)
  }
})

test('the longest path of a segment fits the disk port', () => {
  const key = { topicId: ID, range: 2 ** 32 - 1, segment: Number.MAX_SAFE_INTEGER }
  assert.ok(`${stagedPath(LONGEST, key, 'f'.repeat(32), '.state')}.tmp`.length <= PATH_BYTES_MAX)
})

test('a directory with a temporary name gets the shortened name of its topic', async () => {
  const disk = simDisk().mount()
  await disk.makeDir(`${topicDir(UNNAMED, ID)}/range-0`)
  await renameTopicDirs(disk, CATALOG)
  assert.equal((await disk.list(topicDir(LONGEST, ID))).length, 1)
})

test('a whole name that a file system with longer names accepted is shortened', async () => {
  const whole = `${LONGEST}-${ID}`
  const calls: string[][] = []
  const disk = {
    list: async () => [{ name: whole, kind: 'directory' }],
    rename: async (from, to) => void calls.push([from, to]),
    syncDir: async (path) => void calls.push([path]),
  } satisfies Partial<Disk>
  await renameTopicDirs(disk as unknown as Disk, CATALOG)
  assert.deepEqual(calls, [[`topics/${whole}`, topicDir(LONGEST, ID)], ['topics']])
})
