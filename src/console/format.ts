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

export function bytes(value: number | null): string {
  if (value === null) return UNKNOWN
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

export function sentence(text: string): string {
  return text && `${text.charAt(0).toUpperCase()}${text.slice(1).replace(/\.$/, '')}.`
}

/** Changes only white space, so that large numbers keep their digits. Other text is unchanged. */
export function indentJson(text: string): string {
  try {
    JSON.parse(text)
  } catch {
    return text
  }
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
