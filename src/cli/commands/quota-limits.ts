// The limits of a quota as text. 0 leaves the user with the default, and the largest value exempts it.

import type { Quota } from '../../model/access/types.ts'
import { showExactBytes } from '../output.ts'
import { isUnlimited, meansUnlimited, size, wholeNumber } from './arguments.ts'

interface Limit {
  readonly property: keyof Quota
  /** Throws InvalidArgumentError. */
  readonly read: (text: string) => number
  readonly show: (value: number) => number | string
}

function limit(property: keyof Quota, read: Limit['read'], show: Limit['show']): Limit {
  return {
    property,
    read: (text) => {
      if (/^(0|-|default)$/i.test(text)) return 0
      return /^(exempt|-1)$/i.test(text) || meansUnlimited(text)
        ? Number.MAX_SAFE_INTEGER
        : read(text)
    },
    show: (value) => {
      if (value === 0) return '-'
      return isUnlimited(value) ? 'exempt' : show(value)
    },
  }
}

function rate(property: keyof Quota): Limit {
  return limit(
    property,
    (text) => size(text.replace(/\/s$/, '')),
    (value) => `${showExactBytes(value)}/s`,
  )
}

/** By the names of the options of `set-quota`. */
export const QUOTA_LIMITS: Readonly<Record<'produce' | 'consume' | 'connections', Limit>> = {
  produce: rate('produceBytesPerSecond'),
  consume: rate('consumeBytesPerSecond'),
  connections: limit('connections', wholeNumber(0), (value) => value),
}
