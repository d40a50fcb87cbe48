// The serializers that check a schema. A write runs the check of a read on the text that it is
// about to store, because that text can differ from the value, as for a Date.

import { jsonText } from './json-text.ts'
import type { Bytes, Data } from './types.ts'
import { isThenable } from './validation/arguments.ts'
import {
  type StandardSchema,
  type Validate,
  type Validation,
  type Validator,
  validatorOf,
} from './validators.ts'

export const TEXT: { decode(bytes: Uint8Array): string } = new TextDecoder('utf-8', {
  fatal: true,
  ignoreBOM: true,
})
/** Drops a byte order mark, which JSON.parse rejects. */
const JSON_TEXT = new TextDecoder('utf-8', { fatal: true })

/** Serializes without the check, so that a table can look up any key, and at once. */
export const UNCHECKED: unique symbol = Symbol.for('eastguard.unchecked')

/** Both functions return a promise if the schema is asynchronous. */
interface SchemaSerde<T> {
  readonly serialize: (value: unknown) => Data
  readonly deserialize: (bytes: Bytes) => T
  readonly [UNCHECKED]?: (value: unknown) => Data
}

export function checkedJson<T>(schema: Validator<T> | undefined): SchemaSerde<T> {
  const parse = (bytes: Bytes): unknown => JSON.parse(JSON_TEXT.decode(bytes))
  if (schema === undefined) return { serialize: jsonText, deserialize: parse as () => T }
  let validator: Validate<T> | undefined
  const validate: Validate<T> = (value) => (validator ??= validatorOf(schema))(value)
  return {
    serialize: (value) => {
      const text = jsonText(value)
      return after(validate(JSON.parse(text)), () => text)
    },
    deserialize: (bytes) => validate(parse(bytes)),
    [UNCHECKED]: jsonText,
  }
}

/**
 * A string is stored as plain text, so that it gets the partition that other clients and tools give
 * it. Any other key is JSON. A read therefore tries the text first.
 */
export function checkedKey<T>(schema: StandardSchema<T>): SchemaSerde<T> {
  const validate = validatorOf(schema)
  // Unlike `validate`, this throws no error for a mismatch, which would cost many times the check.
  const tryText = (text: string) => schema['~standard'].validate(text) as Validation<T>
  const read = (text: string): T =>
    after(tryText(text), (result) => {
      if (result.issues === undefined) return result.value
      const value = parsedUnlessString(text)
      return validate(value === undefined ? text : value)
    })
  const textOf = (key: unknown): string => (typeof key === 'string' ? key : jsonText(key))
  return {
    serialize: (key) => {
      const text = textOf(key)
      if (!text.isWellFormed()) throw new TypeError('the key has an unpaired surrogate')
      if (typeof key === 'string') return after(validate(text), () => text)
      const value = parsedUnlessString(text)
      if (value === undefined) throw new TypeError(`the key ${text} must be given as a string`)
      return after(validate(value), () =>
        after(tryText(text), (result) => {
          if (result.issues !== undefined || result.value !== text) return text
          throw new TypeError(
            `the key ${text} would be read as a string; define the topic with key: jsonSerde(schema)`,
          )
        }),
      )
    },
    deserialize: (bytes) => read(TEXT.decode(bytes)),
    [UNCHECKED]: textOf,
  }
}

function parsedUnlessString(text: string): unknown {
  try {
    const value: unknown = JSON.parse(text)
    return typeof value === 'string' ? undefined : value
  } catch {
    return undefined
  }
}

function after<A, B>(result: A, next: (value: A) => B): B {
  return isThenable(result) ? (result.then(next as (value: unknown) => B) as B) : next(result)
}
