// Data port messages for replication, staging and repair. The kind determines the direction:
//
//   dialer -> acceptor    open, append, watermarks, stage, stage-dropped, fetch, call
//   acceptor -> dialer    opened, acks, refuse, stage-stored, fetched, reply
//
// A channel replicates one segment to one follower. The leader assigns its number in `open`, so
// later messages need not name the segment. Channels end with the connection.

import type { Entry, SegmentPlace } from '../../model/segment/entry.ts'
import type { SegmentKey } from '../../model/segment/key.ts'

/** Opens a replication channel from a segment's leader to a follower. */
export interface Open {
  readonly kind: 'open'
  readonly channel: number
  readonly key: SegmentKey
  /** The token under which the segment was staged. */
  readonly token: string
  readonly end: number
  readonly highWatermark: number
}

export type OpenedResult =
  /** The follower expects entry `next`; entries below `durableEnd` are on its disk. */
  | { readonly kind: 'ready'; readonly next: number; readonly durableEnd: number }
  /** The follower does not know the segment yet. The leader retries later. */
  | { readonly kind: 'not-yet' }
  | { readonly kind: 'refused'; readonly why: string }

export interface Opened {
  readonly kind: 'opened'
  readonly channel: number
  readonly result: OpenedResult
}

/** Entries of one segment, with verified checksums. */
export interface Entries {
  /** The entries' segment; undefined if there are no entries. */
  readonly place: SegmentPlace | undefined
  readonly entries: readonly Entry[]
}

export interface Append extends Entries {
  readonly kind: 'append'
  readonly channel: number
  readonly highWatermark: number
}

interface Acked {
  readonly channel: number
  /** All entries below this number are durable on the follower. */
  readonly end: number
}

export interface Acks {
  readonly kind: 'acks'
  readonly of: readonly Acked[]
}

interface Watermark {
  readonly channel: number
  readonly highWatermark: number
}

/** High watermarks that no append has carried. An empty list is a heartbeat for all channels. */
export interface Watermarks {
  readonly kind: 'watermarks'
  readonly of: readonly Watermark[]
}

/** The follower rejects this entry and all later ones. */
export interface Refuse {
  readonly kind: 'refuse'
  readonly channel: number
  readonly entryNumber: number
  readonly why: string
}

/**
 * A chunk of the range snapshot that a replica must store before a roll commits. Chunks arrive in
 * order, state first. Each repeats the totals, so that they can be checked before allocating.
 */
export interface Stage extends Entries {
  readonly kind: 'stage'
  /** Transfer id, echoed in `stage-stored`. */
  readonly order: number
  /** The successor segment. */
  readonly key: SegmentKey
  readonly token: string
  /** The snapshot includes the predecessor's entries in [tailFrom, end). */
  readonly tailFrom: number
  readonly end: number
  readonly stateBytes: number
  /** Offset of this chunk within the encoded state. */
  readonly stateOffset: number
  readonly state: Uint8Array
  readonly last: boolean
}

export interface StageStored {
  readonly kind: 'stage-stored'
  readonly order: number
  /** The failure reason; undefined if the snapshot is durable. */
  readonly failed: string | undefined
}

/** Aborts a snapshot transfer. The receiver may discard its chunks. */
export interface StageDropped {
  readonly kind: 'stage-dropped'
  readonly order: number
}

/** Requests entries to repair a replica. */
export interface Fetch {
  readonly kind: 'fetch'
  /** Request id, echoed in `fetched`. */
  readonly id: number
  readonly key: SegmentKey
  /** If set, read the tail staged under this token instead of the segment. */
  readonly token: string | undefined
  readonly from: number
  /** Exclusive end entry. */
  readonly below: number
  /** Response size limit. The first entry may exceed it. */
  readonly bytesMax: number
}

/** One chunk of a repair response. Chunks arrive in order. */
export interface Fetched extends Entries {
  readonly kind: 'fetched'
  readonly id: number
  /** The failure reason; undefined on success, even if fewer entries were returned. */
  readonly failed: string | undefined
  readonly last: boolean
}

/** Invokes a named method on another broker. */
export interface Call {
  readonly kind: 'call'
  /** Not encoded: set by the transport if the message arrived on the bulk lane. */
  readonly bulk?: true
  /** Echoed in `reply`. */
  readonly id: number
  readonly method: string
  readonly timeoutMs: number
  readonly body: Uint8Array
}

export interface Reply {
  readonly kind: 'reply'
  /** Not encoded: set by the transport if the message arrived on the bulk lane. */
  readonly bulk?: true
  readonly id: number
  /** Whether `body` is an error instead of the method's response. */
  readonly failed: boolean
  readonly body: Uint8Array
}

/** Small control messages. */
export type DataControlMessage =
  | Open
  | Opened
  | Acks
  | Watermarks
  | Refuse
  | StageStored
  | StageDropped
  | Fetch
/** Messages that carry entries, range state or the body of a call. */
export type DataPayloadMessage = Append | Stage | Fetched | Call | Reply
export type DataMessage = DataControlMessage | DataPayloadMessage
