// Read-only inspection of one data file. Takes no lock, so it is safe while the broker runs.

import { basename, dirname, relative, resolve } from 'node:path'
import { toHex } from '../../base/bytes.ts'
import { EastGuardError } from '../../base/errors.ts'
import { fileDisk } from '../../io/disk/file-disk.ts'
import { type Disk, DiskError } from '../../ports/disk.ts'
import { readWhole } from '../../storage/checked-file.ts'
import { packNumberOf } from '../../storage/pack/format.ts'
import { Pack } from '../../storage/pack/pack.ts'
import { PackedDisk } from '../../storage/pack/packed-disk.ts'
import { type InspectedSegment, inspectSegment } from '../../storage/segment/inspect.ts'
import { TOPICS_DIR } from '../../storage/segment/paths.ts'
import {
  decodeStagedLog,
  type StagedLogContents,
  saltOf,
} from '../../storage/staging/log-format.ts'
import { decodeHeader, sequenceOf } from '../../storage/wal/header.ts'
import { scanFile } from '../../storage/wal/scan.ts'

interface InspectedLog {
  readonly nodeId: string
  readonly bootCount: number
  readonly generation: number
  readonly sequence: number
  readonly fileBytes: number
  readonly groups: number
  /** Runs of valid records. There is unreadable data between consecutive runs. */
  readonly runs: readonly {
    readonly position: number
    readonly firstLsn: number
    readonly endLsn: number
  }[]
}

interface PackedSegment {
  /** The segment file that it stands for, relative to the data directory. */
  readonly file: string
  readonly entries: number
  readonly fault: string | undefined
}

export type Inspected =
  | { readonly kind: 'pack'; readonly segments: readonly PackedSegment[] }
  | { readonly kind: 'segment'; readonly segment: InspectedSegment }
  | { readonly kind: 'log'; readonly log: InspectedLog }
  | { readonly kind: 'staged'; readonly staged: StagedLogContents }
  | { readonly kind: 'unreadable'; readonly fault: string }

/** Rejects with INVALID_ARGUMENT if the file is missing or unreadable. */
export async function inspectFile(path: string, digest: boolean): Promise<Inspected> {
  const disk = fileDisk(dirname(path))
  try {
    if (sequenceOf(basename(path)) !== undefined) return await inspectLog(disk, basename(path))
    const salt = saltOf(basename(path))
    if (salt !== undefined) {
      return {
        kind: 'staged',
        staged: decodeStagedLog(await readWhole(disk, basename(path)), salt),
      }
    }
    if (packNumberOf(basename(path)) !== undefined) return await inspectPack(disk, basename(path))
    const [from, file] = (await findPacked(path)) ?? [disk, basename(path)]
    const found = await inspectSegment(from, file, { digest })
    if ('segment' in found) return { kind: 'segment', segment: found }
    return { kind: 'unreadable', fault: found.fault }
  } catch (error) {
    if (!(error instanceof DiskError)) throw error
    throw new EastGuardError('INVALID_ARGUMENT', `${path}: ${error.message}`, {
      cause: error,
      hint: 'give a segment file (topics/.../*.log), a pack (topics/packs/...), a WAL file (wal/...) or the staging log (staged/...)',
    })
  }
}

/** The data directory and the path in it, if `path` names a segment that is in a pack. */
async function findPacked(path: string): Promise<readonly [Disk, string] | undefined> {
  const dataDir = resolve(path, '../../../..')
  const file = relative(dataDir, path)
  if (!file.startsWith(`${TOPICS_DIR}/`)) return undefined
  const disk = fileDisk(dataDir)
  const packPath = (await new PackedDisk(disk).load(true)).packPathOf(file)
  const pack = packPath === undefined ? undefined : await Pack.open(disk, packPath, 'snapshot')
  if (pack?.segments.has(file) !== true) return undefined
  const view = new PackedDisk(disk)
  view.register(pack)
  return [view, file]
}

async function inspectPack(disk: Disk, name: string): Promise<Inspected> {
  const pack = await Pack.open(disk, name, 'snapshot')
  if (pack === undefined) {
    return { kind: 'unreadable', fault: 'neither copy of its directory is valid' }
  }
  const view = new PackedDisk(disk)
  view.register(pack)
  const segments: PackedSegment[] = []
  for (const file of pack.segments.keys()) {
    const found = await inspectSegment(view, file, { digest: false })
    segments.push({ file, entries: 'entries' in found ? found.entries : 0, fault: found.fault })
  }
  return { kind: 'pack', segments }
}

/**
 * Inspects a WAL or journal file. Files are recycled, so stale bytes may follow the last record.
 */
async function inspectLog(disk: Disk, name: string): Promise<Inspected> {
  const file = await disk.open(name, { mode: 'read' })
  try {
    const bytes = new Uint8Array(await file.size())
    await file.read(bytes, 0)
    const header = decodeHeader(bytes)
    if (header === undefined)
      return { kind: 'unreadable', fault: 'neither of its headers is valid' }
    const { runs, groups } = scanFile(bytes, header)
    return {
      kind: 'log',
      log: {
        nodeId: toHex(header.identity.nodeIdBytes),
        bootCount: header.identity.bootCount,
        generation: header.generation,
        sequence: header.sequence,
        fileBytes: bytes.length,
        groups,
        runs: runs.map(({ position, firstLsn, endLsn }) => ({ position, firstLsn, endLsn })),
      },
    }
  } finally {
    await file.close()
  }
}
