// Reads all objects of an upload back, and checks them as a reader would.

import type { SegmentKey } from '../../model/segment/key.ts'
import { MIB } from '../../model/topic/policy.ts'
import { type ObjectReader, RemoteSegment } from './remote-segment.ts'

const SPAN_BYTES = 8 * MIB

/**
 * Rejects with DAMAGED, or with the store's error. `onPiece` gets the size of each verified piece,
 * and may wait to limit the rate.
 */
export async function verifyUpload(
  store: ObjectReader,
  key: SegmentKey,
  uploadId: string,
  onPiece: (bytes: number) => Promise<void>,
): Promise<void> {
  const segment = new RemoteSegment(store, key, uploadId)
  for (const pieces of (await segment.loadIndex()).spans(SPAN_BYTES)) {
    const span = await segment.loadSpan(pieces)
    for (const piece of pieces) {
      segment.entriesOf(span, piece)
      await onPiece(piece.bytes)
    }
  }
}
