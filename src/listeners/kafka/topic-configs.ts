// Maps Kafka's topic configs to topic policy and back.

import { EastGuardError, messageOf } from '../../base/errors.ts'
import { compactionPolicy, type TopicPolicy } from '../../model/topic/policy.ts'
import { checkPolicy } from '../../model/topic/policy-check.ts'
import {
  CLEANUP_POLICY_RULE,
  parseCleanupPolicy,
  policyKeyName,
} from '../../model/topic/policy-keys.ts'
import type { Session } from './handler.ts'

export const RESOURCE_TYPE = { TOPIC: 2, BROKER: 4 } as const
export const CONFIG_SOURCE = { TOPIC: 1, STATIC_BROKER: 4, DEFAULT: 5 } as const
const CONFIG_TYPE = { BOOLEAN: 1, STRING: 2, INT: 3, LONG: 5, DOUBLE: 6, LIST: 7 } as const

interface TopicConfig {
  readonly type: number
  /** The policy key that stores it. Absent if only one value is supported. */
  readonly key?: keyof TopicPolicy
  format(policy: TopicPolicy): string
  /** Returns what is expected if `text` is invalid. */
  parse(text: string, partitions: number): Partial<TopicPolicy> | string
}

const WHOLE_NUMBER = /^[+-]?\d+$/
const LONG_MAX = '9223372036854775807'

/** Long.MAX_VALUE is a common way to write "no limit". */
function clamp(value: number): number {
  return Math.min(value, Number.MAX_SAFE_INTEGER)
}

function integer(key: keyof TopicPolicy, type: number, perPartition: boolean = false): TopicConfig {
  return {
    type,
    key,
    format(policy) {
      const value = Number({ ...policy, ...compactionPolicy(policy) }[key])
      return String(perPartition && value > 0 ? Math.ceil(value / policy.partitions) : value)
    },
    parse(text, partitions) {
      if (!WHOLE_NUMBER.test(text)) return 'a whole number is needed'
      const value = Number(text)
      return { [key]: clamp(perPartition && value > 0 ? value * partitions : value) }
    },
  }
}

function fixed(value: string, type: number): TopicConfig {
  return {
    type,
    format: () => value,
    parse: (text) => (text.toLowerCase() === value ? {} : `only '${value}' is supported`),
  }
}

const CONFIGS: ReadonlyMap<string, TopicConfig> = new Map(
  Object.entries<TopicConfig>({
    'cleanup.policy': {
      type: CONFIG_TYPE.LIST,
      key: 'cleanupPolicy',
      format: (policy) => compactionPolicy(policy).cleanupPolicy,
      parse(text) {
        const cleanupPolicy = parseCleanupPolicy(text)
        return cleanupPolicy === undefined ? CLEANUP_POLICY_RULE : { cleanupPolicy }
      },
    },
    'compression.type': fixed('producer', CONFIG_TYPE.STRING),
    'delete.retention.ms': integer('deleteRetentionMs', CONFIG_TYPE.LONG),
    'max.compaction.lag.ms': {
      type: CONFIG_TYPE.LONG,
      key: 'maxCompactionLagMs',
      format: ({ maxCompactionLagMs: lagMs = -1 }) => (lagMs === -1 ? LONG_MAX : String(lagMs)),
      parse(text) {
        if (!WHOLE_NUMBER.test(text)) return 'a whole number is needed'
        return { maxCompactionLagMs: Number(text) >= Number.MAX_SAFE_INTEGER ? -1 : Number(text) }
      },
    },
    'max.message.bytes': integer('maxMessageBytes', CONFIG_TYPE.INT),
    'message.timestamp.type': {
      type: CONFIG_TYPE.STRING,
      key: 'timestampType',
      format: ({ timestampType }) =>
        timestampType === 'log_append' ? 'LogAppendTime' : 'CreateTime',
      parse(text) {
        if (text === 'CreateTime') return { timestampType: 'create' }
        return text === 'LogAppendTime'
          ? { timestampType: 'log_append' }
          : 'CreateTime or LogAppendTime is needed'
      },
    },
    'min.cleanable.dirty.ratio': {
      type: CONFIG_TYPE.DOUBLE,
      key: 'minCleanableRatio',
      format: (policy) => String(compactionPolicy(policy).minCleanableRatio),
      parse: (text) =>
        text === '' || Number.isNaN(Number(text))
          ? 'a number is needed'
          : { minCleanableRatio: Number(text) },
    },
    'min.compaction.lag.ms': integer('minCompactionLagMs', CONFIG_TYPE.LONG),
    'min.insync.replicas': integer('minInsyncReplicas', CONFIG_TYPE.INT),
    // Kafka's limit is per partition; the policy's is for the whole topic.
    'retention.bytes': integer('retentionBytes', CONFIG_TYPE.LONG, true),
    'retention.ms': integer('retentionMs', CONFIG_TYPE.LONG),
    'segment.bytes': integer('segmentBytes', CONFIG_TYPE.LONG),
    'segment.ms': integer('segmentMs', CONFIG_TYPE.LONG),
    'unclean.leader.election.enable': fixed('false', CONFIG_TYPE.BOOLEAN),
  }),
)

