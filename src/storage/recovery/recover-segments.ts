// Crash recovery: replays the WAL into segment files and syncs them (docs/internals/storage.md).
//
//   WAL pass 1       find each segment's first entry number and its seal
//   open             every segment that has a file or entries in the WAL; verified ones are not read
//   WAL pass 2       replay the entries that are not in a file yet
//   sync, truncate   flush the entries and drop those at or above a seal
//
// Only then may the caller start a new WAL, which frees the old one. Recovery is idempotent and
// does not modify the old WAL, so it can crash at any point.
//
// If lost WAL records cannot be identified (wal-contents.ts), every segment that they could belong
// to is marked as damaged. That excludes sealed segments with a complete file. It also excludes
// sealed segments with other replicas: their end is known, so missing entries can be copied.

import { appendTo } from '../../base/collections/maps.ts'
import { forEachConcurrently } from '../../base/concurrently.ts'
import { hasCode } from '../../base/has-code.ts'
import { placeBatch } from '../../model/batch/header.ts'
import { holeBatch } from '../../model/batch/hole.ts'
import type { Entry } from '../../model/segment/entry.ts'
import { keyText, type SegmentKey, segmentRefOf } from '../../model/segment/key.ts'
import type { Disk } from '../../ports/disk.ts'
import type { Log } from '../../ports/log.ts'
import { segmentBase } from '../segment/paths.ts'
import { addSalvage } from '../segment/salvage.ts'
import type { SegmentEngine, StoredSegment, VerifiedSize } from '../segment/types.ts'
import { TopicDeleted } from '../segment/writer.ts'
import type { Catalog, CatalogSegment, LogStoreListener } from '../types.ts'
import { KIND_ENTRY, type LogRecovery, type LostSpan } from '../wal/types.ts'
import { listSegments, type SegmentOnDisk } from './on-disk.ts'
import { entryOf, type WalSegment, walContents } from './wal-contents.ts'

/** Recovered bytes in memory before they are written out. */
const SETTLE_EVERY_BYTES = 32 * 1024 * 1024

/** No request competes for the IO threads yet, and a file system can combine concurrent syncs. */
const CONCURRENT_FLUSHES = 4
/** Several results per event loop turn cost much less than one. */
const CONCURRENT_READS = 16
// Damage reasons are stored on disk and matched by text, so these two must not be reworded.
const WAL_LOSS_REASON = 'entries of it may be among the lost records of the write-ahead log'
export const END_UNKNOWN = 'the length of the segment cannot be verified'

/** Whether this damage reason means that an unknown number of entries may be missing. */
export function mayMissMore(reason: string): boolean {
  return reason.includes(WAL_LOSS_REASON) || reason.includes(END_UNKNOWN)
}

export interface RecoveryEnv {
  readonly disk: Disk
  readonly log: Log
  readonly catalog: Catalog
  readonly engine: SegmentEngine
  readonly recovering?: LogStoreListener['recovering']
}

export async function recoverSegments(
  env: RecoveryEnv,
  wal: LogRecovery,
): Promise<Map<string, StoredSegment>> {
  const { segments: inWal, hasUnknownLoss } = await walContents(env.catalog, wal)
  const catalog = catalogByText(env.catalog)
  const segments = await openAll(env, catalog, await listSegments(env.disk), inWal)
  await secondPass(env, segments, inWal, wal)
  await env.engine.packRecovered(segments.values())
  await settleAll(segments, segments.values(), env.recovering)
  for (const [text, { sealedAt, fencedAt }] of inWal) {
    const segment = segments.get(text)
    if (segment === undefined) continue
    if (fencedAt !== undefined) segment.recoverFence(fencedAt)
    if (sealedAt === undefined) continue
    if (segment.end < sealedAt && catalog.get(text)?.hasOtherReplicas !== true) {
      segment.markDamaged(`it was sealed at ${sealedAt} entries, ${segment.end} are left`)
    } else await cut(segment, sealedAt)
  }
  await recoverHighWatermarks(catalog, segments)
  logLost(env.log, wal.lost)
  if (hasUnknownLoss) markAffectedByWalLoss(env, segments, wal.lost)
  markShort(env, segments)
  return segments
}

