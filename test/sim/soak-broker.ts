// A long-running simulated broker that soak tests can kill and restart. Measures disk use per
// folder and this process's heap.

import { getHeapCodeStatistics, setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { REPLICATION_DEFAULTS } from '../../src/broker/common/options.ts'
import type { ServerSettings } from '../../src/server/types.ts'
import { Cluster, type Settings } from '../../src/sim/cluster.ts'
import type { SimDisk } from '../../src/sim/ports/disk.ts'
import { NO_SEEDS } from '../../src/sim/settings.ts'
import { simWorld } from '../../src/sim/world.ts'

const HOUR_MS = 3_600_000

type FileSizes = Pick<ServerSettings, 'walFilesMax' | 'walFileBytes' | 'journalFileBytes'>

/** Small, so that little work turns every file over many times. */
const SETTINGS: Settings & FileSizes = {
  membership: NO_SEEDS,
  packSegmentsMin: undefined,
  retentionCheckMs: 60_000,
  producerIdExpiryMs: 24 * HOUR_MS,
  drainTimeoutMs: 1000,
  journalFileBytes: 128 * 1024,

  metadataTiming: { electionTimeoutMs: 10_000, heartbeatMs: 5000, timeoutMs: 20_000 },
  walFileBytes: 64 * 1024,
  walFilesMax: 3,
  cacheBytes: 1024 * 1024,
  unflushedBytesMax: 512 * 1024,
  blockBytes: 16 * 1024,
  flushAgeMs: 10_000,
  reserveBytes: 1024 * 1024,
  leaseSyncMs: 5000,
  segmentTiming: {
    ...REPLICATION_DEFAULTS.segmentTiming,
    leaseTtlMs: 60_000,
    leaseGraceMs: 66_000,
  },
}

export class LoneBroker {
  readonly cluster: Cluster
  readonly settings: FileSizes
  /** Violations, and the broker's warnings and errors. */
  readonly complaints: string[] = []

  constructor(seed: number, settings: Partial<FileSizes & Settings> = {}) {
    const violation = (what: string): void => void this.complaints.push(what)
    const merged = { ...SETTINGS, ...settings }
    this.settings = merged
    this.cluster = new Cluster(
      simWorld(seed),
      { trace: () => {}, violation },
      {
        brokers: 1,
        settings: merged,
        onLog: ({ level, message }) => {
          if (level === 'warn' || level === 'error') violation(`${level}: ${message}`)
        },
      },
    )
  }

  get disk(): SimDisk {
    return this.cluster.machine().disk
  }

  async restartAfterPowerCut(): Promise<void> {
    this.cluster.machine().kill({ keepUnsynced: false })
    await this.cluster.start(0)
  }

  /** Count and total size of the files under `folder`. */
  below(folder: string): { readonly files: number; readonly bytes: number } {
    const paths = this.disk.paths().filter((path) => path.startsWith(`${folder}/`))
    let bytes = 0
    for (const path of paths) bytes += this.disk.bytesOf(path).length
    return { files: paths.length, bytes }
  }

  async list(folder: string): Promise<readonly string[]> {
    return (await this.disk.mount().list(folder)).map(({ name }) => name).sort()
  }
}

let collect: (() => void) | undefined

/** Bytes that are reachable in this thread, but for code: how much of that is compiled by now is a matter of chance. */
export function heapBytes(): number {
  if (collect === undefined) {
    setFlagsFromString('--expose-gc')
    collect = runInNewContext('gc') as () => void
  }
  collect()
  collect()
  const { heapUsed, arrayBuffers } = process.memoryUsage()
  const code = getHeapCodeStatistics()
  return heapUsed + arrayBuffers - code.code_and_metadata_size - code.bytecode_and_metadata_size
}
