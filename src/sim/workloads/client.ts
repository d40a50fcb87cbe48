// Connects the SDK clients of workloads, and sorts their errors. Anything but an EastGuardError is a
// bug, and fails the run.

import type { ErrorCode } from '../../base/errors.ts'
import { EastGuardError } from '../../base/errors.ts'
import type { EastGuardClient } from '../../client/client.ts'
import { isTransient } from '../../client/group/member-offsets.ts'
import { CHANGE_MS_MAX } from '../../model/limits.ts'
import { exempt } from '../checkers/exemptions.ts'
import type { Context } from '../context.ts'
import type { ProcessPorts } from '../process.ts'
import { brokerHost } from '../settings.ts'

export const CLIENT_TIMEOUT_MS = 6000
const RETRY_MS = 300

/** `near` is the broker that the client prefers to read from. */
export function connectClient(
  { cluster }: Pick<Context, 'cluster'>,
  host: string,
  ports: ProcessPorts = cluster.clientPorts(host),
  near?: number,
): EastGuardClient {
  const options = {
    clientName: host,
    connectTimeoutMs: 300,
    requestTimeoutMs: CLIENT_TIMEOUT_MS,
    backoffMs: 20,
    backoffMaxMs: 500,
    hostLabel: near === undefined ? host : brokerHost(near),
  }
  return cluster.connect(options, ports)
}

export function asEastGuardError(error: unknown): EastGuardError {
  if (error instanceof EastGuardError) return error
  throw error
}

export function codeOf(error: unknown): string {
  return asEastGuardError(error).code
}

/** Describes why the producer rejected a record. */
export function rejectionOf(error: unknown): { code: string; maybeStored: boolean } {
  const { code, detail } = asEastGuardError(error)
  const { maybeStored = true } = detail as { maybeStored?: boolean }
  return { code, maybeStored }
}

/** Returns an error that a fault can cause. Throws any other, which fails the run. */
export function expected(error: unknown, ...codes: readonly ErrorCode[]): EastGuardError {
  if (
    error instanceof EastGuardError &&
    ((error.retriable && exempt('retriable-error')) || codes.includes(error.code))
  )
    return error
  throw error
}

export async function retry<T>(context: Context, call: () => Promise<T>): Promise<T> {
  for (;;) {
    try {
      return await call()
    } catch (error) {
      expected(error)
      await context.sleep(RETRY_MS)
    }
  }
}

export function ignoreTransient(error: unknown): undefined {
  if (!isTransient(error)) throw error
  return undefined
}

/** Tracks the admin calls to one object, to tell when an abandoned attempt may undo the call of another client. */
export class AdminCalls {
  private readonly context: Context
  private readonly timeoutMs: number
  private uncertainUntilMs = 0

  constructor(context: Context, timeoutMs: number = CLIENT_TIMEOUT_MS) {
    this.context = context
    this.timeoutMs = timeoutMs
  }

  /** Whether an attempt of an earlier call may still take effect. */
  get isUncertain(): boolean {
    return this.context.nowMs() < this.uncertainUntilMs && exempt('late-request-of-another-client')
  }

  /** A call that succeeds before its time-out leaves no attempt behind. */
  async run<T>(call: () => Promise<T>): Promise<T> {
    const { context } = this
    const timeoutAtMs = context.nowMs() + this.timeoutMs
    let isFinal = false
    try {
      const result = await call()
      isFinal = context.nowMs() < timeoutAtMs - 1
      return result
    } finally {
      if (!isFinal) this.uncertainUntilMs = context.nowMs() + CHANGE_MS_MAX
    }
  }
}
