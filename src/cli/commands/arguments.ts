// Argument parsers shared by commands. Invalid input causes a usage error.

import { InvalidArgumentError } from 'commander'
import { durationAmbiguity, parseDuration, parseSize } from '../../app/config/units.ts'

export function wholeNumber(least: number): (text: string) => number {
  return (text) => {
    const value = Number(text)
    if (!/^\d+$/.test(text) || !Number.isSafeInteger(value) || value < least) {
      throw new InvalidArgumentError(`a whole number of at least ${least} is expected.`)
    }
    return value
  }
}

export function duration(text: string): number {
  const value = parseDuration(text)
  if (value === undefined || value < 0) {
    throw new InvalidArgumentError(
      durationAmbiguity(text) ?? 'a duration such as 500, 30s or 1h is expected.',
    )
  }
  return value
}

export function size(text: string): number {
  const value = parseSize(text)
  if (value === undefined || value < 1) {
    throw new InvalidArgumentError('a size such as 100, 64KiB or 1MiB is expected.')
  }
  return value
}

/** Collects a repeatable option. */
export function collect(text: string, earlier: readonly string[] = []): readonly string[] {
  return [...earlier, text]
}
