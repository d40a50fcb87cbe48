// Applies serializers and deserializers to whole records.

import * as z from 'zod'
import { EastGuardError } from '../base/errors.ts'
import type { ConsumerBatch, ConsumerRecord } from './api.ts'
import { describeFailure } from './schema-issues.ts'
import type { AsyncDeserializers, AsyncSerializers } from './serialization.ts'
import { deserializerFor, isDefinition } from './topic-definition.ts'
import { type Fields, hasFields, isThenable } from './validation/arguments.ts'

export type AnySerializers = AsyncSerializers<unknown, unknown>
export type AnyDeserializers = AsyncDeserializers<unknown, unknown>
export type AnyRecord = ConsumerRecord<unknown, unknown>
export type AnyBatch = ConsumerBatch<unknown, unknown>
type Shape<T> = { readonly [Name in keyof T]-?: z.ZodOptional<z.ZodType<T[Name]>> }

function withMethod<T>(name: string): z.ZodOptional<z.ZodType<T>> {
  return z
    .custom<T>(
      (input) => hasFields(input) && typeof input[name] === 'function',
      `stringSerde(), jsonSerde() or an object with a ${name} method is needed`,
    )
    .optional()
}

export const SERIALIZER_OPTIONS: Shape<AnySerializers> = {
  keySerializer: withMethod('serialize'),
  valueSerializer: withMethod('serialize'),
}

export const DESERIALIZER_OPTIONS: Shape<AnyDeserializers> = {
  keyDeserializer: withMethod('deserialize'),
  valueDeserializer: withMethod('deserialize'),
}

/** A record to send, with the fields that it inherits, as from the getters of a class. */
export function copyOf(record: Fields): Record<string, unknown> {
  if (Object.getPrototypeOf(record) === Object.prototype) return { ...record }
  const { topic, key, value, headers, timestamp, partition, deduplicationId } = record
  return { ...record, topic, key, value, headers, timestamp, partition, deduplicationId }
}

/** Throws INVALID_ARGUMENT. The record's shape is validated later, by `encodeRecord`. */
export function serializeRecord(record: unknown, serializers: AnySerializers): unknown {
  if (!hasFields(record)) return record
  const { topic } = record
  const definition = isDefinition(topic) ? topic : undefined
  const keys = definition?.key ?? serializers.keySerializer
  const values = definition?.value ?? serializers.valueSerializer
  if ((keys ?? values) === undefined) return record
  const copy = copyOf(record)
  if (definition !== undefined) copy['topic'] = definition.name
  const { key, value } = copy
  let keyData: unknown
  try {
    // `false` makes `encodeRecord` reject a missing result instead of sending no key.
    keyData = keys === undefined || isAbsent(key) ? key : (keys.serialize(key) ?? false)
    copy['key'] = keyData
    copy['value'] = values === undefined || isAbsent(value) ? value : values.serialize(value)
    return copy
  } catch (cause) {
    ignoreRejection(keyData)
    throw serializerError(cause)
  }
}

function isAbsent(data: unknown): boolean {
  return data === undefined || data === null
}

export function serializerError(cause: unknown): EastGuardError {
  const message = `could not serialize a record: ${describeFailure(cause)}`
  return new EastGuardError('INVALID_ARGUMENT', message, { cause })
}

function ignoreRejection(result: unknown): void {
  if (isThenable(result)) result.then(undefined, () => {})
}

export function hasDeserializer({ keyDeserializer, valueDeserializer }: AnyDeserializers): boolean {
  return (keyDeserializer ?? valueDeserializer) !== undefined
}

const deserializerErrors = new WeakSet<object>()

/** Whether `deserializeRecord` threw this error. */
export function isDeserializerError(error: unknown): boolean {
  return error instanceof EastGuardError && deserializerErrors.has(error)
}

/** Returns a promise only if a deserializer does. Fails with DECODE_FAILED. */
export function deserializeRecord(
  record: ConsumerRecord,
  deserializers: AnyDeserializers,
): AnyRecord | Promise<AnyRecord> {
  if (!hasDeserializer(deserializers)) return record
  const keys = deserializerFor(deserializers.keyDeserializer, record.topic)
  const values = deserializerFor(deserializers.valueDeserializer, record.topic)
  let key: unknown
  try {
    key = keys === undefined || record.key === null ? record.key : keys.deserialize(record.key)
    const value =
      values === undefined || record.value === null
        ? record.value
        : values.deserialize(record.value)
    if (!isThenable(key) && !isThenable(value)) return withContent(record, key, value)
    return awaitContent(record, key, value)
  } catch (cause) {
    ignoreRejection(key)
    throw deserializerError(record, cause)
  }
}

function withContent(record: ConsumerRecord, key: unknown, value: unknown): AnyRecord {
  const { topic, partition, offset, timestamp, headers } = record
  return { topic, partition, offset, timestamp, key, value, headers }
}

async function awaitContent(
  record: ConsumerRecord,
  key: unknown,
  value: unknown,
): Promise<AnyRecord> {
  try {
    return withContent(record, ...(await Promise.all([key, value])))
  } catch (cause) {
    throw deserializerError(record, cause)
  }
}

function deserializerError(
  { topic, partition, offset }: ConsumerRecord,
  cause: unknown,
): EastGuardError {
  const message = `could not deserialize offset ${offset} of ${topic}/${partition}: ${describeFailure(cause)}`
  const error = new EastGuardError('DECODE_FAILED', message, {
    cause,
    detail: { topic, partition, offset },
    hint: "fix the deserializer, or give a group's run() or a pipeline a deadLetterTopic or onFailure: 'skip'",
  })
  deserializerErrors.add(error)
  return error
}

interface ReadablePart {
  /** Ends where the failed record starts, and may be empty. */
  readonly readable: AnyBatch
  readonly failure?: { readonly record: ConsumerRecord; readonly error: unknown }
}

/** Deserializes a batch up to its first failure. */
export async function readablePart(
  batch: ConsumerBatch,
  deserializers: AnyDeserializers,
  deserialize: typeof deserializeRecord = deserializeRecord,
): Promise<ReadablePart> {
  if (!hasDeserializer(deserializers)) return { readable: batch }
  const records: AnyRecord[] = []
  for (const record of batch.records) {
    try {
      const typed = deserialize(record, deserializers)
      records.push(typed instanceof Promise ? await typed : typed)
    } catch (error) {
      return {
        readable: { ...batch, records, nextOffset: record.offset },
        failure: { record, error },
      }
    }
  }
  return { readable: { ...batch, records } }
}
