// Reads all objects of an upload back, and checks them as a reader would.

import type { SegmentKey } from '../../model/segment/key.ts'
import { MIB } from '../../model/topic/policy.ts'
import { partKey } from './keys.ts'
import type { RemotePiece } from './remote-index.ts'
import { type ObjectReader, RemoteSegment } from './remote-segment.ts'

const SPAN_BYTES = 8 * MIB

/**
 * Rejects with DAMAGED, or with the store's error. `onPiece` gets the size of each verified piece,
 * and may wait to limit the rate. The object `first` is read before the other parts.
 */
export async function verifyUpload(
  store: ObjectReader,
  key: SegmentKey,
  uploadId: string,
  onPiece: (bytes: number) => Promise<void>,
  first?: string,
): Promise<void> {
  const segment = new RemoteSegment(store, key, uploadId)
  const spans = [...(await segment.loadIndex()).spans(SPAN_BYTES)]
  const rank = ([piece]: readonly RemotePiece[]): number =>
    Number(partKey(segment.dir, piece?.part ?? 0) !== first)
  for (const pieces of spans.sort((a, b) => rank(a) - rank(b))) {
    const span = await segment.loadSpan(pieces)
    for (const piece of pieces) {
      segment.entriesOf(span, piece)
      await onPiece(piece.bytes)
    }
  }
}
