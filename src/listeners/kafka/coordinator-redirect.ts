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

/** Serves a heartbeat or a transactional producer's request. The refusal becomes NOT_COORDINATOR. */
export async function unlessStopping<R>(
  session: KafkaClientSession,
  serve: () => Promise<R>,
): Promise<R> {
  session.onCoordinatorRequest()
  if (session.stopPhase() !== undefined) {
    const last = lastRequest(session)
    last.wasRefused = !last.wasRefused
    if (last.wasRefused) throw refusal()
    return await serve()
  }
  const result = await serve()
  // This request has outlasted the wait, so there is no later one to refuse. It may be repeated.
  if (session.stopPhase() === 'closing') throw refusal()
  return result
}

function refusal(): EastGuardError {
  return new EastGuardError('BROKER_STOPPED', 'the broker is stopping')
}
