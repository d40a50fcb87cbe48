// Requests and results of Kafka's classic group protocol.

import type { OffsetCommit } from './offsets.ts'
import type { GroupMember } from './summary.ts'

export const CONSUMER_PROTOCOL_TYPE = 'consumer'

/** Named after the Kafka error codes. */
export const GROUP_ERRORS = [
  'COORDINATOR_LOAD_IN_PROGRESS',
  'FENCED_INSTANCE_ID',
  'GROUP_ID_NOT_FOUND',
  'GROUP_MAX_SIZE_REACHED',
  'ILLEGAL_GENERATION',
  'INCONSISTENT_GROUP_PROTOCOL',
  'INVALID_SESSION_TIMEOUT',
  'MEMBER_ID_REQUIRED',
  'REBALANCE_IN_PROGRESS',
  'STALE_MEMBER_EPOCH',
  'UNKNOWN_MEMBER_ID',
  'UNSUPPORTED_VERSION',
] as const
export type GroupError = (typeof GROUP_ERRORS)[number]
export type GroupStatus = GroupError | 'NONE'

/** Stored by index. */
export const GROUP_PHASES = [
  'Empty',
  'PreparingRebalance',
  'CompletingRebalance',
  'Stable',
] as const
export type GroupPhase = (typeof GROUP_PHASES)[number]

export interface MemberIdentity {
  readonly memberId: string
  /** Set for a static member. */
  readonly groupInstanceId: string | null
}

export interface MemberProfile extends MemberIdentity {
  readonly clientId: string
  readonly clientHost: string
  readonly sessionTimeoutMs: number
  readonly rebalanceTimeoutMs: number
  /** In order of preference. */
  readonly protocols: readonly { readonly name: string; readonly metadata: Uint8Array }[]
}

export interface JoinRequest extends MemberProfile {
  readonly group: string
  readonly protocolType: string
  /** How long an empty group waits for more members. */
  readonly initialDelayMs: number
  /** Whether the client understands MEMBER_ID_REQUIRED. */
  readonly requiresMemberId: boolean
  readonly canSkipAssignment: boolean
}

interface SelectedProtocol {
  readonly protocolType: string
  readonly protocolName: string
}

interface Joined extends SelectedProtocol {
  readonly status: 'NONE'
  readonly memberId: string
  readonly generationId: number
  readonly leader: string
  readonly skipAssignment: boolean
  /** Empty except for the leader. */
  readonly members: readonly (MemberIdentity & { readonly metadata: Uint8Array })[]
}

export type JoinResult = Joined | { readonly status: GroupError; readonly memberId?: string }

export interface MemberRequest extends MemberIdentity {
  readonly group: string
  readonly generationId: number
}

/** For a member of a consumer group, `generationId` is its epoch. */
export interface MemberCommit extends MemberRequest {
  readonly offsets: readonly OffsetCommit[]
  /** Whether the request's version is one that members of the consumer protocol may use. */
  readonly mayHaveMemberEpoch?: boolean
}

/** The protocol metadata in a classic consumer's join. */
export interface EmbeddedSubscription {
  readonly topics: readonly string[]
  /** Empty unless it rebalances cooperatively. */
  readonly owned: GroupMember['assignment']
  readonly rackId: string | null
}

export interface EmbeddedAssignment {
  readonly topics: GroupMember['assignment']
  /** A custom assignor has added data of its own. */
  readonly hasUserData: boolean
}

export interface SyncRequest extends MemberRequest {
  readonly protocolType: string | null
  readonly protocolName: string | null
  readonly assignments: readonly { readonly memberId: string; readonly assignment: Uint8Array }[]
}

export type SyncResult =
  | (SelectedProtocol & { readonly status: 'NONE'; readonly assignment: Uint8Array })
  | { readonly status: GroupError }

/** The state that survives a coordinator fail-over. */
export interface GroupSnapshot extends SelectedProtocol {
  readonly phase: GroupPhase
  readonly generationId: number
  readonly leader: string
  readonly members: readonly (MemberProfile & { readonly assignment: Uint8Array })[]
}

export const NEW_GROUP: GroupSnapshot = {
  phase: 'Empty',
  generationId: 0,
  protocolType: '',
  protocolName: '',
  leader: '',
  members: [],
}

export function metadataFor(
  { protocols }: MemberProfile,
  protocolName: string,
): Uint8Array | undefined {
  return protocols.find(({ name }) => name === protocolName)?.metadata
}
