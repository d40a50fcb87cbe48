// Parses sizes and durations for the broker configuration, topic policies and command options.

type Units = ReadonlyMap<string, number>

function unitsOf(rows: readonly (readonly [names: string, factor: number])[]): Units {
  return new Map(rows.flatMap(([names, factor]) => names.split(' ').map((name) => [name, factor])))
}

/** A single letter is binary, as in the JVM's -Xmx1G. */
const SIZE_UNITS: Units = unitsOf([
  ['b byte bytes', 1],
  ['k ki kib', 1024],
  ['m mi mib', 1024 ** 2],
  ['g gi gib', 1024 ** 3],
  ['t ti tib', 1024 ** 4],
  ['kb', 1000],
  ['mb', 1000 ** 2],
  ['gb', 1000 ** 3],
  ['tb', 1000 ** 4],
])

const DURATION_UNITS: Units = unitsOf([
  ['ms millisecond milliseconds', 1],
  ['s sec secs second seconds', 1000],
  ['m min mins minute minutes', 60_000],
  ['h hr hrs hour hours', 3_600_000],
  ['d day days', 86_400_000],
  ['w week weeks', 604_800_000],
])

const TEXT_LENGTH_MAX = 100

/** A whole number without a unit; undefined for anything else. */
export function parseInteger(raw: string | number): number | undefined {
  if (typeof raw === 'string' && !/^-?\d+(\.0+)?$/.test(raw.trim())) return undefined
  return Number.isSafeInteger(Number(raw)) ? Number(raw) : undefined
}

/** Sums terms such as '1h 30m'. Units must descend, so that the typo '1m30m' is refused. */
function sumOfTerms(text: string, units: Units, termsMax: number): number | undefined {
  if (text.length > TEXT_LENGTH_MAX) return undefined
  const unsigned = text.replace(/^-/, '')
  const terms = [...unsigned.matchAll(/(\d+(?:\.\d+)?)\s*([a-z]+)\s*/gi)]
  if (terms.length === 0 || terms.length > termsMax) return undefined
  if (terms.map(([term]) => term).join('') !== unsigned) return undefined
  let sum = 0
  let previous = Number.POSITIVE_INFINITY
  for (const [, digits, unit = ''] of terms) {
    const factor = units.get(unit.toLowerCase())
    if (factor === undefined || factor >= previous) return undefined
    sum += Number(digits) * factor
    previous = factor
  }
  // Rounding must not produce 0 or -1, which mean "off" and "no limit".
  const negative = unsigned !== text
  if (!Number.isInteger(sum) && sum < 2) return undefined
  return parseInteger(negative ? 0 - Math.round(sum) : Math.round(sum))
}

/** Bytes of '64MiB', '1G', '1GB', '512' or 512; undefined for anything else. */
export function parseSize(raw: string | number): number | undefined {
  return parseInteger(raw) ?? sumOfTerms(String(raw).trim(), SIZE_UNITS, 1)
}

/** Milliseconds of '1h30m', '7 days', '1500' or 1500; undefined for anything else. */
export function parseDuration(raw: string | number): number | undefined {
  const text = String(raw).trim()
  if (durationAmbiguity(text) !== undefined) return undefined
  return parseInteger(raw) ?? sumOfTerms(text, DURATION_UNITS, Number.POSITIVE_INFINITY)
}

/** Why a duration has no single meaning, and what to write instead; undefined if it has one. */
export function durationAmbiguity(text: string): string | undefined {
  const [, count, unit = ''] = /^-?(\d+(?:\.\d+)?)\s*([a-z]+)/i.exec(text.trim()) ?? []
  const days = (each: number): string => `${Math.round(Number(count) * each)}d`
  if (unit === 'M') return `M is ambiguous: write ${count}min for minutes or ${days(30)} for months`
  if (/^(mo|months?)$/i.test(unit)) return `months differ in length: write ${days(30)}`
  if (/^(y|yrs?|years?)$/i.test(unit)) return `years differ in length: write ${days(365)}`
  return undefined
}
