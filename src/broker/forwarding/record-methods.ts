// The methods through which one broker reads and writes the partitions of another.

import { readList, writeList } from '../../base/cursor.ts'
import type { EastGuardError } from '../../base/errors.ts'
import { TOPIC_ID } from '../../model/id-bytes.ts'
import type { TopicId } from '../../model/ids.ts'
import type { Entry } from '../../model/segment/entry.ts'
import type { OffsetQuery, ReadPosition } from '../api/records.ts'
import type { FoundOffset } from '../read/time-search.ts'
import {
  type BodyCodec,
  ERROR_CODEC,
  jsonCodec,
  jsonMethod,
  type PeerMethod,
} from '../rpc/method.ts'

export type KeyedBatch = Pick<Entry, 'batch' | 'leastKeyHash' | 'greatestKeyHash'>

const KEYED_BATCH: BodyCodec<KeyedBatch> = {
  write: (w, one) => void w.u32(one.leastKeyHash).u32(one.greatestKeyHash).blob(one.batch),
  read: (r) => ({ leastKeyHash: r.u32(), greatestKeyHash: r.u32(), batch: r.blob() }),
}

const ENTRY: BodyCodec<Entry> = {
  write(w, entry) {
    w.i64(entry.entryNumber).u32(entry.partition).i64(entry.baseOffset).u32(entry.recordCount)
    KEYED_BATCH.write(w.i64(entry.logTimeMs).i64(entry.highWatermark), entry)
  },
  read: (r) => ({
    entryNumber: r.i64(),
    partition: r.u32(),
    baseOffset: r.i64(),
    recordCount: r.u32(),
    logTimeMs: r.i64(),
    highWatermark: r.i64(),
    ...KEYED_BATCH.read(r),
  }),
}

/** Reads without waiting. With `maxBytes` 0 it only checks the offset and reports the end. */
export const READ: PeerMethod<
  ReadPosition & { readonly maxBytes: number },
  { readonly end: number; readonly entries: readonly Entry[] }
> = {
  name: 'records.read',
  bulk: true,
  request: jsonCodec(),
  response: {
    write: (w, { end, entries }) => writeList(w.i64(end), entries, ENTRY.write),
    read: (r) => ({ end: r.i64(), entries: readList(r, 52, ENTRY.read) }),
  },
}

/** Returns the high watermark once it exceeds the offset, or after half of the call's timeout. */
export const WAIT: PeerMethod<ReadPosition, number> = jsonMethod('records.wait')

export const FIND_OFFSET: PeerMethod<OffsetQuery, FoundOffset> = jsonMethod('records.findOffset')

export interface ProduceCall {
  readonly topicId: TopicId
  readonly partition: number
  readonly acks: number
  readonly batches: readonly KeyedBatch[]
}

export interface ProduceReply {
  /** The results of the batches before the first failure. */
  readonly stored: readonly Pick<Entry, 'baseOffset' | 'logTimeMs'>[]
  readonly error: EastGuardError | undefined
}

export const PRODUCE: PeerMethod<ProduceCall, ProduceReply> = {
  name: 'records.produce',
  request: {
    write(w, { topicId, partition, acks, batches }) {
      writeList(w.hex(topicId).u32(partition).u8(acks), batches, KEYED_BATCH.write)
    },
    read: (r) => ({
      topicId: TOPIC_ID.read(r),
      partition: r.u32(),
      acks: r.u8(),
      batches: readList(r, 12, KEYED_BATCH.read),
    }),
  },
  response: {
    write(w, { stored, error }) {
      writeList(w, stored, (_, one) => void w.i64(one.baseOffset).i64(one.logTimeMs))
      w.bool(error !== undefined)
      if (error !== undefined) ERROR_CODEC.write(w, error)
    },
    read: (r) => ({
      stored: readList(r, 16, () => ({ baseOffset: r.i64(), logTimeMs: r.i64() })),
      error: r.bool() ? ERROR_CODEC.read(r) : undefined,
    }),
  },
}
