// Applies serializers and deserializers to whole records.

import * as z from 'zod'
import { EastGuardError } from '../base/errors.ts'
import type { ConsumerBatch, ConsumerRecord } from './api.ts'
import { hasFields, isOmitted } from './arguments.ts'
import type { Deserializers, Serializers } from './serialization.ts'

export type AnySerializers = Serializers<unknown, unknown>
export type AnyDeserializers = Deserializers<unknown, unknown>
export type AnyRecord = ConsumerRecord<unknown, unknown>
export type AnyBatch = ConsumerBatch<unknown, unknown>
type Shape<T> = { readonly [Name in keyof T]-?: z.ZodOptional<z.ZodType<T[Name]>> }

function withMethod<T>(name: string): z.ZodOptional<z.ZodType<T>> {
  return z
    .custom<T>(
      (given) => hasFields(given) && typeof given[name] === 'function',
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

/** Throws INVALID_ARGUMENT. The record's shape is validated later, by `encodeRecord`. */
export function serializeRecord(record: unknown, serializers: AnySerializers): unknown {
  const { keySerializer: keys, valueSerializer: values } = serializers
  if ((keys ?? values) === undefined || !hasFields(record)) return record
  const { key, value } = record
  try {
    return {
      ...record,
      // `false` makes `encodeRecord` reject a missing result instead of sending no key.
      key: keys === undefined || isOmitted(key) ? key : (keys.serialize(key) ?? false),
      value: values === undefined || isOmitted(value) ? value : values.serialize(value),
    }
  } catch (cause) {
    throw new EastGuardError('INVALID_ARGUMENT', `could not serialize a record: ${String(cause)}`, {
      cause,
    })
  }
}

function hasDeserializer({ keyDeserializer, valueDeserializer }: AnyDeserializers): boolean {
  return (keyDeserializer ?? valueDeserializer) !== undefined
}

/** Throws DECODE_FAILED. */
export function deserializeRecord(
  record: ConsumerRecord,
  deserializers: AnyDeserializers,
): AnyRecord {
  if (!hasDeserializer(deserializers)) return record
  const { keyDeserializer: keys, valueDeserializer: values } = deserializers
  const { topic, partition, offset, timestamp, headers } = record
  try {
    const key =
      keys === undefined || record.key === null ? record.key : keys.deserialize(record.key)
    const value =
      values === undefined || record.value === null
        ? record.value
        : values.deserialize(record.value)
    return { topic, partition, offset, timestamp, key, value, headers }
  } catch (cause) {
    const message = `could not deserialize offset ${offset} of ${topic}/${partition}: ${String(cause)}`
    throw new EastGuardError('DECODE_FAILED', message, {
      cause,
      detail: { topic, partition, offset },
      hint: 'fix the deserializer, start after this offset, or use run() with a deadLetterTopic',
    })
  }
}

export function deserializeBatch(batch: ConsumerBatch, deserializers: AnyDeserializers): AnyBatch {
  if (!hasDeserializer(deserializers)) return batch
  return {
    ...batch,
    records: batch.records.map((record) => deserializeRecord(record, deserializers)),
  }
}

interface Deliveries<Record, Batch> extends AsyncIterable<Record> {
  batches(): AsyncIterable<Batch>
}

/** Replacements for a consumer's iterators. Without a deserializer they add no cost per record. */
export function deserializing(
  consumer: Deliveries<ConsumerRecord, ConsumerBatch>,
  deserializers: AnyDeserializers,
): Partial<Deliveries<AnyRecord, AnyBatch>> {
  if (!hasDeserializer(deserializers)) return {}
  const records = consumer[Symbol.asyncIterator]()
  const batches = consumer.batches()[Symbol.asyncIterator]()
  return {
    [Symbol.asyncIterator]: () =>
      mapped(records, (record) => deserializeRecord(record, deserializers)),
    batches: () => ({
      [Symbol.asyncIterator]: () =>
        mapped(batches, (batch) => deserializeBatch(batch, deserializers)),
    }),
  }
}

/** A failure closes the consumer, which leaves the delivery uncommitted. */
function mapped<A, B>(
  source: AsyncIterator<A>,
  convert: (item: A) => B,
): AsyncIterator<B, undefined> {
  const end = async (): Promise<IteratorReturnResult<undefined>> => {
    await source.return?.()
    return { done: true, value: undefined }
  }
  return {
    return: end,
    next: async () => {
      const result = await source.next()
      if (result.done === true) return { done: true, value: undefined }
      try {
        return { done: false, value: convert(result.value) }
      } catch (error) {
        await end()
        throw error
      }
    },
  }
}
