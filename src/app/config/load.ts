// Loads the configuration and records the source of each value. In order of precedence:
//
//   command line  >  EASTGUARD_X  >  X (but never HOST)  >  eastguard.yaml or --config  >  defaults
//
// All errors are collected and reported together.

import { hostname } from 'node:os'
import { resolve, sep } from 'node:path'
import { ADDRESS_FORM, parseAddress } from '../../base/address.ts'
import { utf8 } from '../../base/bytes.ts'
import { EastGuardError } from '../../base/errors.ts'
import { nearestName } from '../../base/nearest-name.ts'
import { ROOT_BYTES_MAX } from '../../io/disk/file-disk.ts'
import { shortLabel } from '../../model/cluster/label.ts'
import { isShardCount } from '../../model/cluster/shards.ts'
import { HOST_BYTES_MAX, NAME_BYTES_MAX } from '../../model/cluster/swim.ts'
import { minInsyncDefault, POLICY_DEFAULTS, type TopicPolicy } from '../../model/topic/policy.ts'
import { checkPolicy } from '../../model/topic/policy-check.ts'
import { authFaults } from './auth.ts'
import { readClusterKeys } from './cluster-key.ts'
import {
  type CoreInputs,
  clusterSizeWarnings,
  coreConfig,
  coreConfigs,
  countCores,
} from './cores.ts'
import { checkVariables, type Environment, findVariable } from './environment.ts'
import { exposureWarnings } from './exposure.ts'
import { type FileInputs, readConfigFile, shownKey } from './file.ts'
import { LOOPBACK, socketHost, WILDCARDS } from './hosts.ts'
import {
  CONFIG_KEYS,
  type ConfigKey,
  type ConfigValue,
  camelKey,
  flagOf,
  keySpec,
  type ResolvedConfig,
} from './key.ts'
import { KEYS } from './keys.ts'
import { LISTENER_LIST } from './listener-list.ts'
import { checkListeners } from './listeners.ts'
import { parseMapList } from './map-list.ts'
import { deriveMemory, memoryFaults, memoryWarnings } from './memory.ts'
import { objectStorageFaults, objectStorageWarnings } from './object-storage.ts'
import { ISSUER_LIST } from './oidc.ts'
import { expandPath, isFileContent, isSecretFile } from './paths.ts'
import { isClusterAddress, portFaults } from './ports.ts'
import { availableMemory } from './resource-limits.ts'
import { checkSchemaRegistry } from './schema-registry.ts'
import { checkTls } from './tls.ts'
import { missingUnitFault, parseValue, shownValue } from './values.ts'

export interface ConfigSource {
  readonly kind: 'caller' | 'flag' | 'environment' | 'file' | 'default'
  /** For display: '--client-port', 'EASTGUARD_CLIENT_PORT', a file path or 'default'. */
  readonly where: string
}

export interface ConfigInputs extends FileInputs, CoreInputs {
  /** Values from an embedding program. They override all other sources. */
  readonly given?: Readonly<Record<string, unknown>>
  /** Values from an embedding program that every other source overrides. */
  readonly fallbacks?: Readonly<Record<string, unknown>>
  /** Command-line values by key. */
  readonly flags?: Readonly<Record<string, string>>
  /** The name of the machine, for derived defaults. */
  readonly machineName?: string
  /** The memory of the container or machine, for the default of memory_bytes. */
  readonly availableBytes?: number
}

export interface LoadedConfig {
  readonly config: ResolvedConfig
  readonly sources: Readonly<Record<ConfigKey, ConfigSource>>
  /** The first key encrypts; every key can decrypt. */
  readonly clusterKeys: readonly Uint8Array[]
  /** Set if `cores` is `auto`, and can therefore rise without a change of the configuration. */
  readonly hasAutoCores?: true
  /** Warnings to log at start-up. */
  readonly warnings: readonly string[]
}

const DEFAULT_SOURCE: ConfigSource = { kind: 'default', where: 'default' }

interface SourcedValue {
  readonly raw: unknown
  readonly source: ConfigSource
}

