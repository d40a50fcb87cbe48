// Turns the messages of messages.ts into frames and back.

import { Truncated } from '../../base/cursor.ts'
import * as s from '../../base/schema.ts'
import { decodeEntries, type EncodedEntries, NO_ENTRIES } from './entries.ts'
import { frameOf, frameWithBlob, openFrame } from './frame.ts'
import {
  type Append,
  DATA_HEADERS,
  type DataControlMessage,
  type DataHeader,
  type DataMessage,
  type Reply,
} from './messages.ts'

/** Room for all but the state in a `stage` frame, whose buffer would otherwise grow twice. */
const STAGE_FIELDS_BYTES = 256
const { variantOf } = s.union('kind', DATA_HEADERS)
const APPEND = DATA_HEADERS.append.tag
/** Up to this size, a copy is cheaper than another buffer in the write. */
const COPIED_BODY_BYTES_MAX = 4096

export function dataFrame(
  header: DataHeader,
  entries: EncodedEntries = NO_ENTRIES,
): readonly Uint8Array[] {
  const { tag } = DATA_HEADERS[header.kind]
  const capacity = header.kind === 'stage' ? STAGE_FIELDS_BYTES + header.state.length : undefined
  return frameOf(tag, (w) => variantOf(tag).write(w, header), entries, capacity)
}

export function controlFrame(message: DataControlMessage): Uint8Array {
  return dataFrame(message)[0] as Uint8Array
}

/** Appends are the hot path, so their header is encoded and decoded by hand. */
export function appendFrame(
  { channel, highWatermark }: Pick<Append, 'channel' | 'highWatermark'>,
  entries: EncodedEntries,
): readonly Uint8Array[] {
  return frameOf(APPEND, (w) => w.u32(channel).i64(highWatermark), entries, 32)
}

/** The same bytes as from `dataFrame`, without a copy of a large body. */
export function replyFrame(reply: Reply): readonly Uint8Array[] {
  const { id, failed, body } = reply
  if (body.length <= COPIED_BODY_BYTES_MAX) return dataFrame(reply)
  return frameWithBlob(DATA_HEADERS.reply.tag, (w) => w.i64(id).u8(failed ? 1 : 0), body)
}

/** Decodes a frame (without its length field) without copying. Throws Truncated. */
export function readDataMessage(frame: Uint8Array): DataMessage {
  const { kind, head, entries: count, entriesAt } = openFrame(frame)
  const { place, entries } = decodeEntries(frame, entriesAt, count, kind === APPEND)
  if (kind === APPEND) {
    const [channel, highWatermark] = [head.u32(), head.u53()]
    head.done()
    return { kind: 'append', channel, highWatermark, place, entries }
  }
  const header = variantOf(kind).read(head)
  head.done()
  if (header.kind === 'append' || header.kind === 'stage' || header.kind === 'fetched') {
    return { place, entries, ...header }
  }
  if (count > 0) throw new Truncated(`unexpected entries in ${header.kind} message`)
  return header
}
