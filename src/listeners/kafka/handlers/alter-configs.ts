import { ALTER_CONFIGS } from '../../../wire/kafka/messages/alter-configs.ts'
import { alterResources } from '../alter-resource.ts'
import type { ConfigEdit } from '../configs/edit.ts'
import { GROUP_CONFIG_NAMES } from '../configs/group.ts'
import { TOPIC_CONFIGS } from '../configs/table.ts'
import { type Handler, handler } from '../handler.ts'
import { RESOURCE_TYPE } from '../topic-configs.ts'

/** This API replaces the whole configuration: omitted and null configs return to their defaults. */
export const alterConfigs: Handler = handler(ALTER_CONFIGS, async (request, session) => ({
  responses: await alterResources(session, request, (configs, type) => {
    const edits = new Map<string, ConfigEdit>()
    const names = type === RESOURCE_TYPE.GROUP ? GROUP_CONFIG_NAMES : TOPIC_CONFIGS.keys()
    for (const name of names) edits.set(name, { operation: 'delete', name })
    for (const { name, value } of configs)
      if (value !== null) edits.set(name, { operation: 'set', name, value })
    return [...edits.values()]
  }),
}))
