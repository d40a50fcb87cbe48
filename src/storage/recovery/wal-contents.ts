// Summarises a recovered WAL by segment and identifies lost records, in two ways:
//
//   - an envelope has its own checksum, so it can identify an entry whose batch is corrupt;
//   - entry numbers are contiguous, so a gap within a segment accounts for that many records.
//
// If these explain every lost record, no other segment is affected.

import { toHex } from '../../base/bytes.ts'
import { EastGuardError } from '../../base/errors.ts'
import { topicId } from '../../model/ids.ts'
import {
  ENVELOPE_BYTES,
  type Entry,
  getEnvelope,
  type SegmentRef,
} from '../../model/segment/entry.ts'
import { keyText, type SegmentKey } from '../../model/segment/key.ts'
import type { Catalog } from '../types.ts'
import { decodeSegmentEnd } from '../wal/control.ts'
import {
  KIND_ENTRY,
  KIND_FENCE,
  KIND_SEAL,
  type LogRecord,
  type LogRecovery,
} from '../wal/types.ts'

const EMPTY: Uint8Array = new Uint8Array(0)

export interface WalSegment {
  readonly key: SegmentKey
  readonly topicName: string
  /** The WAL has `count` of the segment's entries, numbered within [first, end). */
  first: number
  end: number
  count: number
  sealedAt: number | undefined
  /** The end recorded by the segment's first fence. */
  fencedAt: number | undefined
  /** Lost entries identified by their envelopes. The corrupt batches are omitted. */
  readonly lost: Entry[]
}

export interface WalContents {
  /** Excludes segments of deleted topics. */
  readonly segments: ReadonlyMap<string, WalSegment>
  /** Some lost records are unidentified, so any segment that used the WAL may be affected. */
  readonly hasUnknownLoss: boolean
}

export async function walContents(catalog: Catalog, wal: LogRecovery): Promise<WalContents> {
  const segments = new Map<string, WalSegment>()
  const track = (key: SegmentKey): WalSegment | undefined => {
    const text = keyText(key)
    const known = segments.get(text)
    if (known !== undefined) return known
    const topicName = catalog.topicName(key.topicId)
    if (topicName === undefined) return undefined
    const fresh = { key, topicName, first: Number.POSITIVE_INFINITY, end: 0, count: 0 }
    const segment: WalSegment = {
      ...fresh,
      sealedAt: undefined,
      fencedAt: undefined,
      lost: [],
    }
    segments.set(text, segment)
    return segment
  }
  for await (const chunk of wal.replay()) {
    for (const record of chunk) {
      if (record.kind === KIND_ENTRY) {
        const { key, entry } = entryOf(record)
        const segment = track(key)
        if (segment === undefined) continue
        segment.first = Math.min(segment.first, entry.entryNumber)
        segment.end = Math.max(segment.end, entry.entryNumber + 1)
        segment.count++
      } else if (record.kind === KIND_SEAL) {
        const { key, end } = decodeSegmentEnd(record.payload)
        const segment = track(key)
        if (segment !== undefined) segment.sealedAt = end
      } else if (record.kind === KIND_FENCE) {
        const { key, end } = decodeSegmentEnd(record.payload)
        const segment = track(key)
        if (segment !== undefined) segment.fencedAt ??= end
      }
    }
  }
  let identified = 0
  for await (const { payload } of wal.lostRecords()) {
    const decoded = getEnvelope(payload, 0)
    if (decoded?.entry.batch.length !== payload.length - ENVELOPE_BYTES) continue
    identified++
    track(keyOf(decoded.ref))?.lost.push({ ...decoded.entry, batch: EMPTY })
  }
  return { segments, hasUnknownLoss: lostRecords(wal) > identified + countGapEntries(segments) }
}

function lostRecords(wal: LogRecovery): number {
  let records = 0
  for (const { fromLsn, endLsn } of wal.lost) {
    records += endLsn === undefined ? Number.POSITIVE_INFINITY : endLsn - fromLsn
  }
  return records
}

/** Counts entries missing within segments, except those already identified by an envelope. */
function countGapEntries(segments: ReadonlyMap<string, WalSegment>): number {
  let missing = 0
  for (const { first, end, count, lost } of segments.values()) {
    if (count === 0) continue
    const inside = lost.filter(({ entryNumber }) => entryNumber > first && entryNumber < end)
    missing += end - first - count - inside.length
  }
  return missing
}

/** Yields each WAL entry with its segment key. An entry is valid only until the next one. */
export async function* placedEntries(
  wal: LogRecovery,
): AsyncGenerator<{ readonly key: SegmentKey; readonly entry: Entry }> {
  for await (const chunk of wal.replay()) {
    for (const record of chunk) if (record.kind === KIND_ENTRY) yield entryOf(record)
  }
}

export function entryOf(record: LogRecord): { readonly key: SegmentKey; readonly entry: Entry } {
  const envelope = getEnvelope(record.payload, 0)
  if (envelope === undefined) {
    // The record's checksum is valid, so this is not disk corruption.
    throw new EastGuardError('DAMAGED', `the log record ${record.lsn} holds no entry`)
  }
  return { key: keyOf(envelope.ref), entry: envelope.entry }
}

function keyOf({ topicIdBytes, range, segment }: SegmentRef): SegmentKey {
  return { topicId: topicId(toHex(topicIdBytes)), range, segment }
}
