// Holds the cluster's restart lock for one run of `rolling-restart`.

import { hasCode } from '../../base/has-code.ts'
import {
  RESTART_LOCK_MS,
  type RestartClaim,
  type RestartLockHolder,
} from '../../model/cluster/restart-lock.ts'
import type { CommandContext } from '../context.ts'
import { COMMAND_CALL_TIMEOUT_MS, RESTART_LOCK_RENEWAL_MS } from '../timings.ts'
import type { ClusterWatch } from './cluster-watch.ts'

/** Has no signal: the release follows an interruption, and must come after the last renewal. */
const CALL = { timeoutMs: COMMAND_CALL_TIMEOUT_MS }

export class RestartLock {
  private readonly context: CommandContext
  private readonly watch: ClusterWatch
  private readonly claim: RestartClaim
  private mayBeHeld = false
  private hasWarned = false

  constructor(watch: ClusterWatch) {
    this.context = watch.latest.context
    this.watch = watch
    this.claim = this.context.newRestartClaim()
  }

  /** Takes the lock, renews it while `work` runs, and releases it however that ends. */
  async during(timeoutS: number, work: () => Promise<void>): Promise<void> {
    const ended = new AbortController()
    const renewals = this.renewUntil(ended.signal)
    try {
      await this.watch.until({
        goal: 'the restart lock is taken',
        failure: 'the restart lock was not taken',
        timeoutS,
        stableMs: 0,
        obstacles: () => this.confirm().then(() => []),
      })
      await work()
    } finally {
      ended.abort()
      await renewals
      await this.release()
    }
  }

  /** Takes or renews the lock. Throws if another run has it, and only warns if this one cannot take it. */
  async confirm(): Promise<void> {
    this.mayBeHeld = true
    try {
      const holder = await this.watch.admin.lockRestarts(this.claim, CALL)
      if (holder === undefined) return
      this.mayBeHeld = false
      throw heldBy(holder)
    } catch (error) {
      if (!hasCode(error, 'NOT_AUTHORIZED')) throw error
      this.mayBeHeld = false
      if (this.hasWarned) return
      this.hasWarned = true
      this.context.out.warn(
        'the restart lock needs the admin grant; make sure that no other rolling restart runs',
      )
    }
  }

  /** Ignores failures, because the lock is confirmed before each server stops. */
  private async renewUntil(signal: AbortSignal): Promise<void> {
    while (!signal.aborted) {
      await this.context.time
        .sleep(RESTART_LOCK_RENEWAL_MS, signal)
        .then(() => (this.mayBeHeld ? this.confirm() : undefined))
        .catch(() => {})
    }
  }

  private async release(): Promise<void> {
    if (!this.mayBeHeld) return
    await this.watch.admin.unlockRestarts(this.claim.token, CALL).catch(() => {
      this.context.out.warn(
        `the restart lock could not be released, and expires within ${RESTART_LOCK_MS / 1000} s`,
      )
    })
  }
}

function heldBy({ user, origin, sinceMs, expiresInMs }: RestartLockHolder): Error {
  const since = new Date(sinceMs).toISOString().replace(/\.\d+/, '')
  const who = user === '' ? origin : `${origin}, as user '${user}'`
  return new Error(
    `another rolling restart has run since ${since} (${who}); let it finish, or if it was killed, its lock expires in ${Math.ceil(expiresInMs / 1000)} s`,
  )
}
