// Topic policies in request bodies. Durations, sizes and rates may have units.

import * as z from 'zod'
import { EastGuardError } from '../../base/errors.ts'
import { nearestName } from '../../base/nearest-name.ts'
import { POLICY_ROWS, type PolicyKey, type TopicPolicy } from '../../model/topic/policy.ts'
import { POLICY_KEYS, parsePolicy, parseValue } from '../../model/topic/policy-keys.ts'
import { checkTypedRetention, checkTypedWindow } from '../../model/topic/typed-window.ts'
import { readQuantity } from './validation.ts'

const TEXT_LENGTH_MAX = 100
const UNLIMITED = /^\s*(unlimited|no limit|never)\s*$/i

export const POLICY: z.ZodType<Record<string, unknown>> = z
  .record(z.string(), z.unknown())
  .describe('Policy keys in snake_case. Durations and sizes may have units, as in "7d" or "10GiB".')

function rowOf(name: string): PolicyKey {
  const row = POLICY_ROWS.find((each) => each.name === name || each.property === name)
  if (row !== undefined) return row
  const short = name.slice(0, TEXT_LENGTH_MAX)
  const nearest =
    POLICY_ROWS.find(({ kafka }) => kafka === name)?.name ?? nearestName(short, POLICY_KEYS)
  throw new EastGuardError('INVALID_POLICY', `there is no policy key '${short}'`, {
    hint: nearest ? `did you mean '${nearest}'?` : `the keys are ${POLICY_KEYS.join(', ')}`,
  })
}

function withoutUnit(row: PolicyKey, text: string): string {
  if (row.type !== 'duration' && row.type !== 'size' && row.type !== 'rate') return text
  checkTypedWindow(row.name, text)
  checkTypedRetention(row.name, text)
  if (parseValue(row, text) !== undefined) return text
  if (row.unlimited && UNLIMITED.test(text)) return '-1'
  const result = readQuantity(row.type, text)
  if (typeof result === 'number') return String(result)
  const message = `${row.name} is '${text.slice(0, TEXT_LENGTH_MAX)}'; ${result}`
  throw new EastGuardError('INVALID_POLICY', message, {
    ...(row.unlimited && { hint: 'for no limit, use "unlimited" or -1' }),
  })
}

/** Throws INVALID_POLICY. The broker checks the bounds. */
export function policyOf(given: Readonly<Record<string, unknown>>): Partial<TopicPolicy> {
  const texts = new Map<string, string>()
  for (const [name, value] of Object.entries(given)) {
    const row = rowOf(name)
    if (texts.has(row.name))
      throw new EastGuardError('INVALID_POLICY', `${row.name} is given twice`)
    texts.set(row.name, withoutUnit(row, typeof value === 'string' ? value : JSON.stringify(value)))
  }
  return parsePolicy(texts)
}
