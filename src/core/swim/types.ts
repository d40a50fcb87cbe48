// Settings, effects and the membership view of SWIM. The messages are in model/cluster/swim.ts.

import type { Address } from '../../base/address.ts'
import type {
  BootIdentity,
  ClusterIdentity,
  Member,
  MemberState,
  Packet,
  PacketBody,
  Profile,
  ShardHint,
  SyncRequest,
  Update,
} from '../../model/cluster/swim.ts'
import type { NodeId } from '../../model/ids.ts'

export interface SwimSettings {
  /** One member is probed per period. Longer: fewer packets, later detection. */
  readonly periodMs: number
  /** Wait before probing indirectly. Must exceed the round trip of a busy network. */
  readonly pingTimeoutMs: number
  /** Number of members asked to probe indirectly. */
  readonly helpers: number
  /** Time-out of a confirmed suspicion in periods, multiplied by log10(members). */
  readonly suspicionPeriods: number
  /** Interval between gossip packets while updates are queued. */
  readonly gossipMs: number
  readonly gossipTargets: number
  /** Sends of each update per member, multiplied by log10(members). */
  readonly retransmits: number
  readonly syncEveryMs: number
  readonly syncTimeoutMs: number
  /** Interval for retrying seed addresses that have no live member. */
  readonly seedRetryMs: number
  /** Initial interval for probing dead members. Doubles up to `deadProbeMaxMs`. */
  readonly deadProbeMinMs: number
  readonly deadProbeMaxMs: number
  /** How long dead and departed members are remembered. At most `deadMax` are kept. */
  readonly forgetMs: number
  readonly deadMax: number
  /** Initial hold of a flapping member. Doubles up to `holdMaxMs`. */
  readonly holdMs: number
  readonly holdMaxMs: number
  /** Time in which the flap score decays by one. */
  readonly flapForgivenMs: number
  /** Time-out of a graceful leave. */
  readonly leaveMs: number
  /** Minimum interval between updates that change only capacity or load. */
  readonly loadEveryMs: number
  readonly hintsPerPacket: number
}

export const SWIM_SETTINGS: SwimSettings = {
  periodMs: 1000,
  pingTimeoutMs: 300,
  helpers: 3,
  suspicionPeriods: 3,
  gossipMs: 200,
  gossipTargets: 3,
  retransmits: 4,
  syncEveryMs: 30_000,
  syncTimeoutMs: 5000,
  seedRetryMs: 60_000,
  deadProbeMinMs: 2000,
  deadProbeMaxMs: 30_000,
  forgetMs: 3 * 86_400_000,
  deadMax: 256,
  holdMs: 10_000,
  holdMaxMs: 600_000,
  flapForgivenMs: 300_000,
  leaveMs: 2000,
  loadEveryMs: 5000,
  hintsPerPacket: 16,
}

/** Encoded sizes in bytes, supplied by the codec. */
export interface PacketSizes {
  /** Bytes left for updates and hints in a packet with this body. */
  room(body: PacketBody): number
  update(update: Update): number
  readonly hint: number
}

export interface SwimOptions extends BootIdentity {
  readonly node: NodeId
  /** Undefined for a new broker, which learns its cluster by joining. */
  readonly cluster: ClusterIdentity | undefined
  /** Peer addresses remembered from earlier boots. */
  readonly peers: readonly Address[]
  readonly profile: Profile
  readonly settings: SwimSettings
  readonly sizes: PacketSizes
  /** Returns a random number in [0, 1). */
  readonly rng: () => number
}

export type SwimEvent =
  /** A new broker learned its cluster identity, which must be persisted. */
  | { readonly kind: 'cluster'; readonly cluster: ClusterIdentity }
  /** The first sync completed, or there was no other broker to sync with. */
  | { readonly kind: 'joined' }
  /** A member changed. `was` is its previous state, or undefined if it is new. */
  | {
      readonly kind: 'member'
      readonly member: Member
      readonly was: MemberState | undefined
      readonly restarted: boolean
    }
  | { readonly kind: 'forgotten'; readonly node: NodeId }
  /** A flapping member is held for `holdMs`. `leftOut` means the maximum hold. */
  | {
      readonly kind: 'held'
      readonly node: NodeId
      readonly holdMs: number
      readonly leftOut: boolean
    }
  | { readonly kind: 'hint'; readonly hint: ShardHint }
  /** Another cluster made contact. `yields` means that the local one was founded by mistake. */
  | {
      readonly kind: 'foreign-cluster'
      readonly cluster: ClusterIdentity
      readonly from: Address | undefined
      readonly yields: boolean
    }
  /** Peers know a later or conflicting boot of this node, so this member has stopped. */
  | { readonly kind: 'refused'; readonly boot: number }
  /** All seeds were this broker itself: it founds a cluster, if it has none. */
  | { readonly kind: 'no-seeds' }
  /** The graceful leave has finished. */
  | { readonly kind: 'departed' }

/** Work for the driver, to be done immediately and in any order. */
export interface Effects {
  readonly packets: readonly { readonly to: Address; readonly packet: Packet }[]
  /** Requests to send over TCP. Report each outcome with `syncAnswered` or `syncFailed`. */
  readonly syncs: readonly { readonly to: Address; readonly request: SyncRequest }[]
  readonly events: readonly SwimEvent[]
}

export interface ViewMember {
  readonly member: Member
  /** The member is flapping and must not be used for placement. */
  readonly held: boolean
}

/** The live members of the cluster. */
export interface View {
  /** Increases when a member joins, leaves, dies, restarts, moves, or is held or released. */
  readonly version: number
  /** Undefined while joining or while an unheld member is suspect. Act only on a stable view. */
  readonly stableSince: number | undefined
  /** Alive and suspect members, including this broker, sorted by node id. */
  readonly members: readonly ViewMember[]
}

export interface Counters {
  /** Packets and syncs of other clusters. */
  foreign: number
  /** Messages from an earlier boot of their sender. */
  outdated: number
  probes: number
  probesFailed: number
  /** Suspicions that this member began itself. */
  suspicions: number
  refutations: number
  syncs: number
  syncsFailed: number
  /** Pings that were meant for another node. */
  misdirected: number
  /** Updates and requests dropped because a table or queue was full. */
  dropped: number
}
