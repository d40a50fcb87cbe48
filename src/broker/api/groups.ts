// The calls of BrokerApi through which consumer group members write and read their group's log.

import type {
  GroupUpdate,
  PublishRequest,
  PublishResult,
  WatchRequest,
} from '../../model/group/membership.ts'
import type { RequestContext } from './request-context.ts'

/**
 * A call touches only the group that it names. It works on the leader of the group's partition of
 * the assignments topic, and rejects with NOT_LEADER elsewhere.
 */
export interface GroupsApi {
  /** Resolves after the commit. Rejects with UNKNOWN_MEMBER, INSTANCE_FENCED or GROUP_FULL. */
  publish(context: RequestContext, request: PublishRequest): Promise<PublishResult>
  /** Resolves when the group is newer than `version`, or with no changes after GROUP_WATCH_MS. */
  watch(context: RequestContext, request: WatchRequest): Promise<GroupUpdate>
}
