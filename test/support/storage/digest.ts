import { createHash } from 'node:crypto'
import { ENVELOPE_BYTES, type Entry, putEnvelope } from '../../../src/model/segment/entry.ts'
import { type SegmentKey, segmentRefOf } from '../../../src/model/segment/key.ts'
import { KEY } from './segments.ts'

/** The definition that all released versions use. */
export function digestOf(entries: readonly Entry[], key: SegmentKey = KEY): string {
  const hash = createHash('sha256')
  for (const entry of entries) {
    const envelope = new Uint8Array(ENVELOPE_BYTES)
    putEnvelope(envelope, 0, segmentRefOf(key), { ...entry, highWatermark: 0 })
    hash.update(envelope).update(entry.batch)
  }
  return hash.digest('hex')
}
