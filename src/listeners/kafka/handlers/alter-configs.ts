import { ALTER_CONFIGS } from '../../../wire/kafka/messages/alter-configs.ts'
import { alterResource } from '../alter-resource.ts'
import { type Handler, handler } from '../handler.ts'
import { mapInChunks } from '../items.ts'
import { TOPIC_CONFIG_NAMES } from '../topic-configs.ts'

/** As in Kafka, this API replaces the whole configuration: omitted keys return to their defaults. */
const RESET_ALL = TOPIC_CONFIG_NAMES.map((name) => ({ name, value: null }))

export const alterConfigs: Handler = handler(
  ALTER_CONFIGS,
  async ({ resources, validateOnly }, session) => ({
    responses: await mapInChunks(session, resources, (resource) =>
      alterResource(session, resource, [...RESET_ALL, ...resource.configs], validateOnly),
    ),
  }),
)
