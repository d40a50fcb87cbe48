// Updates the inventory after `repair --accept-loss`, so that the next start expects what is left.

import { keyText } from '../../model/segment/key.ts'
import type { Disk } from '../../ports/disk.ts'
import { readInventory, writeInventory } from '../inventory/file.ts'
import type { Finding } from './assess-segment.ts'

export async function acceptLosses(disk: Disk, findings: readonly Finding[]): Promise<void> {
  const inventory = await readInventory(disk)
  if (inventory === undefined) return
  const segments = { ...inventory.segments }
  for (const { facts, entries, gaps, rebuild } of findings) {
    const text = keyText(facts.key)
    const listed = segments[text]
    if (listed === undefined) continue
    const rebuiltEnd = Math.max((entries.at(-1)?.entryNumber ?? -1) + 1, gaps.at(-1)?.end ?? 0)
    segments[text] = { flushedEnd: rebuild ? rebuiltEnd : listed.flushedEnd, highWatermark: 0 }
  }
  await writeInventory(disk, { ...inventory, segments })
}
