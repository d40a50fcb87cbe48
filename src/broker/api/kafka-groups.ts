// The calls of BrokerApi for Kafka's group protocols.

import type {
  AnyGroupSnapshot,
  ConsumerGroupPhase,
  ConsumerHeartbeat,
  HeartbeatResult,
} from '../../model/group/consumer-group.ts'
import type {
  GroupPhase,
  GroupStatus,
  JoinRequest,
  JoinResult,
  MemberCommit,
  MemberIdentity,
  MemberRequest,
  SyncRequest,
  SyncResult,
} from '../../model/group/kafka-group.ts'
import type { RequestContext } from './request-context.ts'

export interface KafkaGroupListing {
  readonly group: string
  readonly type: 'classic' | 'consumer'
  readonly phase: GroupPhase | ConsumerGroupPhase
  readonly protocolType: string
}

export interface ViewedHeartbeat extends ConsumerHeartbeat {
  /** Set by authorisation. Limits the topics that a pattern selects. */
  readonly mayDescribe?: (topic: string) => boolean
}

/**
 * Calls work on the group's coordinator (see `OffsetsApi.findCoordinator`) and reject with
 * NOT_LEADER elsewhere, unless `hidesMoves` has them forwarded. Outcomes of the protocol itself are
 * returned as a status.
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
  commit(context: RequestContext, request: MemberCommit): Promise<GroupStatus>
  /** An empty member id joins under a new one. */
  consumerHeartbeat(context: RequestContext, request: ViewedHeartbeat): Promise<HeartbeatResult>
  /** Whether a member may fetch offsets with this epoch. Only a consumer group checks it. */
  checkFetch(
    context: RequestContext,
    request: Omit<MemberRequest, 'groupInstanceId'>,
  ): Promise<GroupStatus>
  /** Also describes native groups. Undefined for an unknown group. */
  describe(context: RequestContext, group: string): Promise<AnyGroupSnapshot | undefined>
  /** The groups that this broker coordinates. */
  listLocal(context: RequestContext): Promise<readonly KafkaGroupListing[]>
}
