// Validates Raft and feed messages, which may come from a newer version or, without a cluster key,
// from any host. A message that violates a Raft invariant or cannot be decoded is dropped, counted
// and logged with a rate limit.

import { Truncated } from '../../../base/cursor.ts'
import { LogRateLimiter } from '../../../base/limits/log-rate-limiter.ts'
import { decodeCommand } from '../../../core/metadata/command-codec.ts'
import { decodeSnapshot } from '../../../core/metadata/snapshot.ts'
import type { Raft } from '../../../core/raft/raft.ts'
import type { Entry, Message } from '../../../model/cluster/raft.ts'
import type { NodeId } from '../../../model/ids.ts'
import type { Counter } from '../../../ports/metrics.ts'
import type { ShardsOptions } from './types.ts'

/** Largest plausible term jump. Exhausting the terms would leave a shard leaderless forever. */
export const TERMS_AHEAD_MAX: number = 2 ** 20

const LOG_INTERVAL_MS = 60_000
const LOG_KEYS_MAX = 256

export class InvalidMessageReporter {
  private readonly ports: Pick<ShardsOptions['ports'], 'clock' | 'log'>
  private readonly count: Counter
  private readonly rateLimiter = new LogRateLimiter(LOG_INTERVAL_MS, LOG_KEYS_MAX)

  constructor(ports: ShardsOptions['ports']) {
    this.ports = ports
    this.count = ports.metrics.counter(
      'eastguard_peer_doubted_messages_total',
      'Metadata messages from peers dropped as invalid or undecodable',
    )
  }

  report(from: NodeId, shard: number, why: string): void {
    this.count.add(1)
    const more = this.rateLimiter.next(from, this.ports.clock.monotonic())
    if (more === undefined) return
    this.ports.log.warn(
      'dropped an invalid metadata message: the sender runs a newer version or is not part of this cluster. Upgrade this broker, or set cluster_key',
      { node: from, shard, why, ...(more > 0 && { alsoSinceLastLine: more }) },
    )
  }
}

/** Returns why the message is invalid for this replica, or undefined if it is valid. */
export function raftFault(message: Message, raft: Raft): string | undefined {
  const { kind, term } = message
  if (term > raft.term + TERMS_AHEAD_MAX) return `term ${term} is too far ahead of ${raft.term}`
  if (term !== raft.term || raft.role !== 'leader') {
    return kind === 'append' ? entriesFault(message.entries, term) : undefined
  }
  switch (kind) {
    case 'append':
    case 'heartbeat':
    case 'snapshot':
    case 'timeout-now':
      return `the sender claims to lead term ${term}, which this broker leads`
    case 'append-answer': {
      const { result } = message
      const match = result.ok ? (result.match ?? 0) : 0
      const { lastIndex } = raft.log
      return match > lastIndex
        ? `the sender acknowledged entry ${match}, but the log ends at ${lastIndex}`
        : undefined
    }
    case 'snapshot-answer':
    case 'vote':
    case 'vote-answer':
      return undefined
  }
}

/** Returns why the entries are invalid, if they are. `term` is the sender's term. */
export function entriesFault(
  entries: readonly Entry[],
  term: number = Number.POSITIVE_INFINITY,
): string | undefined {
  for (const entry of entries) {
    if (entry.term > term)
      return `entry ${entry.index} has term ${entry.term}, later than the sender's`
    const fault = entry.payload.kind === 'command' ? commandFault(entry.payload.data) : undefined
    if (fault !== undefined) return fault
  }
  return undefined
}

export function commandFault(command: Uint8Array): string | undefined {
  return faultOf(() => decodeCommand(command))
}

export function stateFault(state: Uint8Array): string | undefined {
  return faultOf(() => decodeSnapshot(state))
}

function faultOf(decode: () => unknown): string | undefined {
  try {
    decode()
    return undefined
  } catch (error) {
    if (error instanceof Truncated) return error.message
    throw error
  }
}