/** Throws INVALID_CONFIG with one line for everything that is wrong. */
export function loadConfig(inputs: ConfigInputs): LoadedConfig {
  const faults: string[] = []
  const warnings: string[] = []
  checkVariables(inputs.env ?? {}, faults, warnings)
  const layers = layersOf(inputs, faults, warnings)
  const values: Record<string, ConfigValue> = {}
  const sources: Record<string, ConfigSource> = {}
  for (const key of CONFIG_KEYS) {
    let given: SourcedValue | undefined
    for (const layer of layers) given = layer.get(key) ?? given
    const spec = keySpec(key)
    const source = given?.source ?? DEFAULT_SOURCE
    sources[key] = source
    if (given === undefined && spec.derived !== undefined) continue
    if (spec.kind === 'listeners' || spec.kind === 'issuers') {
      const label = `${key} (${describeSource(source)})`
      values[camelKey(key)] =
        spec.kind === 'listeners'
          ? parseMapList(LISTENER_LIST, given?.raw, label, inputs, faults)
          : parseMapList(ISSUER_LIST, given?.raw, label, inputs, faults)
      continue
    }
    const parsed = parseValue(spec, given === undefined ? spec.default : given.raw)
    // A program's numbers are milliseconds by convention.
    const unitFault = source.kind === 'caller' ? undefined : missingUnitFault(spec, given?.raw)
    if (unitFault !== undefined) faults.push(`${key} (${describeSource(source)}): ${unitFault}`)
    else if (isFileContent(key, given?.raw))
      faults.push(badValue(key, given?.raw, source, 'the path of a file, not its content'))
    else if (!parsed.ok) faults.push(badValue(key, given?.raw, source, parsed.expected))
    else if (typeof parsed.value !== 'string') values[camelKey(key)] = parsed.value
    else if (key.endsWith('_dir') || key.endsWith('_file')) {
      const found = expandPath(parsed.value, inputs)
      if (found.path === undefined) {
        faults.push(
          isSecretFile(key)
            ? `${key} (${describeSource(source)}): expected a path whose variables are all set`
            : badValue(key, given?.raw, source, found.expected),
        )
      } else if (found.warning !== undefined) warnings.push(`${key}: ${found.warning}`)
      values[camelKey(key)] = found.path ?? ''
    } else if (key === 'cluster_key') {
      // Removing it would change the key, and a restarted broker could not reach the others.
      if (/[\r\n]$/.test(parsed.value))
        warnings.push(`${key} ends with a line break, which counts as part of it`)
      values[camelKey(key)] = parsed.value
    } else values[camelKey(key)] = parsed.value.replace(/[\r\n]+$/, '')
  }
  if (faults.length > 0) throw invalidConfig(faults)
  values['defaultSegmentMsMode'] ??=
    sources['default_segment_ms'] === DEFAULT_SOURCE ? 'adaptive' : 'exact'
  const { availableBytes = availableMemory() } = inputs
  const cores = countCores(values, inputs, availableBytes)
  const sized = deriveMemory({ ...values, cores }, cores, availableBytes)
  const isAuthChosen = sources['auth'] !== DEFAULT_SOURCE
  const config = { ...derive(sized, inputs.machineName ?? hostname()), isAuthChosen }
  faults.push(...relationFaults(config))
  const lastCore = coreConfig(config, cores - 1)
  const perCore = (text: string): string =>
    cores > 1 ? `for each of ${cores} cores, ${text}` : text
  if (faults.length === 0)
    faults.push(...[...memoryFaults(lastCore), ...relationFaults(lastCore)].map(perCore))
  faults.push(...portFaults(coreConfigs(config)), ...seedFaults(config))
  checkTls(config, faults, warnings)
  checkListeners(config, faults, warnings)
  checkSchemaRegistry(config, faults, warnings)
  faults.push(...objectStorageFaults(config))
  const clusterKeys = readClusterKeys(config, inputs.readFile, faults, warnings)
  faults.push(...authFaults(config, clusterKeys.length === 0 && !LOOPBACK.test(config.host)))
  if (faults.length > 0) throw invalidConfig(faults)
  return {
    config,
    sources: sources as Record<ConfigKey, ConfigSource>,
    clusterKeys,
    ...(values['cores'] === 'auto' && { hasAutoCores: true }),
    warnings: [
      ...warnings,
      ...exposureWarnings(config, clusterKeys.length > 0),
      ...memoryWarnings(lastCore, availableBytes / cores).map(perCore),
      ...clusterSizeWarnings(config),
      ...objectStorageWarnings(config),
    ],
  }
}

