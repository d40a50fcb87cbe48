// One issuer's current keys. They are refreshed periodically, and for a token that they cannot
// verify. A failed refresh keeps them, and a copy on disk serves a broker that restarts while the
// issuer is down. A file that hangs delays neither a refresh nor a login beyond a deadline.

import { fromUtf8, utf8 } from '../../../base/bytes.ts'
import { EastGuardError, messageOf } from '../../../base/errors.ts'
import { TokenBucket } from '../../../base/limits/token-bucket.ts'
import type { Scope } from '../../../base/scope.ts'
import { Backoff, deadlineIn, waitAtMost, within } from '../../../base/timing.ts'
import type { Timer } from '../../../ports/clock.ts'
import type { Counter, Metrics } from '../../../ports/metrics.ts'
import type { KeySet } from '../../../ports/oidc.ts'
import { readChecked, writeChecked } from '../../../storage/checked-file.ts'
import type { BrokerPorts } from '../../common/options.ts'
import type { OidcOptions } from '../options.ts'
import {
  KEYS_DEMAND_INTERVAL_MS,
  KEYS_FETCH_MS_MAX,
  KEYS_LOAD_MS_MAX,
  KEYS_RETRY_MS_MAX,
  KEYS_RETRY_MS_MIN,
} from '../timings.ts'

const HUNG = "a read of the issuer's JWKS, CA or token file does not return"
/**
 * Tokens that no known key verifies can cause a burst of this many refreshes, and then one per
 * KEYS_DEMAND_INTERVAL_MS.
 */
const DEMAND_BURST = 5

type RefreshCounters = Readonly<Record<'refreshes' | 'failures', Counter>>

/** The gauges show the issuer in the worst state, so that one alert covers all. */
export function keyMetrics(metrics: Metrics, all: () => readonly IssuerKeys[]): RefreshCounters {
  metrics.gauge(
    'eastguard_oidc_refresh_failing',
    "1 if the last attempt to get an OIDC issuer's keys failed",
    () => Number(all().some((keys) => keys.isFailing)),
  )
  metrics.gauge(
    'eastguard_oidc_keys',
    'Signing keys that this broker has of the OIDC issuer with the fewest',
    () => Math.min(...all().map((keys) => keys.current.fingerprints.size)),
  )
  return {
    refreshes: metrics.counter(
      'eastguard_oidc_refreshes_total',
      "Attempts to get the OIDC issuer's keys",
    ),
    failures: metrics.counter(
      'eastguard_oidc_refresh_failures_total',
      "Failed attempts to get the OIDC issuer's keys",
    ),
  }
}

export class IssuerKeys {
  /** The same object for as long as the issuer's document is unchanged. */
  current: KeySet
  /** Resolves when the copy on disk has been read, or has taken too long. */
  readonly loaded: Promise<void>
  private readonly options: OidcOptions
  private readonly ports: BrokerPorts
  private readonly stopping = new AbortController()
  private readonly demand = new TokenBucket(DEMAND_BURST, KEYS_DEMAND_INTERVAL_MS)
  private readonly backoff: Backoff
  private readonly counters: RefreshCounters
  private readonly copyFile: string
  /** Why the last refresh failed. */
  private fault: string | undefined
  /** The latest refresh. Each starts when the one before has ended. */
  private latest: Promise<void>
  private isQueued = false
  private readonly scope: Scope
  private timer: Timer | undefined
  private isFetching = false
  private currentText: string | undefined
  private savedText: string | undefined
  /** The latest use of the disk. Each starts when the one before has ended. */
  private diskWork: Promise<void>
  private isSaveQueued = false

  /** Starts the first refresh. */
  constructor(scope: Scope, options: OidcOptions, ports: BrokerPorts, counters: RefreshCounters) {
    this.scope = scope
    this.options = options
    this.ports = ports
    this.current = options.source.parse('{"keys":[]}')
    this.backoff = new Backoff(ports.random, KEYS_RETRY_MS_MIN, KEYS_RETRY_MS_MAX)
    this.counters = counters
    this.copyFile = options.name === undefined ? 'oidc-keys' : `oidc-keys-${options.name}`
    this.diskWork = this.loadCopy()
    this.loaded = waitAtMost(ports.clock, KEYS_LOAD_MS_MAX, this.diskWork)
    this.latest = this.loaded
    this.enqueue()
    scope.onStop(() => {
      this.stopping.abort()
      void scope.track(this.diskWork)
    })
  }

  get isFailing(): boolean {
    return this.fault !== undefined
  }

