// Text form of topic policies, used by the native protocol, the metadata log and HTTP. Keys are in
// snake_case; values are decimal numbers or keywords.

import { EastGuardError } from '../../base/errors.ts'
import { BASE_FEATURE_LEVEL, type Requirement } from '../cluster/versions.ts'
import { lacksMode } from './deduplication-mode.ts'
import { POLICY_ROWS, type PolicyKey, type TopicPolicy } from './policy.ts'
import type { ChoiceRow, PolicyRow } from './policy-row.ts'

const BY_NAME = new Map(POLICY_ROWS.map((row) => [row.name, row]))

/** The snake_case names. */
export const POLICY_KEYS: readonly string[] = [...BY_NAME.keys()]

/** The camelCase property names. */
export const POLICY_PROPERTIES: readonly (keyof TopicPolicy)[] = POLICY_ROWS.map(
  (row) => row.property,
)

/** The snake_case name of a policy property. */
export function policyKeyName(property: string): string {
  return POLICY_ROWS.find((row) => row.property === property)?.name ?? property
}

export function isCompletePolicy(policy: Partial<TopicPolicy>): policy is TopicPolicy {
  return POLICY_ROWS.every(({ property, required }) => !required || policy[property] !== undefined)
}

/** Returns undefined if the text is not of the row's type. Does not check bounds. */
export function parseValue(row: PolicyRow, text: string): number | string | undefined {
  if ('choices' in row) {
    const wanted =
      row.type === 'list' ? sortedList(text) : (row.aliases?.[text.toLowerCase()] ?? text)
    return row.choices.find((choice) => choice === wanted)
  }
  const value = Number(text)
  const isValid = row.type === 'ratio' ? Number.isFinite(value) : Number.isSafeInteger(value)
  return isValid && text.trim() !== '' ? value : undefined
}

function sortedList(text: string): string {
  const items = new Set(text.split(',').map((item) => item.trim().toLowerCase()))
  return [...items].sort().join()
}

/** The allowed values, for error messages. */
export function choicesText({ type, choices }: ChoiceRow): string {
  if (type === 'choice') return `one of ${choices.join(', ')}`
  // Quoted, because the values contain commas.
  return `'${choices.slice(0, -1).join("', '")}' or '${choices.at(-1)}'`
}

function typeText(row: PolicyRow): string {
  if ('choices' in row) return choicesText(row)
  return row.type === 'ratio' ? 'a number such as 0.5' : 'a whole number'
}

/** Parses key-value pairs. Throws INVALID_POLICY for an unknown key or an invalid value. */
export function parsePolicy(texts: Iterable<readonly [string, string]>): Partial<TopicPolicy> {
  const policy: Record<string, number | string> = {}
  for (const [name, text] of texts) {
    const row = BY_NAME.get(name)
    if (row === undefined) {
      throw new EastGuardError('INVALID_POLICY', `there is no policy key '${name}'`, {
        hint: `the keys are ${POLICY_KEYS.join(', ')}`,
      })
    }
    const value = parseValue(row, text)
    if (value === undefined)
      throw new EastGuardError('INVALID_POLICY', `${name} is '${text}'; ${typeText(row)} is needed`)
    policy[row.property] = value
  }
  return policy as Partial<TopicPolicy>
}

/** Formats a policy as key-value pairs in a fixed order. */
export function policyTexts(policy: Partial<TopicPolicy>): readonly (readonly [string, string])[] {
  const texts: (readonly [string, string])[] = []
  for (const { name, property } of POLICY_ROWS) {
    const value = policy[property]
    if (value !== undefined) texts.push([name, String(value)])
  }
  return texts
}

/** Throws INVALID_POLICY for the keys that lay a topic out. */
export function checkAlterable({ partitions, rangeMode, ranges }: Partial<TopicPolicy>): void {
  if (partitions === undefined && rangeMode === undefined && ranges === undefined) return
  throw new EastGuardError(
    'INVALID_POLICY',
    'partitions, range mode and ranges are fixed when a topic is created',
    { hint: 'ADD_PARTITIONS raises the number of partitions' },
  )
}

/** The value that applies, also if the policy lacks the key. */
export function effectiveValue(policy: TopicPolicy, row: PolicyKey): number | string | undefined {
  if (row.property === 'deduplicationMode' && lacksMode(policy)) return 'id'
  return policy[row.property] ?? row.default
}

/** Describes each key that is set in `requested` and has another value in `present`. */
export function policyDifferences(present: TopicPolicy, requested: Partial<TopicPolicy>): string[] {
  return POLICY_ROWS.flatMap((row) => {
    const { name, property } = row
    const value = effectiveValue(present, row)
    const wanted = requested[property] ?? value
    return wanted === value ? [] : `${name} is ${value ?? 'unset'}, not ${wanted}`
  })
}

/** The key with the highest feature level among those that are set. */
export function policyRequirement(policy: Partial<TopicPolicy>): Requirement {
  let highest: Requirement = { feature: 'the policy', level: BASE_FEATURE_LEVEL }
  for (const { name, property, level = BASE_FEATURE_LEVEL } of POLICY_ROWS) {
    if (level > highest.level && policy[property] !== undefined) highest = { feature: name, level }
  }
  return highest
}
