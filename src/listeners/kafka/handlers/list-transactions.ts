import { TRANSACTION_PHASES } from '../../../model/transaction/types.ts'
import { KAFKA_ERROR } from '../../../wire/kafka/errors.ts'
import { LIST_TRANSACTIONS } from '../../../wire/kafka/messages/list-transactions.ts'
import { failureOf } from '../errors.ts'
import { type Handler, handler } from '../handler.ts'

/** Kafka has two more states, which it never lists either. */
const STATES: ReadonlySet<string> = new Set([...TRANSACTION_PHASES, 'PrepareEpochFence', 'Dead'])

export const listTransactions: Handler = handler(LIST_TRANSACTIONS, async (request, session) => {
  const states = new Set(request.stateFilters)
  const producerIds = new Set(request.producerIdFilters)
  const nowMs = session.ports.clock.wall()
  try {
    const found = (await session.broker.transactions.listLocal(session.context)).filter(
      ({ phase, producerId, startedAtMs }) =>
        (states.size === 0 || states.has(phase)) &&
        (producerIds.size === 0 || producerIds.has(producerId)) &&
        (request.durationFilter < 0 || nowMs - startedAtMs > request.durationFilter),
    )
    return {
      unknownStateFilters: [...states].filter((state) => !STATES.has(state)),
      transactionStates: found.map(({ transactionalId, producerId, phase }) => ({
        transactionalId,
        producerId,
        transactionState: phase,
      })),
    }
  } catch (error) {
    // This request goes to every broker, so clients do not retry it on NOT_COORDINATOR.
    const { errorCode } = failureOf(error, 'COORDINATOR_LOAD_IN_PROGRESS')
    const hasMoved = errorCode === KAFKA_ERROR.NOT_LEADER_OR_FOLLOWER
    return { errorCode: hasMoved ? KAFKA_ERROR.COORDINATOR_LOAD_IN_PROGRESS : errorCode }
  }
})
