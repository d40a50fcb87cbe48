// The staging token of a split's or merge's child. It ends with the parent's range, segment and
// attempt, so that a replica can tell from the file name alone that the resize cannot commit.

import type { Parent } from './resize-plan.ts'

type ParentAttempt = Pick<Parent, 'range' | 'segment' | 'attempt'>

/** Keeps a token within its 64 characters. */
const RADIX = 36

export function childToken(randomHex: string, { range, segment, attempt }: ParentAttempt): string {
  return [randomHex, ...[range, segment, attempt].map((n) => n.toString(RADIX))].join('-')
}

/** Undefined for the token of a roll. */
export function parentOfToken(token: string): ParentAttempt | undefined {
  const [, range, segment, attempt] = token.split('-').map((part) => Number.parseInt(part, RADIX))
  if (range === undefined || segment === undefined || attempt === undefined) return undefined
  return { range, segment, attempt }
}
