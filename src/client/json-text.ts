// JSON.stringify for records. It refuses the values that JSON would silently turn into `null` or `{}`.

const OPAQUE = /^(Map|Set|WeakMap|WeakSet|RegExp|Error|ArrayBuffer|Blob|Headers|URLSearchParams)$/

interface Loss {
  readonly path: (string | number)[]
  readonly reason: string
}

/** Throws a TypeError that names the value's path. */
export function jsonText(value: unknown): string {
  let text: string | undefined
  try {
    text = JSON.stringify(value)
  } catch (error) {
    // The search would not end in a circular value.
    if (error instanceof Error && error.message.includes('BigInt')) refuseLoss(value)
    throw error
  }
  if (text === undefined || text.includes('null') || text.includes('{}')) refuseLoss(value)
  return text
}

function refuseLoss(value: unknown): void {
  const found = lossIn(value, '', false)
  if (found !== undefined)
    throw new TypeError(`${found.path.join('.') || 'the value'} ${found.reason}`)
}

/** Visits what JSON.stringify visits. A property that JSON omits reads as undefined, and is no loss. */
function lossIn(given: unknown, key: string | number, isProperty: boolean): Loss | undefined {
  const convert = (given as { toJSON?: unknown } | null | undefined)?.toJSON
  const value: unknown = typeof convert === 'function' ? convert.call(given, String(key)) : given
  switch (typeof value) {
    case 'string':
    case 'boolean':
      return undefined
    case 'number':
      return Number.isFinite(value)
        ? undefined
        : loss(`is ${value}, which JSON would store as null`)
    case 'bigint':
      return loss('is a bigint, which JSON cannot store; write it as a string')
    case 'object':
      if (value !== null) return lossInMembers(value)
      return given !== null && classOf(given) === 'Date'
        ? loss('is an invalid Date, which JSON would store as null')
        : undefined
    case 'undefined':
    case 'function':
    case 'symbol':
      if (isProperty) return undefined
      return loss(`is ${value === undefined ? '' : 'a '}${typeof value}, which JSON cannot store`)
  }
}

function lossInMembers(value: object): Loss | undefined {
  const isList = Array.isArray(value)
  let count = 0
  for (const key of isList ? value.keys() : Object.keys(value)) {
    count++
    const found = lossIn((value as Record<string | number, unknown>)[key], key, !isList)
    if (found !== undefined) return { path: [key, ...found.path], reason: found.reason }
  }
  const kind = count === 0 ? classOf(value) : ''
  if (kind === 'Promise') return loss('is a promise; await it first')
  return OPAQUE.test(kind)
    ? loss(`is of the class ${kind}, which JSON would store as {}; convert it first`)
    : undefined
}

function classOf(value: unknown): string {
  return Object.prototype.toString.call(value).slice(8, -1)
}

function loss(reason: string): Loss {
  return { path: [], reason }
}
