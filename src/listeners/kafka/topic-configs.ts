// Maps Kafka's topic configs to topic policy and back.

import { EastGuardError, messageOf } from '../../base/errors.ts'
import { POLICY_ROWS, type PolicyKey, type TopicPolicy } from '../../model/topic/policy.ts'
import { checkPolicy } from '../../model/topic/policy-check.ts'
import { choicesText, parseValue } from '../../model/topic/policy-keys.ts'
import type { ChoiceRow, IntegerRow } from '../../model/topic/policy-row.ts'
import type { KafkaClientSession } from './handler.ts'

export const RESOURCE_TYPE = { TOPIC: 2, BROKER: 4 } as const
export const CONFIG_SOURCE = { TOPIC: 1, STATIC_BROKER: 4, DEFAULT: 5 } as const
const CONFIG_TYPE = { BOOLEAN: 1, STRING: 2, INT: 3, LONG: 5, DOUBLE: 6, LIST: 7 } as const

interface TopicConfig {
  readonly type: number
  format(policy: TopicPolicy): string
  /** Returns what is expected if `text` is invalid. */
  parse(text: string, partitions: number): Partial<TopicPolicy> | string
}

const INT_MAX = 2 ** 31 - 1
const LONG_MAX = '9223372036854775807'

function integer(row: PolicyKey & IntegerRow): TopicConfig {
  const { property, kafkaValue, max = Number.MAX_SAFE_INTEGER } = row
  const perPartition = kafkaValue === 'per partition'
  const maxIsUnlimited = kafkaValue === 'max is unlimited'
  return {
    type: max <= INT_MAX ? CONFIG_TYPE.INT : CONFIG_TYPE.LONG,
    format(policy) {
      const value = Number(policy[property] ?? row.default)
      if (maxIsUnlimited && value === -1) return LONG_MAX
      return String(perPartition && value > 0 ? Math.ceil(value / policy.partitions) : value)
    },
    parse(text, partitions) {
      if (!/^[+-]?\d+$/.test(text)) return 'a whole number is needed'
      const value = Number(text) * (perPartition && Number(text) > 0 ? partitions : 1)
      if (value < Number.MAX_SAFE_INTEGER) return { [property]: value }
      // Long.MAX_VALUE is a common way to write "no limit".
      return { [property]: maxIsUnlimited ? -1 : Number.MAX_SAFE_INTEGER }
    },
  }
}

function ratio(row: PolicyKey): TopicConfig {
  return {
    type: CONFIG_TYPE.DOUBLE,
    format: (policy) => String(policy[row.property] ?? row.default),
    parse: (text) =>
      text === '' || Number.isNaN(Number(text))
        ? 'a number is needed'
        : { [row.property]: Number(text) },
  }
}

function choice(row: PolicyKey & ChoiceRow): TopicConfig {
  const { property, choices, kafkaChoices } = row
  return {
    type: row.type === 'list' ? CONFIG_TYPE.LIST : CONFIG_TYPE.STRING,
    format(policy) {
      const value = String(policy[property] ?? row.default)
      return kafkaChoices?.[choices.indexOf(value)] ?? value
    },
    parse(text) {
      const value = kafkaChoices ? choices[kafkaChoices.indexOf(text)] : parseValue(row, text)
      if (value !== undefined) return { [property]: value }
      return `${kafkaChoices?.join(' or ') ?? choicesText(row)} is needed`
    },
  }
}

/** A config that no policy key stores, because only one value is supported. */
function fixed(value: string, type: number): TopicConfig {
  return {
    type,
    format: () => value,
    parse: (text) => (text.toLowerCase() === value ? {} : `only '${value}' is supported`),
  }
}

function allConfigs(): [string, TopicConfig][] {
  const configs: [string, TopicConfig][] = [
    ['compression.type', fixed('producer', CONFIG_TYPE.STRING)],
    ['unclean.leader.election.enable', fixed('false', CONFIG_TYPE.BOOLEAN)],
  ]
  for (const row of POLICY_ROWS) {
    if (row.kafka === undefined) continue
    if ('choices' in row) configs.push([row.kafka, choice(row)])
    else configs.push([row.kafka, row.type === 'ratio' ? ratio(row) : integer(row)])
  }
  return configs.sort(([a], [b]) => (a < b ? -1 : 1))
}

const CONFIGS: ReadonlyMap<string, TopicConfig> = new Map(allConfigs())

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
  { broker, context }: KafkaClientSession,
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
    const config = CONFIGS.get(name)
    if (config === undefined && IGNORED.has(name)) continue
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
  return message.replace(/\w+/g, (word) => {
    const row = POLICY_ROWS.find(({ name }) => name === word)
    if (row?.kafka === undefined) return word
    const perPartition = 'kafkaValue' in row && row.kafkaValue === 'per partition'
    return perPartition ? `${row.kafka} times the partition count` : row.kafka
  })
}

function invalid(message: string): EastGuardError {
  return new EastGuardError('INVALID_POLICY', message)
}
