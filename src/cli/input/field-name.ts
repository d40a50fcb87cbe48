// Finds the column or field that an option such as --key-field names.

import { nearestName } from '../../base/nearest-name.ts'
import { UsageError } from '../failure.ts'

/** Longer names are not compared for a suggestion, which takes quadratic time. */
const NAME_LENGTH_MAX = 100

export type FieldRole = 'key' | 'id' | 'schedule-id'

/** The one name that differs from `typed` only in case, outer spaces or Unicode form. */
export function sameName(
  role: FieldRole,
  typed: string,
  names: readonly string[],
): string | undefined {
  const fold = (name: string): string => name.trim().normalize().toUpperCase()
  const wanted = fold(typed)
  const [first, second] = names.filter((name) => name !== '' && fold(name) === wanted)
  if (second === undefined) return first
  throw new UsageError(
    `--${role}-field: '${typed}' could be '${first}' or '${second}'; give one of them`,
  )
}

/** A suggestion to append to a message, or ''. */
export function didYouMean(typed: string, names: readonly string[]): string {
  const isShort = (name: string): boolean => name !== '' && name.length <= NAME_LENGTH_MAX
  const near = isShort(typed) ? nearestName(typed, names.filter(isShort)) : undefined
  // Any two names of two letters are near each other.
  const sharesStart = near?.[0]?.toUpperCase() === typed[0]?.toUpperCase()
  return near !== undefined && (sharesStart || typed.length > 4) ? ` (did you mean '${near}'?)` : ''
}
