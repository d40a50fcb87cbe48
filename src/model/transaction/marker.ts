// A marker ends a producer's transaction in one partition. It is Kafka's control batch, with one
// record:
//
//   key     i16 version (0), i16 type (0 abort, 1 commit)
//   value   i16 version (0), i32 coordinator epoch (0)
//
// A marker may also maintain the partition's index of aborts (docs/internals/transactions.md), in
// the header `eastguard.aborts`, which clients ignore.

import { putU16, utf8 } from '../../base/bytes.ts'
import { groupBy } from '../../base/collections/maps.ts'
import { ByteReader, ByteWriter } from '../../base/cursor.ts'
import * as s from '../../base/schema.ts'
import { RecordReader } from '../batch/decode.ts'
import { BatchBuilder } from '../batch/encode.ts'
import {
  attributes,
  baseOffset,
  CONTROL,
  isTransactional,
  producerId,
  recordCount,
  setBatchCrc,
  TRANSACTIONAL,
} from '../batch/header.ts'
import type { ProducerEpoch } from './types.ts'

const INDEX_HEADER = 'eastguard.aborts'
const TYPE_AT = 3
const VALUE_BYTES = 6

/** The producer's batches from `firstOffset` up to `markerOffset` were aborted. */
export const ABORT = s.struct({ producerId: s.u53, firstOffset: s.u53, markerOffset: s.u53 })
export type Abort = s.ValueOf<typeof ABORT>

const INDEX_UPDATE = s.struct({
  /** No transactional record below this offset is stored any more. */
  floor: s.u53,
  /** Aborts that this marker takes over from the range state, oldest first. */
  page: s.list(ABORT),
})
export type IndexUpdate = s.ValueOf<typeof INDEX_UPDATE>

export interface Marker {
  readonly commit: boolean
  readonly index: IndexUpdate | undefined
}

export function isMarker(batch: Uint8Array): boolean {
  return (attributes(batch) & (CONTROL | TRANSACTIONAL)) === (CONTROL | TRANSACTIONAL)
}

/** True for a marker, and for the empty batch that a reader gets for markers and aborted batches. */
export function isHidden(batch: Uint8Array): boolean {
  return isTransactional(batch) && (isMarker(batch) || recordCount(batch) === 0)
}

/** Flags an empty batch for `isHidden`. Released SDKs would take the control flag for lost records. */
export function setHidden(batch: Uint8Array): void {
  putU16(batch, 21, TRANSACTIONAL)
  setBatchCrc(batch)
}

export function encodeMarker(
  producer: ProducerEpoch,
  { commit, index }: Marker,
  timeMs: number,
): Uint8Array {
  const w = new ByteWriter()
  if (index !== undefined) INDEX_UPDATE.write(w, index)
  const headers = index === undefined ? [] : [{ key: utf8(INDEX_HEADER), value: w.finish() }]
  const builder = new BatchBuilder(128)
  builder.append(
    Uint8Array.of(0, 0, 0, Number(commit)),
    new Uint8Array(VALUE_BYTES),
    headers,
    timeMs,
  )
  return builder.finish({
    producerId: producer.producerId,
    producerEpoch: producer.epoch,
    baseSequence: -1,
    flags: CONTROL | TRANSACTIONAL,
  })
}

/** Only brokers write markers, and their checksums have been verified. */
export function decodeMarker(batch: Uint8Array): Marker {
  const record = new RecordReader(batch).next()
  const header = record?.headers.find(({ key }) => key === INDEX_HEADER)?.value
  return {
    commit: record?.key?.[TYPE_AT] === 1,
    index: header ? INDEX_UPDATE.read(new ByteReader(header)) : undefined,
  }
}

/** Returns a function that finds the abort, if any, to which a transactional batch belongs. */
export function abortFinder(aborts: readonly Abort[]): (batch: Uint8Array) => Abort | undefined {
  const byProducer = groupBy(aborts, (abort) => abort.producerId)
  return (batch) => {
    const offset = baseOffset(batch)
    return byProducer
      .get(producerId(batch))
      ?.find(({ firstOffset, markerOffset }) => firstOffset <= offset && offset < markerOffset)
  }
}
