import { INCREMENTAL_ALTER_CONFIGS } from '../../../wire/kafka/messages/incremental-alter-configs.ts'
import { alterResource } from '../alter-resource.ts'
import { failure } from '../errors.ts'
import { type Handler, handler } from '../handler.ts'
import { mapInChunks } from '../items.ts'
import type { ConfigEntry } from '../topic-configs.ts'

const SET = 0
const DELETE = 1

export const incrementalAlterConfigs: Handler = handler(
  INCREMENTAL_ALTER_CONFIGS,
  async ({ resources, validateOnly }, session) => ({
    responses: await mapInChunks(session, resources, async (resource) => {
      const entries: ConfigEntry[] = []
      for (const { name, value, configOperation } of resource.configs) {
        if (configOperation === DELETE) entries.push({ name, value: null })
        else if (configOperation === SET && value !== null) entries.push({ name, value })
        else
          return {
            ...resource,
            ...failure('INVALID_CONFIG', `${name} can only be set to a value or deleted`),
          }
      }
      return await alterResource(session, resource, entries, validateOnly)
    }),
  }),
)
