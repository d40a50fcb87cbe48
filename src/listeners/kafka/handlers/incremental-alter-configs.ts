import { INCREMENTAL_ALTER_CONFIGS } from '../../../wire/kafka/messages/incremental-alter-configs.ts'
import { alterResources, invalidRequest } from '../alter-resource.ts'
import { type Handler, handler } from '../handler.ts'

/** By their number in the protocol. */
const OPERATIONS = ['set', 'delete', 'append', 'subtract'] as const

export const incrementalAlterConfigs: Handler = handler(
  INCREMENTAL_ALTER_CONFIGS,
  async (request, session) => ({
    responses: await alterResources(session, request, (configs) =>
      configs.map((config) => {
        const { name, configOperation } = config
        const operation = OPERATIONS[configOperation]
        if (operation === undefined)
          throw invalidRequest(`unknown operation ${configOperation} on ${name}`)
        return operation === 'delete'
          ? { operation, name }
          : { operation, name, value: requireValue(config) }
      }),
    ),
  }),
)

function requireValue({
  name,
  value,
}: {
  readonly name: string
  readonly value: string | null
}): string {
  if (value === null) throw invalidRequest(`${name} needs a value`)
  return value
}
