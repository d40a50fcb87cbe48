// Builds a Segment from its file at start-up.

import { EastGuardError } from '../../base/errors.ts'
import type { SegmentKey } from '../../model/segment/key.ts'
import { DiskError } from '../../ports/disk.ts'
import { TailCache } from '../cache/tail.ts'
import { Segment } from '../segment-log.ts'
import type { SegmentContext } from './context.ts'
import { type OpenedFile, openSegmentFile } from './open.ts'
import { segmentBase } from './paths.ts'
import { resumeTruncation } from './truncation.ts'
import type { OpenSegment } from './types.ts'

/** A missing file gives an empty segment. */
export async function openSegment(
  context: SegmentContext<Segment>,
  key: SegmentKey,
  options: OpenSegment,
): Promise<Segment> {
  const { disk, unreadableIsDamage } = context.env
  const segment = new Segment(context, key, undefined, true)
  segment.repairable = options.repairable === true
  if (options.hasNoFiles === true && options.walFirst === 0) return segment
  const base = segmentBase(options.topicName, key)
  const { log, index } = segment.useFiles(base)
  const { isPacked } = segment
  const cutDamage = isPacked ? undefined : await damageOf(resumeTruncation(disk, base, log))
  const found = await openSegmentFile(segment.ref, log, index, { ...options, isPacked }).catch(
    (error: unknown): OpenedFile => {
      if (!(error instanceof DiskError && error.fault === 'io' && unreadableIsDamage)) throw error
      // Treat the file as absent, so that it is left untouched and WAL entries go to .salvage.
      return { fileBytes: 0, entryEnd: 0, entryBytes: 0, damage: error.message, absent: true }
    },
  )
  if (found.absent) {
    // As with a new segment, the file is created when the first block is written.
    await segment.closeFiles()
    segment.files = undefined
  } else {
    const unconfirmed = options.walFirst !== undefined && !segment.isPacked
    segment.writer.onOpened(found.fileBytes, found.entryEnd, unconfirmed)
    segment.tail = new TailCache(context.budget, segment.ref, found.entryEnd)
  }
  segment.end = found.entryEnd
  segment.durableEnd = found.entryEnd
  segment.bytes = found.entryBytes
  const damage = cutDamage ?? found.damage
  if (damage !== undefined) segment.markDamaged(damage)
  return segment
}

/** Returns a DAMAGED error as a message, so that one bad segment does not fail the others. */
async function damageOf(work: Promise<void>): Promise<string | undefined> {
  try {
    await work
    return undefined
  } catch (error) {
    if (error instanceof EastGuardError && error.code === 'DAMAGED') return error.message
    throw error
  }
}
