// Caches the addresses of other brokers' host names. Once a name has resolved, callers never wait
// for DNS again: they get the last good answer while a refresh runs in the background.

import dns, { type LookupAddress } from 'node:dns'
import type { LookupFunction } from 'node:net'
import { LruMap } from '../../base/collections/lru-map.ts'
import { LogRateLimiter } from '../../base/limits/log-rate-limiter.ts'
import type { Clock } from '../../ports/clock.ts'
import type { Log } from '../../ports/log.ts'

/** Short, because a restarted container usually has a new address. */
const REFRESH_MS = 1000
const WARN_INTERVAL_MS = 60_000
const HOSTS_MAX = 4096
/** Packets and connections that may wait for the first answer for one name. */
const WAITERS_MAX = 256

type Callback = (result: readonly LookupAddress[] | Error) => void

interface Entry {
  addresses: readonly LookupAddress[] | undefined
  error: Error | undefined
  /** Infinite while a lookup is running. */
  refreshAtMs: number
  warned: boolean
  readonly waiters: Callback[]
}

export class HostCache {
  private readonly clock: Pick<Clock, 'monotonic'>
  private readonly log: Log
  private readonly entries = new LruMap<string, Entry>(HOSTS_MAX)
  private readonly warnings = new LogRateLimiter(WARN_INTERVAL_MS, 64)

  constructor(clock: Pick<Clock, 'monotonic'>, log: Log) {
    this.clock = clock
    this.log = log
  }

  /** Calls back synchronously if the result is cached. */
  resolve(host: string, callback: Callback): void {
    const entry = this.entryOf(host)
    if (this.clock.monotonic() >= entry.refreshAtMs) void this.refresh(host, entry)
    const result = entry.addresses ?? entry.error
    if (result !== undefined) callback(result)
    else if (entry.waiters.length < WAITERS_MAX) entry.waiters.push(callback)
    else callback(new Error(`DNS has not answered for ${host} yet`))
  }

  /** For the `lookup` option of `net.connect`, which expects an asynchronous answer. */
  readonly lookup: LookupFunction = (host, options, callback) => {
    this.resolve(host, (result) => {
      process.nextTick(() => {
        if (result instanceof Error) callback(result, [])
        else if (options.all === true) callback(null, [...result])
        else callback(null, result[0]?.address ?? '', result[0]?.family)
      })
    })
  }

  private entryOf(host: string): Entry {
    const entry = this.entries.get(host) ?? {
      addresses: undefined,
      error: undefined,
      refreshAtMs: 0,
      warned: false,
      waiters: [],
    }
    return this.entries.set(host, entry)
  }

  private async refresh(host: string, entry: Entry): Promise<void> {
    entry.refreshAtMs = Number.POSITIVE_INFINITY
    entry.error = undefined
    const result = await dns.promises
      .lookup(host, { all: true })
      .catch((cause: unknown) => cause as Error)
    entry.refreshAtMs = this.clock.monotonic() + REFRESH_MS
    if (Array.isArray(result)) {
      if (entry.warned) this.log.info('DNS lookup works again', { host })
      entry.warned = false
      entry.addresses = result
    } else {
      entry.error = new Error(`DNS lookup failed: ${result.message}`, { cause: result })
      this.warn(host, entry, result)
    }
    for (const waiter of entry.waiters.splice(0)) waiter(entry.error ?? result)
  }

  private warn(host: string, entry: Entry, error: Error): void {
    if (this.warnings.next(host, this.clock.monotonic()) === undefined) return
    entry.warned = true
    const effect =
      entry.addresses === undefined
        ? 'the host is unreachable until its name resolves'
        : 'using the last known address'
    this.log.warn(`DNS lookup failed; ${effect}`, { host, reason: error.message })
  }
}
