// The `inventory` file: how far each unsealed segment has been flushed. Without it a deleted or
// shortened file of an open segment would look like a segment with fewer entries. Sealed segments
// are not listed, because the metadata has their ends.
//
//   u32 CRC32C | JSON | u32 CRC32C | JSON
//
// The two halves are identical, so one flipped bit does not put every open segment in doubt.

import { fromUtf8, getU32, putU32, utf8 } from '../../base/bytes.ts'
import { crc32c } from '../../base/checksum.ts'
import { EastGuardError } from '../../base/errors.ts'
import { hasCode } from '../../base/has-code.ts'
import type { Disk } from '../../ports/disk.ts'
import { readIfExists, replaceFile } from '../checked-file.ts'

const INVENTORY_FILE = 'inventory'
const FORMAT = 1
const CRC_BYTES = 4

export interface InventoryEntry {
  /** Entries below it were synced to the segment file. */
  readonly flushedEnd: number
  readonly highWatermark: number
  /** Damage found at start-up. Repeats the `damaged` file, which could be deleted too. */
  readonly damage?: string | undefined
}

export interface Inventory {
  /** The WAL may release records below this LSN. A higher WAL floor means a stale inventory. */
  readonly releasedLsn: number
  /** WAL records below this LSN were synced. A WAL that ends earlier is stale. */
  readonly syncedLsn: number
  /** By segment key text. */
  readonly segments: Readonly<Record<string, InventoryEntry>>
}

/** Undefined if the file is missing or damaged, which recovery reports. */
export function readIntactInventory(disk: Disk): Promise<Inventory | undefined> {
  return readInventory(disk).catch((error: unknown) => {
    if (hasCode(error, 'DAMAGED')) return undefined
    throw error
  })
}

/** Undefined if there is no file. Rejects with DAMAGED or DATA_DIR_NEWER. */
export async function readInventory(disk: Disk): Promise<Inventory | undefined> {
  const bytes = await readIfExists(disk, INVENTORY_FILE)
  if (bytes === undefined) return undefined
  const middle = Math.floor(bytes.length / 2)
  const content = verified(bytes.subarray(0, middle)) ?? verified(bytes.subarray(middle))
  if (content === undefined) {
    throw new EastGuardError('DAMAGED', 'the inventory does not match its checksums')
  }
  const { format, ...inventory } = JSON.parse(fromUtf8(content)) as Inventory & { format: number }
  if (format === FORMAT) return inventory
  const message = `${INVENTORY_FILE} has format ${format}, this version supports ${FORMAT}`
  throw new EastGuardError('DATA_DIR_NEWER', message)
}

function verified(half: Uint8Array): Uint8Array | undefined {
  const content = half.subarray(CRC_BYTES)
  return content.length > 0 && crc32c(content) === getU32(half, 0) ? content : undefined
}

export function writeInventory(disk: Disk, inventory: Inventory): Promise<void> {
  const content = utf8(JSON.stringify({ format: FORMAT, ...inventory }))
  const crc = new Uint8Array(CRC_BYTES)
  putU32(crc, 0, crc32c(content))
  return replaceFile(disk, INVENTORY_FILE, [crc, content, crc, content])
}
