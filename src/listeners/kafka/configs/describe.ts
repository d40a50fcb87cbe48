// Describes a topic's configs with Kafka's sources and synonyms.

import { minInsyncDefault, POLICY_DEFAULTS, type TopicPolicy } from '../../../model/topic/policy.ts'
import type { StoredPolicy } from '../../../model/topic/stored-policy.ts'
import { TOPIC_CONFIGS, type TopicConfig } from './table.ts'

export const CONFIG_SOURCE = { TOPIC: 1, STATIC_BROKER: 4, DEFAULT: 5, GROUP: 8 } as const

interface Synonym {
  readonly name: string
  readonly value: string
  readonly source: number
}

export interface DescribedConfig {
  readonly name: string
  readonly value: string
  readonly configSource: number
  readonly configType: number
  readonly synonyms: readonly Synonym[]
  readonly documentation: string | null
}

/** The config's value for a topic with this policy and no stored text. */
export function impliedValue(config: TopicConfig, policy: TopicPolicy): string | undefined {
  const text = config.effect?.read(policy)
  return text === undefined ? config.default : (config.type.normalize(text) ?? text)
}

/**
 * The config's text if it is set on the topic. Without a stored text, a value that differs from
 * the default counts as set: it came through another protocol, or from release 0.1.0.
 */
export function topicText(
  config: TopicConfig,
  policy: StoredPolicy,
  defaults: TopicPolicy,
): string | undefined {
  const stored = policy.kafkaConfigs?.[config.name]
  if (stored !== undefined || config.effect === undefined) return stored
  const value = impliedValue(config, policy)
  return value === impliedValue(config, defaults) ? undefined : value
}

/** `defaults` is the policy that this broker gives a topic of the same shape. */
export function describeTopic(policy: StoredPolicy, defaults: TopicPolicy): DescribedConfig[] {
  const builtIn = builtInPolicy(defaults)
  const described: DescribedConfig[] = []
  for (const config of TOPIC_CONFIGS.values()) {
    const { name, type, synonym, synonymIsOptional } = config
    const synonyms = brokerValues(config, defaults, builtIn)
    const text = topicText(config, policy, defaults)
    if (text !== undefined)
      synonyms.unshift({ name, value: type.normalize(text) ?? text, source: CONFIG_SOURCE.TOPIC })
    const [winner] = synonyms
    if (winner === undefined) continue
    const listsDefault = synonym !== undefined && !synonymIsOptional
    const listed = synonyms.filter(({ source }) => listsDefault || source !== CONFIG_SOURCE.DEFAULT)
    described.push(entry(config, { ...winner, name }, listed))
  }
  return described
}

/** The broker configs that give topic configs their defaults. */
export function describeDefaults(defaults: TopicPolicy): DescribedConfig[] {
  const builtIn = builtInPolicy(defaults)
  return [...TOPIC_CONFIGS.values()].flatMap((config) => {
    const synonyms = brokerValues(config, defaults, builtIn)
    const [winner] = synonyms
    return config.synonym === undefined || winner === undefined
      ? []
      : entry(config, winner, synonyms)
  })
}

function entry(
  { type, doc }: TopicConfig,
  { name, value, source }: Synonym,
  synonyms: readonly Synonym[],
): DescribedConfig {
  const { configType } = type
  return { name, value, configSource: source, configType, synonyms, documentation: doc }
}

function builtInPolicy({ partitions, replicationFactor }: TopicPolicy): TopicPolicy {
  const minInsyncReplicas = minInsyncDefault(replicationFactor)
  return { ...POLICY_DEFAULTS, partitions, replicationFactor, minInsyncReplicas }
}

/** The value from the broker's configuration, if it has one, and then the built-in default. */
function brokerValues(config: TopicConfig, defaults: TopicPolicy, builtIn: TopicPolicy): Synonym[] {
  const name = config.synonym ?? config.name
  const configured = impliedValue(config, defaults)
  const value = impliedValue(config, builtIn)
  if (configured === undefined || value === undefined) return []
  const last = { name, value, source: CONFIG_SOURCE.DEFAULT }
  return configured === value
    ? [last]
    : [{ name, value: configured, source: CONFIG_SOURCE.STATIC_BROKER }, last]
}
