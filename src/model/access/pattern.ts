// A name or a prefix as text: `orders` or `orders-*`. The name of a group may itself end in a star,
// which is written `\*`. Backslashes directly before the last star are doubled.

import type { Grant } from './types.ts'

export type Pattern = Pick<Grant, 'name' | 'prefix'>

export function parsePattern(text: string): Pattern {
  if (!text.endsWith('*')) return { name: text, prefix: false }
  const slashes = finalBackslashes(text.slice(0, -1))
  const stem = text.slice(0, -1 - Math.ceil(slashes / 2))
  return slashes % 2 === 0 ? { name: stem, prefix: true } : { name: `${stem}*`, prefix: false }
}

export function showPattern({ name, prefix }: Pattern): string {
  if (!prefix && !name.endsWith('*')) return name
  const stem = prefix ? name : name.slice(0, -1)
  return `${stem}${'\\'.repeat(finalBackslashes(stem) + (prefix ? 0 : 1))}*`
}

/** Whether `outer` matches every name that `inner` matches. */
export function covers(outer: Pattern, inner: Pattern): boolean {
  return outer.prefix
    ? inner.name.startsWith(outer.name)
    : !inner.prefix && inner.name === outer.name
}

function finalBackslashes(text: string): number {
  let count = 0
  while (text[text.length - 1 - count] === '\\') count++
  return count
}
