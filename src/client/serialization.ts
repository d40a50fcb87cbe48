// Converts keys and values between application types and bytes. Null is never converted.

import type { Bytes, Data } from './api.ts'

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

/** JSON. A schema, such as one of Zod, validates what is read and determines the type. */
export function jsonSerde<T = unknown>(schema?: { parse(value: unknown): T }): Serde<T> {
  return {
    serialize: (value) => {
      // It would be stored as {}.
      if (value instanceof Promise) throw new TypeError('the value is a promise; await it first')
      return JSON.stringify(value)
    },
    deserialize: (bytes) => {
      const value: unknown = JSON.parse(JSON_TEXT.decode(bytes))
      return schema === undefined ? (value as T) : schema.parse(value)
    },
  }
}
