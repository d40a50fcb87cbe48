// Read-only damage scan of a data directory. Reports the losses and repairs for each segment that
// the metadata lists.
//
//   segment files ──> valid up to entry n ────┐
//   WAL ──> entries from n on, lost spans ────┼──> surviving entries ──> gaps ──> losses, rebuilds
//   `damaged` ──> marks from earlier boots ───┘
//
// A loss is exact if adjacent entries, block headers, the index or the metadata bound it. At the
// end of an open segment, only the start of a possible loss may be known.

import { getOrAdd } from '../../base/collections/maps.ts'
import { hasCode } from '../../base/has-code.ts'
import { keyText } from '../../model/segment/key.ts'
import { isSystemTopic } from '../../model/topic/name.ts'
import type { Disk } from '../../ports/disk.ts'
import { readChecked } from '../checked-file.ts'
import { loadInventory } from '../inventory/check.ts'
import { readDamage } from '../recovery/damage-file.ts'
import { listIfExists } from '../recovery/on-disk.ts'
import { placedEntries, walContents } from '../recovery/wal-contents.ts'
import { segmentBase } from '../segment/paths.ts'
import { readStagedLog } from '../staging/log-format.ts'
import { statePath } from '../staging/states.ts'
import { TRASH_DIR } from '../trash.ts'
import type { Catalog } from '../types.ts'
import { recoverLog } from '../wal/recover.ts'
import type { LogRecovery } from '../wal/types.ts'
import { assessSegment, type Finding } from './assess-segment.ts'
import type { SurvivingEntry } from './scan-segment.ts'
import { scanSegmentFiles } from './scan-segment.ts'
import type { Loss, SegmentFacts } from './types.ts'

export interface DataDirScan {
  readonly losses: readonly Loss[]
  /** Paths with harmless problems, which the broker fixes automatically. */
  readonly notices: readonly string[]
  readonly findings: readonly Finding[]
  /** Open segments whose range state is missing or corrupt. */
  readonly states: readonly SegmentFacts[]
}

export async function scanDataDir(
  disk: Disk,
  walDir: string,
  catalog: Catalog,
  segments: readonly SegmentFacts[],
): Promise<DataDirScan> {
  const losses: Loss[] = []
  const notices: string[] = []
  const marks = await marksOf(disk, losses)
  const wal = await recoverLog(disk, walDir)
  const { segments: inWal, hasUnknownLoss } = await walContents(catalog, wal)
  const inventory = await loadInventory(disk, wal)
  const reasons = wal.lost.map(({ reason }) => reason).join('; ')
  const lostInWal =
    reasons === '' ? undefined : `records of the write-ahead log are lost: ${reasons}`
  const scans = new Map<string, Awaited<ReturnType<typeof scanSegmentFiles>>>()
  for (const { key, topicName } of segments) {
    const scan = await scanSegmentFiles(disk, segmentBase(topicName, key), key, false)
    scans.set(keyText(key), scan)
  }
  const unfiled = await unflushedEntries(wal, (text) => scans.get(text)?.validEnd)
  const findings: Finding[] = []
  const states: SegmentFacts[] = []
  const logged = await loggedStates(disk)
  for (const facts of segments) {
    const text = keyText(facts.key)
    const scan = scans.get(text)
    if (scan === undefined) continue
    const open = facts.endEntry === undefined
    const listed = open ? inventory.segments[text] : undefined
    const finding = await assessSegment(disk, facts, scan, {
      walFirst: inWal.get(text)?.first,
      inWal: unfiled.get(text) ?? [],
      lost: inWal.get(text)?.lost ?? [],
      mark: (open ? inventory.fault : undefined) ?? marks.get(text) ?? listed?.damage,
      flushedEnd: listed?.flushedEnd ?? 0,
      lostInWal,
      hasUnknownLoss,
    })
    if (scan.indexFault) notices.push(`${segmentBase(facts.topicName, facts.key)}.index`)
    if (finding !== undefined) {
      findings.push(finding)
      losses.push(...finding.losses)
    }
    if (logged.has(`${text}/${facts.token}`)) continue
    if (await isStateMissing(disk, facts, losses)) states.push(facts)
  }
  const trash = await listIfExists(disk, TRASH_DIR)
  for (const { name } of trash) notices.push(`${TRASH_DIR}/${name}`)
  return { losses, notices, findings, states }
}

async function marksOf(disk: Disk, losses: Loss[]): Promise<ReadonlyMap<string, string>> {
  try {
    return await readDamage(disk)
  } catch (error) {
    if (!hasCode(error, 'DAMAGED')) throw error
    losses.push({
      facts: undefined,
      file: 'damaged',
      position: undefined,
      what: 'the list of damaged segments cannot be read: any open segment may be missing its last entries',
      entries: undefined,
      offsets: [],
      records: 0,
    })
    return new Map()
  }
}

/** The WAL entries after each segment file's valid prefix, in entry order. */
async function unflushedEntries(
  wal: LogRecovery,
  validEnd: (text: string) => number | undefined,
): Promise<ReadonlyMap<string, SurvivingEntry[]>> {
  const found = new Map<string, SurvivingEntry[]>()
  for await (const { key, entry } of placedEntries(wal)) {
    const text = keyText(key)
    const end = validEnd(text)
    if (end === undefined || entry.entryNumber < end) continue
    const list = getOrAdd(found, text, () => [])
    const { entryNumber, partition, baseOffset, recordCount, logTimeMs } = entry
    const location = { entryNumber, partition, baseOffset, recordCount, logTimeMs }
    list.push({ ...location, from: 'wal', position: -1, bytes: 0 })
  }
  return found
}

/** The keys and tokens of the intact range states in the staging log. */
async function loggedStates(disk: Disk): Promise<ReadonlySet<string>> {
  const { records = [] } = (await readStagedLog(disk, true)) ?? {}
  const states = records.filter(({ kind }) => kind === 'state')
  return new Set(states.map(({ key, token }) => `${keyText(key)}/${token}`))
}

async function isStateMissing(disk: Disk, facts: SegmentFacts, losses: Loss[]): Promise<boolean> {
  if (facts.endEntry !== undefined || facts.token === '') return false
  const path = statePath(facts.topicName, facts.key, facts.token)
  let fault = 'it is neither in this file nor in the staging log'
  try {
    if ((await readChecked(disk, path)) !== undefined) return false
  } catch (error) {
    if (!hasCode(error, 'DAMAGED')) throw error
    fault = error.message
  }
  losses.push({
    facts,
    file: path,
    position: undefined,
    what: isSystemTopic(facts.topicName)
      ? `the consumer group state in this range is lost: ${fault}. Check each group with describe-group`
      : `the idempotent producer state is lost: ${fault}. A retry of an earlier batch may be rejected or stored twice`,
    entries: undefined,
    offsets: [],
    records: 0,
  })
  return true
}
