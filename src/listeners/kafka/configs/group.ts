// The configs of a group under Kafka's names, with Kafka's bounds, sources and order of checks.

import { EastGuardError } from '../../../base/errors.ts'
import {
  alteredGroupConfig,
  GROUP_CONFIG_KEYS,
  type GroupConfig,
  type GroupConfigChange,
  type GroupConfigKey,
} from '../../../model/group/config.ts'
import type { KafkaClientSession } from '../handler.ts'
import { CONSUMER_TIMING, type KafkaSettings } from '../settings.ts'
import { CONFIG_SOURCE, type DescribedConfig } from './describe.ts'
import type { ConfigEdit } from './edit.ts'
import { CONFIG_TYPE, int } from './values.ts'

/** The bounds are Kafka's defaults. */
const CONFIGS = {
  sessionTimeoutMs: {
    name: 'consumer.session.timeout.ms',
    doc: 'A member is removed from the group after this long without a heartbeat.',
    min: 45_000,
    max: 60_000,
  },
  heartbeatIntervalMs: {
    name: 'consumer.heartbeat.interval.ms',
    doc: 'How often a member sends a heartbeat.',
    min: 5000,
    max: 15_000,
  },
} as const

export const GROUP_CONFIG_NAMES: readonly string[] = GROUP_CONFIG_KEYS.map(
  (key) => CONFIGS[key].name,
)

/** They always include the broker's own value. */
export function boundsOf(
  { consumerTiming = CONSUMER_TIMING, consumerSessionTimeoutMsMax }: KafkaSettings,
  key: GroupConfigKey,
): { readonly min: number; readonly max: number } {
  const { min, max } = CONFIGS[key]
  const limit = key === 'sessionTimeoutMs' ? (consumerSessionTimeoutMsMax ?? max) : max
  return { min: Math.min(min, consumerTiming[key]), max: Math.max(limit, consumerTiming[key]) }
}

/** As in Kafka, a stored value is held to bounds that have changed since it was set. */
function boundedValue(settings: KafkaSettings, config: GroupConfig, key: GroupConfigKey): number {
  const { min, max } = boundsOf(settings, key)
  const value = config[key] ?? (settings.consumerTiming ?? CONSUMER_TIMING)[key]
  return Math.min(max, Math.max(min, value))
}

/** The values that the group's members get. */
export function timingOf(settings: KafkaSettings, config: GroupConfig): Required<GroupConfig> {
  const sessionTimeoutMs = boundedValue(settings, config, 'sessionTimeoutMs')
  const intervalMs = boundedValue(settings, config, 'heartbeatIntervalMs')
  // Concurrent edits or new broker settings can leave an interval that would end every session.
  const fits = intervalMs < sessionTimeoutMs
  return {
    sessionTimeoutMs,
    heartbeatIntervalMs: fits ? intervalMs : Math.floor(sessionTimeoutMs / 2),
  }
}

export function describeGroup(
  { consumerTiming = CONSUMER_TIMING }: KafkaSettings,
  config: GroupConfig,
): DescribedConfig[] {
  return GROUP_CONFIG_KEYS.map((key) => {
    const { name, doc: documentation } = CONFIGS[key]
    const ofBroker = (value: number, source: number) => ({
      name: `group.${name}`,
      value: String(value),
      source,
    })
    const builtIn = ofBroker(CONSUMER_TIMING[key], CONFIG_SOURCE.DEFAULT)
    const synonyms = [builtIn]
    if (consumerTiming[key] !== CONSUMER_TIMING[key])
      synonyms.unshift(ofBroker(consumerTiming[key], CONFIG_SOURCE.STATIC_BROKER))
    if (config[key] !== undefined)
      synonyms.unshift({ name, value: String(config[key]), source: CONFIG_SOURCE.GROUP })
    const { value, source: configSource } = synonyms[0] ?? builtIn
    return { name, value, configSource, configType: CONFIG_TYPE.INT, synonyms, documentation }
  })
}

export async function alterGroup(
  { broker, context, settings }: KafkaClientSession,
  group: string,
  edits: readonly ConfigEdit[],
  validateOnly: boolean,
): Promise<void> {
  for (const { operation, name } of edits)
    if (operation === 'append' || operation === 'subtract')
      throw invalid(`'${name}' is not a list, so it can only be set or deleted`)
  const current = await broker.groupConfigs.describe(context, group)
  const changes = edits.flatMap((edit) => changeOf(settings, edit) ?? [])
  const config = alteredGroupConfig(current, changes)
  const timeoutMs = boundedValue(settings, config, 'sessionTimeoutMs')
  const intervalMs = boundedValue(settings, config, 'heartbeatIntervalMs')
  if (timeoutMs <= intervalMs)
    throw invalid(
      `the session time-out, ${timeoutMs} ms, must exceed the heartbeat interval, ${intervalMs} ms`,
    )
  await broker.groupConfigs.alter(context, { group, changes, validateOnly })
}

/** Deleting an unknown config changes nothing. */
function changeOf(settings: KafkaSettings, edit: ConfigEdit): GroupConfigChange | undefined {
  const key = GROUP_CONFIG_KEYS.find((each) => CONFIGS[each].name === edit.name)
  if (edit.operation === 'delete') return key && { key, value: undefined }
  if (key === undefined)
    throw invalid(`the group configs are ${GROUP_CONFIG_NAMES.join(' and ')}, not '${edit.name}'`)
  const { min, max } = boundsOf(settings, key)
  const type = int(BigInt(min), BigInt(max))
  const value = type.normalize(edit.value)
  if (value !== undefined) return { key, value: Number(value) }
  const remedy =
    key === 'sessionTimeoutMs'
      ? "; the brokers' kafka_consumer_max_session_timeout_ms sets the maximum"
      : ''
  throw invalid(`${edit.name} must be ${type.allowed}${remedy}`)
}

function invalid(message: string): EastGuardError {
  return new EastGuardError('INVALID_CONFIG', message)
}
