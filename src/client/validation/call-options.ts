// The options of a single call. A call that changes something refuses an unknown name, which may be
// meant to hold it back. One that only reads warns once.

import { TIMER_MS_MAX } from '../../base/timing.ts'
import type { ClientLog } from '../api.ts'
import { type Fields, hasFields, invalidArgument, isOmitted, optionalObject } from './arguments.ts'
import { checkNames, unknownName } from './names.ts'

/** Bounds the memory and the log lines spent on option names that never repeat. */
const WARNINGS_MAX = 100

export class CallOptionsReader {
  private readonly log: ClientLog
  private readonly warned = new Set<string>()

  constructor(log: ClientLog) {
    this.log = log
  }

  /** Returns the options of `call` as an object, and warns about those that are not in `names`. */
  read(call: string, input: unknown, names: readonly string[]): Fields {
    const options = this.toObject(call, input)
    for (const option of Object.keys(options)) {
      if (names.includes(option) || !this.isFirst(`${call} ${option}`)) continue
      const { message } = unknownName(call, option, names)
      this.log.warn(`ignoring an unknown option: ${message}`, { call, option })
    }
    return options
  }

  /** The same for a call that changes something. Throws INVALID_ARGUMENT instead of warning. */
  check(call: string, input: unknown, names: readonly string[]): Fields {
    const options = this.toObject(call, input)
    checkNames(call, options, names)
    return options
  }

  private toObject(call: string, input: unknown): Fields {
    if (isSignal(input)) return { signal: input }
    // `list.map(call)` passes an index here.
    if (typeof input === 'number') {
      if (this.isFirst(call))
        this.log.warn(`${call} ignores a number in place of its options`, { call })
      return {}
    }
    return optionalObject(`the options argument of ${call}`, input)
  }

  private isFirst(key: string): boolean {
    if (this.warned.has(key) || this.warned.size >= WARNINGS_MAX) return false
    this.warned.add(key)
    return true
  }
}

/** For a call that changes something and has no options. `further` are its surplus arguments. */
export function checkNoOptions(call: string, further: readonly unknown[]): void {
  for (const options of further) if (hasFields(options)) checkNames(call, options, [])
}

export function signalOption({ signal }: Fields): AbortSignal | undefined {
  if (isOmitted(signal)) return undefined
  if (isSignal(signal)) return signal
  throw invalidArgument('signal', signal, 'an AbortSignal is needed')
}

/** A timeout that has already run out is allowed: callers compute it from their own deadline. */
export function timeoutOption({ timeoutMs }: Fields): number | undefined {
  if (timeoutMs === undefined || timeoutMs === null) return undefined
  const ms =
    typeof timeoutMs === 'string' && /^\d+$/.test(timeoutMs) ? Number(timeoutMs) : timeoutMs
  if (typeof ms === 'number' && !Number.isNaN(ms)) return Math.min(ms, TIMER_MS_MAX)
  throw invalidArgument('timeoutMs', timeoutMs, 'a number of milliseconds is needed')
}

/** Goes by shape, so that polyfills and signals of another realm pass. */
function isSignal(value: unknown): value is AbortSignal {
  return (
    hasFields(value) &&
    typeof value['aborted'] === 'boolean' &&
    typeof value['addEventListener'] === 'function' &&
    typeof value['removeEventListener'] === 'function'
  )
}
