// Converts keys and values between application types and bytes. Null is never converted.

import { EastGuardError } from '../base/errors.ts'
import { describeIssues, type Issue } from './schema-issues.ts'
import type { Bytes, Data } from './types.ts'

export interface Serializer<T> {
  readonly serialize: (value: T) => Data
}

export interface Deserializer<T> {
  readonly deserialize: (bytes: Bytes) => T
}

export interface Serde<T> extends Serializer<T>, Deserializer<T> {}

/** A serializer that may return a promise. Records are stored in the order of their sends. */
export interface AsyncSerializer<T> {
  readonly serialize: (value: T) => Data | PromiseLike<Data>
}

/** A deserializer that may return a promise. Records are delivered in order, once it has resolved. */
export interface AsyncDeserializer<T> {
  readonly deserialize: (bytes: Bytes) => T | PromiseLike<T>
}

export interface Serializers<K, V> {
  readonly keySerializer?: Serializer<K> | undefined
  readonly valueSerializer?: Serializer<V> | undefined
}

export interface Deserializers<K, V> {
  readonly keyDeserializer?: Deserializer<K> | undefined
  readonly valueDeserializer?: Deserializer<V> | undefined
}

export interface AsyncSerializers<K, V> {
  readonly keySerializer?: AsyncSerializer<K> | undefined
  readonly valueSerializer?: AsyncSerializer<V> | undefined
}

export interface AsyncDeserializers<K, V> {
  readonly keyDeserializer?: AsyncDeserializer<K> | undefined
  readonly valueDeserializer?: AsyncDeserializer<V> | undefined
}

const TEXT = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true })
/** Drops a byte order mark, which JSON.parse rejects. */
const JSON_TEXT = new TextDecoder('utf-8', { fatal: true })

/** UTF-8 text. Invalid bytes are an error. */
export function stringSerde(): Serde<string> {
  return { serialize: (value) => value, deserialize: (bytes) => TEXT.decode(bytes) }
}

/** A validator by the Standard Schema specification, as in Zod, Valibot and ArkType. */
export interface StandardSchema<T> {
  readonly '~standard': {
    readonly validate: (value: unknown) => Validation<T> | Promise<Validation<T>>
    readonly types?: { readonly output: T } | undefined
  }
}

type Validation<T> =
  | { readonly value: T; readonly issues?: undefined }
  | { readonly issues: readonly Issue[] }

interface Parser<T> {
  parse(value: unknown): T
  parseAsync?(value: unknown): unknown
}

type Validator<T> = StandardSchema<T> | Parser<T>

/**
 * JSON. A schema validates what is read and determines the type. With one that validates
 * asynchronously, `deserialize` returns a promise, which consumers and pipelines await.
 */
export function jsonSerde<T = unknown>(schema?: Validator<T>): Serde<T> {
  let validate: ((value: unknown) => T) | undefined
  return {
    serialize: (value) => {
      // It would be stored as {}.
      if (value instanceof Promise) throw new TypeError('the value is a promise; await it first')
      return JSON.stringify(value)
    },
    deserialize: (bytes) => {
      const value: unknown = JSON.parse(JSON_TEXT.decode(bytes))
      return schema === undefined ? (value as T) : (validate ??= validatorOf(schema))(value)
    },
  }
}

/** `parse` comes first, because it throws the library's own error. */
function validatorOf<T>(schema: Validator<T>): (value: unknown) => T {
  if ('parse' in schema) return parserOf(schema)
  if (!('~standard' in schema)) throw invalidSchema()
  return (value) => {
    const result = schema['~standard'].validate(value)
    return 'then' in result ? (result.then(valueOf) as T) : valueOf(result)
  }
}

/** Zod reveals that a schema is asynchronous only by an error of `parse`. */
function parserOf<T>(schema: Parser<T>): (value: unknown) => T {
  let isAsync = false
  return (value) => {
    try {
      if (!isAsync) return schema.parse(value)
    } catch (error) {
      isAsync = schema.parseAsync !== undefined && /during synchronous parse/.test(String(error))
      if (!isAsync) throw error
    }
    return schema.parseAsync?.(value) as T
  }
}

function invalidSchema(): EastGuardError {
  const message = "jsonSerde's argument is not a Standard Schema, and has no parse method"
  return new EastGuardError('INVALID_ARGUMENT', message)
}

function valueOf<T>(result: Validation<T>): T {
  const { issues } = result
  if (issues === undefined) return result.value
  throw Object.assign(new TypeError(describeIssues(issues)), { issues })
}
