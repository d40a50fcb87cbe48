// Formats numbers, times and JSON for display.

const UNKNOWN = '–'
const BYTE_UNITS = ['B', 'KiB', 'MiB', 'GiB', 'TiB', 'PiB']
const TIME_UNITS = [
  ['d', 86_400_000],
  ['h', 3_600_000],
  ['min', 60_000],
  ['s', 1000],
] as const
const JSON_TOKEN = /"[^"\\]*(?:\\.[^"\\]*)*"|\{\s*\}|\[\s*\]|[{}[\],:]|\s+/g
const INDENT_MAX = 40
const decimal = new Intl.NumberFormat('en', { maximumFractionDigits: 1 })

export function count(value: number | null | undefined): string {
  return typeof value === 'number' ? decimal.format(value) : UNKNOWN
}

export function plural(value: number, noun: string): string {
  return `${count(value)} ${noun}${value === 1 ? '' : 's'}`
}

/** Runs of consecutive numbers, such as `0–3, 7`. */
export function spans(numbers: readonly number[]): string {
  const sorted = numbers.toSorted((a, b) => a - b)
  const firsts = sorted.filter((each, i) => sorted[i - 1] !== each - 1)
  const lasts = sorted.filter((each, i) => sorted[i + 1] !== each + 1)
  return firsts.map((first, i) => [...new Set([first, lasts[i]])].join('–')).join(', ')
}

export function partitionSpan(range: { firstPartition: number; endPartition: number }): string {
  return [...new Set([range.firstPartition, range.endPartition - 1])].join('–')
}

/** Not rounded, in the form that the broker reads. */
export function exactBytes(value: number): string {
  const power = BYTE_UNITS.findLastIndex(
    (_, i) => i === 0 || (i < 5 && value > 0 && value % 1024 ** i === 0),
  )
  return `${value / 1024 ** power} ${BYTE_UNITS[power]}`
}

/** Not rounded, in the form that the broker reads. */
export function exactDuration(ms: number): string {
  let rest = ms
  const terms = [...TIME_UNITS, ['ms', 1] as const].flatMap(([unit, size]) => {
    const whole = Math.floor(rest / size)
    rest %= size
    return whole === 0 ? [] : `${whole} ${unit}`
  })
  return terms.join(' ') || '0 ms'
}

export function bytes(value: number | null | undefined): string {
  if (typeof value !== 'number') return UNKNOWN
  const power = Math.floor(Math.log2(Math.max(1, value)) / 10)
  return `${count(value / 1024 ** power)} ${BYTE_UNITS[power]}`
}

export function duration(ms: number): string {
  if (ms < 0) return 'Unlimited'
  const [unit, size] = TIME_UNITS.find(([, each]) => ms >= each) ?? ['ms', 1]
  return `${count(ms / size)} ${unit}`
}

/** Local time. The Swedish locale writes dates in ISO order. */
export function dateTime(ms: number): string {
  return ms < 0 ? UNKNOWN : new Date(ms).toLocaleString('sv')
}

/** A first word such as `retention_ms` keeps its case. */
export function sentence(text: string): string {
  const capital = /^[a-z]+[_.]/.test(text) ? text : text.charAt(0).toUpperCase() + text.slice(1)
  return text && (/[.?]$/.test(text) ? capital : `${capital}.`)
}

export function isJson(text: string): boolean {
  try {
    JSON.parse(text)
    return true
  } catch {
    return false
  }
}

/** Changes only white space, so that large numbers keep their digits. Other text is unchanged. */
export function indentJson(text: string): string {
  if (!isJson(text)) return text
  let depth = 0
  const newline = (change: number): string => {
    depth += change
    return `\n${'  '.repeat(Math.min(depth, INDENT_MAX))}`
  }
  return text.replace(JSON_TOKEN, (token) => {
    if (token === '{' || token === '[') return token + newline(1)
    if (token === '}' || token === ']') return newline(-1) + token
    if (token === ',') return token + newline(0)
    return token === ':' ? ': ' : token.trim()
  })
}
