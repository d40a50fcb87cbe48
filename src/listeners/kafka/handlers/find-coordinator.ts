import { KAFKA_ERROR } from '../../../wire/kafka/errors.ts'
import { FIND_COORDINATOR } from '../../../wire/kafka/messages/find-coordinator.ts'
import { Brokers, type KafkaNode } from '../brokers.ts'
import { CUT_OFF } from '../cut-off.ts'
import { type Failure, failure } from '../errors.ts'
import { groupFailure } from '../groups.ts'
import { type Handler, handler, type KafkaClientSession } from '../handler.ts'
import { mapInChunks } from '../items.ts'
import { transactionFailure } from '../transactions.ts'

const GROUP_KEY = 0
const TRANSACTION_KEY = 1

export const findCoordinator: Handler = handler(
  FIND_COORDINATOR,
  async (request, session, { version }) => {
    // A producer has nothing to read here, and kcat gives up on its transaction within seconds.
    if (request.keyType === TRANSACTION_KEY && session.broker.cluster.isCutOff()) {
      session.close(session.cutOff.dismiss())
      return undefined
    }
    const brokers = new Brokers(session)
    const keys = version >= 4 ? request.coordinatorKeys : [request.key]
    const coordinators = await mapInChunks(session, keys, async (key) => ({
      key,
      nodeId: -1,
      port: -1,
      ...(await find(session, brokers, request.keyType, key)),
    }))
    return { ...coordinators[0], coordinators }
  },
)

async function find(
  { broker, context }: KafkaClientSession,
  brokers: Brokers,
  keyType: number,
  key: string,
): Promise<KafkaNode | Failure> {
  if (keyType !== GROUP_KEY && keyType !== TRANSACTION_KEY)
    return failure('INVALID_REQUEST', `key type ${keyType} is not supported`)
  if (broker.cluster.isCutOff()) return failure('COORDINATOR_NOT_AVAILABLE', CUT_OFF)
  const isGroup = keyType === GROUP_KEY
  try {
    const { nodeId } = await (isGroup ? broker.offsets : broker.transactions).findCoordinator(
      context,
      key,
    )
    const needed =
      context.listener === undefined
        ? 'kafka_port'
        : `Kafka listener named '${context.listener.name}'`
    return (
      brokers.node(nodeId) ??
      failure('COORDINATOR_NOT_AVAILABLE', `the coordinator is down or has no ${needed}`)
    )
  } catch (error) {
    const failed = isGroup ? groupFailure(error) : transactionFailure(error)
    return failed.errorCode === KAFKA_ERROR.NOT_COORDINATOR
      ? failure('COORDINATOR_NOT_AVAILABLE', failed.errorMessage)
      : failed
  }
}
