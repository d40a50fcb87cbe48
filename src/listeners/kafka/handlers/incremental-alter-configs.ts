import { INCREMENTAL_ALTER_CONFIGS } from '../../../wire/kafka/messages/incremental-alter-configs.ts'
import { alterResource } from '../alter-resource.ts'
import { type Failure, failure } from '../errors.ts'
import { type Handler, handler } from '../handler.ts'
import { mapInChunks } from '../items.ts'
import type { ConfigEntry } from '../topic-configs.ts'

const SET = 0
const DELETE = 1
const APPEND = 2
const SUBTRACT = 3

export const incrementalAlterConfigs: Handler = handler(
  INCREMENTAL_ALTER_CONFIGS,
  async ({ resources, validateOnly }, session) => ({
    responses: await mapInChunks(session, resources, async (resource) => {
      const refuse = (message: string): typeof resource & Failure => ({
        ...resource,
        ...failure('INVALID_CONFIG', message),
      })
      const entries: ConfigEntry[] = []
      for (const { name, value, configOperation } of resource.configs) {
        if (configOperation === DELETE) entries.push({ name, value: null })
        else if (value === null) return refuse(`${name} needs a value unless it is deleted`)
        else if (configOperation === SET) entries.push({ name, value })
        else if (configOperation === APPEND) entries.push({ name, value, edit: 'append' })
        else if (configOperation === SUBTRACT) entries.push({ name, value, edit: 'subtract' })
        else return refuse(`unknown operation ${configOperation} on ${name}`)
      }
      return await alterResource(session, resource, entries, validateOnly)
    }),
  }),
)
