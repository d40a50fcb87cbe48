// Broker settings for simulations. Files are small so that a light workload rotates them all.

import { REPLICATION_DEFAULTS } from '../broker/common/options.ts'
import type { NativeListenerSettings } from '../listeners/native/settings.ts'
import { MIB, minInsyncDefault, POLICY_DEFAULTS } from '../model/topic/policy.ts'
import type { MembershipSettings, ServerSettings } from '../server/types.ts'

export const BROKER_HOST = 'broker'
export const CLIENT_PORT = 2921
export const CLUSTER_PORT = 2922
export const DATA_PORT = 2923
const HTTP_PORT = 2924

/** Limits sized for a few clients, with short timeouts. */
const LISTENER_SETTINGS: NativeListenerSettings = {
  frameBytesMax: 4 * 1024 * 1024,
  connectionsMax: 100,
  requestsInFlightMax: 1000,
  connectionBytesMax: 16 * 1024 * 1024,
  answerBytesMax: 16 * 1024 * 1024,
  helloTimeoutMs: 5000,
  frameTimeoutMs: 5000,
  answerTimeoutMs: 5000,
}

/** The broker settings that vary by seed. */
type SizeSettings = Pick<
  ServerSettings,
  | 'walFileBytes'
  | 'walFilesMax'
  | 'blockBytes'
  | 'flushAgeMs'
  | 'cacheBytes'
  | 'unflushedBytesMax'
  | 'journalFileBytes'
>

export const SMALL_FILES: SizeSettings = {
  walFileBytes: MIB,
  walFilesMax: 8,
  blockBytes: 16 * 1024,
  flushAgeMs: 10_000,
  cacheBytes: 4 * MIB,
  unflushedBytesMax: 4 * MIB,
  journalFileBytes: MIB,
}

export const SIZES: SizeSettings = {
  walFileBytes: 4 * MIB,
  walFilesMax: 8,
  blockBytes: 64 * 1024,
  flushAgeMs: 600_000,
  cacheBytes: 16 * MIB,
  unflushedBytesMax: 16 * MIB,
  journalFileBytes: MIB,
}

export function brokerHost(index: number): string {
  return `b${index + 1}`
}

export function brokerSettings(host: string, sizes: SizeSettings): ServerSettings {
  return {
    ...sizes,
    host,
    advertiseHost: host,
    clientPort: CLIENT_PORT,
    dataPort: DATA_PORT,
    httpPort: HTTP_PORT,
    displayName: 'simulated',
    hostLabel: host,
    defaultReplicationFactor: 1,
    defaultPolicy: (replicationFactor) => ({
      ...POLICY_DEFAULTS,
      replicationFactor,
      minInsyncReplicas: minInsyncDefault(replicationFactor),
    }),
    retentionCheckMs: 1000,
    producerIdExpiryMs: 7 * 24 * 3600 * 1000,
    drainTimeoutMs: 200,
    metadataShards: 4,
    metadataTiming: { electionTimeoutMs: 1000, heartbeatMs: 200, timeoutMs: 8000 },
    reserveBytes: 256 * 1024,
    membership: membershipOf([0], REPLACE_MS),
    ...REPLICATION_DEFAULTS,
    ...LISTENER_SETTINGS,
  }
}

export const REPLICAS = 3
export const VNODES = 64
const STABLE_MS = 1000
const REPLACE_MS = 60_000
/** Shortened SWIM timings, to keep runs brief. */
const SWIM: Required<MembershipSettings>['swim'] = {
  syncEveryMs: 10_000,
  seedRetryMs: 5000,
  deadProbeMaxMs: 8000,
  holdMs: 2000,
  holdMaxMs: 8000,
  flapForgivenMs: 30_000,
  leaveMs: 1000,
}

/** `seeds` are broker indexes. */
export function membershipOf(seeds: readonly number[], replaceMs: number): MembershipSettings {
  return {
    port: CLUSTER_PORT,
    seeds: seeds.map((seed) => ({ host: brokerHost(seed), port: CLUSTER_PORT })),
    rackLabel: '',
    metadataReplicationFactor: REPLICAS,
    vnodesPerNode: VNODES,
    stableMs: STABLE_MS,
    replaceMs,
    swim: SWIM,
  }
}

/** The broker founds a cluster of its own. */
export const NO_SEEDS: MembershipSettings = membershipOf([], REPLACE_MS)
