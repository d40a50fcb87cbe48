// Node's HTTP modules. An `import` of them would also load Node's WebSocket client, which is a sixth
// of the time of a short command.

import type * as Http from 'node:http'
import type * as Https from 'node:https'

export const httpModule = (): typeof Http => process.getBuiltinModule('node:http')
export const httpsModule = (): typeof Https => process.getBuiltinModule('node:https')

export function getterFor({ protocol }: URL): typeof Https.get {
  return (protocol === 'https:' ? httpsModule() : httpModule()).get
}
