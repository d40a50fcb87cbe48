// Assesses one segment for repair: which entries and offsets are lost, and whether to rebuild it.

import { OFFSET_GAP } from '../../model/segment/lost.ts'
import type { Disk } from '../../ports/disk.ts'
import { describeShortfall } from '../inventory/check.ts'
import { mayMissMore } from '../recovery/recover-segments.ts'
import { segmentBase } from '../segment/paths.ts'
import { type Bounds, type Gap, gapsOf, type Placed } from './losses.ts'
import {
  type Fault,
  type SegmentScan,
  type SurvivingEntry,
  scanSegmentFiles,
} from './scan-segment.ts'
import type { Loss, SegmentFacts } from './types.ts'

export interface Evidence {
  /** The segment's lowest entry number in the WAL. */
  readonly walFirst: number | undefined
  /** WAL entries that come after the file's valid prefix. */
  readonly inWal: readonly SurvivingEntry[]
  /** For an open segment, the number of entries that the inventory expects in its file. */
  readonly flushedEnd: number
  /** The damage reason recorded by an earlier boot. */
  readonly mark: string | undefined
  /** Numbers and offsets of the segment's entries in corrupt WAL records. */
  readonly lost: readonly Placed[]
  /** Describes WAL damage. `hasUnknownLoss` is set if some lost records are unidentified. */
  readonly lostInWal: string | undefined
  readonly hasUnknownLoss: boolean
}

/** A segment that needs repair. */
export interface Finding {
  readonly facts: SegmentFacts
  readonly base: string
  readonly entries: readonly SurvivingEntry[]
  readonly gaps: readonly Gap[]
  readonly losses: readonly Loss[]
  /** Whether the file must be rebuilt, which can be needed without any data loss. */
  readonly rebuild: boolean
}

/** Undefined if the segment is healthy. */
export async function assessSegment(
  disk: Disk,
  facts: SegmentFacts,
  scan: SegmentScan,
  evidence: Evidence,
): Promise<Finding | undefined> {
  const { mark } = evidence
  const possibleLoss = evidence.hasUnknownLoss ? evidence.lostInWal : undefined
  const base = segmentBase(facts.topicName, facts.key)
  const open = facts.endEntry === undefined
  const dense = evidence.inWal.every((entry, i) => entry.entryNumber === scan.validEnd + i)
  const end = scan.validEnd + evidence.inWal.length
  // A torn block is not damage if the WAL has everything after the valid prefix.
  const torn = (evidence.walFirst ?? Number.POSITIVE_INFINITY) <= scan.validEnd
  const damaged = scan.faults.length > 0 && !torn
  const lossReported = evidence.lost.some(
    ({ entryNumber }) => entryNumber >= end && entryNumber < (facts.endEntry ?? Infinity),
  )
  const whole =
    dense &&
    !lossReported &&
    !damaged &&
    !scan.salvaged &&
    end >= (facts.endEntry ?? evidence.flushedEnd)
  const mayLackTail = open && (possibleLoss !== undefined || mayBeShort(mark))
  if (whole && !mayLackTail) {
    // If the WAL has the whole segment, the next boot recreates the file anyway.
    const rebuild = scan.headerPageFault && evidence.walFirst !== 0
    if (mark === undefined && !rebuild) return undefined
    const { entries } = rebuild
      ? await scanSegmentFiles(disk, base, facts.key, true)
      : { entries: [] }
    return { facts, base, entries, gaps: [], losses: [], rebuild }
  }
  const listed = await scanSegmentFiles(disk, base, facts.key, true)
  return assessDamaged(facts, base, listed, evidence, damaged)
}

function mayBeShort(mark: string | undefined): boolean {
  return mark !== undefined && mayMissMore(mark)
}

