// "Did you mean" suggestions for misspelled names.

const EDIT_DISTANCE_MAX = 2

/** The nearest of `names`; undefined when none is near. */
export function nearestName<Name extends string>(
  written: string,
  names: Iterable<Name>,
): Name | undefined {
  let nearest: Name | undefined
  let least = EDIT_DISTANCE_MAX + 1
  for (const name of names) {
    const slips = distance(plain(written), plain(name))
    if (slips < least) {
      least = slips
      nearest = name
    }
  }
  return nearest
}

/** Normalises snake_case, kebab-case and camelCase to one form. */
function plain(name: string): string {
  return name.replace(/[_-]/g, '').toLowerCase()
}

/** Levenshtein's distance: how many letters to change, add or remove. */
function distance(a: string, b: string): number {
  let row = Array.from({ length: b.length + 1 }, (_, i) => i)
  for (let i = 1; i <= a.length; i++) {
    const next = [i]
    for (let j = 1; j <= b.length; j++) {
      const change = (row[j - 1] as number) + (a[i - 1] === b[j - 1] ? 0 : 1)
      next.push(Math.min(change, (row[j] as number) + 1, (next[j - 1] as number) + 1))
    }
    row = next
  }
  return row[b.length] as number
}
