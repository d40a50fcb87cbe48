// How much of a topic is in the object store.

import { hasRemoteStorage, isCompacted, type TopicPolicy } from './policy.ts'

export interface RemoteStorageStatus {
  /** One copy of the segments that are in the object store. */
  readonly uploadedBytes: number
  readonly uploadedSegments: number
  /** The part of those that no broker has on disk any more. */
  readonly offloadedBytes: number
  readonly offloadedSegments: number
  /** Sealed segments that `remote_storage` has yet to upload. 0 without that policy. */
  readonly pendingBytes: number
  readonly pendingSegments: number
  /** How long ago the oldest of those was sealed; 0 if there is none. */
  readonly lagMs: number
}

/** Says why the policy's limits on local copies have no effect, if it has such limits. */
export function idleLocalRetention(policy: TopicPolicy): string | undefined {
  const { localRetentionMs = -1, localRetentionBytes = -1 } = policy
  if (localRetentionMs < 0 && localRetentionBytes < 0) return undefined
  const key = localRetentionMs >= 0 ? 'local_retention_ms' : 'local_retention_bytes'
  if (isCompacted(policy)) return `${key} has no effect: a compacted topic keeps its local copies`
  if (hasRemoteStorage(policy)) return undefined
  return `${key} has no effect until remote_storage is enabled: brokers keep all that retention keeps`
}

/**
 * Whether restored segments get local replicas. A local limit still counts after `remote_storage`
 * is disabled, because such a topic may be much larger than the disks.
 */
export function downloadsRestoredSegments(policy: TopicPolicy): boolean {
  const { localRetentionMs = -1, localRetentionBytes = -1 } = policy
  const isTiered = hasRemoteStorage(policy) || localRetentionMs >= 0 || localRetentionBytes >= 0
  return isCompacted(policy) || !isTiered
}
