// The process of an SDK application whose answers come late and out of order.

import type { Prng } from '../../../base/prng.ts'
import type { Client } from '../../../client/api.ts'
import { OPERATION } from '../../../wire/native/operations.ts'
import type { Context } from '../../context.ts'
import { withLateAnswers } from '../../ports/late-answers.ts'
import type { SimProcess } from '../../process.ts'
import { connectClient } from '../client.ts'

export interface Application {
  readonly client: Client
  readonly life: SimProcess
  /** Whether a late answer to a commit has arrived since the last call. For aiming faults. */
  readonly hadLateCommit: () => boolean
}

const SLOW_MS_MAX = 3000
const JITTER_MS_MAX = 50

export class Applications {
  /** Ends the delays. */
  isPunctual = false
  private readonly context: Context
  private readonly rng: Prng
  private started = 0

  constructor(context: Context, rng: Prng) {
    this.context = context
    this.rng = rng
  }

  /**
   * Each process has its own slow kinds of calls. If all were slow, it would make no progress.
   * Commits run in the background, so they are among them by default.
   */
  start(name: string, slowOperation: number = OPERATION.COMMIT_OFFSETS): Application {
    const { context, rng } = this
    // Killing a process closes all connections of its host.
    const host = `${name}-${++this.started}`
    const life = context.world.process(host, undefined, ({ level, message, fields }) => {
      if (level === 'warn')
        context.trace(`${host}: ${message} ${JSON.stringify({ ...fields, err: undefined })}`)
    })
    const isSlow = new Map<number, boolean>([[slowOperation, true]])
    let lateCommitAtMs = Infinity
    const streams = withLateAnswers(life.ports.streams, life.ports.clock, (operation) => {
      if (this.isPunctual) return 0
      if (!isSlow.has(operation)) isSlow.set(operation, rng.below(4) === 0)
      if (isSlow.get(operation) !== true || rng.below(2) === 0) return rng.below(JITTER_MS_MAX)
      context.count('late answers')
      const delayMs = rng.below(SLOW_MS_MAX)
      if (operation === OPERATION.COMMIT_OFFSETS) lateCommitAtMs = context.nowMs() + delayMs
      return delayMs
    })
    const hadLateCommit = (): boolean => {
      const hasArrived = context.nowMs() >= lateCommitAtMs
      if (hasArrived) lateCommitAtMs = Infinity
      return hasArrived
    }
    const ports = { ...life.ports, streams }
    return {
      life,
      hadLateCommit,
      client: connectClient(context, host, ports),
    }
  }
}
