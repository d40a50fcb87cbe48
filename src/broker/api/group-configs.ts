// The calls of BrokerApi for the configs of groups.

import type { GroupConfig, GroupConfigChange } from '../../model/group/config.ts'
import type { RequestContext } from './request-context.ts'

export interface GroupConfigsApi {
  /** As this broker knows it, for a heartbeat that is authorised separately. */
  local(group: string): GroupConfig
  /** Includes every change that has been acknowledged. The group need not exist. */
  describe(context: RequestContext, group: string): Promise<GroupConfig>
  /** The groups that have a config. */
  list(context: RequestContext): Promise<readonly string[]>
  /** The caller has checked the values. */
  alter(
    context: RequestContext,
    request: {
      readonly group: string
      readonly changes: readonly GroupConfigChange[]
      readonly validateOnly: boolean
    },
  ): Promise<void>
}
