// Options and callbacks of the membership service.

import type { Address } from '../../base/address.ts'
import type { SwimSettings, View } from '../../core/swim/types.ts'
import type {
  ClusterIdentity,
  Member,
  MemberState,
  Profile,
  ShardHint,
} from '../../model/cluster/swim.ts'
import type { NodeId } from '../../model/ids.ts'
import type { Datagrams } from '../../ports/datagrams.ts'
import type { ClusterKeys } from '../transport/encryption/cluster-keys.ts'
import type { LinkPorts } from '../transport/links/types.ts'

interface MembersPorts extends LinkPorts {
  readonly datagrams: Datagrams
}

interface MembersHooks {
  /**
   * Persists the cluster that a new broker joined or founded. Nothing is sent until this resolves;
   * a rejection fails `join`.
   */
  onCluster(cluster: ClusterIdentity, founder: boolean): Promise<void>
  /** A member changed. `previous` is undefined for a new member; `restarted` means a new boot. */
  onMember?(member: Member, previous: MemberState | undefined, restarted: boolean): void
  /** Peers know a conflicting or later boot of this node. The broker must stop. */
  onRefused(boot: number): void
  /**
   * Another cluster was detected; called once per cluster and value of `yields`. If `yields` is set
   * and this broker founded its cluster, it must stop (`foundedByMistake`).
   */
  onForeign(cluster: ClusterIdentity, yields: boolean, from: Address | undefined): void
  /** Receives a gossiped shard leader, which may be this broker. */
  onHint?(hint: ShardHint): void
}

export interface MembersOptions {
  readonly ports: MembersPorts
  readonly nodeId: NodeId
  readonly bootCount: number
  /** Undefined for a new broker, which joins or founds a cluster. */
  readonly cluster: ClusterIdentity | undefined
  /** Peer addresses stored by earlier boots, used as extra seeds. */
  readonly peers: readonly Address[]
  /** Shard count if this broker founds the cluster: a power of two, at most SHARDS_MAX. */
  readonly metadataShards: number
  /** A cluster port of 0 is replaced by the bound port. */
  readonly profile: Profile
  readonly settings?: Partial<SwimSettings>
  /** Undefined disables encryption. */
  readonly clusterKeys?: ClusterKeys | undefined
  readonly hooks: MembersHooks
}

export type ViewListener = (view: View) => void
