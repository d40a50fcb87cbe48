// A consumer's iterators with deserializers. A failure comes after all earlier records of the
// partition, with the position at the failed record.

import type { ConsumerBatch, ConsumerRecord } from './api.ts'
import {
  type AnyBatch,
  type AnyDeserializers,
  type AnyRecord,
  deserializeRecord,
  hasDeserializer,
  readablePart,
} from './record-conversion.ts'

interface Deliveries<Record, Batch> extends AsyncIterable<Record> {
  batches(): AsyncIterable<Batch>
}

interface RawConsumer extends Deliveries<ConsumerRecord, ConsumerBatch> {
  /** Takes back the latest delivery from this record on, so that it is delivered again. */
  putBack(record: ConsumerRecord): void
  /**
   * The application has not got the latest delivery, which starts with `first`, until the returned
   * function is called. That returns false if it must no longer get it, as after a seek.
   */
  withhold(first: ConsumerRecord): () => boolean
}

const DROPPED: unique symbol = Symbol('dropped')
type Converted<T> = T | Promise<T | typeof DROPPED>

/** Without a deserializer they add no cost per record. */
export function deserializing(
  consumer: RawConsumer,
  deserializers: AnyDeserializers,
): Partial<Deliveries<AnyRecord, AnyBatch>> {
  if (!hasDeserializer(deserializers)) return {}
  const records = consumer[Symbol.asyncIterator].bind(consumer)
  const batches = consumer.batches()
  const refuse = (record: ConsumerRecord, error: unknown): never => {
    consumer.putBack(record)
    throw error
  }
  const ofRecord = (record: ConsumerRecord): Converted<AnyRecord> => {
    try {
      const typed = deserializeRecord(record, deserializers)
      if (!(typed instanceof Promise)) return typed
      const release = consumer.withhold(record)
      return typed.then(
        (value) => (release() ? value : DROPPED),
        (error: unknown) => (release() ? refuse(record, error) : DROPPED),
      )
    } catch (error) {
      return refuse(record, error)
    }
  }
  const ofBatch = async (batch: ConsumerBatch): Promise<AnyBatch | typeof DROPPED> => {
    const release = consumer.withhold(batch.records[0] as ConsumerRecord)
    const { readable, failure } = await readablePart(batch, deserializers)
    if (!release()) return DROPPED
    if (failure === undefined) return readable
    consumer.putBack(failure.record)
    if (readable.records.length === 0) throw failure.error
    return readable
  }
  return {
    [Symbol.asyncIterator]: () => mapped(records(), ofRecord),
    batches: () => ({
      [Symbol.asyncIterator]: () =>
        mapped<ConsumerBatch, AnyBatch>(batches[Symbol.asyncIterator](), ofBatch),
    }),
  }
}

/** A failure closes the consumer, which leaves the delivery uncommitted. */
function mapped<A, B>(
  source: AsyncIterator<A>,
  convert: (item: A) => Converted<B>,
): AsyncIterator<B, undefined> {
  const end = async (): Promise<IteratorReturnResult<undefined>> => {
    await source.return?.()
    return { done: true, value: undefined }
  }
  return {
    return: end,
    next: async () => {
      for (;;) {
        const result = await source.next()
        if (result.done === true) return { done: true, value: undefined }
        try {
          const converted = convert(result.value)
          const value = converted instanceof Promise ? await converted : converted
          if (value !== DROPPED) return { done: false, value }
        } catch (error) {
          await end()
          throw error
        }
      }
    },
  }
}
