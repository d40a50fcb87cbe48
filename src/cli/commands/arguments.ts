// Argument parsers shared by commands. Invalid input causes a usage error.

import { InvalidArgumentError } from 'commander'
import { durationAmbiguity, parseDuration, parseSize } from '../../app/config/units.ts'
import type { PolicyChanges } from '../../client/api.ts'
import {
  ACKS,
  IDEMPOTENCE_MODES,
  LEADER_ROTATIONS,
  REPLICATION_MODES,
  TIERS,
  TIMESTAMP_TYPES,
  type TopicPolicy,
} from '../../model/topic/policy.ts'
import { parseCleanupPolicy, policyKeyName } from '../../model/topic/policy-keys.ts'
import { UsageError } from '../failure.ts'
import { showBytesCount, showDuration } from '../output.ts'

export function wholeNumber(least: number): (text: string) => number {
  return (text) => {
    const value = Number(text)
    if (!/^\d+$/.test(text) || !Number.isSafeInteger(value) || value < least) {
      throw new InvalidArgumentError(`a whole number of at least ${least} is expected.`)
    }
    return value
  }
}

export function duration(text: string): number {
  const value = parseDuration(text)
  if (value === undefined || value < 0) {
    throw new InvalidArgumentError(
      durationAmbiguity(text) ?? 'a duration such as 500, 30s or 1h is expected.',
    )
  }
  return value
}

export function size(text: string): number {
  const value = parseSize(text)
  if (value === undefined || value < 1) {
    throw new InvalidArgumentError('a size such as 100, 64KiB or 1MiB is expected.')
  }
  return value
}

/** Collects a repeatable option. */
export function collect(text: string, earlier: readonly string[] = []): readonly string[] {
  return [...earlier, text]
}

interface Reader {
  /** Returns undefined for invalid text. */
  readonly read: (text: string) => unknown
  /** The expected format, for error messages. */
  readonly form: string
}

const COUNT: Reader = {
  read: (text) => (/^-?\d+$/.test(text) ? Number(text) : undefined),
  form: 'a whole number',
}
const DURATION: Reader = { read: parseDuration, form: 'a duration such as 7d, 12h or 30s' }
const SIZE: Reader = { read: parseSize, form: 'a size such as 64KiB, 1MiB or 10GiB' }

const POLICY_READERS: Readonly<Record<keyof PolicyChanges, Reader>> = {
  replicationFactor: COUNT,
  minInsyncReplicas: COUNT,
  acksDefault: oneOf(ACKS),
  retentionMs: DURATION,
  retentionBytes: SIZE,
  segmentBytes: SIZE,
  segmentEntries: COUNT,
  segmentMs: DURATION,
  producerIdExpiryMs: DURATION,
  maxMessageBytes: SIZE,
  tier: oneOf(TIERS),
  splitBytesPerSecond: SIZE,
  splitWindowMs: DURATION,
  mergeWindowMs: DURATION,
  maxRanges: COUNT,
  timestampType: oneOf(TIMESTAMP_TYPES),
  leaderRotation: oneOf(LEADER_ROTATIONS),
  segmentRecords: COUNT,
  replicationMode: oneOf(REPLICATION_MODES),
  idempotence: oneOf(IDEMPOTENCE_MODES),
  cleanupPolicy: { read: parseCleanupPolicy, form: "'delete', 'compact' or 'compact,delete'" },
  deleteRetentionMs: DURATION,
  minCompactionLagMs: DURATION,
  maxCompactionLagMs: DURATION,
  minCleanableRatio: {
    read: (text) => (/^\d*\.?\d+$/.test(text) ? Number(text) : undefined),
    form: 'a number from 0 to 1',
  },
}

function oneOf(choices: readonly string[]): Reader {
  return {
    read: (text) => choices.find((choice) => choice === text.toLowerCase()),
    form: `one of ${choices.join(', ')}`,
  }
}

/** The snake_case name of a policy key. */
export function nameOf(key: string): string {
  return policyKeyName(key as keyof TopicPolicy)
}

/** The names that `--config` accepts. */
export const POLICY_NAMES: readonly string[] = Object.keys(POLICY_READERS).map(nameOf)

/** Policy keys that are set by a dedicated option instead of `--config`. */
const OWN_OPTIONS: ReadonlyMap<string, string> = new Map([
  ['partitions', '--partitions'],
  ['ranges', 'create-topic --ranges'],
  ['range_mode', 'create-topic --mode'],
])

/** Makes retention_ms, Kafka's retention.ms, retention-ms and retentionMs compare equal. */
function foldName(name: string): string {
  const folded = name.trim().toLowerCase().replace(/[._-]/g, '')
  return folded === 'mincleanabledirtyratio' ? 'mincleanableratio' : folded
}

/** A policy value with its unit; `key` is the camelCase name. */
export function showPolicyValue(key: string, value: unknown): string {
  if (typeof value !== 'number') return typeof value === 'string' ? value : 'default'
  if (value === -1) return /^(retention|max)/.test(key) ? 'no limit' : 'never'
  if (key.endsWith('Ms')) return showDuration(value)
  if (key.endsWith('Bytes')) return showBytesCount(value)
  if (key.endsWith('BytesPerSecond')) return `${showBytesCount(value)}/s`
  return String(value)
}

/** Parses settings such as `retention_ms=7d`. The broker validates the combination. */
export function policyOf(settings: readonly string[]): PolicyChanges {
  const policy: Record<string, unknown> = {}
  for (const setting of settings) {
    const at = setting.indexOf('=')
    const name = at < 0 ? setting : setting.slice(0, at)
    const entry = Object.entries(POLICY_READERS).find(([key]) => foldName(key) === foldName(name))
    if (at < 0) throw new UsageError(`--config ${setting}: name=value is expected`)
    const option = [...OWN_OPTIONS].find(([key]) => foldName(key) === foldName(name))?.[1]
    if (option !== undefined) {
      throw new UsageError(
        `--config ${setting}: this is set with ${option} ${setting.slice(at + 1)}`,
      )
    }
    if (entry === undefined) {
      throw new UsageError(
        `--config ${setting}: there is no '${name}'; use ${POLICY_NAMES.join(', ')}`,
      )
    }
    const [key, { read, form }] = entry
    const text = setting.slice(at + 1).trim()
    const value = read(text)
    if (value === undefined) {
      const ambiguity = read === parseDuration ? durationAmbiguity(text) : undefined
      throw new UsageError(
        `--config ${setting}: '${text}' is not a value of ${name}; ${ambiguity ?? `write ${form}`}`,
      )
    }
    policy[key] = value
  }
  return policy as PolicyChanges
}

/** The policy with the names that `--config` takes. */
export function policyJson(policy: TopicPolicy): { readonly [key: string]: string | number } {
  return Object.fromEntries(Object.entries(policy).map(([key, value]) => [nameOf(key), value]))
}
