// JSON.stringify for records. It refuses the values that JSON would silently turn into `null` or `{}`.

/** Throws a TypeError that names the value's path. */
export function jsonText(value: unknown): string {
  let text: string | undefined
  try {
    text = JSON.stringify(value)
  } catch (error) {
    // Finds the path of a bigint.
    checkMembers(value)
    throw error
  }
  // A replacer is several times slower, so it runs only if the text shows a possible loss.
  if (text === undefined || text.includes('null') || text.includes('{}')) checkMembers(value)
  return text
}

function checkMembers(root: unknown): void {
  const parents = new Map<unknown, readonly [holder: unknown, key: string]>()
  const pathOf = (holder: unknown, key: string): string[] => {
    const parent = parents.get(holder)
    return parent === undefined ? [] : [...pathOf(...parent), key]
  }
  JSON.stringify(root, function (this: Record<string, unknown>, key, value: unknown) {
    const isProperty = parents.has(this) && !Array.isArray(this)
    const fault = faultOf(value, value === null ? this[key] : value, isProperty)
    if (fault !== undefined)
      throw new TypeError(`${pathOf(this, key).join('.') || 'the value'} ${fault}`)
    if (typeof value === 'object' && !parents.has(value)) parents.set(value, [this, key])
    return value
  })
}

/** `value` is the result of the `toJSON` of `given`. A property that JSON omits reads as undefined. */
function faultOf(value: unknown, given: unknown, isProperty: boolean): string | undefined {
  switch (typeof value) {
    case 'number':
      return Number.isFinite(value) ? undefined : `is ${value}, which JSON would store as null`
    case 'bigint':
      return 'is a bigint, which JSON cannot store; write it as a string'
    case 'undefined':
    case 'function':
    case 'symbol':
      return isProperty
        ? undefined
        : `is ${value === undefined ? '' : 'a '}${typeof value}, which JSON cannot store`
    case 'object':
      return objectFault(value, Object.prototype.toString.call(given).slice(8, -1))
    default:
      return undefined
  }
}

function objectFault(value: object | null, kind: string): string | undefined {
  if (value === null)
    return kind === 'Date' ? 'is an invalid Date, which JSON would store as null' : undefined
  if (kind === 'Promise') return 'is a promise; await it first'
  if (
    !/^(Map|Set|WeakMap|WeakSet|RegExp|Error|ArrayBuffer|Blob|Headers|URLSearchParams)$/.test(kind)
  )
    return undefined
  return Object.keys(value).length === 0
    ? `is of the class ${kind}, which JSON would store as {}; convert it first`
    : undefined
}
