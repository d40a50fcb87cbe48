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

/** Call it before serving a heartbeat or a transactional producer. Its error becomes NOT_COORDINATOR. */
export function redirectIfStopping(session: KafkaClientSession): void {
  session.onCoordinatorRequest()
  if (!session.isStopping()) return
  const last = lastRequest(session)
  last.wasRefused = !last.wasRefused
  if (last.wasRefused) throw new EastGuardError('BROKER_STOPPED', 'the broker is stopping')
}
