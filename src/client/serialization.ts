// Converts keys and values between application types and bytes. Null is never converted.

import { checkedJson, TEXT } from './schema-serdes.ts'
import type { Bytes, Data } from './types.ts'
import type { Validator } from './validators.ts'

export type { StandardSchema } from './validators.ts'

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

/** UTF-8 text. Invalid bytes are an error. */
export function stringSerde(): Serde<string> {
  return { serialize: (value) => value, deserialize: (bytes) => TEXT.decode(bytes) }
}

/**
 * JSON. It refuses to write what JSON would lose, such as NaN. A schema determines the type, and
 * validates the JSON of each write and read. With one that validates asynchronously, both functions
 * return a promise, which producers, consumers and pipelines await.
 */
export function jsonSerde<T = unknown>(schema?: Validator<T>): Serde<T> {
  return checkedJson(schema)
}
