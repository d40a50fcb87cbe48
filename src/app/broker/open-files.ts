// The file descriptor budget. Client connections are capped so that descriptors remain for storage,
// other brokers and the HTTP listener.

import { LogRateLimiter } from '../../base/limits/log-rate-limiter.ts'
import type { Clock } from '../../ports/clock.ts'
import type { Log } from '../../ports/log.ts'

/** Half of the limit, up to this many descriptors, is reserved for files, peers and HTTP. */
const RESERVE_MAX = 4096
const LOG_INTERVAL_MS = 60_000
const HOW_TO_RAISE =
  "raise the limit of open files for the broker ('ulimit -n', LimitNOFILE= of a systemd unit)"

interface Report {
  readonly userLimits?: { readonly open_files?: { readonly soft?: number | string } }
}

/** The soft open file limit, which Node raises at start-up; undefined if unlimited or unknown. */
export function openFilesMax(): number | undefined {
  const report: NonNullable<typeof process.report> & { excludeNetwork?: boolean } = process.report
  const { excludeNetwork } = report
  // Otherwise the report does a reverse DNS lookup for every socket.
  report.excludeNetwork = true
  const { userLimits } = report.getReport() as Report
  if (excludeNetwork !== undefined) report.excludeNetwork = excludeNetwork
  const soft = Number(userLimits?.open_files?.soft)
  return Number.isSafeInteger(soft) ? soft : undefined
}

/** Caps `needed` client connections so that the reserved descriptors stay free. */
export function clientsWithin(limit: number | undefined, needed: number): number {
  if (limit === undefined) return needed
  const reserve = Math.min(RESERVE_MAX, Math.ceil(limit / 2))
  return Math.max(1, Math.min(needed, limit - reserve))
}

/** Segment and index files get half of what clients leave; the rest is for the WAL and sockets. */
export function segmentFilesWithin(limit: number | undefined): number | undefined {
  return limit === undefined ? undefined : Math.ceil(limit / 4)
}

/** The effective connection limit. Logs a warning if it is below `needed`. */
export function clientsMax(needed: number, log: Log, limit: number | undefined): number {
  const within = clientsWithin(limit, needed)
  if (within < needed) {
    const sufficient = needed + Math.min(RESERVE_MAX, needed)
    log.warn(
      `no more than ${within} clients are served at once, though connections_max is ${needed}: this process may open only ${limit} files and connections. To serve all, ${HOW_TO_RAISE} to ${sufficient}`,
    )
  }
  return within
}

/** Returns a rate-limited logger for file opens that are delayed by a lack of descriptors. */
export function delayedOpenLogger(clock: Clock, log: Log): (path: string) => void {
  const limiter = new LogRateLimiter(LOG_INTERVAL_MS, 1)
  return (path) => {
    if (limiter.next('', clock.monotonic()) === undefined) return
    log.warn(
      `waiting to open a file: the process or system has run out of file descriptors. Lower connections_max, or ${HOW_TO_RAISE}`,
      { path },
    )
  }
}
