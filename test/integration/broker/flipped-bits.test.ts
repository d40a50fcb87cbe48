// Flips one bit at each byte position of a small data directory. The broker must serve the correct
// records or report the damage [I8]: no wrong records, silent gaps, exits without a message, or
// damage attributed to the wrong segment.
//
// `make test` checks a sample. To check every position:
//   EASTGUARD_FLIP_ALL=1 node --test build/test/integration/broker/flipped-bits.test.js

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { getU32 } from '../../../src/base/bytes.ts'
import { EastGuardError } from '../../../src/base/errors.ts'
import { openOf, segmentsOf } from '../../../src/core/metadata/lookup.ts'
import type { Cluster } from '../../../src/sim/cluster.ts'
import type { Machine } from '../../../src/sim/machine.ts'
import type { SimDisk } from '../../../src/sim/ports/disk.ts'
import { type DiskImage, simDisk } from '../../../src/sim/ports/disk.ts'
import { decodeDirectory, LENGTH_BYTES } from '../../../src/storage/pack/format.ts'
import { HEADER_PAGE_BYTES } from '../../../src/storage/segment/format.ts'
import {
  type Expected,
  expectedOf,
  fill,
  makeTopic,
  type ReadBatch,
  type ReadPartition,
  readAll,
} from '../../support/broker/batches.ts'
import { startOn, TINY_FILES } from '../../support/broker/lone-broker.ts'
import { SOAK } from '../../support/seed-count.ts'
import { simulate } from '../../support/simulate.ts'

const ALL: boolean = process.env['EASTGUARD_FLIP_ALL'] === '1'
/** A byte among zeros counts 1, others 8; a position is taken whenever so much has come together. */
const STRIDE = SOAK ? 180 : 720

interface Written {
  readonly image: DiskImage
  readonly truth: readonly Expected[]
  /** The open segments: a loss in the WAL may touch them. */
  readonly open: ReadonlySet<string>
}

/** Three topics, with their entries in a pack, in segment files, and only in the WAL. */
async function written(cluster: Cluster): Promise<Written> {
  const sim = simDisk()
  const packing = await startOn(cluster, sim, { settings: { packSegmentsMin: 1 } })
  const packed = await makeTopic(packing, 'packed', { partitions: 1, segmentEntries: 2 })
  await fill(packing, packed, 1, 4)
  await packing.stop()
  const first = await startOn(cluster, sim)
  const rolled = await makeTopic(first, 'rolled', { partitions: 2, segmentEntries: 5 })
  const young = await makeTopic(first, 'young', { partitions: 1 })
  await fill(first, rolled, 2, 12)
  await first.stop()
  const running = await startOn(cluster, sim)
  await fill(running, young, 1, 4)
  await fill(running, rolled, 2, 3)
  // The last mark is on disk: damage to the last group is known as such.
  await cluster.sleep(25)
  const truth = [
    await expectedOf(running, 'packed', packed, 1),
    await expectedOf(running, 'rolled', rolled, 2),
    await expectedOf(running, 'young', young, 1),
  ]
  const open = new Set<string>()
  for (const { name, active } of running.internals.parts.metadata.localTopics().values()) {
    for (const range of active) open.add(`${name} ${openOf(range)?.segment}`)
  }
  return { image: sim.snapshot(), truth, open }
}

/** Whole directories may be refused for these only; damage elsewhere costs no more than its segment. */
const REFUSES: Readonly<Record<string, readonly string[]>> = {
  'node.json': ['DATA_DIR_UNUSABLE', 'DATA_DIR_NEWER', 'DATA_DIR_MISMATCH'],
  journal: ['DAMAGED', 'DATA_DIR_MISMATCH', 'DATA_DIR_NEWER'],
}

/** 'right', or what was said. */
async function judge(
  cluster: Cluster,
  written: Written,
  path: string,
  byte: number,
): Promise<string> {
  const sim = simDisk({ image: written.image })
  sim.flipBit(path, byte, byte % 8)
  const at = `bit ${byte % 8} of byte ${byte} in ${path}`
  const said = await start(cluster, written, sim, path, at)
  if (said === 'right' || said.startsWith('refused')) return said
  const may = mayCost(written, path, byte)
  for (const segment of said.replace('damaged: ', '').split(', ')) {
    assert.ok(may(segment), `${at}: ${segment} is not served`)
  }
  // Damage that was found once is found again, whatever the first start did to the WAL.
  assert.equal(await start(cluster, written, sim, path, `${at}, second start`), said)
  return said
}

