// Calls that run on the leader of a system topic's partition.

import { EastGuardError, type ErrorCode } from '../../base/errors.ts'
import { hasCode } from '../../base/has-code.ts'
import { backoffMs, sleep } from '../../base/timing.ts'
import { type RedirectBroker, redirectIn } from '../../model/topic/redirect.ts'
import type { Clock } from '../../ports/clock.ts'
import type { RequestContext } from '../api/request-context.ts'
import type { PeerHandler, PeerMethod } from '../rpc/method.ts'
import type { PeerCalls } from '../rpc/peer-calls.ts'
import type { SystemTopics } from './system-topics.ts'
import {
  GROUP_RETRY_MS,
  LEADER_CALL_BACKOFF_MS_MAX,
  LEADER_CALL_BACKOFF_MS_MIN,
  LEADER_CALL_TIMEOUT_MS,
} from './timings.ts'

const LEADER_UNREACHABLE = new Set<ErrorCode>([
  'CONNECTION_FAILED',
  'CONNECTION_LOST',
  'BROKER_STOPPED',
  'NOT_LEADER',
])
const TRANSIENT = new Set<ErrorCode>([
  'NOT_LEADER',
  'NOT_READY',
  'TIMEOUT',
  'CONCURRENT_TRANSACTIONS',
])

export interface LeaderCallDeps {
  readonly systemTopics: SystemTopics
  readonly calls: PeerCalls
}

/** For a client that will go to the leader itself. */
export async function findCoordinator(
  systemTopics: SystemTopics,
  topic: string,
  partition: number,
): Promise<RedirectBroker> {
  const { topicId } = await systemTopics.ensure(topic)
  await systemTopics.leaders.settleForClient({ topicId, partition })
  return await findLeader(systemTopics, topic, partition)
}

async function findLeader(
  systemTopics: SystemTopics,
  topic: string,
  partition: number,
): Promise<RedirectBroker> {
  const [leader] = (await systemTopics.leaderOf(topic, partition)).brokers
  if (leader !== undefined) return leader
  throw new EastGuardError('NOT_READY', `partition ${partition} of ${topic} has no live leader`)
}

/**
 * Registers the handler and returns a function that runs it on the leader. A call is repeated only
 * if its leader failed over before it was sent.
 */
export function leaderCall<Q, R>(
  { systemTopics, calls }: LeaderCallDeps,
  topic: string,
  method: PeerMethod<Q, R>,
  handler: PeerHandler<Q, R>,
  timeoutMs: number = LEADER_CALL_TIMEOUT_MS,
): (partition: number, request: Q) => Promise<R> {
  calls.register(method, handler)
  const call = async (partition: number, request: Q, mayRepeat: boolean): Promise<R> => {
    const { topicId } = await systemTopics.ensure(topic)
    const { nodeId } = await findLeader(systemTopics, topic, partition)
    const { leaders } = systemTopics
    const failedOver = leaders.failedOver(nodeId, [{ topicId, partition }])
    try {
      return await calls.call(nodeId, method, request, timeoutMs, failedOver)
    } catch (error) {
      if (
        mayRepeat &&
        hasCode(error, 'CONNECTION_FAILED') &&
        leaders.leaderOf({ topicId, partition }) !== nodeId
      )
        return await call(partition, request, false)
      if (!(error instanceof EastGuardError) || !LEADER_UNREACHABLE.has(error.code)) throw error
      if (redirectIn(error).brokers.length > 0) throw error
      // This broker may be the isolated one. NOT_READY makes the client try another.
      const message = `partition ${partition} of ${topic} is unavailable: ${error.message}`
      throw new EastGuardError('NOT_READY', message, { cause: error })
    }
  }
  return (partition, request) => call(partition, request, true)
}

/** For a caller with `hidesMoves`, repeats a call while its coordinator is changing or busy. */
export async function withHiddenRetries<R>(
  clock: Clock,
  context: RequestContext,
  call: () => Promise<R>,
  retryForMs: number = GROUP_RETRY_MS,
): Promise<R> {
  let untilMs: number | undefined
  for (let failures = 1; ; failures++) {
    try {
      return await call()
    } catch (error) {
      untilMs ??= clock.monotonic() + retryForMs
      const isTransient = error instanceof EastGuardError && TRANSIENT.has(error.code)
      if (context.hidesMoves !== true || !isTransient || clock.monotonic() >= untilMs) throw error
      await sleep(
        clock,
        backoffMs(failures, LEADER_CALL_BACKOFF_MS_MIN, LEADER_CALL_BACKOFF_MS_MAX),
      )
      // The call must not follow what the client sends on its next connection.
      if (context.reads.closed) throw error
    }
  }
}
