// Serializes and encodes a record. With an asynchronous serializer, the other fields are checked and
// copied at once, so that the caller may reuse its buffers.

import { type AnySerializers, serializeRecord, serializerError } from '../record-conversion.ts'
import { type Fields, isThenable } from '../validation/arguments.ts'
import { tooLarge, typed } from './errors.ts'
import type { RecordBytes, WaitingRecord } from './pending-send.ts'
import { capture, dataBytes, encodeRecord, recordSize } from './record.ts'
import { BATCH_OVERHEAD_BYTES, type ProducerSettings } from './settings.ts'

export interface SerializedRecord extends RecordBytes {
  /** The whole record, if a serializer has not finished. Rejects with INVALID_ARGUMENT. */
  readonly pending?: Promise<RecordBytes>
}

/** Throws INVALID_ARGUMENT. */
export function serializedRecord(
  input: unknown,
  serializers: AnySerializers,
  nowMs: number,
): SerializedRecord {
  const record = serializeRecord(input, serializers)
  if (record === input) return encodeRecord(input, nowMs)
  const { key, value } = record as Fields
  const awaitsKey = isThenable(key) && key !== (input as Fields)['key']
  const awaitsValue = isThenable(value) && value !== (input as Fields)['value']
  if (!awaitsKey && !awaitsValue) return encodeRecord(record, nowMs)
  const results = Promise.all([key, value]).catch((cause: unknown) => {
    throw serializerError(cause)
  })
  // The other fields may be refused first.
  results.catch(() => {})
  const fields = {
    ...(record as Fields),
    ...(awaitsKey && { key: null }),
    ...(awaitsValue && { value: null }),
  }
  const rest = capture(encodeRecord(fields, nowMs))
  const pending = results.then(([key, value]) =>
    capture({
      ...rest,
      // `false` is refused, so that a missing result does not send the record without a key.
      key: awaitsKey ? dataBytes('key', key ?? false) : rest.key,
      value: awaitsValue ? dataBytes('value', value) : rest.value,
      shared: true,
    }),
  )
  pending.catch(() => {})
  return { pending, ...rest }
}

/** Throws RECORD_TOO_LARGE. */
export function checkedSize(record: RecordBytes, { maxBatchBytes }: ProducerSettings): number {
  const size = recordSize(record)
  const max = maxBatchBytes - BATCH_OVERHEAD_BYTES
  if (size > max) throw tooLarge(size, max, 'maxBatchBytes allows')
  return size
}

/** Puts the serializers' results into a waiting record, or fails its send. Never rejects. */
export async function complete(
  waiting: WaitingRecord,
  pending: Promise<RecordBytes>,
  settings: ProducerSettings,
): Promise<void> {
  try {
    waiting.record = await pending
    waiting.sizeBytes = checkedSize(waiting.record, settings)
  } catch (error) {
    waiting.outgoing.failed(typed(error))
  }
  waiting.isSerializing = false
}
