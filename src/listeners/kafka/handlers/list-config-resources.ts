import { KAFKA_ERROR } from '../../../wire/kafka/errors.ts'
import { LIST_CONFIG_RESOURCES } from '../../../wire/kafka/messages/list-config-resources.ts'
import { Brokers } from '../brokers.ts'
import { failureOf } from '../errors.ts'
import { type Handler, handler } from '../handler.ts'
import { RESOURCE_TYPE } from '../topic-configs.ts'

const { TOPIC, BROKER, GROUP } = RESOURCE_TYPE
/** Broker loggers (8) and client metrics (16) have no configs here. */
const KNOWN_TYPES: readonly number[] = [TOPIC, BROKER, GROUP, 8, 16]

export const listConfigResources: Handler = handler(
  LIST_CONFIG_RESOURCES,
  async ({ resourceTypes }, session, { version }) => {
    // Version 0 lists only client metrics.
    if (version === 0) return {}
    if (resourceTypes.some((type) => !KNOWN_TYPES.includes(type)))
      return { errorCode: KAFKA_ERROR.UNSUPPORTED_VERSION }
    const types = resourceTypes.length === 0 ? KNOWN_TYPES : resourceTypes
    try {
      const brokers = types.includes(BROKER) ? new Brokers(session).nodes() : []
      const topics = types.includes(TOPIC) ? await session.broker.topics.list(session.context) : []
      const groups = types.includes(GROUP)
        ? await session.broker.groupConfigs.list(session.context)
        : []
      return {
        configResources: [
          ...brokers.map(({ nodeId }) => ({ resourceType: BROKER, resourceName: String(nodeId) })),
          ...topics.map(({ name }) => ({ resourceType: TOPIC, resourceName: name })),
          ...groups.map((resourceName) => ({ resourceType: GROUP, resourceName })),
        ],
      }
    } catch (error) {
      return failureOf(error, 'REQUEST_TIMED_OUT')
    }
  },
)
