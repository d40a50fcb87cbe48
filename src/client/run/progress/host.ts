// The parts of a running consumer that its partitions share.

import type { OwnedPartition } from '../../group/owned-partition.ts'
import type { GroupSettings } from '../../group/settings.ts'
import type { Cluster } from '../../network/cluster.ts'
import type { RunSettings } from '../settings.ts'

export interface WorkHost {
  readonly cluster: Cluster
  readonly settings: GroupSettings
  readonly run: RunSettings
  hasLease(): boolean
  mayHaveBlockedPeers(count: number): boolean
  /** The number of partitions that the group's members own. */
  groupPartitions(): number
  /** Whether any member owns the partition with this `partitionKey`. */
  hasOwner(key: string): boolean
  /** False once the loop has taken all fetched records, and waits for more. */
  hasNewRecords(): boolean
  isPaused(owned: OwnedPartition): boolean
  commitSoon(owned: OwnedPartition): void
  /** A record has finished. */
  onFinished(): void
  /** The partition must no longer be read, or may be read again. */
  onFullChanged(owned: OwnedPartition): void
  /** An operator has asked to try a waiting record now. */
  onRetryRequested(): void
  onUnreadable(error: unknown): void
}
