// The value types of Kafka's configs: which texts each accepts, and how it prints them.

export const CONFIG_TYPE = { BOOLEAN: 1, STRING: 2, INT: 3, LONG: 5, DOUBLE: 6, LIST: 7 } as const

export const INT_MAX: bigint = 2n ** 31n - 1n
export const LONG_MAX: bigint = 2n ** 63n - 1n

export interface ValueType {
  readonly configType: number
  /** Describes the allowed values in error messages. */
  readonly allowed: string
  /** The value as DescribeConfigs prints it, or undefined if the text is not allowed. */
  normalize(text: string): string | undefined
}

/** As in Java, every character up to the space counts as white space, and no other. */
function trim(text: string): string {
  let [from, to] = [0, text.length]
  while (from < to && text.charCodeAt(from) <= 0x20) from++
  while (from < to && text.charCodeAt(to - 1) <= 0x20) to--
  return text.slice(from, to)
}

function integer(configType: number, min: bigint, max: bigint): ValueType {
  return {
    configType,
    allowed: `a whole number from ${min} to ${max}`,
    normalize(text) {
      const digits = trim(text)
      if (!/^[+-]?0*\d{1,19}$/.test(digits)) return undefined
      const value = BigInt(digits)
      return value >= min && value <= max ? String(value) : undefined
    },
  }
}

export function int(min: bigint = -INT_MAX - 1n, max: bigint = INT_MAX): ValueType {
  return integer(CONFIG_TYPE.INT, min, max)
}

export function long(min: bigint = -LONG_MAX - 1n): ValueType {
  return integer(CONFIG_TYPE.LONG, min, LONG_MAX)
}

export function oneOf(...choices: readonly string[]): ValueType {
  return {
    configType: CONFIG_TYPE.STRING,
    allowed: choices.join(' or '),
    normalize: (text) => choices.find((choice) => choice === trim(text)),
  }
}

export const TEXT: ValueType = {
  configType: CONFIG_TYPE.STRING,
  allowed: 'any text',
  normalize: trim,
}

export const BOOLEAN: ValueType = {
  configType: CONFIG_TYPE.BOOLEAN,
  allowed: 'true or false',
  normalize: (text) => oneOf('true', 'false').normalize(text.toLowerCase()),
}

export const GZIP_LEVEL: ValueType = {
  configType: CONFIG_TYPE.INT,
  allowed: '1 to 9, or -1',
  normalize: (text) => int(1n, 9n).normalize(text) ?? int(-1n, -1n).normalize(text),
}

/** Kafka's range check lets NaN pass. */
export const RATIO: ValueType = {
  configType: CONFIG_TYPE.DOUBLE,
  allowed: '0 to 1',
  normalize(text) {
    const number = trim(text)
    if (/^[+-]?NaN$/.test(number)) return 'NaN'
    if (!/^[+-]?(\d+(\.\d*)?|\.\d+)(e[+-]?\d+)?[df]?$/i.test(number)) return undefined
    const value = Number.parseFloat(number)
    return value >= 0 && value <= 1 ? printRatio(value) : undefined
  },
}

/** In the notation of Java's Double.toString. */
function printRatio(value: number): string {
  if (Object.is(value, -0)) return '-0.0'
  const [digits = '', exponent] =
    value === 0 || value >= 0.001 ? [String(value)] : value.toExponential().split('e')
  return `${digits}${digits.includes('.') ? '' : '.0'}${exponent ? `E${exponent}` : ''}`
}

function listItems(text: string): string[] {
  return trim(text) === '' ? [] : text.split(',').map(trim)
}

export const CLEANUP_POLICIES: ValueType = {
  configType: CONFIG_TYPE.LIST,
  allowed: "'delete', 'compact', 'compact,delete' or an empty list",
  normalize(text) {
    const items = [...new Set(listItems(text))]
    return items.every((item) => item === 'delete' || item === 'compact') ? items.join() : undefined
  },
}

export const REPLICA_LIST: ValueType = {
  configType: CONFIG_TYPE.LIST,
  allowed: '* or a list of partition:broker',
  normalize(text) {
    const items = listItems(text)
    const isValid = items.join('') === '*' || items.every((item) => /^(\d+:\d+)?$/.test(item))
    return isValid ? items.join() : undefined
  },
}

/** APPEND and SUBTRACT. Like Kafka, they compare items as written, with their white space. */
export function editList(list: string, edit: 'append' | 'subtract', operand: string): string {
  const items = list.split(',').filter((item) => item !== '')
  const operands = operand.split(',')
  while (operand !== '' && operands.at(-1) === '') operands.pop()
  if (edit === 'append') {
    const present = new Set(items)
    return [...items, ...new Set(operands.filter((item) => !present.has(item)))].join()
  }
  const counts = new Map<string, number>()
  for (const item of operands) counts.set(item, (counts.get(item) ?? 0) + 1)
  return items
    .filter((item) => {
      const count = counts.get(item) ?? 0
      counts.set(item, count - 1)
      return count <= 0
    })
    .join()
}
