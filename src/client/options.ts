// Options as a caller gives them, checked before anything is done with them: what is wrong is told by its name, with its
// value and what is allowed.

import { inspect } from 'node:util'
import * as z from 'zod'
import { EastGuardError } from '../base/errors.ts'
import { checkNames } from './names.ts'
import { TIMER_MS_MOST } from './timing.ts'

/** The options with defaults filled in. Throws INVALID_ARGUMENT. `whose`: of what they are options. */
export function checkOptions<Shape extends z.ZodRawShape>(
  whose: string,
  schema: z.ZodObject<Shape>,
  options: object,
): z.output<z.ZodObject<Shape>> {
  checkNames(whose, options, Object.keys(schema.shape))
  const result = schema.safeParse(options)
  if (result.success) return result.data
  const { path = [], message = 'another value is needed' } = result.error.issues[0] ?? {}
  const value = path.reduce<unknown>(
    (at, key) => (at as Record<PropertyKey, unknown>)[key],
    options,
  )
  const shown = inspect(value, { depth: 1, maxStringLength: 100, breakLength: Infinity })
  throw new EastGuardError('INVALID_ARGUMENT', `${path.join('.')} is ${shown}; ${message}`)
}

/** For one argument that is no option. Throws INVALID_ARGUMENT unless it is a whole number from `least` to `most`. */
export function checkWhole(name: string, value: number, least: number, most: number): void {
  if (isWhole(value, least, most)) return
  const message = `${name} is ${String(value)}; ${wholeRule(least, most)}`
  throw new EastGuardError('INVALID_ARGUMENT', message)
}

function isWhole(value: unknown, least: number, most: number): boolean {
  return Number.isSafeInteger(value) && (value as number) >= least && (value as number) <= most
}

function wholeRule(least: number, most: number): string {
  return `a whole number from ${least} to ${most} is allowed`
}

export function whole(least: number, most: number): z.ZodType<number> {
  return z.custom<number>((value) => isWhole(value, least, most), wholeRule(least, most))
}

export function milliseconds(least: number): z.ZodType<number> {
  return whole(least, TIMER_MS_MOST)
}

export function text(): z.ZodType<string> {
  return z.string('a text is needed')
}

export function flag(): z.ZodType<boolean> {
  return z.boolean('true or false is allowed')
}

export function oneOf<const Choice extends string>(choices: readonly Choice[]): z.ZodType<Choice> {
  const named = choices.map((choice) => `'${choice}'`).join(', ')
  return z.enum(choices, `one of ${named} is allowed`) as z.ZodType<Choice>
}