/** Flushes and syncs segments. Drops those whose topic was deleted before they had a file. */
async function settleAll(
  segments: Map<string, StoredSegment>,
  subset: Iterable<StoredSegment>,
  recovering?: RecoveryEnv['recovering'],
): Promise<void> {
  const all = Array.from(subset)
  await forEachConcurrently(all, CONCURRENT_FLUSHES, async (segment, done) => {
    recovering?.('flushing segments', done, all.length)
    try {
      await segment.settle()
    } catch (error) {
      if (!(error instanceof TopicDeleted)) throw error
      segments.delete(keyText(segment.key))
      await segment.retire()
    }
  })
}

function catalogByText(catalog: Catalog): ReadonlyMap<string, CatalogSegment> {
  const all = new Map<string, CatalogSegment>()
  for (const segment of catalog.segments()) all.set(keyText(segment.key), segment)
  return all
}

function isRepairable(segment: CatalogSegment | undefined): boolean {
  return segment?.endEntry !== undefined && segment.hasOtherReplicas === true
}

/** For replicated segments that are open or about to be truncated. */
async function recoverHighWatermarks(
  catalog: ReadonlyMap<string, CatalogSegment>,
  segments: ReadonlyMap<string, StoredSegment>,
): Promise<void> {
  await forEachConcurrently([...segments], CONCURRENT_READS, async ([text, segment]) => {
    const known = catalog.get(text)
    const isNeeded =
      known === undefined ||
      (known.hasOtherReplicas === true && segment.end > (known.endEntry ?? 0))
    if (isNeeded) await marked(segment, segment.recoverHighWatermark())
  })
}

async function cut(segment: StoredSegment, end: number): Promise<void> {
  // A damaged segment is not truncated. It is not served, and `repair` knows its end.
  if (segment.damage !== undefined) return
  await marked(segment, segment.cut(end))
}

/** Turns a DAMAGED error into a mark on the segment, so that recovery can continue. */
async function marked(segment: StoredSegment, work: Promise<void>): Promise<void> {
  try {
    await work
  } catch (error) {
    if (!hasCode(error, 'DAMAGED')) throw error
    segment.markDamaged(error.message)
  }
}

/** Marks sealed, unreplicated segments whose file is missing or too short. */
function markShort({ catalog, engine }: RecoveryEnv, segments: Map<string, StoredSegment>): void {
  for (const { key, endEntry, hasOtherReplicas } of catalog.segments()) {
    const end = segments.get(keyText(key))?.end ?? 0
    if (endEntry === undefined || end >= endEntry || hasOtherReplicas === true) continue
    markDamaged(engine, segments, key, `it was sealed at ${endEntry} entries, ${end} are left`)
  }
}

async function openAll(
  { engine, recovering }: RecoveryEnv,
  catalog: ReadonlyMap<string, CatalogSegment>,
  onDisk: ReadonlyMap<string, SegmentOnDisk>,
  inWal: ReadonlyMap<string, WalSegment>,
): Promise<Map<string, StoredSegment>> {
  const segments = new Map<string, StoredSegment>()
  const count = new Set([...onDisk.keys(), ...inWal.keys()]).size
  const reportProgress = (): void => recovering?.('opening segments', segments.size, count)
  await forEachConcurrently([...onDisk], CONCURRENT_READS, async ([text, found]) => {
    const { key, topicName, salvaged } = found
    reportProgress()
    const first = inWal.get(text)?.first
    const walFirst = first === undefined || !Number.isFinite(first) ? undefined : first
    const repairable = isRepairable(catalog.get(text))
    const verified = found.isTruncating
      ? undefined
      : verifiedSize(catalog.get(text), inWal.get(text))
    const segment = await engine.open(key, { topicName, walFirst, repairable, verified })
    // If a sealed segment is complete, its salvaged entries are beyond its end and not needed.
    const whole = segment.end >= (catalog.get(text)?.endEntry ?? Infinity)
    if (salvaged && !whole) segment.markDamaged('entries before those in its .salvage are lost')
    segments.set(text, segment)
  })
  for (const [text, { key, topicName, first }] of inWal) {
    if (segments.has(text) || !Number.isFinite(first)) continue
    // The WAL may still hold entries of a segment that was dropped with its file.
    const known = catalog.get(text)
    if (known === undefined) continue
    const repairable = isRepairable(known)
    reportProgress()
    const options = { topicName, walFirst: first, repairable, hasNoFiles: true }
    segments.set(text, await engine.open(key, options))
  }
  return segments
}

/** Undefined if the segment is not verified, or the WAL would change it. */
function verifiedSize(
  known: CatalogSegment | undefined,
  inWal: WalSegment | undefined,
): VerifiedSize | undefined {
  const { endEntry, verifiedBytes: bytes } = known ?? {}
  if (endEntry === undefined || bytes === undefined) return undefined
  const isChanged = Number.isFinite(inWal?.first) || (inWal?.sealedAt ?? endEntry) !== endEntry
  return isChanged ? undefined : { endEntry, bytes }
}

