// Fatal error handling. The first fatal error is logged, fails the readiness check and goes to
// `hooks.onFatal`, which ends the process.
//
//   disk failure    no further writes are acknowledged; the broker can be restarted
//   outdated copy   a peer has seen a boot that this (restored or copied) data directory does
//                   not record; the directory is marked first, so that a restart fails too
//
// Start-up can wait for peers indefinitely, so this class also aborts those waits.

import { EastGuardError } from '../../base/errors.ts'
import type { NodeId } from '../../model/ids.ts'
import type { Log } from '../../ports/log.ts'
import { type DataDir, staleDataDirError } from '../../storage/datadir/data-dir.ts'
import type { BrokerHooks } from '../types.ts'
import { diskHint } from './disk-failure.ts'

export class FatalErrorHandler {
  /** The readiness failure to report. Undefined until a fatal error occurs. */
  reason: string | undefined
  private readonly log: Log
  private readonly hooks: BrokerHooks
  /** The error that aborts start-up. */
  private end: Error | undefined
  private onEnd: (error: Error) => void = () => {}

  constructor(log: Log, hooks: BrokerHooks) {
    this.log = log
    this.hooks = hooks
  }

  onDiskFailed(error: Error): void {
    if (this.reason !== undefined) return
    this.reason = 'the disk failed'
    this.log.error(`the disk failed and the broker stops: ${error.message}`, {
      code: 'DISK_FAILED',
      hint: diskHint(error),
      err: error,
    })
    this.hooks.onFatal(error)
  }

  /** Handles a fatal error that is not a disk failure and that a restart would not fix. */
  onFatal(error: EastGuardError): void {
    if (this.reason !== undefined) return
    this.reason = error.message
    const { code, hint } = error
    this.log.error(`the broker stops: ${error.message}`, { code, hint })
    this.endStart(error)
    this.hooks.onFatal(error)
  }

  onRejectedAsOutdated(dataDir: DataDir, by: NodeId): void {
    if (this.reason !== undefined) return
    this.reason = 'the data directory is an older copy'
    const error = staleDataDirError(dataDir.nodeId, by)
    const { code, hint } = error
    this.log.error(`the broker stops: ${error.message}`, { code, hint })
    // The process may exit only after the attempt to mark the directory.
    const notify = (): void => {
      this.endStart(error)
      this.hooks.onFatal(error)
    }
    dataDir.refuse(by).then(notify, (cause: unknown) => {
      this.log.error('could not mark the data directory as an outdated copy', { err: cause })
      notify()
    })
  }

  /** Aborts start-up on request. Has no effect on a running broker. */
  abortStartup(): void {
    this.endStart(
      new EastGuardError('BROKER_STOPPED', 'the broker was stopped before it had started'),
    )
  }

  private endStart(error: Error): void {
    this.end ??= error
    this.onEnd(this.end)
  }

  /** Waits for `work`, but rejects if start-up is aborted first. */
  async unlessAborted<T>(work: Promise<T>): Promise<T> {
    const ended = new Promise<never>((_resolve, reject) => {
      this.onEnd = reject
      if (this.end !== undefined) reject(this.end)
    })
    try {
      return await Promise.race([work, ended])
    } finally {
      this.onEnd = () => {}
    }
  }
}