  /** Resolves with whether a refresh that began after this call has succeeded. */
  async refreshNow(): Promise<boolean> {
    if (!this.isQueued) {
      const nowMs = this.ports.clock.monotonic()
      if (!this.demand.take(nowMs)) return false
      this.enqueue()
    }
    await this.latest
    return this.fault === undefined && !this.scope.stopped
  }

  private enqueue(): void {
    if (this.isQueued) return
    this.isQueued = true
    this.latest = this.latest.then(() => this.refresh())
  }

  private async refresh(): Promise<void> {
    const { refreshMs } = this.options
    const { signal } = this.stopping
    this.isQueued = false
    this.timer?.cancel()
    if (signal.aborted) return
    this.counters.refreshes.add(1)
    let fault: string | undefined
    try {
      const text = await this.fetch()
      signal.throwIfAborted()
      if (text !== this.currentText) this.install(text)
      this.enqueueSave()
    } catch (error) {
      fault = messageOf(error)
    }
    if (this.scope.stopped) return
    this.report(fault)
    const delayMs = fault === undefined ? refreshMs : Math.min(refreshMs, this.backoff.next())
    this.timer = this.scope.after(delayMs, () => this.enqueue())
  }

  private async fetch(): Promise<string> {
    // A file read cannot be cancelled, and each one that hangs occupies a thread that the log store
    // needs. No second fetch therefore starts before the first has returned.
    if (this.isFetching) throw new Error(HUNG)
    const { clock } = this.ports
    const { signal } = this.stopping
    const text = this.options.source.fetch(signal).finally(() => {
      this.isFetching = false
    })
    this.isFetching = true
    const deadline = deadlineIn(clock, KEYS_FETCH_MS_MAX, signal)
    return await within(clock, deadline, HUNG, text, (what) => new EastGuardError('TIMEOUT', what))
  }

  private install(text: string): void {
    const keys = this.options.source.parse(text)
    // An issuer that withdraws a key publishes another. An empty key set is therefore treated as a
    // failed refresh, and the known keys stay in use.
    if (keys.fingerprints.size === 0) throw new Error('the key set has no public signing key')
    const before = this.current.fingerprints
    const added = [...keys.fingerprints].filter((key) => !before.has(key)).length
    const removed = [...before].filter((key) => !keys.fingerprints.has(key)).length
    this.current = keys
    this.currentText = text
    if (added + removed > 0)
      this.ports.log.info("the OIDC issuer's keys changed", {
        issuer: this.options.issuer,
        added,
        removed,
      })
  }

  private report(fault: string | undefined): void {
    const { log } = this.ports
    const { issuer } = this.options
    if (fault === undefined) {
      this.backoff.reset()
      if (this.fault !== undefined)
        log.info("the OIDC issuer's keys can be refreshed again", { issuer })
    } else {
      this.counters.failures.add(1)
      const keys = this.current.fingerprints.size
      const effect = keys > 0 ? 'the known keys stay in use' : 'JWTs cannot log in meanwhile'
      if (fault !== this.fault)
        log.warn(`cannot refresh the OIDC issuer's keys; ${effect}`, {
          issuer,
          reason: fault,
          keys,
        })
    }
    this.fault = fault
  }

  /** The first line of the copy. Keys that were saved under other settings are not used. */
  private get origin(): string {
    return `${JSON.stringify([this.options.issuer, this.options.source.location])}\n`
  }

  private async loadCopy(): Promise<void> {
    const { disk, source } = this.options
    if (disk === undefined) return
    try {
      const bytes = await readChecked(disk, this.copyFile)
      const copy = bytes === undefined ? '' : fromUtf8(bytes)
      if (!copy.startsWith(this.origin)) return
      const text = copy.slice(this.origin.length)
      const keys = source.parse(text)
      this.savedText = text
      if (this.currentText === undefined) this.current = keys
    } catch (error) {
      this.ports.log.warn("ignoring the saved copy of the OIDC issuer's keys", {
        issuer: this.options.issuer,
        err: error,
      })
    }
  }

  private enqueueSave(): void {
    if (this.isSaveQueued) return
    this.isSaveQueued = true
    this.diskWork = this.diskWork.then(() => this.saveCopy())
  }

  private async saveCopy(): Promise<void> {
    const { disk } = this.options
    const text = this.currentText
    this.isSaveQueued = false
    if (disk === undefined || text === undefined || text === this.savedText) return
    try {
      await writeChecked(disk, this.copyFile, utf8(this.origin + text))
      this.savedText = text
    } catch (error) {
      this.ports.log.warn("cannot save the OIDC issuer's keys for a restart", {
        issuer: this.options.issuer,
        err: error,
      })
      // The old copy may hold a key that has been withdrawn. The next refresh tries again.
      this.savedText = undefined
      await disk.remove(this.copyFile).catch(() => {})
    }
  }
}
