// `eastguard repair` as an operator runs it: processes, exit codes, a real directory.

import assert from 'node:assert/strict'
import { mkdir, open, readdir, readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { before, test } from 'node:test'
import { topicId } from '../../../src/model/ids.ts'
import { segmentRefOf } from '../../../src/model/segment/key.ts'
import { encodePack, packPath } from '../../../src/storage/pack/format.ts'
import { buildBlock } from '../../../src/storage/segment/block.ts'
import { segmentBase } from '../../../src/storage/segment/paths.ts'
import { encodeStaged } from '../../../src/storage/staging/log-format.ts'
import { spawnBroker } from '../../support/broker-process.ts'
import { type Ended, runBin } from '../../support/programs.ts'
import { entryOf, keyOf } from '../../support/storage/packs.ts'
import { tempDir } from '../../support/temp-dir.ts'

const RECORDS = 3000

function run(program: string, words: readonly string[], input: string = ''): Promise<Ended> {
  return runBin(program, words, { input })
}

let root = ''
let dataDir = ''

before(async () => {
  root = tempDir('repair')
  dataDir = join(root, 'data')
})

async function segmentFile(pattern: RegExp = /\.log$/): Promise<string> {
  const files = await readdir(join(dataDir, 'topics'), { recursive: true })
  const log = files.find((path) => pattern.test(path))
  assert.ok(log !== undefined)
  return join(dataDir, 'topics', log)
}

/** The text of one record in the middle of the file is changed. */
async function damage(path: string): Promise<void> {
  const at = (await readFile(path)).indexOf(`"record ${RECORDS / 2}"`)
  assert.ok(at > 0)
  const file = await open(path, 'r+')
  await file.write(Buffer.from('R'), 0, 1, at + 1)
  await file.close()
}

/** Runs `work` while a broker serves the directory, and ends the broker in good order. */
async function serving<T>(work: (seeds: readonly string[]) => Promise<T>): Promise<T> {
  const broker = await spawnBroker({ dataDir })
  try {
    await broker.ready()
    return await work(['--seeds', `127.0.0.1:${broker.port}`])
  } finally {
    broker.child.kill('SIGTERM')
    await broker.exited
  }
}

test("repair reports a damaged segment's losses, and makes the rest readable only with --accept-loss", async () => {
  await serving(async (seeds) => {
    await run('eg-cli', [...seeds, 'create-topic', 't', '--partitions', '1'])
    for (let batch = 0; batch < 3; batch++) {
      const third = RECORDS / 3
      const numbers = Array.from({ length: third }, (_, i) => batch * third + i)
      const text = numbers.map((i) => `"record ${i}"\n`).join('')
      const { code, err } = await run('eg-cli', [...seeds, 'produce', 't'], text)
      assert.equal(code, 0, err)
    }
    const busy = await run('eastguard', ['repair', dataDir])
    assert.equal(busy.code, 1)
    assert.match(busy.err, /DATA_DIR_IN_USE.*process \d+/)
  })
  // The write-ahead log of the first start still had everything: a second one begins anew.
  await serving(async () => {})
  const whole = await run('eastguard', ['repair', dataDir])
  assert.deepEqual([whole.code, whole.out], [0, `${dataDir}: nothing is lost\n`], whole.err)

  const path = await segmentFile()
  await damage(path)
  const bytes = await readFile(path)
  const looked = await run('eastguard', ['repair', dataDir])
  assert.equal(looked.code, 1)
  assert.match(looked.out, /│ t +│ +0 │ +1 │ +\d+ │ \d+-\d+ +│ 0: \d+-\d+ +│ +\d+ │/)
  assert.match(looked.out, /\.log, byte \d+: the entry does not match its checksums/)
  assert.match(looked.err, /1 loss to accept, and nothing was changed\n.*--accept-loss/)
  assert.deepEqual(await readFile(path), bytes)

  const accepted = await run('eastguard', ['repair', dataDir, '--accept-loss', '--json'])
  assert.deepEqual([accepted.code, accepted.err], [0, ''])
  const { losses, repaired } = JSON.parse(accepted.out) as {
    losses: { topic: string; offsets: { first_offset: number; last_offset: number }[] }[]
    repaired: boolean
  }
  assert.equal(repaired, true)
  assert.equal(losses.length, 1)
  const { first_offset: first, last_offset: last } = losses[0]?.offsets[0] ?? {
    first_offset: -1,
    last_offset: -1,
  }
  assert.ok(first <= RECORDS / 2 && last >= RECORDS / 2)
  const again = await run('eastguard', ['repair', dataDir])
  assert.deepEqual([again.code, again.out], [0, `${dataDir}: nothing is lost\n`])

  await serving(async (seeds) => {
    const consume = (offset: number): Promise<Ended> =>
      run('eg-cli', [
        ...seeds,
        'consume',
        't',
        '--partition',
        '0',
        '--offset',
        String(offset),
        '--raw',
      ])
    const before = await consume(0)
    assert.match(
      before.err,
      new RegExp(`RECORDS_LOST.*the next offset that can be read is ${last + 1}`),
    )
    assert.equal(before.out.split('\n').length - 1, first)
    const behind = await consume(last + 1)
    assert.equal(behind.code, 0, behind.err)
    const expected = Array.from(
      { length: RECORDS - last - 1 },
      (_, i) => `"record ${last + 1 + i}"\n`,
    )
    assert.equal(behind.out, expected.join(''))
    assert.match(before.err, /try --isolation read-uncommitted; otherwise add --skip-unreadable/)
    const uncommitted = await run('eg-cli', [
      ...seeds,
      'consume',
      't',
      '--isolation=read-uncommitted',
    ])
    assert.match(uncommitted.err, /^ +add --skip-unreadable/m)
    const grouped = await run('eg-cli', [...seeds, 'consume', 't', '--group=g'])
    assert.match(grouped.err, /add --skip-unreadable$/m)
    const skip = [...seeds, 'consume', 't', '--skip-unreadable']
    const all = await run('eg-cli', [...skip, '--raw'])
    assert.deepEqual([all.code, all.out], [0, before.out + behind.out])
    assert.match(all.err, new RegExp(`^RECORDS_LOST: skipped offsets ${first} to ${last} `))
    const json = await run('eg-cli', ['--json', ...skip])
    const { skipped } = JSON.parse(json.err) as { skipped: { offset: number; next_offset: number } }
    assert.deepEqual([skipped.offset, skipped.next_offset], [first, last + 1])
    const published = await run('eg-cli', [...seeds, '--json', 'publish', 't', '', 'more'])
    assert.equal((JSON.parse(published.out) as { offset: number }).offset, RECORDS)
  })
})

test('inspect and repair distinguish the gaps of a compacted segment from lost records', async () => {
  dataDir = join(root, 'compacted')
  await serving(async (seeds) => {
    const script = [
      'create-topic t -p 2 --config cleanup_policy=compact',
      'publish t a old --partition 0',
      `publish t a '"record ${RECORDS / 2}"' --partition 0`,
      'publish t b old --partition 1',
      'publish t b new --partition 1',
      'compact t',
      'describe-topic t',
    ]
    const { out, err } = await run('eg-cli', seeds, script.join('\n'))
    assert.match(out, /records \(at most\)/, err)
  })
  // A restart discards the WAL's copy of the records.
  await serving(async () => {})
  const path = await segmentFile(/\/00001\d+\.log$/)
  const counts = async (): Promise<unknown[]> => {
    const found = JSON.parse((await run('eastguard', ['inspect', path, '--json'])).out)
    return [found.valid, found.records, found.lost_offsets]
  }
  assert.deepEqual(await counts(), [true, 2, 0])
  await damage(path)
  const repaired = await run('eastguard', ['repair', dataDir, '--accept-loss'])
  assert.match(repaired.out, /^at most 2 records in all$/m)
  assert.deepEqual(await counts(), [true, 1, 2])
})

test('inspect counts the records of the staging log and reports an invalid one', async () => {
  const id = {
    kind: 'state',
    key: { topicId: topicId('1'.repeat(32)), range: 0, segment: 2 },
    token: 'a',
  } as const
  const { bytes } = encodeStaged(id, new Uint8Array(20), 0xab)
  const path = join(root, '000000ab.stage')
  await writeFile(path, bytes)
  const intact = await run('eastguard', ['inspect', path])
  assert.equal(intact.code, 0, intact.err)
  assert.match(intact.out, /1 range state, 0 tails/)
  await writeFile(path, Buffer.concat([bytes.subarray(0, -1), bytes]))
  const damaged = await run('eastguard', ['inspect', path, '--json'])
  const { states, invalid } = JSON.parse(damaged.out)
  assert.deepEqual(
    [damaged.code, states, invalid],
    [1, 1, [{ position: 0, bytes: bytes.length - 1 }]],
  )
})

test('repair does not turn an ordinary directory into a data directory', async () => {
  const nothing = join(root, 'nothing')
  const { code, err } = await run('eastguard', ['repair', nothing])
  assert.equal(code, 1)
  assert.match(err, /DATA_DIR_UNUSABLE: there is no node\.json/)
  await assert.rejects(readdir(nothing), { code: 'ENOENT' })
})

test('inspect lists a pack and finds a packed segment by the path of its file', async () => {
  const dir = join(root, 'packed')
  const segments = []
  for (const n of [0, 1]) {
    const { buffers } = await buildBlock(
      segmentRefOf(keyOf(n)),
      [entryOf(n, 0)],
      4096,
      async () => {},
    )
    segments.push({ topicName: 't', key: keyOf(n), blocks: Buffer.concat(buffers) })
  }
  const bytes = Buffer.concat(encodePack(segments).buffers)
  bytes[bytes.indexOf(entryOf(1, 0).batch) + 70] = 0
  await mkdir(join(dir, 'topics/packs'), { recursive: true })
  await writeFile(join(dir, packPath(1)), bytes)

  const pack = await run('eastguard', ['inspect', join(dir, packPath(1)), '--json'])
  const listed: { file: string; fault: string | null }[] = JSON.parse(pack.out).segments
  assert.equal(pack.code, 1)
  assert.deepEqual(
    listed.map(({ file, fault }) => [file, fault !== null]),
    [0, 1].map((n) => [`${segmentBase('t', keyOf(n))}.log`, n === 1]),
  )
  const one = await run('eastguard', ['inspect', join(dir, listed[0]?.file ?? ''), '--json'])
  assert.deepEqual([one.code, JSON.parse(one.out).entries], [0, 1])
})