/** Tuning that changes no guarantee here. Accepted and not stored. */
const IGNORED: ReadonlySet<string> = new Set([
  'file.delete.delay.ms',
  'flush.messages',
  'flush.ms',
  'follower.replication.throttled.replicas',
  'index.interval.bytes',
  'leader.replication.throttled.replicas',
  'message.downconversion.enable',
  'message.format.version',
  'preallocate',
  'segment.index.bytes',
  'segment.jitter.ms',
])

export const TOPIC_CONFIG_NAMES: readonly string[] = [...CONFIGS.keys()]

export interface ConfigEntry {
  readonly name: string
  /** Null restores the default. */
  readonly value: string | null
  /** Adds the value's items to the current list, or removes them, instead of replacing it. */
  readonly edit?: 'append' | 'subtract'
}

export interface DescribedConfig {
  readonly name: string
  readonly value: string
  readonly configSource: number
  readonly configType?: number
}

/** The policy that a topic of this shape has when no config is set. */
export function defaultsFor(
  { broker, context }: Session,
  { partitions, replicationFactor }: TopicPolicy,
): TopicPolicy {
  try {
    return broker.topics.resolvePolicy(context, { partitions, replicationFactor })
  } catch (error) {
    if (!(error instanceof EastGuardError) || error.code !== 'NOT_ENOUGH_BROKERS') throw error
    // The cluster has shrunk since the topic was created.
    return broker.topics.resolvePolicy(context, { partitions })
  }
}

export function formatConfigs(policy: TopicPolicy, defaults: TopicPolicy): DescribedConfig[] {
  return Array.from(CONFIGS, ([name, config]) => {
    const value = config.format(policy)
    const configSource =
      value === config.format(defaults) ? CONFIG_SOURCE.DEFAULT : CONFIG_SOURCE.TOPIC
    return { name, value, configSource, configType: config.type }
  })
}

/** Returns the changes that the entries make to `current`. Throws INVALID_POLICY. */
export function parseConfigs(
  entries: readonly ConfigEntry[],
  current: TopicPolicy,
  defaults: TopicPolicy,
): Partial<TopicPolicy> {
  const changes: Partial<TopicPolicy> = {}
  for (const entry of entries) {
    const { name } = entry
    if (IGNORED.has(name)) continue
    const config = CONFIGS.get(name)
    if (config === undefined)
      throw invalid(
        `the topic config '${name}' is not supported; use ${TOPIC_CONFIG_NAMES.join(', ')}`,
      )
    const value =
      entry.edit === undefined ? entry.value : editedList(entry, config, { ...current, ...changes })
    const parsed = config.parse(value?.trim() ?? config.format(defaults), current.partitions)
    if (typeof parsed === 'string') throw invalid(`${name} is '${value}'; ${parsed}`)
    Object.assign(changes, parsed)
  }
  try {
    checkPolicy({ ...current, ...changes })
  } catch (error) {
    throw invalid(withKafkaNames(messageOf(error)))
  }
  return changes
}

function editedList(
  { name, value, edit }: ConfigEntry,
  config: TopicConfig,
  policy: TopicPolicy,
): string {
  if (config.type !== CONFIG_TYPE.LIST)
    throw invalid(`${name} is not a list, so it can only be set or deleted`)
  const items = new Set(config.format(policy).split(','))
  for (const text of (value ?? '').split(',')) {
    const item = text.trim().toLowerCase()
    if (edit === 'subtract') items.delete(item)
    else if (item !== '') items.add(item)
  }
  if (items.size === 0)
    throw invalid(`subtracting '${value}' would leave ${name} empty; set it instead`)
  return [...items].join()
}

function withKafkaNames(message: string): string {
  let text = message.replace('retention_bytes', 'retention.bytes times the partition count')
  for (const [name, { key }] of CONFIGS) {
    if (key !== undefined) text = text.replace(policyKeyName(key), name)
  }
  return text
}

function invalid(message: string): EastGuardError {
  return new EastGuardError('INVALID_POLICY', message)
}
