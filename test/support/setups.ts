// Clusters that many tests run on, as arguments of `simulate`.

import { EMPTY } from '../../src/base/bytes.ts'
import { CAPABILITIES } from '../../src/broker/capabilities.ts'
import type { ClientOptions } from '../../src/client/api.ts'
import type { KafkaSettings } from '../../src/listeners/kafka/settings.ts'
import type { WalrusSettings } from '../../src/listeners/walrus/session.ts'
import { MIB } from '../../src/model/topic/policy.ts'
import type { ServerSettings } from '../../src/server/types.ts'
import type { Cluster, Settings } from '../../src/sim/cluster.ts'
import { brokerHost, membershipOf } from '../../src/sim/settings.ts'
import { REQUIRED } from './access.ts'
import type { TestSetup } from './simulate.ts'

export const KAFKA_PORT = 9092

export function kafkaListener(broker: number, changes: Partial<KafkaSettings> = {}): KafkaSettings {
  return {
    port: KAFKA_PORT,
    advertiseHost: brokerHost(broker),
    advertisePort: 0,
    requestBytesMax: 4 * MIB,
    autoCreateTopics: false,
    ...changes,
  }
}

export function walrusListener(
  broker: number,
  changes: Partial<WalrusSettings> = {},
): WalrusSettings {
  const limits = { initialTopic: '', maxSegmentEntries: 1_000_000 }
  return { host: brokerHost(broker), port: 9091, user: '', ...limits, ...changes }
}

export const WITH_HTTP: Settings = {
  httpApi: { allowedHosts: ['console.test'], readConsoleFile: async () => EMPTY },
  defaultReplicationFactor: 3,
}

export function atLevel(featureLevel: number): Settings {
  return { capabilities: { ...CAPABILITIES, featureLevel } }
}

/** The only seed of its clients is the first broker. */
export function unsecured(brokers: number, settings: TestSetup['settings'] = {}): TestSetup {
  return { brokers, settings, client: { seeds: [brokerHost(0)] } }
}

/** The same with required logins. */
export function secured(brokers: number, settings?: TestSetup['settings']): TestSetup {
  return { ...unsecured(brokers, settings), auth: REQUIRED }
}

/** Five brokers with the product's default of five voters for each shard. */
export const FIVE_VOTERS: TestSetup = {
  brokers: 5,
  warmUpMs: 20_000,
  settings: { membership: { ...membershipOf([0], 60_000), metadataReplicationFactor: 5 } },
}

/** Three brokers with Kafka listeners. Each broker's rack is its host name. */
export const KAFKA_CLUSTER: TestSetup = {
  diskLatencyMs: 2,
  warmUpMs: 8000,
  settings: (broker) => ({
    metadataShards: 2,
    membership: { ...membershipOf([0], 60_000), rackLabel: brokerHost(broker) },
    kafka: kafkaListener(broker, { autoCreateTopics: true }),
  }),
}

/** Required logins, and room for the connections of many clients. */
export const SECURED_CROWD: TestSetup = { auth: REQUIRED, settings: { connectionsMax: 1000 } }

const FULL_FREE_BYTES = 100 * MIB
/** Settings under which `setDiskFull` has an effect. */
export const WITH_RESERVE: Settings = { reserveBytes: 2 * FULL_FREE_BYTES }

/** Leaves the broker less free space than its reserve, or all that it needs. */
export function setDiskFull(cluster: Cluster, host: string, isFull: boolean): void {
  const machine = cluster.machineAt(host)
  if (isFull) machine.fill(FULL_FREE_BYTES)
  else machine.setFull(false)
}

/** Heartbeats dominate the cost of a simulation. */
export const SLOW_HEARTBEATS: ServerSettings['metadataTiming'] = {
  electionTimeoutMs: 1000,
  heartbeatMs: 300,
  timeoutMs: 8000,
}

export const SHORT_TIMEOUTS: ClientOptions = {
  connectTimeoutMs: 300,
  requestTimeoutMs: 6000,
  backoffMs: 20,
  backoffMaxMs: 500,
}
