// Runs offline repair on a local data directory and converts its findings into a report.

import { systemClock } from '../../io/clock/system-clock.ts'
import { fileDisk } from '../../io/disk/file-disk.ts'
import { systemRandom } from '../../io/random/system-random.ts'
import type { Log } from '../../ports/log.ts'
import { repairDataDir } from '../../server/offline-repair.ts'
import { settingsOf } from '../broker/start.ts'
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

/**
 * Passes the report to `accept` before changing anything, and repairs only if it returns true.
 * Resolves to whether anything changed. Rejects with DATA_DIR_IN_USE, DATA_DIR_UNUSABLE,
 * DATA_DIR_MISMATCH, or DAMAGED if the metadata, which has no second local copy, is damaged.
 */
export function repairLocal(
  config: ResolvedConfig,
  accept: (report: RepairReport) => Promise<boolean>,
  withoutWal: boolean = false,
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
    withoutWal,
    accept: ({ losses, notices, findings }) => {
      const whole = findings
        .filter((finding) => finding.losses.length === 0)
        .map(({ base }) => `${base}.log`)
      return accept({ losses: losses.map(reported), whole, derived: notices })
    },
  })
}

type Loss = Parameters<Parameters<typeof repairDataDir>[0]['accept']>[0]['losses'][number]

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
