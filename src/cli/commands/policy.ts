// Topic policies on the command line: values with units, and lenient names.

import { durationAmbiguity, parseDuration, parseSize } from '../../app/config/units.ts'
import type { PolicyChanges } from '../../client/api.ts'
import { POLICY_ROWS, type PolicyKey, type TopicPolicy } from '../../model/topic/policy.ts'
import { choicesText, parseValue, policyKeyName } from '../../model/topic/policy-keys.ts'
import { UsageError } from '../failure.ts'
import { showBytesCount, showDuration } from '../output.ts'

interface NumberFormat {
  /** Returns undefined for invalid text. */
  readonly read: (text: string) => number | undefined
  readonly show: (value: number) => string
  /** The expected form, for error messages. */
  readonly form: string
}

const SIZE: NumberFormat = {
  read: parseSize,
  show: showBytesCount,
  form: 'a size such as 64KiB, 1MiB or 10GiB',
}

const FORMATS = {
  count: {
    read: (text) => (/^-?\d+$/.test(text) ? Number(text) : undefined),
    show: String,
    form: 'a whole number',
  },
  ratio: {
    read: (text) => (/^\d*\.?\d+$/.test(text) ? Number(text) : undefined),
    show: String,
    form: 'a number from 0 to 1',
  },
  duration: { read: parseDuration, show: showDuration, form: 'a duration such as 7d, 12h or 30s' },
  size: SIZE,
  rate: { ...SIZE, show: (value) => `${showBytesCount(value)}/s` },
} satisfies Record<string, NumberFormat>

/** The names that `--config` accepts. */
export const POLICY_NAMES: string = POLICY_ROWS.filter(({ option }) => option === undefined)
  .map(({ name }) => name)
  .join(', ')

/** Makes retention_ms, retention.ms, retention-ms and retentionMs compare equal. */
function foldName(name: string): string {
  return name.trim().toLowerCase().replace(/[._-]/g, '')
}

/** Kafka's name works too, unless Kafka has other words for the values. */
function isNamed(row: PolicyKey, name: string): boolean {
  const names =
    row.kafka === undefined || 'kafkaChoices' in row ? [row.name] : [row.name, row.kafka]
  return names.some((each) => foldName(each) === foldName(name))
}

/** Parses settings such as `retention_ms=7d`. The broker validates the combination. */
export function policyOf(settings: readonly string[]): PolicyChanges {
  const policy: Record<string, unknown> = {}
  for (const setting of settings) {
    const invalid = (reason: string): UsageError => new UsageError(`--config ${setting}: ${reason}`)
    const at = setting.indexOf('=')
    if (at < 0) throw invalid('name=value is expected')
    const name = setting.slice(0, at)
    const row = POLICY_ROWS.find((each) => isNamed(each, name))
    if (row === undefined) throw invalid(`there is no '${name}'; use ${POLICY_NAMES}`)
    if (row.option !== undefined)
      throw invalid(`this is set with ${row.option} ${setting.slice(at + 1)}`)
    const text = setting.slice(at + 1).trim()
    const value =
      'choices' in row ? parseValue(row, text.toLowerCase()) : FORMATS[row.type].read(text)
    if (value === undefined)
      throw invalid(`'${text}' is not a value of ${name}; ${advice(row, text)}`)
    policy[row.property] = value
  }
  return policy as PolicyChanges
}

function advice(row: PolicyKey, text: string): string {
  const ambiguity = row.type === 'duration' ? durationAmbiguity(text) : undefined
  return ambiguity ?? `write ${'choices' in row ? choicesText(row) : FORMATS[row.type].form}`
}

/** A policy value with its unit. */
export function showPolicyValue(property: string, value: number | string | undefined): string {
  const row = POLICY_ROWS.find((each) => each.property === property)
  if (typeof value !== 'number' || row === undefined || 'choices' in row)
    return String(value ?? 'default')
  return value === -1 && 'unlimited' in row ? row.unlimited : FORMATS[row.type].show(value)
}

/** The policy with the names that `--config` takes. */
export function policyJson(policy: TopicPolicy): { readonly [key: string]: string | number } {
  return Object.fromEntries(
    Object.entries(policy).map(([key, value]) => [policyKeyName(key), value]),
  )
}
