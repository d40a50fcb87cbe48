// Option validation. Errors give the option's name, its value and the allowed values.

import * as z from 'zod'
import { TIMER_MS_MAX } from '../../base/timing.ts'
import { invalidArgument, optionalObject } from './arguments.ts'
import { checkNames } from './names.ts'

/** Returns the options with defaults filled in. Throws INVALID_ARGUMENT, naming `owner`. */
export function checkOptions<Shape extends z.ZodRawShape>(
  owner: string,
  schema: z.ZodObject<Shape>,
  input: unknown,
): z.output<z.ZodObject<Shape>> {
  const options = optionalObject(`the options argument of ${owner}`, input)
  checkNames(owner, options, Object.keys(schema.shape))
  const result = schema.safeParse(options)
  if (result.success) return result.data
  const { path = [], message = 'another value is needed' } = result.error.issues[0] ?? {}
  const value = path.reduce<unknown>(
    (at, key) => (at as Record<PropertyKey, unknown>)[key],
    options,
  )
  throw invalidArgument(path.join('.'), value, message)
}

function isWhole(value: unknown, least: number, max: number): boolean {
  return Number.isSafeInteger(value) && (value as number) >= least && (value as number) <= max
}

function wholeRule(least: number, max: number): string {
  return `a whole number from ${least} to ${max} is allowed`
}

export function whole(least: number, max: number): z.ZodType<number> {
  return z.custom<number>((value) => isWhole(value, least, max), wholeRule(least, max))
}

export function milliseconds(least: number): z.ZodType<number> {
  return whole(least, TIMER_MS_MAX)
}

export function text(): z.ZodType<string> {
  return z.string('a string is needed')
}

export function callback<F>(): z.ZodType<F> {
  return z.custom<F>((input) => typeof input === 'function', 'a function is needed')
}

export function flag(): z.ZodType<boolean> {
  return z.boolean('true or false is allowed')
}

export function oneOf<const Choice extends string>(choices: readonly Choice[]): z.ZodType<Choice> {
  const named = choices.map((choice) => `'${choice}'`).join(', ')
  return z.enum(choices, `one of ${named} is allowed`) as z.ZodType<Choice>
}
