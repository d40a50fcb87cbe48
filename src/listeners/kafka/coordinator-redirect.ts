// Sends clients from a stopping broker to their new coordinator, as Kafka's controlled shutdown does.
//
// A client whose requests are forwarded never learns that its coordinator has moved, and some
// handle NOT_COORDINATOR better than a refused connection. At a refused connection kafka-python
// drops its transactional request and hangs, and sarama leaves its group. @platformatic/kafka
// instead repeats a refused request on the same connection, so the request after a refusal is served.
//
// Of a group member's requests only heartbeats are refused. One that rejoins then can still commit.

import { EastGuardError } from '../../base/errors.ts'
import { type KafkaClientSession, perSession } from './handler.ts'

const lastRequest = perSession(() => ({ wasRefused: false }))

type CoordinatorKey = { readonly group: string } | { readonly transactionalId: string }

/** Serves a heartbeat or a transactional producer's request. The refusal becomes NOT_COORDINATOR. */
export async function unlessStopping<R>(
  session: KafkaClientSession,
  key: CoordinatorKey,
  serve: () => Promise<R>,
): Promise<R> {
  session.onCoordinatorRequest()
  if (session.stopPhase() !== undefined && (await hasMoved(session, key))) {
    const last = lastRequest(session)
    last.wasRefused = !last.wasRefused
    if (last.wasRefused) throw refusal()
    return await serve()
  }
  const result = await serve()
  // This request has outlasted the wait, so there is no later one to refuse. It may be repeated.
  if (session.stopPhase() === 'closing' && (await hasMoved(session, key))) throw refusal()
  return result
}

/** False if FindCoordinator would send the client back here, as after a failed hand-over, or deny it. */
async function hasMoved(
  { broker, context }: KafkaClientSession,
  key: CoordinatorKey,
): Promise<boolean> {
  try {
    const { nodeId } = await ('group' in key
      ? broker.offsets.findCoordinator(context, key.group)
      : broker.transactions.findCoordinator(context, key.transactionalId))
    return nodeId !== broker.identity.nodeId
  } catch (error) {
    if (!(error instanceof EastGuardError)) throw error
    return error.retriable
  }
}

function refusal(): EastGuardError {
  return new EastGuardError('BROKER_STOPPED', 'the broker is stopping')
}
