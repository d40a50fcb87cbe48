// Topic policies on the command line: values with units, and lenient names.

import { durationAmbiguity, parseDuration, parseInteger, parseSize } from '../../base/units.ts'
import type { PolicyChanges } from '../../client/api.ts'
import { POLICY_ROWS, type PolicyKey, type TopicPolicy } from '../../model/topic/policy.ts'
import { choicesText, parseValue, policyKeyName } from '../../model/topic/policy-keys.ts'
import { LIMIT_KEYS } from '../../model/topic/removal.ts'
import { checkTypedRetention, exactRetention } from '../../model/topic/typed-window.ts'
import { UsageError } from '../failure.ts'
import { showDuration, showExactBytes } from '../output.ts'
import { isUnlimited, meansUnlimited } from './arguments.ts'

const HOUR_MS = 3_600_000

interface NumberFormat {
  /** Returns undefined for invalid text. */
  readonly read: (text: string) => number | undefined
  readonly show: (value: number) => string
  /** The expected form, for error messages. */
  readonly form: string
}

const SIZE: NumberFormat = {
  read: parseSize,
  show: showExactBytes,
  form: 'a size such as 64KiB, 1MiB or 10GiB',
}

const FORMATS = {
  count: {
    read: parseInteger,
    show: String,
    form: 'a whole number',
  },
  ratio: {
    read: (text) => (/^\d*\.?\d+(e-\d+)?$/i.test(text) ? Number(text) : undefined),
    show: String,
    form: 'a number from 0 to 1',
  },
  duration: { read: parseDuration, show: showDuration, form: 'a duration such as 7d, 12h or 30s' },
  size: SIZE,
  rate: {
    ...SIZE,
    read: (text) => parseSize(text.replace(/\/s$/, '')),
    show: (value) => `${showExactBytes(value)}/s`,
  },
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
    const value = valueOf(row, text)
    if (value === undefined)
      throw invalid(`'${text}' is not a value of ${name}; ${advice(row, text)}`)
    // The SDK tells a mistaken window by its missing unit.
    const isWindow =
      row.property === 'deduplicationWindowMs' && value !== 0 && parseDuration(text) === value
    // The commands refuse or explain a mistaken retention themselves.
    const isRetention = row.property === 'retentionMs'
    policy[row.property] = isWindow ? text : isRetention ? exactRetention(Number(value)) : value
  }
  return policy as PolicyChanges
}

/** Refuses a retention that was evidently not meant as milliseconds. */
export function checkRetentionUnit(settings: readonly string[]): void {
  for (const setting of settings) {
    const [name = '', text = ''] = setting.split('=').map((each) => each.trim())
    checkTypedRetention(POLICY_ROWS.find((each) => isNamed(each, name))?.name ?? name, text)
  }
}

/** Explains each retention that was typed without a unit, and is short enough to be a mistake. */
export function unitNotes(settings: readonly string[]): string[] {
  return settings.flatMap((setting) => {
    const [name = '', text = ''] = setting.split('=').map((each) => each.trim())
    const row = POLICY_ROWS.find((each) => isNamed(each, name))
    const isLimit = row?.type === 'duration' && LIMIT_KEYS.some((key) => key === row.property)
    if (!isLimit || !/^[1-9]\d*$/.test(text) || Number(text) >= HOUR_MS) return []
    return `${name}=${text} has no unit, so it means ${text} milliseconds, or ${Number(text) / 1000} s; for seconds, write ${text}s`
  })
}

/** Reads every form that `showPolicyValue` prints. */
export function valueOf(row: PolicyKey, text: string): unknown {
  const word = text.toLowerCase()
  // The default of a required key is a setting of the broker.
  if (word === 'default' && !row.required && 'default' in row) return row.default
  if ('choices' in row) return parseValue(row, word)
  if (!meansUnlimited(word)) return FORMATS[row.type].read(text)
  if ('unlimited' in row) return -1
  // For a lag or a delay, 'never' could mean none as well as an endless one.
  const isLimit = word !== 'never' && row.type !== 'ratio' && row.max === undefined
  return isLimit ? Number.MAX_SAFE_INTEGER : undefined
}

export function advice(row: PolicyKey, text: string): string {
  if ('choices' in row) return `write ${choicesText(row)}`
  const ambiguity = row.type === 'duration' ? durationAmbiguity(text) : undefined
  const { form, show } = FORMATS[row.type]
  if ('unlimited' in row) return ambiguity ?? `write ${form}, or '${row.unlimited}'`
  return ambiguity ?? `write ${form}${'max' in row ? `, at most ${show(row.max)}` : ''}`
}

/** A policy value with its unit. */
export function showPolicyValue(property: string, value: number | string | undefined): string {
  const row = POLICY_ROWS.find((each) => each.property === property)
  if (typeof value !== 'number' || row === undefined || 'choices' in row)
    return String(value ?? 'default')
  if (value !== -1 && !isUnlimited(value)) return FORMATS[row.type].show(value)
  return 'unlimited' in row ? row.unlimited : 'no limit'
}

/** The policy with the names that `--config` takes. */
export function policyJson(policy: Partial<TopicPolicy>): {
  readonly [key: string]: string | number
} {
  return Object.fromEntries(
    Object.entries(policy).map(([key, value]) => [policyKeyName(key), value]),
  )
}
