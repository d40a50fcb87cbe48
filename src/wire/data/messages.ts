// Data port messages for replication, staging and repair. The kind determines the direction:
//
//   dialer -> acceptor    open, append, watermarks, stage, stage-dropped, fetch, call
//   acceptor -> dialer    opened, acks, refuse, stage-stored, fetched, reply
//
// A channel replicates one segment to one follower. The leader assigns its number in `open`, so
// later messages need not name the segment. Channels end with the connection.

import * as s from '../../base/schema.ts'
import { TOPIC_ID } from '../../model/id-bytes.ts'
import type { Entry, SegmentRef } from '../../model/segment/entry.ts'
import { type SegmentKey, STAGING_TOKEN } from '../../model/segment/key.ts'

export const KEY: s.Schema<SegmentKey> = s.struct({
  topicId: TOPIC_ID,
  range: s.u32,
  segment: s.u53,
})

const OPENED_RESULT = s.union('kind', {
  /** The follower expects entry `next`; entries below `durableEnd` are on its disk. */
  ready: s.variant(0, { next: s.u53, durableEnd: s.u53 }),
  /** The follower does not know the segment yet. The leader retries later. */
  'not-yet': s.variant(1, {}),
  refused: s.variant(2, { why: s.text }),
})
export type OpenedResult = s.ValueOf<typeof OPENED_RESULT>

// These two are on the replication path, so they are encoded by hand.

/** All entries below `end` are durable on the follower. */
const ACK: s.Schema<{ readonly channel: number; readonly end: number }> = {
  minBytes: 12,
  write: (w, { channel, end }) => w.u32(channel).i64(end),
  read: (r) => ({ channel: r.u32(), end: r.u53() }),
}
const WATERMARK: s.Schema<{ readonly channel: number; readonly highWatermark: number }> = {
  minBytes: 12,
  write: (w, { channel, highWatermark }) => w.u32(channel).i64(highWatermark),
  read: (r) => ({ channel: r.u32(), highWatermark: r.u53() }),
}

const STAGE = {
  /** Transfer id, echoed in `stage-stored`. */
  order: s.u53,
  /** The successor segment. */
  key: KEY,
  token: STAGING_TOKEN,
  /** The snapshot includes the predecessor's entries in [tailFrom, end). */
  tailFrom: s.u53,
  end: s.u53,
  stateBytes: s.u53,
  /** Offset of this chunk within the encoded state. */
  stateOffset: s.u53,
  state: s.blob,
  last: s.bool,
}

function stageFault(stage: s.Struct<typeof STAGE>): string | undefined {
  const { tailFrom, end, stateBytes } = stage
  if (tailFrom > end) return `tail starts at ${tailFrom}, after its end ${end}`
  const chunkEnd = stage.stateOffset + stage.state.length
  if (chunkEnd <= stateBytes) return undefined
  return `state chunk ends at ${chunkEnd}, past the total of ${stateBytes}`
}

/** The kind and the header of each message. Lower kinds are link handshakes and pings. */
export const DATA_HEADERS = {
  /** Opens a replication channel from a segment's leader to a follower. */
  open: s.variant(32, {
    channel: s.u32,
    key: KEY,
    /** The token under which the segment was staged. */
    token: STAGING_TOKEN,
    end: s.u53,
    highWatermark: s.u53,
  }),
  opened: s.variant(33, { channel: s.u32, result: OPENED_RESULT }),
  append: s.variant(34, { channel: s.u32, highWatermark: s.u53 }),
  acks: s.variant(35, { of: s.list(ACK) }),
  /** High watermarks that no append has carried. An empty list is a heartbeat for all channels. */
  watermarks: s.variant(36, { of: s.list(WATERMARK) }),
  /** The follower rejects this entry and all later ones. */
  refuse: s.variant(37, { channel: s.u32, entryNumber: s.u53, why: s.text }),
  /**
   * A chunk of the range snapshot that a replica must store before a roll commits. Chunks arrive in
   * order, state first. Each repeats the totals, so that they can be checked before allocating.
   */
  stage: s.variant(38, STAGE, stageFault),
  /** `failed` is the reason, or undefined if the snapshot is durable. */
  'stage-stored': s.variant(39, { order: s.u53, failed: s.optional(s.text) }),
  /** Requests entries to repair a replica. */
  fetch: s.variant(40, {
    /** Request id, echoed in `fetched`. */
    id: s.u53,
    key: KEY,
    /** If set, read the tail staged under this token instead of the segment. */
    token: s.optional(STAGING_TOKEN),
    from: s.u53,
    /** Exclusive end entry. */
    below: s.u53,
    /** Response size limit. The first entry may exceed it. */
    bytesMax: s.u32,
  }),
  /** One chunk of a repair response. Chunks arrive in order. */
  fetched: s.variant(41, {
    id: s.u53,
    /** The failure reason; undefined on success, even if fewer entries were returned. */
    failed: s.optional(s.text),
    last: s.bool,
  }),
  /** Aborts a snapshot transfer. The receiver may discard its chunks. */
  'stage-dropped': s.variant(42, { order: s.u53 }),
  /** Invokes a named method on another broker. The reply echoes `id`. */
  call: s.variant(43, { id: s.u53, method: s.text, timeoutMs: s.u32, body: s.blob }),
  /** If `failed`, the body is an error instead of the method's response. */
  reply: s.variant(44, { id: s.u53, failed: s.bool, body: s.blob }),
}

export type DataHeader = s.Union<'kind', typeof DATA_HEADERS>
type HeaderOf<Kind> = Extract<DataHeader, { kind: Kind }>

/** Entries of one segment, with verified checksums. */
export interface Entries {
  /** The entries' segment; undefined if there are no entries. */
  readonly place: SegmentRef | undefined
  readonly entries: readonly Entry[]
}

interface Lane {
  /** Not encoded: set by the transport if the message arrived on the bulk lane. */
  readonly bulk?: true
}

export type Open = HeaderOf<'open'>
export type Opened = HeaderOf<'opened'>
export type Append = HeaderOf<'append'> & Entries
export type Acks = HeaderOf<'acks'>
export type Watermarks = HeaderOf<'watermarks'>
export type Refuse = HeaderOf<'refuse'>
export type Stage = HeaderOf<'stage'> & Entries
export type StageStored = HeaderOf<'stage-stored'>
export type StageDropped = HeaderOf<'stage-dropped'>
export type Fetch = HeaderOf<'fetch'>
export type Fetched = HeaderOf<'fetched'> & Entries
export type Call = HeaderOf<'call'> & Lane
export type Reply = HeaderOf<'reply'> & Lane

/** Messages that carry entries, range state or the body of a call. */
type DataPayloadMessage = Append | Stage | Fetched | Call | Reply
/** Small control messages. */
export type DataControlMessage = Exclude<DataHeader, { kind: DataPayloadMessage['kind'] }>
export type DataMessage = DataControlMessage | DataPayloadMessage
