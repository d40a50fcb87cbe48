// Codec for messages that carry entries or range state. Their headers:
//
//   append    u32 channel │ u64 high watermark
//   stage     u64 order │ key │ text token │ u64 tail from │ u64 end │ u64 bytes of the state │ u64 offset │ blob │ bool last
//   fetched   u64 id │ optional text failed │ bool last
//   call      u64 id │ text method │ u32 timeout in ms │ blob
//   reply     u64 id │ bool failed │ blob

import { unreachable } from '../../base/assert.ts'
import { type ByteReader, Truncated } from '../../base/cursor.ts'
import { readControlMessage } from './control-messages.ts'
import { decodeEntries, type EncodedEntries, NO_ENTRIES } from './entries.ts'
import { readKey, readOptionalText, readToken, writeKey, writeOptionalText } from './fields.ts'
import { frameOf, openFrame } from './frame.ts'
import type {
  Append,
  Call,
  DataMessage,
  DataPayloadMessage,
  Entries,
  Fetched,
  Reply,
  Stage,
} from './types.ts'

type HeadOf<T> = Omit<T, 'kind' | keyof Entries>

export function appendFrame(
  { channel, highWatermark }: HeadOf<Append>,
  entries: EncodedEntries,
): readonly Uint8Array[] {
  return frameOf('append', (w) => w.u32(channel).i64(highWatermark), entries)
}

export function stageFrame(stage: HeadOf<Stage>, entries: EncodedEntries): readonly Uint8Array[] {
  const { order, key, token, tailFrom, end, stateBytes, stateOffset, state, last } = stage
  return frameOf(
    'stage',
    (w) => {
      w.i64(order)
      writeKey(w, key)
      w.text(token).i64(tailFrom).i64(end).i64(stateBytes).i64(stateOffset).blob(state).bool(last)
    },
    entries,
  )
}

export function fetchedFrame(
  { id, failed, last }: HeadOf<Fetched>,
  entries: EncodedEntries,
): readonly Uint8Array[] {
  return frameOf(
    'fetched',
    (w) => {
      w.i64(id)
      writeOptionalText(w, failed)
      w.bool(last)
    },
    entries,
  )
}

export function callFrame({ id, method, timeoutMs, body }: HeadOf<Call>): readonly Uint8Array[] {
  return frameOf('call', (w) => w.i64(id).text(method).u32(timeoutMs).blob(body), NO_ENTRIES)
}

export function replyFrame({ id, failed, body }: HeadOf<Reply>): readonly Uint8Array[] {
  return frameOf('reply', (w) => w.i64(id).bool(failed).blob(body), NO_ENTRIES)
}

/** Decodes a frame (without its length field) without copying. Throws Truncated. */
export function readDataMessage(frame: Uint8Array): DataMessage {
  const { kind, head, entries, entriesAt } = openFrame(frame)
  const found = decodeEntries(frame, entriesAt, entries, kind === 'append')
  const message = hasPayload(kind)
    ? readPayloadMessage(kind, head, found)
    : readControlMessage(kind, head)
  head.done()
  if (entries > 0 && !('entries' in message))
    throw new Truncated(`unexpected entries in ${kind} message`)
  return message
}

function hasPayload(kind: DataMessage['kind']): kind is DataPayloadMessage['kind'] {
  return (
    kind === 'append' ||
    kind === 'stage' ||
    kind === 'fetched' ||
    kind === 'call' ||
    kind === 'reply'
  )
}

function readPayloadMessage(
  kind: DataPayloadMessage['kind'],
  r: ByteReader,
  entries: Entries,
): DataPayloadMessage {
  switch (kind) {
    case 'append':
      return {
        kind,
        channel: r.u32(),
        highWatermark: r.u53(),
        place: entries.place,
        entries: entries.entries,
      }
    case 'stage':
      return { ...readStage(r), ...entries }
    case 'fetched':
      return { kind, id: r.u53(), failed: readOptionalText(r), last: r.bool(), ...entries }
    case 'call':
      return { kind, id: r.u53(), method: r.text(), timeoutMs: r.u32(), body: r.blob() }
    case 'reply':
      return { kind, id: r.u53(), failed: r.bool(), body: r.blob() }
    default:
      return unreachable(kind)
  }
}

function readStage(r: ByteReader): Omit<Stage, keyof Entries> {
  const order = r.u53()
  const key = readKey(r)
  const token = readToken(r)
  const tailFrom = r.u53()
  const end = r.u53()
  const stateBytes = r.u53()
  const stateOffset = r.u53()
  const state = r.blob()
  if (tailFrom > end) throw new Truncated(`tail starts at ${tailFrom}, after its end ${end}`)
  if (stateOffset + state.length > stateBytes) {
    throw new Truncated(
      `state chunk ends at ${stateOffset + state.length}, past the total of ${stateBytes}`,
    )
  }
  return {
    kind: 'stage',
    order,
    key,
    token,
    tailFrom,
    end,
    stateBytes,
    stateOffset,
    state,
    last: r.bool(),
  }
}