async function start(
  cluster: Cluster,
  written: Written,
  disk: SimDisk,
  path: string,
  at: string,
): Promise<string> {
  let running: Machine
  try {
    running = await startOn(cluster, disk)
  } catch (error) {
    if (!(error instanceof EastGuardError)) throw new Error(at, { cause: error })
    const may = REFUSES[path.split('/')[0] as string] ?? []
    assert.ok(may.includes(error.code), `${at}: refused with ${error.code}: ${error.message}`)
    assert.ok(error.message.length > 20, at)
    return `refused: ${error.code}`
  }
  const names = Array.from(
    running.internals.parts.metadata.localTopics().values(),
    ({ name }) => name,
  ).sort()
  assert.deepEqual(names, ['packed', 'rolled', 'young'], at)
  const damaged = new Set<string>()
  for (const { topicId, name, batches } of written.truth) {
    const topic = running.internals.parts.metadata.localTopics().get(topicId)
    assert.ok(topic !== undefined)
    for (const [p, expected] of batches.entries()) {
      for (const { segment, firstOffset, endOffset } of segmentsOf(topic, p)) {
        const note = `${at}, ${name} ${p}, segment ${segment.segment}`
        const read = await readAll(running, topicId, p, firstOffset, endOffset)
        const there = expected.filter(
          ({ offset }) => offset >= firstOffset && offset < (endOffset ?? Number.MAX_VALUE),
        )
        if (compare(read, there, note)) damaged.add(`${name} ${segment.segment}`)
      }
    }
  }
  return damaged.size === 0 ? 'right' : `damaged: ${[...damaged].join(', ')}`
}

/** True if damage was reported. */
function compare(read: ReadPartition, expected: readonly ReadBatch[], at: string): boolean {
  const { batches, error } = read
  assert.deepEqual(batches, expected.slice(0, batches.length), at)
  if (error === undefined) {
    assert.equal(batches.length, expected.length, `${at}: a silent end`)
    return false
  }
  assert.equal(error.code, 'DAMAGED', `${at}: ${error.message}`)
  return true
}

/** The segments that a flip in this file may cost. */
function mayCost(
  { image, open, truth }: Written,
  path: string,
  byte: number,
): (segment: string) => boolean {
  const bytes = Buffer.from(simDisk({ image }).bytesOf(path))
  if (path.endsWith('.pack')) {
    const entries = decodeDirectory(
      bytes.subarray(LENGTH_BYTES, LENGTH_BYTES + getU32(bytes, 0)),
      path,
    )
    const hit = entries?.find(
      (entry) => byte >= entry.position && byte < entry.position + entry.bytes,
    )
    return (one) => one === `${hit?.topicName} ${hit?.key.segment}`
  }
  if (path.endsWith('.stage')) {
    // Every record begins with the same four bytes, and has its topic id at byte 14.
    const at = bytes.lastIndexOf(bytes.subarray(0, 4), byte) + 14
    const hit = truth.find(({ topicId }) => topicId === bytes.toString('hex', at, at + 16))
    return (one) => open.has(one) && one.startsWith(`${hit?.name} `)
  }
  const file = /^topics\/(\w+)-[0-9a-f]+\/range-0\/0*(\d+)\.(.+)$/.exec(path)
  if (file === null) return (segment) => path.startsWith('wal/') && open.has(segment)
  const [, name, segment, extension] = file
  // An index is derived, and a header page says nothing that the blocks do not say.
  const spare = extension === 'index' || (extension === 'log' && byte < HEADER_PAGE_BYTES)
  return (one) => !spare && one === `${name} ${segment}`
}

test('after any bit flip in a data directory, the broker serves correct records or reports the damage', (t) =>
  simulate(TINY_FILES, async (cluster) => {
    const all = await written(cluster)
    const outcomes = new Map<string, number>()
    let count = 0
    let skip = 0
    const whole = simDisk({ image: all.image })
    for (const path of whole.paths()) {
      const bytes = whole.bytesOf(path)
      for (let byte = 0; byte < bytes.length; byte++) {
        skip += bytes[byte] === 0 && bytes[byte + 16] === 0 ? 1 : 8
        if (!ALL && skip < STRIDE) continue
        skip = 0
        const outcome = await judge(cluster, all, path, byte)
        const said = `${path.replace(/\d{6,}|[0-9a-f]{32}/g, '*')} ${outcome}`
        outcomes.set(said, (outcomes.get(said) ?? 0) + 1)
        count++
      }
    }
    t.diagnostic(`${count} positions`)
    for (const [said, times] of outcomes) t.diagnostic(`${times} x ${said}`)
    const kinds = new Set([...outcomes.keys()].map((said) => said.split(/[ :]/)[1]))
    assert.deepEqual(kinds, new Set(['damaged', 'refused', 'right']), 'the test reached all of it')
    for (const extension of ['log', 'pack', 'stage', 'wal'])
      assert.ok(
        [...outcomes.keys()].some((said) => said.includes(`.${extension} damaged`)),
        extension,
      )
  }))