/** From the lowest precedence to the highest. */
function layersOf(
  inputs: ConfigInputs,
  faults: string[],
  warnings: string[],
): readonly ReadonlyMap<ConfigKey, SourcedValue>[] {
  const file = readConfigFile(inputs, faults, warnings)
  const caller = (): ConfigSource => ({ kind: 'caller', where: 'options' })
  return [
    keyedLayer(inputs.fallbacks ?? {}, caller, faults),
    keyedLayer(file?.values ?? {}, () => ({ kind: 'file', where: file?.path ?? '' }), faults),
    environmentLayer(inputs.env ?? {}),
    keyedLayer(inputs.flags ?? {}, (key) => ({ kind: 'flag', where: flagOf(key) }), faults),
    keyedLayer(inputs.given ?? {}, caller, faults),
  ]
}

/** The default configuration with the given snake_case overrides. */
export function configOf(given: Readonly<Record<string, unknown>> = {}): ResolvedConfig {
  return loadConfig({ given }).config
}

/** Hides even invalid secrets, which may differ from the real one by a typo. */
function shown(key: ConfigKey, raw: unknown): string {
  const { secret, mayHoldLogin } = keySpec(key)
  return secret || mayHoldLogin || isSecretFile(key) || isFileContent(key, raw)
    ? 'not shown'
    : shownValue(raw)
}

function badValue(key: ConfigKey, raw: unknown, source: ConfigSource, expected: string): string {
  return `${key} is ${shown(key, raw)} (${describeSource(source)}): expected ${expected}`
}

export function describeSource(source: ConfigSource): string {
  switch (source.kind) {
    case 'caller':
      return 'options'
    case 'flag':
      return `command line, ${source.where}`
    case 'environment':
      return `environment, ${source.where}`
    case 'file':
      return `file ${source.where}`
    case 'default':
      return 'default'
  }
}

function invalidConfig(faults: readonly string[]): EastGuardError {
  return new EastGuardError('INVALID_CONFIG', faults.join('\n'), {
    hint: "see docs/reference/config.md; 'eastguard config show' prints every key, value and source",
    detail: { faults },
  })
}

function isKey(name: string): name is ConfigKey {
  return Object.hasOwn(KEYS, name)
}

function keyedLayer(
  values: Readonly<Record<string, unknown>>,
  sourceOf: (key: string) => ConfigSource,
  faults: string[],
): ReadonlyMap<ConfigKey, SourcedValue> {
  const layer = new Map<ConfigKey, SourcedValue>()
  for (const [key, raw] of Object.entries(values)) {
    if (raw === undefined) continue
    const source = sourceOf(key)
    if (isKey(key)) layer.set(key, { raw, source })
    else faults.push(unknownKey(key, source))
  }
  return layer
}

function environmentLayer(env: Environment): ReadonlyMap<ConfigKey, SourcedValue> {
  const layer = new Map<ConfigKey, SourcedValue>()
  for (const key of CONFIG_KEYS) {
    const where = findVariable(env, key)
    if (where !== undefined)
      layer.set(key, { raw: env[where], source: { kind: 'environment', where } })
  }
  return layer
}

/** The value is left out, because it may be a secret. */
function unknownKey(key: string, source: ConfigSource): string {
  const name = shownKey(key)
  const near = nearestName(name, CONFIG_KEYS)
  const hint = near === undefined ? '' : `; did you mean ${near}?`
  return `${name} (${describeSource(source)}): there is no such key${hint}`
}

