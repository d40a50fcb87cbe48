// Runs offline repair on a local data directory and converts its findings into a report.

import { EastGuardError } from '../../base/errors.ts'
import { systemClock } from '../../io/clock/system-clock.ts'
import { fileDisk } from '../../io/disk/file-disk.ts'
import { systemRandom } from '../../io/random/system-random.ts'
import type { Log } from '../../ports/log.ts'
import { type RepairOptions, repairDataDir } from '../../server/offline-repair.ts'
import { coreDirName, presentCores } from '../../storage/datadir/cores.ts'
import { lockDataDir } from '../../storage/datadir/data-dir.ts'
import { isWalAvailable } from '../../storage/datadir/lost-wal.ts'
import { readNodeFile } from '../../storage/datadir/node-file.ts'
import { JOURNAL_DIR } from '../../storage/journal/journal.ts'
import { settingsOf } from '../broker/start.ts'
import { coreConfig } from '../config/cores.ts'
import type { ResolvedConfig } from '../config/key.ts'

export interface ReportedLoss {
  /** Undefined if the loss cannot be attributed to a segment. */
  readonly topic: string | undefined
  readonly topicId: string | undefined
  readonly range: number | undefined
  readonly segment: number | undefined
  readonly file: string
  readonly position: number | undefined
  readonly fault: string
  /** The lost entries; undefined if unknown. */
  readonly entries: { readonly first: number; readonly last: number } | undefined
  readonly offsets: readonly {
    readonly partition: number
    readonly first: number
    readonly last: number
  }[]
  readonly records: number
}

export interface RepairReport {
  readonly losses: readonly ReportedLoss[]
  /** Segment files that are damaged, or marked as damaged, but have all entries intact. */
  readonly whole: readonly string[]
  /** Invalid files that can be rebuilt or deleted without data loss. */
  readonly derived: readonly string[]
}

/** Discards recovery logs: damage is in the report, and failures are thrown. */
const QUIET: Log = {
  debug: () => {},
  info: () => {},
  warn: () => {},
  error: () => {},
  child: () => QUIET,
}

/** The report of one core, whose paths are relative to `dataDir`. Resolves to true to repair it. */
type Accept = (report: RepairReport, dataDir: string) => Promise<boolean>

/**
 * Passes each core's report to `accept` before changing any of its data. Resolves to whether
 * anything changed. Rejects with DATA_DIR_IN_USE, DATA_DIR_UNUSABLE, DATA_DIR_MISMATCH, or DAMAGED
 * if the metadata, which has no second local copy, is damaged.
 */
export async function repairLocal(
  config: ResolvedConfig,
  accept: Accept,
  withoutWal: boolean = false,
): Promise<boolean> {
  const disk = fileDisk(config.dataDir)
  // The repair of the first core says what is wrong with its node.json.
  const record = await readNodeFile(disk).catch(() => undefined)
  const others = record === undefined ? [] : await presentCores(disk, record)
  const { id, others: listed = [], former = [] } = record?.server ?? {}
  const siblings = id === undefined ? [] : [id, ...listed.map(({ nodeId }) => nodeId), ...former]
  const withWal: unknown[] = []
  let isRepaired = false
  const cores = [0, ...others.map((each) => each.core)]
  for (const core of cores) {
    const siblingDisks = cores
      .filter((other) => other !== core)
      .map((other) => fileDisk(coreConfig(config, other).dataDir))
    try {
      const options = { withoutWal, siblings, siblingDisks }
      if (await repairCore(coreConfig(config, core), accept, options)) isRepaired = true
    } catch (error) {
      if (!isWalAvailable(error)) throw inCore(core, error)
      withWal.push(error)
    }
  }
  if (withWal.length > others.length) throw withWal[0]
  return isRepaired
}

function inCore(core: number, error: unknown): unknown {
  if (core === 0 || !(error instanceof EastGuardError)) return error
  const { code, message, hint, detail } = error
  return new EastGuardError(code, `${coreDirName(core)}: ${message}`, {
    hint,
    detail,
    cause: error,
  })
}

/** Lets the server start without a further core. Resolves to the new name of its directory. */
export async function abandonCore(config: ResolvedConfig, core: number): Promise<string> {
  const disk = fileDisk(config.dataDir)
  const { displayName, walDir: dir = '', dataDir = '' } = settingsOf(config)
  const walDir = { dir, dataDir, openDisk: fileDisk, log: QUIET }
  const random = systemRandom()
  const locked = await lockDataDir({ disk, random, displayName, journalDir: JOURNAL_DIR, walDir })
  const opened = await locked.open()
  try {
    return await opened.cores.remove(core)
  } finally {
    await opened.close()
  }
}

/** The numbers, from 0, of the further cores that node.json lists. */
export async function listedCores(config: ResolvedConfig): Promise<number[]> {
  const record = await readNodeFile(fileDisk(config.dataDir))
  return record?.server?.others.map(({ core }) => core) ?? []
}

function repairCore(
  config: ResolvedConfig,
  accept: Accept,
  options: Pick<RepairOptions, 'withoutWal' | 'siblings' | 'siblingDisks'>,
): Promise<boolean> {
  return repairDataDir({
    ports: {
      disk: fileDisk(config.dataDir),
      openDisk: fileDisk,
      clock: systemClock({ keepAlive: true }),
      random: systemRandom(),
      log: QUIET,
    },
    settings: settingsOf(config),
    ...options,
    accept: ({ losses, notices, findings }) => {
      const whole = findings
        .filter((finding) => finding.losses.length === 0)
        .map(({ base }) => `${base}.log`)
      return accept({ losses: losses.map(reported), whole, derived: notices }, config.dataDir)
    },
  })
}

type Loss = Parameters<RepairOptions['accept']>[0]['losses'][number]

function reported({ facts, file, position, what, entries, offsets, records }: Loss): ReportedLoss {
  return {
    topic: facts?.topicName,
    topicId: facts?.key.topicId,
    range: facts?.key.range,
    segment: facts?.key.segment,
    file,
    position,
    fault: what,
    entries: entries === undefined ? undefined : { first: entries.first, last: entries.end - 1 },
    offsets: offsets.map(({ partition, from, end }) => ({ partition, first: from, last: end - 1 })),
    records,
  }
}
