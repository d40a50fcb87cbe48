// Checks of the arguments of public calls, for callers without a type checker. A value with one
// clear meaning is converted and any other is refused with INVALID_ARGUMENT, before a request is
// sent: the wire encoders trust their input, and would turn `undefined` into partition 0.

import { inspect, types } from 'node:util'
import { EastGuardError } from '../../base/errors.ts'
import { checkTopicName } from '../../model/topic/name.ts'

const U32_MAX = 0xffff_ffff
/** A string of this length always fits into a text field of the protocol. */
export const TEXT_LENGTH_MAX: number = 0xffff / 3

export type Fields = Readonly<Record<string, unknown>>

export function invalidArgument(name: string, value: unknown, rule: string): EastGuardError {
  const limits = { depth: 1, maxStringLength: 100, maxArrayLength: 10, breakLength: Infinity }
  return new EastGuardError('INVALID_ARGUMENT', `${name} is ${inspect(value, limits)}; ${rule}`)
}

/** Names only the type, for record contents, which must stay out of logs. */
export function invalidType(name: string, value: unknown, rule: string): EastGuardError {
  const type = Object.prototype.toString.call(value).slice('[object '.length, -1).toLowerCase()
  return new EastGuardError('INVALID_ARGUMENT', `${name} is of type ${type}; ${rule}`)
}

/** `false` counts as omitted, because `condition && { ... }` yields it. */
export function isOmitted(value: unknown): value is undefined | null | false {
  return value === undefined || value === null || value === false
}

/** True for iterable objects, but not for strings. */
export function isIterable(value: unknown): value is Iterable<unknown> {
  return typeof value === 'object' && value !== null && Symbol.iterator in value
}

/** Whether the value is an object that keeps its contents in named properties. */
export function hasFields(value: unknown): value is Fields {
  if (typeof value !== 'object' || value === null) return false
  if (Object.getPrototypeOf(value) === Object.prototype) return true
  const opaque = types.isPromise(value) || types.isDate(value) || types.isAnyArrayBuffer(value)
  return !(opaque || isIterable(value) || value instanceof URL)
}

export function objectArgument(name: string, value: unknown): Fields {
  if (hasFields(value)) return value
  if (types.isMap(value)) return Object.fromEntries(value) as Fields
  throw invalidArgument(name, value, 'an object is needed')
}

export function optionalObject(name: string, value: unknown): Fields {
  return isOmitted(value) ? {} : objectArgument(name, value)
}

export function isThenable(value: unknown): value is PromiseLike<unknown> {
  return (
    typeof value === 'object' &&
    typeof (value as Partial<Promise<never>> | null)?.then === 'function'
  )
}

export function topicArgument(value: unknown): string {
  if (typeof value !== 'string') {
    throw invalidArgument('the topic name', value, 'a string is needed')
  }
  // The broker validates every name that is short enough to send.
  if (value.length > TEXT_LENGTH_MAX) checkTopicName(value)
  return value
}

/** Also takes a bigint, or digits as they come from `Object.keys` and environment variables. */
export function wholeArgument(name: string, value: unknown, max: number = U32_MAX): number {
  const digits = typeof value === 'bigint' || (typeof value === 'string' && /^\d+$/.test(value))
  const number = digits ? Number(value) : value
  if (typeof number === 'number' && Number.isInteger(number) && number >= 0 && number <= max) {
    return number
  }
  throw invalidArgument(name, value, `a whole number from 0 to ${max} is allowed`)
}

/** Milliseconds since 1970, or a Date. */
export function timeArgument(name: string, value: unknown, max: number): number {
  const isDate = typeof value === 'object' && types.isDate(value)
  return wholeArgument(name, isDate ? value.getTime() : value, max)
}

/** A copy of any iterable, or a list of the single item given. Undefined when omitted. */
export function optionalList<T>(value: unknown, check: (item: unknown) => T): T[] | undefined {
  if (value === undefined || value === null) return undefined
  return isIterable(value) ? Array.from(value, (item) => check(item)) : [check(value)]
}

export function partitionsArgument(value: unknown): number[] | undefined {
  return optionalList(value, (item) => wholeArgument('partition', item))
}
