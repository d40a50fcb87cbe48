// The certificate of a listener, reloaded when its files change.
//
// The files are polled, because file watchers miss the symbolic link swap by which Kubernetes and
// certbot renew them. Files that are invalid, expired, not valid yet, for another host or only half
// replaced leave the old certificate in use. Open connections are unaffected.

import { readFileSync } from 'node:fs'
import { readFile } from 'node:fs/promises'
import { isIP } from 'node:net'
import type { TlsOptions } from 'node:tls'
import { messageOf } from '../../base/errors.ts'
import { LogRateLimiter } from '../../base/limits/log-rate-limiter.ts'
import type { Clock, Timer } from '../../ports/clock.ts'
import type { Log } from '../../ports/log.ts'
import type { Address, TlsFault } from '../../ports/streams.ts'
import type { ServerTls } from './acceptor.ts'
import { type Credentials, checkCredentials } from './credentials.ts'
import { type Dependency, dependenciesOf, expiryOf, firstToExpire, newProblem } from './validity.ts'

const POLL_MS = 2000
const DAY_MS = 24 * 60 * 60 * 1000
const EXPIRY_WARNING_MS = 14 * DAY_MS

export interface TlsFiles {
  readonly cert: string
  readonly key: string
  /** If set, clients are asked for a certificate signed by one of these authorities. */
  readonly ca: string | undefined
  readonly requireClientCertificate: boolean
  /** The advertised host, which the certificate must cover. */
  readonly host?: string | undefined
}

interface Loaded {
  readonly options: TlsOptions
  readonly dependencies: readonly Dependency[]
  /** Set if the certificate does not cover the host. */
  readonly hostProblem: string | undefined
}

/** Throws an Error that names the configuration key and the file. */
export function loadTlsFiles(files: TlsFiles): Loaded {
  const read = (part: keyof Credentials): string | undefined => {
    const path = files[part]
    try {
      return path === undefined ? undefined : readFileSync(path, 'utf8')
    } catch (cause) {
      // The key itself may have been given in place of its file's name.
      const reason = part === 'key' ? (cause as NodeJS.ErrnoException).code : messageOf(cause)
      throw new Error(`tls_${part}_file cannot be read: ${reason}`)
    }
  }
  return parse(files, { cert: read('cert'), key: read('key'), ca: read('ca') })
}

function parse(files: TlsFiles, pem: Credentials): Loaded {
  const names = {
    cert: `tls_cert_file (${files.cert})`,
    key: `tls_key_file (${files.key})`,
    ca: `tls_ca_file (${files.ca})`,
  }
  const leaf = checkCredentials(pem, names)
  const { host } = files
  const isCovered =
    host === undefined ||
    (isIP(host) === 0 ? leaf?.checkHost(host) : leaf?.checkIP(host)) !== undefined
  return {
    hostProblem: isCovered
      ? undefined
      : `the certificate in ${names.cert} does not cover ${host}, which clients connect to`,
    dependencies: dependenciesOf(pem, names),
    options: {
      ...pem,
      minVersion: 'TLSv1.2',
      requestCert: pem.ca !== undefined,
      rejectUnauthorized: files.requireClientCertificate,
    },
  }
}

export class ServerCertificate implements ServerTls {
  readonly listener: string
  /** Whether the files were refused when they were last read. */
  isFailing = false
  private readonly files: TlsFiles
  private readonly clock: Clock
  private readonly log: Log
  private readonly refusalLog = new LogRateLimiter(60_000, 64)
  private readonly expiryLog = new LogRateLimiter(DAY_MS, 4)
  private loaded: Loaded
  private loggedFailure = ''
  /** Reloads run one at a time, so that an earlier read cannot undo a later one. */
  private reloading: Promise<void> = Promise.resolve()
  private timer: Timer | undefined

  /** Throws as `loadTlsFiles` does. */
  constructor(listener: string, files: TlsFiles, clock: Clock, log: Log) {
    this.listener = listener
    this.files = files
    this.clock = clock
    this.log = log
    this.loaded = loadTlsFiles(files)
    this.poll()
  }

  get options(): TlsOptions {
    return this.loaded.options
  }

  get expiresMs(): number {
    return expiryOf(firstToExpire(this.loaded.dependencies))
  }

  onRefused(address: Address, _fault: TlsFault, why: string): void {
    const suppressed = this.refusalLog.next(`${address.host} ${why}`, this.clock.monotonic())
    if (suppressed === undefined) return
    const { listener } = this
    this.log.warn('a TLS handshake with a client failed', { listener, address, why, suppressed })
  }

  /** Reads the files at once, and logs a failure even if it was logged before. Never rejects. */
  reloadNow(): Promise<void> {
    this.loggedFailure = ''
    return this.reloadInTurn()
  }

  private reloadInTurn(): Promise<void> {
    this.reloading = this.reloading.then(() => this.reload())
    return this.reloading
  }

  private async reload(): Promise<void> {
    const { listener, files, options } = this
    try {
      const cert = await readFile(files.cert, 'utf8')
      const key = await readFile(files.key, 'utf8')
      const ca = files.ca === undefined ? undefined : await readFile(files.ca, 'utf8')
      if (cert !== options.cert || key !== options.key || ca !== options.ca) {
        const next = parse(files, { cert, key, ca })
        const problem =
          newProblem(this.loaded.dependencies, next.dependencies, Date.now()) ??
          (this.loaded.hostProblem === undefined ? next.hostProblem : undefined)
        if (problem !== undefined) throw new Error(problem)
        this.loaded = next
        const expires = new Date(this.expiresMs).toISOString()
        this.log.info('reloaded the TLS files', { listener, expires })
      }
      this.isFailing = false
      this.loggedFailure = ''
    } catch (error) {
      this.isFailing = true
      const why = messageOf(error)
      if (why === this.loggedFailure) return
      this.loggedFailure = why
      this.log.warn('cannot reload the TLS files; the previous ones stay in use', { listener, why })
    }
  }

  close(): void {
    this.timer?.cancel()
    this.timer = undefined
  }

  private poll(): void {
    this.warnOfExpiry()
    this.timer = this.clock.after(POLL_MS, () => {
      void this.reloadInTurn().then(() => {
        if (this.timer !== undefined) this.poll()
      })
    })
  }

  private warnOfExpiry(): void {
    const first = firstToExpire(this.loaded.dependencies)
    const expires = new Date(expiryOf(first))
    const leftMs = expires.getTime() - Date.now()
    if (leftMs > EXPIRY_WARNING_MS) return
    const message = `the TLS ${first.role} ${leftMs < 0 ? 'has expired' : 'expires soon'}: renew it`
    if (this.expiryLog.next(message, this.clock.monotonic()) === undefined) return
    const file = first.role === 'certificate authority' ? this.files.ca : this.files.cert
    this.log.warn(message, { listener: this.listener, file, expires: expires.toISOString() })
  }
}