function assessDamaged(
  facts: SegmentFacts,
  base: string,
  scan: SegmentScan,
  evidence: Evidence,
  damaged: boolean,
): Finding {
  const entries = survivingEntries(facts, scan, evidence.inWal)
  const bounds: Bounds = {
    firstPartition: facts.firstPartition,
    firstOffsets: facts.firstOffsets,
    endOffsets: facts.endOffsets ?? knownEnds(facts, scan, [...entries, ...evidence.lost]),
    endEntry: facts.endEntry ?? knownEnd(scan, [...entries, ...evidence.lost]),
  }
  const gaps = [...gapsOf(entries, bounds)]
  const losses = gaps.map((gap) => lossOf(facts, base, scan, evidence, entries, gap))
  const { mark } = evidence
  const possibleLoss = evidence.hasUnknownLoss ? evidence.lostInWal : undefined
  if (facts.endEntry === undefined) {
    const torn = damaged && scan.openEnded ? scan.faults.at(-1)?.what : undefined
    const { flushedEnd } = evidence
    const short =
      bounds.endEntry < flushedEnd ? describeShortfall(flushedEnd, entries.length) : undefined
    const reason = possibleLoss ?? (mayBeShort(mark) ? mark : (torn ?? short))
    if (reason !== undefined) {
      losses.push(possibleTailLoss(facts, base, bounds.endEntry, reason))
      gaps.push(gapAfter(facts, bounds.endEntry, bounds.endOffsets))
    }
  }
  return { facts, base, entries, gaps, losses, rebuild: true }
}

/** Holes that follow a loss of unknown size, so that new records get no offset of a lost one [I4]. */
function gapAfter(facts: SegmentFacts, first: number, endOffsets: readonly number[]): Gap {
  const offsets = endOffsets.map((from, at) => {
    return { partition: facts.firstPartition + at, from, end: from + OFFSET_GAP }
  })
  return { first, end: first + offsets.length, offsets }
}

/** The surviving entries below the segment's end, in order and without overlapping offsets. */
function survivingEntries(
  facts: SegmentFacts,
  scan: SegmentScan,
  inWal: readonly SurvivingEntry[],
): readonly SurvivingEntry[] {
  const all = new Map<number, SurvivingEntry>()
  for (const entry of [...scan.entries, ...inWal]) {
    if (!all.has(entry.entryNumber)) all.set(entry.entryNumber, entry)
  }
  const next = facts.firstOffsets.slice()
  return [...all.values()]
    .sort((a, b) => a.entryNumber - b.entryNumber)
    .filter((entry) => {
      const at = entry.partition - facts.firstPartition
      const from = next[at]
      if (entry.entryNumber >= (facts.endEntry ?? Number.POSITIVE_INFINITY)) return false
      if (from === undefined || entry.baseOffset < from) return false
      next[at] = entry.baseOffset + entry.recordCount
      return true
    })
}

function knownEnd(scan: SegmentScan, placed: readonly Placed[]): number {
  return placed.reduce((end, { entryNumber }) => Math.max(end, entryNumber + 1), scan.knownEnd)
}

function knownEnds(
  facts: SegmentFacts,
  scan: SegmentScan,
  entries: readonly Placed[],
): readonly number[] {
  const ends = facts.firstOffsets.map((first, at) =>
    Math.max(first, scan.witnessedOffsets.get(facts.firstPartition + at) ?? 0),
  )
  for (const { partition, baseOffset, recordCount } of entries) {
    const at = partition - facts.firstPartition
    ends[at] = Math.max(ends[at] ?? 0, baseOffset + recordCount)
  }
  return ends
}

function lossOf(
  facts: SegmentFacts,
  base: string,
  scan: SegmentScan,
  evidence: Evidence,
  entries: readonly SurvivingEntry[],
  gap: Gap,
): Loss {
  const before = entries.findLast((e) => e.entryNumber < gap.first && e.from === 'log')
  const reached = before === undefined ? 0 : before.position + before.bytes
  const fault: Fault = scan.faults.find(({ position }) => (position ?? -1) >= reached) ??
    scan.faults[0] ?? {
      file: `${base}.log`,
      position: undefined,
      what: evidence.mark ?? evidence.lostInWal ?? missingReason(scan),
    }
  let records = 0
  for (const { from, end } of gap.offsets) records += end - from
  const { file, position, what } = fault
  const span = { first: gap.first, end: gap.end }
  return { facts, file, position, what, entries: span, offsets: gap.offsets, records }
}

function missingReason(scan: SegmentScan): string {
  return scan.exists ? 'the entries are in no file' : 'the file is missing'
}

/** Reports a possible loss of unknown size from entry `end` on. */
function possibleTailLoss(facts: SegmentFacts, base: string, end: number, reason: string): Loss {
  const what = `entries from ${end} on may be lost without a trace: ${reason}`
  return {
    facts,
    file: `${base}.log`,
    position: undefined,
    what,
    entries: undefined,
    offsets: [],
    records: 0,
  }
}
