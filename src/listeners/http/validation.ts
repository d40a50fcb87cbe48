// Validates queries and bodies. An error names the field and says what to send. It never repeats a
// string that was sent, which may be a password.

import * as z from 'zod'
import { nearestName } from '../../base/nearest-name.ts'
import { durationAmbiguity, parseDuration, parseSize } from '../../base/units.ts'
import { invalid } from './responses.ts'

const NAME_LENGTH_MAX = 64

const TYPES: Readonly<Record<string, string>> = {
  string: 'a string',
  number: 'a number',
  int: 'a whole number',
  boolean: 'true or false',
  array: 'a list',
  object: 'an object',
  record: 'an object',
}

function kindOf(value: unknown): string {
  if (Array.isArray(value)) return 'a list'
  if (typeof value === 'string') return 'a string'
  return typeof value === 'object' && value !== null ? 'an object' : JSON.stringify(value)
}

function unknownName(name: string, schema: unknown): string {
  const known = schema instanceof z.ZodObject ? Object.keys(schema.shape) : []
  const short = name.slice(0, NAME_LENGTH_MAX)
  const nearest = nearestName(short, known)
  if (nearest !== undefined) return `there is no '${short}'; did you mean '${nearest}'?`
  return `there is no '${short}'${known.length === 0 ? '' : `; use ${known.join(', ')}`}`
}

/** For the issues whose schema has no message of its own. */
function explain(issue: z.core.$ZodRawIssue): string {
  const { code, input } = issue
  if (input === undefined) return 'this field is required'
  if (code === 'unrecognized_keys') return unknownName(issue.keys[0] ?? '', issue.inst)
  if (code === 'invalid_type')
    return `expected ${TYPES[issue.expected] ?? 'another type'}, not ${kindOf(input)}`
  if (code === 'invalid_value') return `expected one of ${issue.values.map(String).join(', ')}`
  if (code === 'invalid_format') return `the text is not valid ${issue.format}`
  const unit = typeof input === 'string' ? ' characters' : Array.isArray(input) ? ' items' : ''
  if (code === 'too_small') return `expected at least ${issue.minimum}${unit}`
  return code === 'too_big' ? `expected at most ${issue.maximum}${unit}` : 'the value is not valid'
}

function parse<T>(schema: z.ZodType<T>, value: unknown, where: string, hint: () => string): T {
  const result = schema.safeParse(value, { error: explain })
  if (result.success) return result.data
  const { issues } = result.error
  // A misspelled field also causes a missing one.
  const issue = issues.find(({ code }) => code === 'unrecognized_keys') ?? issues[0]
  const path = [where, ...(issue?.path ?? [])].join('.')
  throw invalid(`${path}: ${issue?.message}`.slice(0, 500), hint())
}

export function parseQuery<T>(schema: z.ZodType<T>, query: unknown): T {
  return parse(schema, query, 'query', () => '/v1/openapi.json describes each parameter')
}

export function parseBody<T>(schema: z.ZodType<T>, body: unknown, example: unknown): T {
  return parse(schema, body, 'body', () => `a valid body is ${JSON.stringify(example)}`)
}

/** A query parameter in decimal digits. */
export function wholeNumber(min: number, max: number = Number.MAX_SAFE_INTEGER): z.ZodType<number> {
  const toNumber = (text: unknown): unknown => (/^-?\d+$/.test(String(text)) ? Number(text) : text)
  const bounds = max === Number.MAX_SAFE_INTEGER ? `of at least ${min}` : `from ${min} to ${max}`
  const number = z.number(`expected a whole number ${bounds}`)
  return z.preprocess(toNumber, number.int().min(min).max(max))
}

/** A query parameter that is false unless it is given. */
export const FLAG: z.ZodType<boolean> = z
  .preprocess(
    (text) => (text === 'true' ? true : text === 'false' ? false : text),
    z.boolean('expected true or false'),
  )
  .default(false)

/** Checks the length first, so that an oversized array is not validated item by item. */
export function boundedArray<T>(item: z.ZodType<T>, max: number): z.ZodType<T[]> {
  return z.preprocess((value, context) => {
    if (Array.isArray(value) && value.length > max)
      context.addIssue(`at most ${max} items are allowed`)
    return value
  }, z.array(item).max(max))
}

const QUANTITIES = {
  duration: { read: parseDuration, form: 'milliseconds, or a duration such as "30s" or "7d"' },
  size: { read: parseSize, form: 'bytes, or a size such as "64KiB" or "10GiB"' },
  rate: {
    read: (text: string) => parseSize(text.replace(/\/s\s*$/, '')),
    form: 'bytes per second, or a rate such as "16MiB/s"',
  },
}
type Quantity = keyof typeof QUANTITIES

/** The number, or what is wrong with the text. */
export function readQuantity(type: Quantity, text: string): number | string {
  const { read, form } = QUANTITIES[type]
  const ambiguity = type === 'duration' ? durationAmbiguity(text) : undefined
  return read(text) ?? ambiguity ?? `expected ${form}`
}

/** A number, or a string with a unit. */
export function quantity(
  type: Quantity,
  min: number,
  max: number = Number.MAX_SAFE_INTEGER,
): z.ZodType<number> {
  const { form } = QUANTITIES[type]
  const toNumber = (value: string | number, context: z.RefinementCtx): number | string => {
    const result = readQuantity(type, String(value))
    if (typeof result === 'string') context.addIssue(result)
    return result
  }
  const unit = type === 'duration' ? 'ms' : 'bytes'
  const bounds = max === Number.MAX_SAFE_INTEGER ? `at least ${min}` : `${min} to ${max}`
  return z
    .union([z.int().min(min).max(max), z.string()], `expected ${form}`)
    .describe(`In ${form}.`)
    .transform(toNumber)
    .pipe(z.number(`expected ${bounds} ${unit}`).min(min).max(max))
}
