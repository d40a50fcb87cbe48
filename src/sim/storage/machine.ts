// Broker settings for simulations. Files are small so that a light workload rotates them all.

import { REPLICATION_DEFAULTS } from '../../broker/common/options.ts'
import type { NativeListenerSettings } from '../../listeners/native/settings.ts'
import { MIB, minInsyncDefault, POLICY_DEFAULTS } from '../../model/topic/policy.ts'
import type { ServerSettings } from '../../server/types.ts'
import { Machine, type Watcher } from '../machine.ts'
import type { World } from '../world.ts'
import type { StoragePlan } from './plan.ts'

export const BROKER_HOST = 'broker'
export const BROKER_PORT = 2921
export const DATA_PORT = 2923
const HTTP_PORT = 2924

/** Limits sized for a few clients, with short timeouts. */
export const LISTENER_SETTINGS: NativeListenerSettings = {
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
type SizeSettings = StoragePlan['settings']

export const SMALL_FILES: SizeSettings = {
  walFileBytes: MIB,
  walFilesMax: 8,
  blockBytes: 16 * 1024,
  flushAgeMs: 10_000,
  cacheBytes: 4 * MIB,
  unflushedBytesMax: 4 * MIB,
  journalFileBytes: MIB,
}

export function brokerSettings(host: string, sizes: SizeSettings): ServerSettings {
  return {
    ...sizes,
    host,
    advertiseHost: host,
    clientPort: BROKER_PORT,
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
    ...REPLICATION_DEFAULTS,
    ...LISTENER_SETTINGS,
  }
}

export function storageMachine(
  world: World,
  plan: StoragePlan,
  watcher: Watcher,
  onStart: () => void = () => {},
): Machine {
  const settings = brokerSettings(BROKER_HOST, plan.settings)
  const { walDirs = [''] } = plan
  let starts = 0
  const next = (): ServerSettings => ({
    ...settings,
    walDir: walDirs[starts++ % walDirs.length] ?? '',
  })
  return new Machine(world, { host: BROKER_HOST, settings: next, onStart }, watcher)
}
