// A checksummed file that is replaced atomically: write a temporary file, sync, rename, and
// sync the directory. Used for range states, snapshots and the damage list.
//
//   0  u32  magic
//   4  u32  CRC32C over byte 8 to the end
//   8  u32  format version
//  12  u32  content length
//  16  content

import { getU32, putU32 } from '../base/bytes.ts'
import { crc32c, crc32cJoined } from '../base/checksum.ts'
import { EastGuardError } from '../base/errors.ts'
import { type Disk, DiskError, type DiskFile } from '../ports/disk.ts'

const MAGIC = 0x45474346 // EGCF
const VERSION = 1
export const HEADER_BYTES = 16
const TEMPORARY = '.tmp'
const PIECE_BYTES_MIN = 256 * 1024
/** Each piece takes a turn of the event loop, so a larger file has larger ones. */
const PIECES_MAX = 32

/** The size of the pieces in which content of this length is read or written. */
export function pieceBytes(length: number): number {
  return Math.max(PIECE_BYTES_MIN, Math.ceil(length / PIECES_MAX))
}

/** Replaces the file atomically and durably. Its directory must exist. */
export async function writeChecked(disk: Disk, path: string, content: Uint8Array): Promise<void> {
  await replaceFile(disk, path, [checkedHeader(content.length, crc32c(content)), content])
}

export function checkedHeader(length: number, contentChecksum: number): Uint8Array {
  const header = new Uint8Array(HEADER_BYTES)
  putU32(header, 0, MAGIC)
  putU32(header, 8, VERSION)
  putU32(header, 12, length)
  putU32(header, 4, crc32cJoined(crc32c(header.subarray(8)), contentChecksum, length))
  return header
}

/** Replaces a file atomically, without adding a header or checksum. */
export async function replaceFile(
  disk: Disk,
  path: string,
  content: readonly Uint8Array[],
): Promise<void> {
  await (await prepareReplacement(disk, path, content))()
}

/** Leaves the file as it is, also on failure. Resolves with the step that replaces it. */
export async function prepareReplacement(
  disk: Disk,
  path: string,
  content: readonly Uint8Array[],
): Promise<() => Promise<void>> {
  const temporary = path + TEMPORARY
  const file = await openNew(disk, temporary)
  try {
    await file.write(content, 0)
    await file.sync()
  } catch (error) {
    await file.close()
    // The temporary file may hold the disk's last free space.
    await disk.remove(temporary).catch(() => undefined)
    throw error
  }
  return async () => {
    await Promise.all([file.close(), disk.rename(temporary, path)])
    await disk.syncDir(directoryOf(path))
  }
}

async function openNew(disk: Disk, path: string): Promise<DiskFile> {
  const options = { mode: 'create-new' } as const
  try {
    return await disk.open(path, options)
  } catch (error) {
    if (!(error instanceof DiskError) || error.fault !== 'exists') throw error
    // Left by a crash. Remove it, because it may be longer than the new content.
    await disk.remove(path)
    return await disk.open(path, options)
  }
}

/** Undefined if the file does not exist. Throws DAMAGED if it is corrupt. */
export async function readChecked(disk: Disk, path: string): Promise<Uint8Array | undefined> {
  const bytes = await readIfExists(disk, path)
  if (bytes === undefined) return undefined
  verify(path, bytes, bytes.length, crc32c(bytes.subarray(8)))
  return bytes.subarray(HEADER_BYTES)
}

/** The verified content of an open file. */
export interface CheckedContent {
  readonly length: number
  /** Reads a piece, or at least `bytesMin`, unless the content ends. Valid until the next call. */
  read(position: number, bytesMin?: number): Promise<Uint8Array>
  close(): Promise<void>
}

/** Like `readChecked`, but content of several pieces stays in the file, which the caller closes. */
export async function openChecked(
  disk: Disk,
  path: string,
): Promise<Uint8Array | CheckedContent | undefined> {
  const file = await disk.open(path, { mode: 'read' }).catch(unlessNotFound)
  if (file === undefined) return undefined
  let content: Uint8Array | CheckedContent | undefined
  try {
    content = await verifiedContent(file, path)
    return content
  } finally {
    if (content === undefined || content instanceof Uint8Array) await file.close()
  }
}

async function verifiedContent(file: DiskFile, path: string): Promise<Uint8Array | CheckedContent> {
  const size = await file.size()
  const buffer = new Uint8Array(Math.min(size, pieceBytes(size)))
  const read = async (at: number, bytesMin = 0): Promise<Uint8Array> => {
    const left = size - at
    const into =
      bytesMin > buffer.length ? new Uint8Array(Math.min(bytesMin, left)) : buffer.subarray(0, left)
    if ((await file.read(into, at)) < into.length)
      throw damaged(path, 'it shrank while it was read')
    return into
  }
  const header = (await read(0)).slice(0, HEADER_BYTES)
  let checksum = crc32c(buffer.subarray(8))
  for (let at = buffer.length; at < size; at += buffer.length)
    checksum = crc32c(await read(at), checksum)
  verify(path, header, size, checksum)
  if (buffer.length === size) return buffer.subarray(HEADER_BYTES)
  return {
    length: size - HEADER_BYTES,
    read: (position, bytesMin) => read(HEADER_BYTES + position, bytesMin),
    close: () => file.close(),
  }
}

function verify(path: string, header: Uint8Array, fileBytes: number, checksum: number): void {
  if (fileBytes < HEADER_BYTES || getU32(header, 0) !== MAGIC) {
    throw damaged(path, `its header is invalid (${fileBytes} bytes)`)
  }
  // Verify the checksum first, so that a corrupt version field is not taken for a newer format.
  // Every format version keeps the checksum at this position.
  if (checksum !== getU32(header, 4)) {
    throw damaged(path, 'its checksum does not match')
  }
  if (getU32(header, 8) !== VERSION) {
    throw new EastGuardError(
      'DATA_DIR_NEWER',
      `${path} has format ${getU32(header, 8)}, this version supports ${VERSION}`,
    )
  }
  const length = getU32(header, 12)
  if (HEADER_BYTES + length !== fileBytes) {
    throw damaged(path, `it has ${fileBytes} bytes, ${HEADER_BYTES + length} were written`)
  }
}

export async function readIfExists(disk: Disk, path: string): Promise<Uint8Array | undefined> {
  try {
    return await readWhole(disk, path)
  } catch (error) {
    return unlessNotFound(error)
  }
}

function unlessNotFound(error: unknown): undefined {
  if (error instanceof DiskError && error.fault === 'not-found') return undefined
  throw error
}

export async function readWhole(disk: Disk, path: string): Promise<Uint8Array> {
  const file = await disk.open(path, { mode: 'read' })
  try {
    const bytes = new Uint8Array(await file.size())
    let at = 0
    while (at < bytes.length) {
      const bytesRead = await file.read(bytes.subarray(at), at)
      if (bytesRead === 0) return bytes.subarray(0, at)
      at += bytesRead
    }
    return bytes
  } finally {
    await file.close()
  }
}

export function directoryOf(path: string): string {
  const slash = path.lastIndexOf('/')
  return slash < 0 ? '.' : path.slice(0, slash)
}

export function damaged(path: string, what: string): EastGuardError {
  return new EastGuardError('DAMAGED', `${path} is damaged: ${what}`)
}

export async function withFile<T>(
  opening: Promise<DiskFile>,
  use: (file: DiskFile) => Promise<T>,
): Promise<T> {
  const file = await opening
  try {
    return await use(file)
  } finally {
    await file.close()
  }
}