function derive(values: Record<string, ConfigValue>, machineName: string): ResolvedConfig {
  const host = socketHost(values['host'] as string)
  const advertiseHost = values['advertiseHost'] as string | undefined
  const label = (key: string, fallback: string): string =>
    shortLabel((values[key] as string | undefined) ?? fallback)
  const trimmed = (key: string): string => ((values[key] as string | undefined) ?? '').trim()
  return {
    ...values,
    host,
    advertiseHost: socketHost(advertiseHost ?? (WILDCARDS.has(host) ? machineName : host)),
    // Truncate long host names at the end, where the domain is.
    displayName: label('displayName', machineName.slice(0, NAME_BYTES_MAX)),
    hostLabel: label('hostLabel', machineName.slice(0, NAME_BYTES_MAX)),
    advertiseKafkaHost: socketHost((values['advertiseKafkaHost'] as string | undefined) ?? ''),
    walrusHost: socketHost((values['walrusHost'] as string | undefined) ?? host),
    walDir: values['walDir'] ?? '',
    walrusUser: values['walrusUser'] ?? '',
    walrusInitialTopic: values['walrusInitialTopic'] ?? '',
    rackLabel: label('rackLabel', ''),
    adminPasswordFile: values['adminPasswordFile'] ?? '',
    clusterKey: values['clusterKey'] ?? '',
    oidcIssuer: values['oidcIssuer'] ?? '',
    oidcRolesClaim: values['oidcRolesClaim'] ?? '',
    oidcJwksUrl: values['oidcJwksUrl'] ?? '',
    oidcJwksFile: values['oidcJwksFile'] ?? '',
    oidcCaFile: values['oidcCaFile'] ?? '',
    oidcTokenFile: values['oidcTokenFile'] ?? '',
    tlsCertFile: values['tlsCertFile'] ?? '',
    tlsKeyFile: values['tlsKeyFile'] ?? '',
    tlsCaFile: values['tlsCaFile'] ?? '',
    httpTls: values['httpTls'] ?? (values['tlsCertFile'] === undefined ? 'off' : 'on'),
    clusterKeyFile: values['clusterKeyFile'] ?? '',
    objectStoreUrl: trimmed('objectStoreUrl'),
    objectStoreEndpoint: trimmed('objectStoreEndpoint'),
    objectStoreRegion: trimmed('objectStoreRegion'),
    objectStoreAccessKeyId: trimmed('objectStoreAccessKeyId'),
    objectStoreSecretAccessKey: trimmed('objectStoreSecretAccessKey'),
    objectStoreCaFile: values['objectStoreCaFile'] ?? '',
    objectStoreKmsKeyId: trimmed('objectStoreKmsKeyId'),
    schemaRegistryUrl: trimmed('schemaRegistryUrl'),
    schemaRegistryUser: trimmed('schemaRegistryUser'),
    schemaRegistryPasswordFile: values['schemaRegistryPasswordFile'] ?? '',
    schemaRegistryCaFile: values['schemaRegistryCaFile'] ?? '',
  } as unknown as ResolvedConfig
}

/** Used for seeds without a port. */
export const CLUSTER_PORT_DEFAULT = 2922

/** A new cluster waits for all its seeds, and further cores start only once it has formed. */
function seedFaults(config: ResolvedConfig): string[] {
  const cores = coreConfigs(config)
  return config.joinSeedNodes.flatMap((seed) => {
    const address = parseAddress(seed, CLUSTER_PORT_DEFAULT)
    const core = cores.findIndex((each) => address && isClusterAddress(each, address))
    if (core < 1) return []
    return `join_seed_nodes has '${seed}', which is core ${core + 1} of this server: list only the first core of each server`
  })
}

