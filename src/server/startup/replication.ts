// Derives the replication options from the configuration.

import { REPLICATION_DEFAULTS, type ReplicationOptions } from '../../broker/common/options.ts'

/** Named after the configuration keys. */
interface ReplicationKeys {
  readonly replicaAckTimeoutMs: number
  readonly leaseSyncMs: number
  readonly leaseTtlMs: number
  readonly fenceWaitMs: number
  readonly hwStaleMs: number
  readonly repairDelayMs: number
  /** A delay that the operator has set also applies after a clean stop. */
  readonly isRepairDelaySet?: boolean
}

/** Lease safety margin: prevents two leaders as long as clock rates differ by less than 10%. */
const LEASE_GRACE = 1.1

export function replicationOptions(keys: ReplicationKeys): ReplicationOptions {
  const { leaseTtlMs, replicaAckTimeoutMs, fenceWaitMs, repairDelayMs } = keys
  return {
    segmentTiming: {
      ...REPLICATION_DEFAULTS.segmentTiming,
      leaseTtlMs,
      leaseGraceMs: Math.ceil(leaseTtlMs * LEASE_GRACE),
      replicaAckTimeoutMs,
      fenceWaitMs,
      repairDelayMs,
      ...(keys.isRepairDelaySet && { stoppedRepairDelayMs: undefined }),
    },
    leaseSyncMs: keys.leaseSyncMs,
    hwStaleMs: keys.hwStaleMs,
  }
}
