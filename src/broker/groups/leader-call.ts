// Calls that run on the leader of a system topic's partition.

import { EastGuardError, type ErrorCode } from '../../base/errors.ts'
import { type RedirectBroker, redirectIn } from '../../model/topic/redirect.ts'
import type { PeerHandler, PeerMethod } from '../rpc/method.ts'
import type { PeerCalls } from '../rpc/peer-calls.ts'
import type { SystemTopics } from './system-topics.ts'

const CALL_TIMEOUT_MS = 5000
const LEADER_UNREACHABLE = new Set<ErrorCode>([
  'CONNECTION_FAILED',
  'CONNECTION_LOST',
  'BROKER_STOPPED',
  'NOT_LEADER',
])

export interface LeaderCallDeps {
  readonly systemTopics: SystemTopics
  readonly calls: PeerCalls
}

export async function findLeader(
  systemTopics: SystemTopics,
  topic: string,
  partition: number,
): Promise<RedirectBroker> {
  const [leader] = (await systemTopics.leaderOf(topic, partition)).brokers
  if (leader !== undefined) return leader
  throw new EastGuardError('NOT_READY', `partition ${partition} of ${topic} has no live leader`)
}

/** Registers the handler and returns a function that runs it on the leader. It does not retry. */
export function leaderCall<Q, R>(
  { systemTopics, calls }: LeaderCallDeps,
  topic: string,
  method: PeerMethod<Q, R>,
  handler: PeerHandler<Q, R>,
): (partition: number, request: Q) => Promise<R> {
  calls.register(method, handler)
  return async (partition, request) => {
    const { nodeId } = await findLeader(systemTopics, topic, partition)
    try {
      return await calls.call(nodeId, method, request, CALL_TIMEOUT_MS)
    } catch (error) {
      if (!(error instanceof EastGuardError) || !LEADER_UNREACHABLE.has(error.code)) throw error
      if (redirectIn(error).brokers.length > 0) throw error
      // This broker may be the isolated one. NOT_READY makes the client try another.
      const message = `partition ${partition} of ${topic} is unavailable: ${error.message}`
      throw new EastGuardError('NOT_READY', message, { cause: error })
    }
  }
}