async function secondPass(
  env: RecoveryEnv,
  segments: Map<string, StoredSegment>,
  inWal: ReadonlyMap<string, WalSegment>,
  wal: LogRecovery,
): Promise<void> {
  const toSalvage = new Map<string, Entry[]>()
  let bytes = 0
  const touched = new Set<StoredSegment>()
  for await (const chunk of wal.replay()) {
    for (const record of chunk) {
      if (record.kind !== KIND_ENTRY) continue
      const { key, entry } = entryOf(record)
      const text = keyText(key)
      // Skip entries of a deleted topic, even if its files still exist.
      const segment = inWal.has(text) ? segments.get(text) : undefined
      if (segment === undefined) continue
      if (!segment.recover(entry)) {
        // Salvage entries after a gap, unless they can be copied from another replica.
        const lost = entry.entryNumber >= segment.end && segment.damage !== undefined
        if (lost) queueSalvage(toSalvage, text, entry)
        continue
      }
      bytes += record.payload.length
      touched.add(segment)
    }
    if (bytes < SETTLE_EVERY_BYTES) continue
    await env.engine.packRecovered(touched)
    await settleAll(segments, touched)
    touched.clear()
    bytes = 0
  }
  salvageLostEntries(env, segments, inWal, toSalvage)
  for (const [text, entries] of toSalvage) {
    const { key, topicName } = inWal.get(text) as WalSegment
    await addSalvage(env.disk, segmentBase(topicName, key), segmentRefOf(key), entries)
  }
}

/** Marks the segments of lost WAL entries that are in no file, and records a hole for each. */
function salvageLostEntries(
  { catalog, engine }: RecoveryEnv,
  segments: Map<string, StoredSegment>,
  inWal: ReadonlyMap<string, WalSegment>,
  toSalvage: Map<string, Entry[]>,
): void {
  for (const known of catalog.segments()) {
    if (isRepairable(known)) continue
    const { key, endEntry } = known
    const text = keyText(key)
    const inSegment = inWal.get(text)
    if (inSegment === undefined) continue
    const end = Math.min(endEntry ?? Infinity, inSegment.sealedAt ?? Infinity)
    for (const entry of inSegment.lost) {
      const { entryNumber } = entry
      if (entryNumber < (segments.get(text)?.end ?? 0) || entryNumber >= end) continue
      markDamaged(engine, segments, key, `entry ${entryNumber} of segment ${key.segment} is lost`)
      queueSalvage(toSalvage, text, holeAt(entry, key))
    }
  }
}

function holeAt(entry: Entry, key: SegmentKey): Entry {
  const batch = holeBatch(entry.recordCount)
  placeBatch(batch, entry.baseOffset, key.segment)
  return { ...entry, batch }
}

/** Queues an entry that follows a gap for the .salvage file, before the WAL is reused. */
function queueSalvage(toSalvage: Map<string, Entry[]>, text: string, entry: Entry): void {
  appendTo(toSalvage, text, { ...entry, batch: entry.batch.slice() })
}

function logLost(log: Log, lost: readonly LostSpan[]): void {
  for (const span of lost) {
    log.error('part of the write-ahead log is lost although it was synced', {
      fromLsn: span.fromLsn,
      endLsn: span.endLsn,
      reason: span.reason,
    })
  }
}

function markAffectedByWalLoss(
  { catalog, engine }: RecoveryEnv,
  segments: Map<string, StoredSegment>,
  lost: readonly LostSpan[],
): void {
  const reasons = lost.map((span) => span.reason).join('; ')
  const what = `${WAL_LOSS_REASON}: ${reasons}`
  for (const { key, endEntry, hasOtherReplicas } of catalog.segments()) {
    const segment = segments.get(keyText(key))
    if (endEntry !== undefined && ((segment?.end ?? 0) >= endEntry || hasOtherReplicas === true))
      continue
    markDamaged(engine, segments, key, what)
  }
}

/** Marks a segment as damaged, creating it if it has no local data. */
export function markDamaged(
  engine: SegmentEngine,
  segments: Map<string, StoredSegment>,
  key: SegmentKey,
  what: string,
): void {
  const text = keyText(key)
  const segment = segments.get(text) ?? engine.create(key, { durable: () => {} })
  segment.markDamaged(what)
  segments.set(text, segment)
}
