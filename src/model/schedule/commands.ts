// The records that brokers append to a schedule log. Unlike a client's, they have no header, except
// for the cursor's. The value is a version, and then the command.

import { ByteReader, ByteWriter, Truncated } from '../../base/cursor.ts'
import * as s from '../../base/schema.ts'
import type { StoredRecord } from '../batch/decode.ts'
import { BatchBuilder, NOT_IDEMPOTENT } from '../batch/encode.ts'
import { encodeSpan, PIPELINE_EPOCH, SOURCE_HEADER, sourceName } from '../group/source-span.ts'
import type { TopicId } from '../ids.ts'

const VERSION = 1

/**
 * The log's *cursor* is its own pipeline position under this source. Everything that was fired below
 * that offset is delivered.
 */
export const CURSOR_SOURCE = 'delivered'

const DISPATCH = {
  /** The target's partition count, so that every broker places a key alike. */
  partitions: s.u32,
  /** A hash of the node id of the broker that has appended the command. */
  dispatcher: s.u32,
}

const COMMAND = s.union('kind', {
  /** Fires every waiting record up to this due time and, at that time, up to this offset. */
  fire: s.variant(1, { dueMs: s.u53, lastOffset: s.u53, ...DISPATCH }),
  /** Fires a recurring schedule, unless it has had this tick or a later one. */
  tick: s.variant(2, { series: s.u53, tickMs: s.u53, ...DISPATCH }),
  cursor: s.variant(3, {}),
})
export type ScheduleCommand = s.ValueOf<typeof COMMAND>

/** The source under which a log's deliveries are positioned in its target. */
export function deliverySource(logId: TopicId): string {
  return sourceName('schedules', { topicId: logId, partition: 0 })
}

export function commandBatch(commands: readonly ScheduleCommand[], nowMs: number): Uint8Array {
  const builder = new BatchBuilder()
  for (const command of commands) builder.append(null, encode(command), [], nowMs)
  return builder.finish()
}

/** The leader drops it unless it moves the cursor forwards. */
export function cursorBatch(offset: number, nowMs: number): Uint8Array {
  const position = { offset, index: 0 }
  const span = encodeSpan({ source: CURSOR_SOURCE, first: position, last: position })
  const builder = new BatchBuilder()
  builder.append(null, encode({ kind: 'cursor' }), [{ key: SOURCE_HEADER, value: span }], nowMs)
  return builder.finish({ ...NOT_IDEMPOTENT, producerEpoch: PIPELINE_EPOCH })
}

/** Undefined for a client's record. Throws Truncated. */
export function commandOf({ headers, value }: StoredRecord): ScheduleCommand | undefined {
  if (value === null || headers.some(({ key }) => key !== SOURCE_HEADER)) return undefined
  const r = new ByteReader(value)
  const version = r.u8()
  if (version !== VERSION) throw new Truncated(`a schedule command has the version ${version}`)
  return COMMAND.read(r)
}

function encode(command: ScheduleCommand): Uint8Array {
  const w = new ByteWriter()
  COMMAND.write(w.u8(VERSION), command)
  return w.finish()
}
