// The records of the staging log, `staged/<salt>.stage`:
//
//   u32 magic | u32 CRC32C | u32 length | u8 format | u8 kind
//   16B topic id | u32 range | u64 segment | text token | content
//
// The checksum covers the rest of the record. It is seeded with the random salt in the file's name,
// so that users' bytes cannot imitate a record. A reader can therefore skip invalid bytes and resume
// at the next record: damage costs only the records that it touches.

import { getU32, putU32, toHex } from '../../base/bytes.ts'
import { crc32cOf } from '../../base/checksum.ts'
import { ByteReader, ByteWriter } from '../../base/cursor.ts'
import { EastGuardError } from '../../base/errors.ts'
import { topicId } from '../../model/ids.ts'
import { SMALL_SNAPSHOT_BYTES_MAX } from '../../model/limits.ts'
import { type Disk, DiskError } from '../../ports/disk.ts'
import { readWhole } from '../checked-file.ts'
import { listIfExists } from '../recovery/on-disk.ts'
import type { StagedFile } from '../types.ts'

export const STAGED_DIR = 'staged'

const SECTOR_BYTES = 4096
const MAGIC = 0x45475354 // EGST
const FORMAT = 1
const FRAME_BYTES = 12
/** Room for the frame, the key and the longest token. */
const HEADER_BYTES_MAX = 128
const KINDS = ['state', 'tail'] as const

type StagedKind = (typeof KINDS)[number]

export interface StagedId extends StagedFile {
  readonly kind: StagedKind
}

export interface StagedRecord extends StagedId {
  /** The whole record, which ends with `content`. */
  readonly bytes: Uint8Array
  readonly content: Uint8Array
}

export interface StagedLogContents {
  readonly salt: number
  readonly fileBytes: number
  readonly records: readonly StagedRecord[]
  /** Spans without a valid record: a write that was torn before its sync, or damage. */
  readonly invalid: readonly { readonly position: number; readonly bytes: number }[]
}

export function stagedLogPath(salt: number): string {
  return `${STAGED_DIR}/${salt.toString(16).padStart(8, '0')}.stage`
}

/** Undefined if the name is not that of a staging log. */
export function saltOf(fileName: string): number | undefined {
  return /^[0-9a-f]{8}\.stage$/.test(fileName) ? Number.parseInt(fileName, 16) : undefined
}

export function encodeStaged(id: StagedId, content: Uint8Array, salt: number): StagedRecord {
  const { kind, key, token } = id
  const writer = new ByteWriter(HEADER_BYTES_MAX + content.length)
  writer.u32(MAGIC).u32(0).u32(0).u8(FORMAT).u8(KINDS.indexOf(kind))
  writer.hex(key.topicId).u32(key.range).i64(key.segment).text(token).raw(content)
  const bytes = writer.finish()
  putU32(bytes, 8, bytes.length)
  putU32(bytes, 4, crc32cOf(bytes, 8, bytes.length, salt))
  return { kind, key, token, bytes, content: bytes.subarray(bytes.length - content.length) }
}

/** Undefined if the data directory has no staging log. Rejects with DATA_DIR_NEWER. */
export async function readStagedLog(
  disk: Disk,
  unreadableIsDamage: boolean = false,
): Promise<StagedLogContents | undefined> {
  const names = (await listIfExists(disk, STAGED_DIR)).map(({ name }) => name)
  const [salt] = names.toSorted().flatMap((name) => saltOf(name) ?? [])
  if (salt === undefined) return undefined
  const path = stagedLogPath(salt)
  const bytes = await readWhole(disk, path).catch((error: unknown) => {
    if (!unreadableIsDamage || !(error instanceof DiskError)) throw error
    return readSectors(disk, path)
  })
  return decodeStagedLog(bytes, salt)
}

/** Returns unreadable sectors as zeros, which the decoder skips. */
async function readSectors(disk: Disk, path: string): Promise<Uint8Array> {
  const file = await disk.open(path, { mode: 'read' })
  try {
    const bytes = new Uint8Array(await file.size())
    for (let at = 0; at < bytes.length; at += SECTOR_BYTES) {
      const sector = bytes.subarray(at, at + SECTOR_BYTES)
      await file.read(sector, at).catch(() => sector.fill(0))
    }
    return bytes
  } finally {
    await file.close()
  }
}

/** Throws DATA_DIR_NEWER. */
export function decodeStagedLog(file: Uint8Array, salt: number): StagedLogContents {
  const records: StagedRecord[] = []
  const invalid: { position: number; bytes: number }[] = []
  for (let at = 0; at < file.length; ) {
    const position = at
    while (at < file.length && !isRecordAt(file, at, salt)) at++
    if (at > position) invalid.push({ position, bytes: at - position })
    if (at === file.length) break
    const end = at + getU32(file, at + 8)
    // A copy, because a view would keep the whole file in memory.
    records.push(decodeRecord(Uint8Array.from(file.subarray(at, end)), salt))
    at = end
  }
  return { salt, fileBytes: file.length, records, invalid }
}

function isRecordAt(file: Uint8Array, at: number, salt: number): boolean {
  if (at + FRAME_BYTES > file.length || getU32(file, at) !== MAGIC) return false
  const length = getU32(file, at + 8)
  if (length <= FRAME_BYTES || length > HEADER_BYTES_MAX + SMALL_SNAPSHOT_BYTES_MAX) return false
  return (
    at + length <= file.length && crc32cOf(file, at + 8, at + length, salt) === getU32(file, at + 4)
  )
}

function decodeRecord(bytes: Uint8Array, salt: number): StagedRecord {
  const reader = new ByteReader(bytes, FRAME_BYTES)
  const format = reader.u8()
  const kind = format === FORMAT ? KINDS[reader.u8()] : undefined
  if (kind === undefined) {
    const message = `${stagedLogPath(salt)} has a record of format ${format}, this version supports ${FORMAT}`
    throw new EastGuardError('DATA_DIR_NEWER', message)
  }
  const key = {
    topicId: topicId(toHex(reader.raw(16))),
    range: reader.u32(),
    segment: reader.i64(),
  }
  const token = reader.text()
  return { kind, key, token, bytes, content: reader.raw(reader.left) }
}
