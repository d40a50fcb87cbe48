// Finds out which brokers are down right now. The membership takes seconds to notice.

import type { ErrorCode } from '../../base/errors.ts'
import type { NodeId } from '../../model/ids.ts'
import { toEastGuardError } from '../common/errors.ts'
import { PING } from '../degradation/link-meter.ts'
import type { PeerCalls } from '../rpc/peer-calls.ts'

const NO_ANSWER: ReadonlySet<ErrorCode> = new Set([
  'TIMEOUT',
  'CONNECTION_FAILED',
  'CONNECTION_LOST',
])

export async function findSilent(
  calls: Pick<PeerCalls, 'call'>,
  brokers: Iterable<NodeId>,
  timeoutMs: number,
): Promise<NodeId[]> {
  const pings = Array.from(brokers, (node) =>
    calls.call(node, PING, {}, timeoutMs).then(
      () => [],
      (error: unknown) => (NO_ANSWER.has(toEastGuardError(error).code) ? [node] : []),
    ),
  )
  return (await Promise.all(pings)).flat()
}
