// Rebuilds a segment file from its surviving entries, with holes (model/batch/hole.ts) for lost
// ones. A rename replaces the old file atomically, so repair can be rerun after a crash.
//
//   sync <segment>.rebuilt ──> remove .index and .cut ──> rename to .log ──> remove .salvage
//
// The .index and .cut files describe the old layout and must never be applied to the new file. The
// .salvage file is needed until the rename is durable.

import { assert } from '../../base/assert.ts'
import { placeBatch } from '../../model/batch/header.ts'
import { holeBatch } from '../../model/batch/hole.ts'
import { ENVELOPE_BYTES, type Entry, getEnvelope } from '../../model/segment/entry.ts'
import { type SegmentKey, segmentRefOf } from '../../model/segment/key.ts'
import type { Disk, DiskFile } from '../../ports/disk.ts'
import { directoryOf } from '../checked-file.ts'
import { buildBlock } from '../segment/block.ts'
import { blockEnd, encodeHeaderPage, HEADER_PAGE_BYTES } from '../segment/format.ts'
import { readSalvage } from '../segment/salvage.ts'
import { fillsOf, type Gap, type Placed } from './losses.ts'
import type { SurvivingEntry } from './scan-segment.ts'

const BLOCK_BYTES = 1024 * 1024
const BLOCK_ENTRIES = 4096

export interface Rebuild {
  readonly key: SegmentKey
  /** Path of the segment's files without extension. */
  readonly base: string
  readonly firstPartition: number
  readonly firstOffset: number
  /** In entry order. None may be in the WAL only: recovery must have written them to files. */
  readonly entries: readonly SurvivingEntry[]
  readonly gaps: readonly Gap[]
}

export async function rebuildSegment(disk: Disk, rebuild: Rebuild): Promise<void> {
  const { base } = rebuild
  const dir = directoryOf(base)
  const rebuilt = `${base}.rebuilt`
  await disk.makeDir(dir)
  await disk.remove(rebuilt)
  const whole = rebuild.entries.length > 0 || rebuild.gaps.length > 0
  if (whole) await writeRebuilt(disk, rebuilt, rebuild)
  for (const extension of ['index', 'cut']) await disk.remove(`${base}.${extension}`)
  await disk.syncDir(dir)
  if (whole) await disk.rename(rebuilt, `${base}.log`)
  else await disk.remove(`${base}.log`)
  await disk.syncDir(dir)
  await disk.remove(`${base}.salvage`)
  await disk.syncDir(dir)
}

async function writeRebuilt(disk: Disk, path: string, rebuild: Rebuild): Promise<void> {
  let dir = directoryOf(path)
  const into = await disk.open(path, { mode: 'create-new' })
  try {
    const ref = segmentRefOf(rebuild.key)
    await into.write([encodeHeaderPage(ref)], 0)
    let position = HEADER_PAGE_BYTES
    for await (const entries of blocksOf(disk, rebuild)) {
      const block = await buildBlock(ref, entries, position, () => Promise.resolve())
      await into.write(block.buffers, position)
      position = blockEnd(block.header)
    }
    await into.sync()
  } finally {
    await into.close()
  }
  for (; dir !== '.'; dir = directoryOf(dir)) await disk.syncDir(directoryOf(dir))
}

async function* blocksOf(disk: Disk, rebuild: Rebuild): AsyncGenerator<readonly Entry[]> {
  const salvaged = new Map<number, Entry>()
  for (const entry of await readSalvage(disk, rebuild.base, segmentRefOf(rebuild.key)).catch(
    () => [],
  )) {
    salvaged.set(entry.entryNumber, entry)
  }
  const log = await disk.open(`${rebuild.base}.log`, { mode: 'read' }).catch(() => undefined)
  try {
    let block: Entry[] = []
    let bytes = 0
    for (const placed of inOrder(rebuild)) {
      const entry =
        'from' in placed ? await entryOf(placed, log, salvaged) : holeOf(placed, rebuild.key, block)
      if (
        block.length === BLOCK_ENTRIES ||
        (bytes > 0 && bytes + entry.batch.length > BLOCK_BYTES)
      ) {
        yield block
        block = []
        bytes = 0
      }
      block.push(entry)
      bytes += ENVELOPE_BYTES + entry.batch.length
    }
    if (block.length > 0) yield block
  } finally {
    await log?.close()
  }
}

/** Yields surviving entries and holes by entry number. */
function* inOrder(rebuild: Rebuild): Generator<SurvivingEntry | Placed> {
  const { entries, gaps, firstPartition } = rebuild
  let nextOffset = rebuild.firstOffset
  let next = 0
  let gap = 0
  const passed = <T extends Placed>(placed: T): T => {
    assert(placed.entryNumber === next, 'a rebuilt segment has every entry')
    next++
    if (placed.partition === firstPartition) nextOffset = placed.baseOffset + placed.recordCount
    return placed
  }
  const fills = function* (): Generator<Placed> {
    for (let at = gaps[gap]; at !== undefined && at.first === next; at = gaps[gap]) {
      gap++
      for (const fill of fillsOf(at, firstPartition, nextOffset)) yield passed(fill)
    }
  }
  for (const entry of entries) {
    yield* fills()
    yield passed(entry)
  }
  yield* fills()
}

async function entryOf(
  left: SurvivingEntry,
  log: DiskFile | undefined,
  salvaged: ReadonlyMap<number, Entry>,
): Promise<Entry> {
  if (left.from === 'salvage') {
    const entry = salvaged.get(left.entryNumber)
    assert(entry !== undefined, 'a salvaged entry must still be in the salvage file')
    return entry
  }
  assert(left.from === 'log' && log !== undefined, 'a surviving entry must be in the segment file')
  const bytes = new Uint8Array(left.bytes)
  await log.read(bytes, left.position)
  const decoded = getEnvelope(bytes, 0)
  assert(decoded !== undefined, 'a verified entry must still decode')
  return decoded.entry
}

function holeOf(placed: Placed, key: SegmentKey, before: readonly Entry[]): Entry {
  const batch = holeBatch(placed.recordCount)
  placeBatch(batch, placed.baseOffset, key.segment)
  return {
    ...placed,
    logTimeMs: before.at(-1)?.logTimeMs ?? 0,
    highWatermark: 0,
    leastKeyHash: 0,
    greatestKeyHash: 0xffffffff,
    batch,
  }
}