function relationFaults(config: ResolvedConfig): string[] {
  const faults: string[] = []
  const { walDir, dataDir } = config
  if (walDir !== '' && (resolve(walDir) + sep).startsWith(resolve(dataDir) + sep))
    faults.push(`wal_dir is ${walDir}: it must lie outside data_dir, or be left out`)
  const dataDirBytes = Buffer.byteLength(resolve(dataDir))
  if (dataDirBytes > ROOT_BYTES_MAX) {
    faults.push(
      `the path of data_dir has ${dataDirBytes} bytes: at most ${ROOT_BYTES_MAX} leave room for the files of every topic, so name the directory through a shorter symbolic link`,
    )
  }
  if (config.unflushedBytesMax >= config.cacheBytes) {
    faults.push(
      `unflushed_bytes_max is ${config.unflushedBytesMax}: it must be less than cache_bytes, ${config.cacheBytes}`,
    )
  }
  if (config.blockBytes > config.unflushedBytesMax) {
    faults.push(
      `block_bytes is ${config.blockBytes}: at most unflushed_bytes_max, ${config.unflushedBytesMax}, is allowed`,
    )
  }
  if (config.defaultMaxMessageBytes + 1024 * 1024 > config.maxFrameBytes) {
    faults.push(
      `default_max_message_bytes is ${config.defaultMaxMessageBytes}: a frame of max_frame_bytes, ${config.maxFrameBytes}, must hold it and 1 MiB more`,
    )
  }
  if (config.connectionBytesMax < config.maxFrameBytes) {
    faults.push(
      `connection_bytes_max is ${config.connectionBytesMax}: at least max_frame_bytes, ${config.maxFrameBytes}, is needed`,
    )
  }
  if (config.replicaAckTimeoutMs >= config.leaseTtlMs) {
    faults.push(
      `replica_ack_timeout_ms is ${config.replicaAckTimeoutMs}: it must be less than lease_ttl_ms, ${config.leaseTtlMs}`,
    )
  }
  if (config.leaseSyncMs * 4 >= config.leaseTtlMs) {
    faults.push(
      `lease_sync_ms is ${config.leaseSyncMs}: it must be less than a quarter of lease_ttl_ms, ${config.leaseTtlMs}`,
    )
  }
  for (const seed of config.joinSeedNodes) {
    if (parseAddress(seed, CLUSTER_PORT_DEFAULT) === undefined) {
      faults.push(`join_seed_nodes has '${seed}': ${ADDRESS_FORM} is needed`)
    }
  }
  if (config.kafkaConsumerSessionTimeoutMs < 2 * config.kafkaConsumerHeartbeatIntervalMs) {
    faults.push(
      `kafka_consumer_session_timeout_ms is ${config.kafkaConsumerSessionTimeoutMs}: it must be at least twice kafka_consumer_heartbeat_interval_ms, ${config.kafkaConsumerHeartbeatIntervalMs}`,
    )
  }
  if (!isShardCount(config.metadataShards)) {
    faults.push(`metadata_shards is ${config.metadataShards}: it must be a power of two`)
  }
  for (const [key, text] of [
    ['advertise_host', config.advertiseHost],
    ['advertise_kafka_host', config.advertiseKafkaHost],
  ] as const) {
    const bytes = utf8(text).length
    if (bytes > HOST_BYTES_MAX)
      faults.push(`${key} has ${bytes} bytes: at most ${HOST_BYTES_MAX} are allowed`)
  }
  if (config.defaultMinInsyncReplicas > config.defaultReplicationFactor) {
    faults.push(
      `default_min_insync_replicas is ${config.defaultMinInsyncReplicas}: at most default_replication_factor, ${config.defaultReplicationFactor}, is allowed`,
    )
  }
  try {
    checkPolicy(defaultPolicy(config, config.defaultReplicationFactor))
  } catch (error) {
    faults.push(`the topic defaults are inconsistent: ${(error as Error).message}`)
  }
  return faults
}

/** The default topic policy for a replication factor. */
export function defaultPolicy(config: ResolvedConfig, replicationFactor: number): TopicPolicy {
  return {
    partitions: config.defaultPartitions,
    rangeMode: POLICY_DEFAULTS.rangeMode,
    ranges: POLICY_DEFAULTS.ranges,
    replicationFactor,
    minInsyncReplicas:
      config.defaultMinInsyncReplicas === 0
        ? minInsyncDefault(replicationFactor)
        : Math.min(config.defaultMinInsyncReplicas, replicationFactor),
    acksDefault: config.defaultAcks,
    retentionMs: config.defaultRetentionMs,
    retentionBytes: config.defaultRetentionBytes,
    segmentBytes: config.defaultSegmentBytes,
    segmentEntries: config.defaultSegmentEntries,
    segmentMs: config.defaultSegmentMs,
    segmentMsMode: config.defaultSegmentMsMode,
    maxMessageBytes: config.defaultMaxMessageBytes,
    tier: POLICY_DEFAULTS.tier,
    transactions: config.defaultTransactions,
  }
}
