// Scans a log file for runs: unbroken sequences of valid frames with consecutive LSNs.
//
//   | header | g r r r | g r x r r | g r r | torn or old bytes |
//              \____ run 1 ____/ ^     ^
//                                |     +-- run 3: found by the magic of its group header
//                                +-------- run 2: found by its LSN, inside the damaged group
//
// accept.ts decides whether a fault is damage or a torn write, since that depends on all files.

import { putI64 } from '../../base/bytes.ts'
import { type FileHeader, RECORDS_AT } from './header.ts'
import {
  FRAME_BYTES,
  frameAt,
  frameKind,
  frameLsn,
  GROUP_MAGIC,
  getGroup,
  KIND_GROUP,
} from './record.ts'

const ZEROS = new Uint8Array(64 * 1024)

export interface Run {
  readonly sequence: number
  readonly position: number
  readonly endPosition: number
  readonly firstLsn: number
  /** The LSN after the run's last record. */
  readonly endLsn: number
  /** The run starts inside a group, directly after a fault. */
  readonly midGroup: boolean
}

export interface FileScan {
  readonly runs: readonly Run[]
  /** The group headers show that records below this LSN were synced. 0 if there are none. */
  readonly syncedEnd: number
  readonly floorLsn: number
  readonly groups: number
}

/** Bytes scanned between yields. This takes milliseconds even with the smallest frames. */
const STEP_BYTES = 1024 * 1024

/** `bytes` is the whole file. */
export function scanFile(bytes: Uint8Array, header: FileHeader): FileScan {
  const steps = scanSteps(bytes, header)
  for (;;) {
    const { done, value } = steps.next()
    if (done === true) return value
  }
}

/** Like `scanFile`, but in steps, so that the caller can yield to the event loop. */
export function* scanSteps(bytes: Uint8Array, header: FileHeader): Generator<undefined, FileScan> {
  const { salt, sequence } = header
  const end = contentEnd(bytes)
  const runs: Run[] = []
  let syncedEnd = 0
  let floorLsn = 0
  let groups = 0
  let position = RECORDS_AT
  let firstLsn = header.firstLsn
  let midGroup = false
  let restAt = STEP_BYTES
  for (;;) {
    let at = position
    let lsn = firstLsn
    for (;;) {
      const size = frameAt(bytes, at, salt)
      if (size === 0 || frameLsn(bytes, at) !== lsn) break
      if (frameKind(bytes, at) === KIND_GROUP) {
        const group = getGroup(bytes, at)
        syncedEnd = Math.max(syncedEnd, group.syncedLsn + 1)
        floorLsn = Math.max(floorLsn, group.floorLsn)
        groups++
      } else lsn++
      at += size
      if (at < restAt) continue
      yield
      restAt = at + STEP_BYTES
    }
    if (lsn > firstLsn || runs.length === 0) {
      runs.push({ sequence, position, endPosition: at, firstLsn, endLsn: lsn, midGroup })
    }
    yield
    // Skip at least one byte and search for the next valid frame.
    const next = resync(bytes, end, at + 1, lsn, salt)
    if (next === undefined) break
    position = next
    firstLsn = frameLsn(bytes, next)
    midGroup = frameKind(bytes, next) !== KIND_GROUP
  }
  return { runs, syncedEnd, floorLsn, groups }
}

/**
 * The position after the last non-zero byte. Searching preallocated zeros for an LSN is slow,
 * because LSNs start with zeros, and pointless, because no LSN or magic is all zeros.
 */
function contentEnd(bytes: Uint8Array): number {
  let end = bytes.length
  while (end > 0) {
    const from = Math.max(0, end - ZEROS.length)
    if (Buffer.compare(bytes.subarray(from, end), ZEROS.subarray(0, end - from)) !== 0) break
    end = from
  }
  while (end > 0 && bytes[end - 1] === 0) end--
  return end
}

/** The next valid frame from `from` on: a group header, or record `lsn` or `lsn + 1`. */
function resync(
  bytes: Uint8Array,
  end: number,
  from: number,
  lsn: number,
  salt: number,
): number | undefined {
  const group = find(bytes, GROUP_MAGIC, FRAME_BYTES, from, end, salt, isGroup)
  const until = group ?? end
  // Record `lsn` follows a damaged group header; record `lsn + 1` follows a damaged record.
  const same = find(bytes, lsnBytes(lsn), 12, from, until, salt, isRecord)
  const following = find(bytes, lsnBytes(lsn + 1), 12, from, same ?? until, salt, isRecord)
  return following ?? same ?? group
}

function lsnBytes(lsn: number): Uint8Array {
  const bytes = new Uint8Array(8)
  putI64(bytes, 0, lsn)
  return bytes
}

// Check the kind before the checksum. A client's batch could contain many fake frames that each
// claim to span the file, making the scan quadratic. Group frames have a short, fixed size.
function isGroup(kind: number): boolean {
  return kind === KIND_GROUP
}

function isRecord(kind: number): boolean {
  return kind !== KIND_GROUP
}

/** The first valid frame of a wanted kind in [from, until) that has `needle` at `offset` from its start. */
function find(
  bytes: Uint8Array,
  needle: Uint8Array,
  offset: number,
  from: number,
  until: number,
  salt: number,
  accepts: (kind: number) => boolean,
): number | undefined {
  const buffer = Buffer.from(
    bytes.buffer,
    bytes.byteOffset,
    Math.min(bytes.length, until + FRAME_BYTES + 8),
  )
  let at = buffer.indexOf(needle, from + offset)
  while (at >= 0 && at - offset < until) {
    const frame = at - offset
    if (accepts(frameKind(bytes, frame)) && frameAt(bytes, frame, salt) > 0) return frame
    at = buffer.indexOf(needle, at + 1)
  }
  return undefined
}
