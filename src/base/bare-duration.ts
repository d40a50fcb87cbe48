// Recognises a duration that was typed without a unit and was probably not meant as milliseconds.

import { parseInteger } from './units.ts'

const SECOND_MS = 1000
const MINUTE_MS = 60_000
const DAY_MS = 86_400_000
const UNITS = [
  { name: 'd', ms: DAY_MS },
  { name: 'h', ms: 3_600_000 },
  { name: 'min', ms: MINUTE_MS },
  { name: 's', ms: SECOND_MS },
] as const

/** A bare number is suspect if it is this many times below the usual value, and below a minute. */
const SUSPECT_RATIO = 60

/**
 * Why a bare number is refused, with its likely meaning; undefined if it is plausible, has a unit,
 * or is 0 or -1. `usualMs` is a typical value of the setting, such as its default. The text reads
 * on after the setting's name and a colon.
 */
export function bareDurationFault(raw: string | number, usualMs: number): string | undefined {
  const count = parseInteger(raw)
  if (count === undefined || count <= 0) return undefined
  const isTiny = count < Math.min(MINUTE_MS, usualMs / SUSPECT_RATIO)
  // Such as 604800: whole days as seconds, but no whole minutes as milliseconds.
  const isDaysInSeconds = (count * SECOND_MS) % DAY_MS === 0 && count % MINUTE_MS !== 0
  if (!isTiny && !isDaysInSeconds) return undefined
  const likely = isDaysInSeconds ? inSeconds(count) : likelyMeaning(count, usualMs)
  const read = count < SECOND_MS ? '' : `, or ${count / SECOND_MS} s`
  return `${count} without a unit means ${count} milliseconds${read}. Write ${likely} if you mean that, or ${count}ms`
}

function likelyMeaning(count: number, usualMs: number): string {
  if (count >= 300 && count % 300 === 0) return inSeconds(count)
  const distance = (unitMs: number): number => Math.abs(Math.log((count * unitMs) / usualMs))
  const { name } = UNITS.reduce((best, unit) =>
    distance(unit.ms) < distance(best.ms) ? unit : best,
  )
  return `${count}${name}`
}

/** A number of seconds in the largest unit that divides it. */
function inSeconds(seconds: number): string {
  const total = seconds * SECOND_MS
  const { name, ms } = UNITS.find((unit) => total % unit.ms === 0) ?? UNITS[3]
  return `${total / ms}${name} (${seconds} seconds)`
}
