// The damage list: a checksummed JSON file, `damaged`, that maps segment keys to reasons. It must
// persist because recovery starts a new WAL, after which a loss in the old one is undetectable. A
// segment leaves the list when it is deleted, repaired or replaced from another replica.
//
// If the list is unreadable, any segment could be incomplete, so nothing is served until an
// operator runs `repair`.

import { fromUtf8, utf8 } from '../../base/bytes.ts'
import { EastGuardError } from '../../base/errors.ts'
import { keyText, parseKeyText, type SegmentKey } from '../../model/segment/key.ts'
import type { Disk } from '../../ports/disk.ts'
import { directoryOf, readChecked, writeChecked } from '../checked-file.ts'
import { readIntactInventory } from '../inventory/file.ts'
import type { StoredSegment } from '../segment/types.ts'
import type { Catalog } from '../types.ts'
import { markDamaged, type RecoveryEnv } from './recover-segments.ts'

const DAMAGE_FILE = 'damaged'

/** Segment key text -> what is wrong. Throws DAMAGED when the list itself cannot be read. */
export async function readDamage(disk: Disk): Promise<ReadonlyMap<string, string>> {
  try {
    const content = await readChecked(disk, DAMAGE_FILE)
    if (content === undefined) return new Map()
    return new Map(Object.entries(JSON.parse(fromUtf8(content)) as Record<string, string>))
  } catch (cause) {
    if (!(cause instanceof EastGuardError) || cause.code !== 'DAMAGED') throw cause
    const message = `the list of damaged segments cannot be read: ${cause.message}; a segment that is known to be damaged could be served`
    const hint = "'eastguard repair' checks all segments and reports possible losses"
    throw new EastGuardError('DAMAGED', message, { cause, hint })
  }
}

/** Whether the damage list exists but is corrupt. */
export async function unreadableDamage(disk: Disk): Promise<boolean> {
  try {
    await readDamage(disk)
    return false
  } catch (error) {
    if (!(error instanceof EastGuardError) || error.code !== 'DAMAGED') throw error
    return true
  }
}

/** Durably clears the damage marks of segments that have no other replica. */
export async function forgetDamage(disk: Disk, catalog: Catalog): Promise<void> {
  const marks = new Map(await readDamage(disk))
  for (const { key, hasOtherReplicas } of catalog.segments()) {
    if (hasOtherReplicas !== true) marks.delete(keyText(key))
  }
  await writeDamage(disk, Object.fromEntries(marks))
}

/** Replaces an unreadable list by marking every open segment that is, or may be, replicated. */
export async function renewDamage(disk: Disk, catalog: Catalog): Promise<void> {
  const replicated = [...catalog.segments()]
    .filter(({ endEntry, hasOtherReplicas }) => hasOtherReplicas === true && endEntry === undefined)
    .map(({ key }) => keyText(key))
  const unknown = Object.keys((await readIntactInventory(disk))?.segments ?? {}).filter((text) =>
    catalog.unavailable?.has(parseKeyText(text).topicId),
  )
  const what = 'the list of damaged segments could not be read, and it may have been on it'
  await writeDamage(
    disk,
    Object.fromEntries([...replicated, ...unknown].map((text) => [text, what])),
  )
}

async function writeDamage(disk: Disk, marks: Readonly<Record<string, string>>): Promise<void> {
  if (Object.keys(marks).length > 0) {
    await writeChecked(disk, DAMAGE_FILE, utf8(JSON.stringify(marks)))
    return
  }
  await disk.remove(DAMAGE_FILE)
  await disk.syncDir(directoryOf(DAMAGE_FILE))
}

/** Durably clears one segment's damage mark. Calls must not overlap. */
export async function forgetSegmentDamage(disk: Disk, key: SegmentKey): Promise<void> {
  const known = new Map(await readDamage(disk))
  if (!known.delete(keyText(key))) return
  await writeDamage(disk, Object.fromEntries(known))
}

/** Applies the stored damage marks and persists new ones. */
export async function rememberDamage(
  { disk, catalog, engine }: RecoveryEnv,
  segments: Map<string, StoredSegment>,
): Promise<void> {
  const known = await readDamage(disk)
  const live = new Set<string>()
  for (const { key } of catalog.segments()) live.add(keyText(key))
  for (const [text, what] of known) {
    if (live.has(text)) markDamaged(engine, segments, parseKeyText(text), what)
  }
  const damaged: Record<string, string> = {}
  for (const [text, segment] of segments) {
    if (segment.damage !== undefined) damaged[text] = segment.damage
  }
  const text = JSON.stringify(damaged)
  if (text !== JSON.stringify(Object.fromEntries(known))) {
    await writeChecked(disk, DAMAGE_FILE, utf8(text))
  }
}
