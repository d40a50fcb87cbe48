// Segment file inspection: reports the file's identity, blocks, first fault and digest.

import { toHex } from '../../base/bytes.ts'
import { recordCount } from '../../model/batch/header.ts'
import { isHole } from '../../model/batch/hole.ts'
import { ENVELOPE_BYTES, type Entry, type SegmentRef } from '../../model/segment/entry.ts'
import type { Disk } from '../../ports/disk.ts'
import { isBad, readBlockYielding } from './check.ts'
import { EntryDigest } from './digest.ts'
import { LogFile, OpenFiles } from './file.ts'
import {
  type BlockHeader,
  blockEnd,
  checksumSeed,
  decodeHeaderPage,
  HEADER_PAGE_BYTES,
} from './format.ts'

interface InspectedBlock {
  readonly position: number
  readonly bytes: number
  readonly firstEntry: number
  readonly entries: number
  readonly partitions: number
  readonly pieces: number
}

export interface InspectedSegment {
  readonly topicId: string
  readonly range: number
  readonly segment: number
  readonly fileBytes: number
  readonly entries: number
  readonly records: number
  /** Offsets whose loss an operator has accepted. Gaps left by compaction do not count. */
  readonly lostOffsets: number
  readonly entryBytes: number
  readonly blocks: readonly InspectedBlock[]
  /** The first fault and its byte position. Undefined if the file is valid. */
  readonly fault: string | undefined
  /** Digest of the valid entries, if requested. */
  readonly digest: string | undefined
}

export async function inspectSegment(
  disk: Disk,
  path: string,
  options: { readonly digest: boolean },
): Promise<InspectedSegment | { readonly fault: string }> {
  const file = new LogFile(new OpenFiles(disk), path, 'read')
  try {
    const ref = decodeHeaderPage(await file.read(0, HEADER_PAGE_BYTES))
    if (typeof ref === 'string') return { fault: ref }
    return await inspectBlocks(file, ref, options.digest)
  } finally {
    await file.close()
  }
}

async function inspectBlocks(
  file: LogFile,
  ref: SegmentRef,
  digest: boolean,
): Promise<InspectedSegment> {
  const size = await file.size()
  const hash = digest ? new EntryDigest(ref) : undefined
  const blocks: InspectedBlock[] = []
  let position = HEADER_PAGE_BYTES
  let entryEnd = 0
  let records = 0
  let lostOffsets = 0
  let entryBytes = 0
  let fault: string | undefined
  while (position < size) {
    const read = await readWholeBlock(file, ref, position, entryEnd)
    if (typeof read === 'string') {
      fault = `byte ${position}: ${read}`
      break
    }
    for (const entry of read.entries) {
      if (isHole(entry.batch)) lostOffsets += entry.recordCount
      else records += recordCount(entry.batch)
      entryBytes += ENVELOPE_BYTES + entry.batch.length
      hash?.add(entry)
    }
    blocks.push(describe(read.block))
    position = blockEnd(read.block)
    entryEnd += read.entries.length
  }
  return {
    topicId: toHex(ref.topicIdBytes),
    range: ref.range,
    segment: ref.segment,
    fileBytes: size,
    entries: entryEnd,
    records,
    lostOffsets,
    entryBytes,
    blocks,
    fault,
    digest: hash?.hex(),
  }
}

/** The verified block at `position`, or what is wrong with it. */
export async function readWholeBlock(
  file: LogFile,
  ref: SegmentRef,
  position: number,
  entryEnd: number,
  turn: () => Promise<void> = async () => {},
): Promise<{ block: BlockHeader; entries: readonly Entry[] } | string> {
  const block = await file.readBlockHeader(position, checksumSeed(ref))
  if (block === undefined) return 'no valid block header'
  if (block.firstEntry !== entryEnd) {
    return `the block begins with entry ${block.firstEntry} instead of ${entryEnd}`
  }
  const bytes = await file.read(position, block.headerBytes + block.bodyBytes, 'uncached')
  const read = await readBlockYielding(ref, block, bytes, turn)
  if (isBad(read)) return `${read.reason} (${read.at} bytes into the block)`
  return { block, entries: read }
}

function describe(block: BlockHeader): InspectedBlock {
  return {
    position: block.position,
    bytes: block.headerBytes + block.bodyBytes,
    firstEntry: block.firstEntry,
    entries: block.entryCount,
    partitions: new Set(block.pieces.map((piece) => piece.partition)).size,
    pieces: block.pieces.length,
  }
}
