// The produce request and the callbacks of the hot path. A listener implements one sink per
// connection and tags each batch with a slot, an index into its own state, so that no promise or
// closure is allocated per batch.
//
//   listener ── produce(request) ──> leader ── group commit ──> sink.produced(slot, ...)
//
// Every batch completes exactly once, even with acks=0, so that the listener can limit the requests
// in flight.

import type { EastGuardError, ErrorCode } from '../../base/errors.ts'
import type { DuplicateRecord } from '../../model/batch/deduplication.ts'
import type { TopicPolicy } from '../../model/topic/policy.ts'
import type { Redirect } from '../../model/topic/redirect.ts'

/**
 * One batch on its way to a partition's leader. The broker takes ownership of the request and its
 * batch. Write the fields in this order, so that V8 gives all requests the same shape.
 */
export interface ProduceRequest {
  /** Holds the 16-byte topic id at `topicIdAt`, so that a frame can be passed without a copy. */
  readonly topicIdBytes: Uint8Array
  readonly topicIdAt: number
  readonly partition: number
  readonly batch: Uint8Array
  /** 0 and KEY_HASH_MAX if the keys have not been hashed. */
  readonly leastKeyHash: number
  readonly greatestKeyHash: number
  /** ACKS_NONE, ACKS_LEADER or ACKS_ALL. */
  readonly acks: number
  readonly timeoutMs: number
  /** Pass 0. A queue that takes the request sets it from `timeoutMs`, on the monotonic clock. */
  deadline: number
  /** Quotas and metrics replace it with a sink that wraps it. */
  sink: ProduceSink
  readonly slot: number
  /** Whether the previous batch came in the same client request. Decides whether a split would help. */
  readonly continuesRequest?: boolean
  /** The policy whose record rules the batch is known to meet, so that it is not decompressed again. */
  readonly meetsRulesOf?: TopicPolicy | undefined
  /** Required for a transactional batch. */
  readonly transaction?: TransactionalWrite | undefined
  /** Set by the broker for a marker: the serial of the transaction that it ends. */
  readonly markerSerial?: number
  /** Set by the broker for a batch that it has built, to which the topic's limits do not apply. */
  readonly isBrokersOwn?: true
}

export interface TransactionalWrite {
  readonly transactionalId: string
  /** Whether the write adds its partition to the transaction. Otherwise the producer has. */
  readonly addsPartition: boolean
}

export const KEY_HASH_MAX = 0xffffffff

export interface ProduceSink {
  /** Only on a system topic, `rejection` says why the stored record had no effect. */
  produced(slot: number, baseOffset: number, logTimeMs: number, rejection?: EastGuardError): void
  /** With NOT_LEADER, `redirect` names the leader. DUPLICATE_IDS comes with `duplicates`. */
  refused(
    slot: number,
    code: ErrorCode,
    message: string,
    redirect?: Redirect,
    duplicates?: readonly DuplicateRecord[],
  ): void
  /** Asked at append time if the producer is unknown and the sequence is not 0. */
  allowsAnyFirstSequence?(slot: number): boolean
  /**
   * A retry would reorder its batches, so a full queue takes them all the same. The caller must
   * bound their memory.
   */
  readonly isOrderedByArrival?: boolean
}

/** Acknowledgement levels, as encoded in a native produce request. */
export const ACKS_NONE = 0
export const ACKS_LEADER = 1
export const ACKS_ALL = 255

/** Waits for new records in a partition. It is woken once per registration. */
export interface Watcher {
  wake(): void
}
