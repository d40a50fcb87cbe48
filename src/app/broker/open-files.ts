// The limit of open files, and who shares it. Each connection takes a descriptor as each file does: clients may not have so
// many that none is left for the log, for other brokers and for whoever looks after the broker.

import { LogRateLimiter } from '../../base/log-rate-limiter.ts'
import type { Clock } from '../../ports/clock.ts'
import type { Log } from '../../ports/log.ts'

/** For files (storage keeps up to 1,024 open), links to other brokers and HTTP: half of the limit, and no more than this. */
const RESERVE_MAX = 4096
const TOLD_EVERY_MS = 60_000
const HOW_TO_RAISE =
  "raise the limit of open files for the broker ('ulimit -n', LimitNOFILE= of a systemd unit)"

interface Report {
  readonly userLimits?: { readonly open_files?: { readonly soft?: number | string } }
}

/** What the system allows this process; undefined where there is no such limit, or no way to know. Node raises it as far as it may. */
export function openFilesMax(): number | undefined {
  const report: NonNullable<typeof process.report> & { excludeNetwork?: boolean } = process.report
  const { excludeNetwork } = report
  // Else it looks up the names of all peers.
  report.excludeNetwork = true
  const { userLimits } = report.getReport() as Report
  if (excludeNetwork !== undefined) report.excludeNetwork = excludeNetwork
  const soft = Number(userLimits?.open_files?.soft)
  return Number.isSafeInteger(soft) ? soft : undefined
}

/** Of the clients that are wanted, as many as leave files and links what they need. */
export function clientsWithin(limit: number | undefined, wanted: number): number {
  if (limit === undefined) return wanted
  const reserve = Math.min(RESERVE_MAX, Math.ceil(limit / 2))
  return Math.max(1, Math.min(wanted, limit - reserve))
}

/** Segment and index files get half of what clients leave; the rest is for the WAL and sockets. */
export function segmentFilesWithin(limit: number | undefined): number | undefined {
  return limit === undefined ? undefined : Math.ceil(limit / 4)
}

/** `wanted`, or what the limit of this process leaves of it, which is told with what to do. */
export function clientsMax(wanted: number, log: Log, limit: number | undefined): number {
  const within = clientsWithin(limit, wanted)
  if (within < wanted) {
    const enough = wanted + Math.min(RESERVE_MAX, wanted)
    log.warn(
      `no more than ${within} clients are served at once, though connections_max is ${wanted}: this process may open only ${limit} files and connections. To serve all, ${HOW_TO_RAISE} to ${enough}`,
    )
  }
  return within
}

/** Tells now and then of files that wait to be opened. */
export function toldOfMissed(clock: Clock, log: Log): (path: string) => void {
  const seldom = new LogRateLimiter(TOLD_EVERY_MS, 1)
  return (path) => {
    if (seldom.next('', clock.monotonic()) === undefined) return
    log.warn(
      `a file waits to be opened: this process, or the machine, has as many files and connections open as it may. Lower connections_max, or ${HOW_TO_RAISE}`,
      { path },
    )
  }
}
