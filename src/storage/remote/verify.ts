// Reads all objects of an upload back, and checks them as a reader would.

import type { Entry } from '../../model/segment/entry.ts'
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
  for await (const { bytes } of readUpload(store, key, uploadId, first)) await onPiece(bytes)
}

/** The verified pieces. Without `first`, they come by partition and offset. */
export async function* readUpload(
  store: ObjectReader,
  key: SegmentKey,
  uploadId: string,
  first?: string,
): AsyncGenerator<{ readonly entries: readonly Entry[]; readonly bytes: number }> {
  const segment = new RemoteSegment(store, key, uploadId)
  const spans = [...(await segment.loadIndex()).spans(SPAN_BYTES)]
  const rank = ([piece]: readonly RemotePiece[]): number =>
    Number(partKey(segment.dir, piece?.part ?? 0) !== first)
  for (const pieces of spans.sort((a, b) => rank(a) - rank(b))) {
    const span = await segment.loadSpan(pieces)
    for (const piece of pieces)
      yield { entries: segment.entriesOf(span, piece), bytes: piece.bytes }
  }
}
