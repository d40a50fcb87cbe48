// The `inventory` file: how far each unsealed segment has been flushed. Without it a deleted or
// shortened file of an open segment would look like a segment with fewer entries. Sealed segments
// are not listed, because the metadata has their ends. It is JSON in a checked file.

import { fromUtf8, utf8 } from '../../base/bytes.ts'
import { EastGuardError } from '../../base/errors.ts'
import type { Disk } from '../../ports/disk.ts'
import { readChecked, writeChecked } from '../checked-file.ts'

const INVENTORY_FILE = 'inventory'
const FORMAT = 1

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

/** Undefined if there is no file. Rejects with DAMAGED or DATA_DIR_NEWER. */
export async function readInventory(disk: Disk): Promise<Inventory | undefined> {
  const content = await readChecked(disk, INVENTORY_FILE)
  if (content === undefined) return undefined
  const { format, ...inventory } = JSON.parse(fromUtf8(content)) as Inventory & { format: number }
  if (format === FORMAT) return inventory
  const message = `${INVENTORY_FILE} has format ${format}, this version knows ${FORMAT}`
  throw new EastGuardError('DATA_DIR_NEWER', message)
}

export function writeInventory(disk: Disk, inventory: Inventory): Promise<void> {
  return writeChecked(disk, INVENTORY_FILE, utf8(JSON.stringify({ format: FORMAT, ...inventory })))
}
