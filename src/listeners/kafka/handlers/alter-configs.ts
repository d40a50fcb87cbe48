import { ALTER_CONFIGS } from '../../../wire/kafka/messages/alter-configs.ts'
import { alterResources } from '../alter-resource.ts'
import type { ConfigEdit } from '../configs/edit.ts'
import { TOPIC_CONFIGS } from '../configs/table.ts'
import { type Handler, handler } from '../handler.ts'

/** This API replaces the whole configuration: omitted and null configs return to their defaults. */
export const alterConfigs: Handler = handler(ALTER_CONFIGS, async (request, session) => ({
  responses: await alterResources(session, request, (configs) => {
    const edits = new Map<string, ConfigEdit>()
    for (const name of TOPIC_CONFIGS.keys()) edits.set(name, { operation: 'delete', name })
    for (const { name, value } of configs)
      if (value !== null) edits.set(name, { operation: 'set', name, value })
    return [...edits.values()]
  }),
}))
