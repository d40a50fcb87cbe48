// The state shared by all start-up phases.

import type { Scope } from '../../base/scope.ts'
import type { PeerContact } from '../../broker/common/options.ts'
import type { Arrival } from '../../broker/margin/arrival.ts'
import type { MemoryBudget } from '../../broker/memory/budget.ts'
import type { HttpApi } from '../../listeners/http/http-api.ts'
import type { DecommissionWatcher } from '../lifecycle/decommission-watcher.ts'
import type { FatalErrorHandler } from '../lifecycle/fatal-error-handler.ts'
import type { ServerOptions } from '../types.ts'
import type { LocalOnly } from './local-only.ts'

export interface Startup extends ServerOptions {
  /**
   * The `server` field is added once the data directory is open, because that holds the server's
   * id.
   */
  settings: ServerOptions['settings']
  readonly localOnly?: LocalOnly | undefined
  readonly shutdown: Scope
  readonly fatal: FatalErrorHandler
  /** The reason reported by /readyz. Undefined between start-up and shutdown. */
  notReady: string | undefined
  readonly memory: MemoryBudget
  httpApi?: HttpApi | undefined
  arrival?: Arrival | undefined
  contact?: PeerContact | undefined
  hasBrokenLink?: () => boolean
  removal?: DecommissionWatcher | undefined
}
