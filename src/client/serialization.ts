// Converts keys and values between application types and bytes. Null is never converted.

import type { Data } from './api.ts'

export interface Serializer<T> {
  readonly serialize: (value: T) => Data
}

export interface Deserializer<T> {
  readonly deserialize: (bytes: Uint8Array) => T
}

export interface Serde<T> extends Serializer<T>, Deserializer<T> {}

export interface Serializers<K, V> {
  readonly keySerializer?: Serializer<K> | undefined
  readonly valueSerializer?: Serializer<V> | undefined
}

export interface Deserializers<K, V> {
  readonly keyDeserializer?: Deserializer<K> | undefined
  readonly valueDeserializer?: Deserializer<V> | undefined
}

const TEXT = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true })
/** Drops a byte order mark, which JSON.parse rejects. */
const JSON_TEXT = new TextDecoder('utf-8', { fatal: true })

/** UTF-8 text. Invalid bytes are an error. */
export function stringSerde(): Serde<string> {
  return { serialize: (value) => value, deserialize: (bytes) => TEXT.decode(bytes) }
}

/** JSON. A schema, such as one of Zod, validates what is read and determines the type. */
export function jsonSerde<T = unknown>(schema?: { parse(value: unknown): T }): Serde<T> {
  return {
    serialize: (value) => JSON.stringify(value),
    deserialize: (bytes) => {
      const value: unknown = JSON.parse(JSON_TEXT.decode(bytes))
      return schema === undefined ? (value as T) : schema.parse(value)
    },
  }
}
