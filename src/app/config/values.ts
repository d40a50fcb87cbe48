// Parses and validates configuration values by kind. Accepts typed YAML values as well as strings
// from flags and environment variables.

import * as z from 'zod'
import { bareDurationFault } from '../../base/bare-duration.ts'
import { durationAmbiguity, parseDuration, parseInteger, parseSize } from '../../base/units.ts'
import type { ConfigValue, KeySpec } from './key.ts'

export type ValueSpec = Omit<KeySpec, 'default' | 'section' | 'what'>

/** The end of a message that lists a numeric key's special value, `auto` or -1, if it has one. */
export function alternativeOf({ unlimited, auto }: ValueSpec): string {
  if (auto === true) return ', or auto'
  return unlimited === true ? ', or -1 for no limit' : ''
}

function numberSchema(spec: ValueSpec, parse: (text: string) => number | undefined, what: string) {
  const least = spec.least ?? 0
  const max = spec.most ?? Number.MAX_SAFE_INTEGER
  const range = max === Number.MAX_SAFE_INTEGER ? `at least ${least}` : `${least} to ${max}`
  const message = `${what}, ${range}${alternativeOf(spec)}`
  return z.preprocess(
    (raw) => (typeof raw === 'string' ? (parse(raw) ?? raw) : raw),
    z
      .number(message)
      .refine(
        (n) =>
          Number.isSafeInteger(n) &&
          ((n >= least && n <= max) || (spec.unlimited === true && n === -1)),
        message,
      ),
  )
}

function listOf(raw: unknown): unknown {
  if (typeof raw !== 'string') return raw
  return raw
    .split(',')
    .map((item) => item.trim())
    .filter((item) => item !== '')
}

function choiceOf(spec: ValueSpec, raw: unknown): unknown {
  if (typeof raw !== 'string' && typeof raw !== 'number' && typeof raw !== 'boolean') return raw
  const text = String(raw).trim().toLowerCase()
  return spec.choices?.find((choice) => choice.toLowerCase() === text) ?? spec.aliases?.[text]
}

function schemaOf(spec: ValueSpec): z.ZodType {
  switch (spec.kind) {
    case 'text':
      return z.string('a string (in YAML, put a number in quotes)').min(1, 'a non-empty string')
    case 'integer':
      return numberSchema(spec, parseInteger, 'a whole number')
    case 'port':
      return numberSchema({ ...spec, least: 0, most: 65_535 }, parseInteger, 'a port number')
    case 'size':
      return numberSchema(spec, parseSize, 'a size such as 64MiB (a plain number is bytes)')
    case 'duration':
      return numberSchema(
        spec,
        parseDuration,
        `a duration such as ${durationExamples(spec)} (a plain number is milliseconds)`,
      )
    case 'list':
      return z.preprocess(
        listOf,
        z.array(z.string('a list of strings').min(1, 'a list without empty strings'), 'a list'),
      )
    case 'listeners':
    case 'issuers':
      return z.never('a value for parseMapList')
    case 'choice': {
      const choices = spec.choices ?? []
      return z.preprocess(
        (raw) => choiceOf(spec, raw),
        z.enum(choices as [string, ...string[]], `one of ${choices.join(', ')}`),
      )
    }
  }
}

export type Parsed =
  | { readonly ok: true; readonly value: ConfigValue }
  | { readonly ok: false; readonly expected: string }

export function parseValue(spec: ValueSpec, raw: unknown): Parsed {
  if (spec.optional === true && /^(off|false|-1)$/i.test(String(raw).trim()))
    return { ok: true, value: -1 }
  if (spec.auto === true && /^auto$/i.test(String(raw).trim())) return { ok: true, value: 'auto' }
  const result = schemaOf(spec).safeParse(raw)
  if (result.success) return { ok: true, value: result.data as ConfigValue }
  const ambiguity =
    spec.kind === 'duration' && typeof raw === 'string' ? durationAmbiguity(raw) : undefined
  if (ambiguity !== undefined) return { ok: false, expected: `a duration, but ${ambiguity}` }
  return { ok: false, expected: result.error.issues[0]?.message ?? 'another value' }
}

/** Below this, a setting is usually given in milliseconds. */
const USUAL_MS_MIN = 1000

/** Why a typed duration needs a unit, if it does. */
export function missingUnitFault(spec: KeySpec, raw: unknown): string | undefined {
  if (spec.kind !== 'duration' || (typeof raw !== 'string' && typeof raw !== 'number')) return
  const usualMs = parseDuration(spec.usual ?? spec.default) ?? 0
  return usualMs < USUAL_MS_MIN ? undefined : bareDurationFault(raw, usualMs)
}

/** Hides values that a wrong indentation has put under another key, because they may be secrets. */
export function shownValue(raw: unknown): string {
  const isNested = [raw].flat().some((item) => typeof item === 'object' && item !== null)
  // YAML appends an indented line to the value above it.
  const unfolded = typeof raw === 'string' ? raw.replace(/(\s[\w-]+\s*[=:]).+/s, '$1...') : raw
  return isNested ? 'a nested value' : JSON.stringify(unfolded)
}

function durationExamples({ least = 0, most = Infinity }: ValueSpec): string {
  const allowed = ['100ms', '1s', '30s', '1h'].filter((text) => {
    const ms = parseDuration(text) as number
    return ms >= least && ms <= most
  })
  return allowed.slice(-2).join(' or ') || `${most}ms`
}
