// The calls of BrokerApi for Kafka's classic group protocol.

import type {
  GroupSnapshot,
  GroupStatus,
  JoinRequest,
  JoinResult,
  MemberIdentity,
  MemberRequest,
  SyncRequest,
  SyncResult,
} from '../../model/group/kafka-group.ts'
import type { OffsetCommit } from '../../model/group/offsets.ts'
import type { RequestContext } from './request-context.ts'

export interface KafkaGroupListing extends Pick<GroupSnapshot, 'phase' | 'protocolType'> {
  readonly group: string
}

/**
 * Calls work on the group's coordinator (see `OffsetsApi.findCoordinator`) and reject with
 * NOT_LEADER elsewhere. Outcomes of the protocol itself are returned as a status.
 */
export interface KafkaGroupsApi {
  /** Waits for the other members. Rejects with GROUP_ACTIVE if native consumers use the group. */
  join(context: RequestContext, request: JoinRequest): Promise<JoinResult>
  /** Waits for the leader's assignment. */
  sync(context: RequestContext, request: SyncRequest): Promise<SyncResult>
  heartbeat(context: RequestContext, request: MemberRequest): Promise<GroupStatus>
  /** Returns one status per member. */
  leave(
    context: RequestContext,
    request: { readonly group: string; readonly members: readonly MemberIdentity[] },
  ): Promise<readonly GroupStatus[]>
  /** A negative generation commits from outside the group, which must then have no members. */
  commit(
    context: RequestContext,
    request: MemberRequest & { readonly offsets: readonly OffsetCommit[] },
  ): Promise<GroupStatus>
  /** Also describes native groups. Undefined for an unknown group. */
  describe(context: RequestContext, group: string): Promise<GroupSnapshot | undefined>
  /** The groups that this broker coordinates. */
  listLocal(context: RequestContext): Promise<readonly KafkaGroupListing[]>
}
