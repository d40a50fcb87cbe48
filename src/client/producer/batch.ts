// A producer batch: encoded records and their completion callbacks.
//
//   open ──close──> closed ──(compress)──> ready ──take──> in flight ──> settled
//                                            ^                │ rejected, or response lost
//                                            └────────────────┘
//
// A batch is in doubt if an attempt may have been stored. It must then keep its sequence numbers
// (see partition-queue.ts).

import { putI64, putU16, putU32 } from '../../base/bytes.ts'
import type { Codec } from '../../base/compression/codecs.ts'
import type { EastGuardError } from '../../base/errors.ts'
import {
  DEDUPLICATED,
  DEDUPLICATED_RECORDS_MAX,
  endsWithIdHeader,
} from '../../model/batch/deduplication.ts'
import type { BatchBuilder } from '../../model/batch/encode.ts'
import { NO_PRODUCER, setBatchCrc, TRANSACTIONAL } from '../../model/batch/header.ts'
import type { ClientPorts } from '../ports.ts'
import type { Completion, RecordBytes } from './pending-send.ts'

/** Identifies an idempotent producer (docs/internals/replication.md). */
export interface ProducerIdentity {
  readonly producerId: number
  readonly epoch: number
  /** Makes its batches transactional. */
  readonly transactionalId?: string
}

const NO_SEQUENCE = -1
const PRODUCER_ID_AT = 43
const EPOCH_AT = 51
const SEQUENCE_AT = 53
const FULL_SPAN = 0xffff_ffff

export class ProducerBatch {
  readonly builder: BatchBuilder
  readonly codec: Codec
  /** Delivery deadline, on the monotonic clock. */
  readonly deadlineMs: number
  /** End of the linger time, on the monotonic clock. */
  readonly dueMs: number
  readonly completions: Completion[] = []
  /** Bytes counted against the producer's `bufferBytes`. */
  reservedBytes = 0
  leastKeyHash: number = FULL_SPAN
  greatestKeyHash = 0
  /** The batch may be closed before it is full: the linger time ended or a flush was requested. */
  due = false
  /** Position among the batches of its partition; never changes. */
  order = -1
  sequence: number = NO_SEQUENCE
  inDoubt = false
  /** The callbacks have run. The batch may still occupy its sequence numbers. */
  settled = false
  /** The error of the last attempt. */
  lastError: EastGuardError | undefined = undefined
  /** How often it was renumbered under a new epoch. */
  restarts = 0
  /** Being compressed; not to be sent yet. */
  compressing = false
  /** A record has a deduplication id, so the batch is marked, and is sent uncompressed. */
  hasIds = false
  /** It replaces a longer batch that may still arrive, so no later batch may use its epoch. */
  endsEpoch = false
  /** A record without an id has copied the header of one, so the batch must not be marked. */
  private hasCopiedIds = false
  private compressed: Uint8Array | undefined
  private encoded: Uint8Array | undefined

  constructor(builder: BatchBuilder, codec: Codec, dueMs: number, deadlineMs: number) {
    this.builder = builder
    this.codec = codec
    this.dueMs = dueMs
    this.deadlineMs = deadlineMs
  }

  /** Whether the leader recognises a repeat without a sequence number. */
  get hasSourcePosition(): boolean {
    return false
  }

  get count(): number {
    return this.completions.length
  }

  get sequenced(): boolean {
    return this.sequence !== NO_SEQUENCE
  }

  /** Returns false if the record would take the batch past `sizeMax`, or needs another batch for its id. */
  append({ key, value, headers, timestamp, hasId = false }: RecordBytes, sizeMax: number): boolean {
    const hasIds = this.hasIds || hasId
    const hasCopiedIds = this.hasCopiedIds || (!hasId && endsWithIdHeader(headers))
    if (hasIds && (hasCopiedIds || this.count >= DEDUPLICATED_RECORDS_MAX)) return false
    if (!this.builder.append(key, value, headers, timestamp, sizeMax)) return false
    this.hasIds = hasIds
    this.hasCopiedIds = hasCopiedIds
    return true
  }

  add(completion: Completion, keyHash: number | undefined): void {
    this.completions.push(completion)
    if (keyHash === undefined) return
    if (keyHash < this.leastKeyHash) this.leastKeyHash = keyHash
    if (keyHash > this.greatestKeyHash) this.greatestKeyHash = keyHash
  }

  /** Compresses the closed batch off the event loop. After a failure, it is sent uncompressed. */
  compress({ compute, log }: Pick<ClientPorts, 'compute' | 'log'>, onDone: () => void): void {
    const done = (compressed?: Uint8Array): void => {
      this.compressed = compressed
      this.compressing = false
      onDone()
    }
    this.compressing = true
    compute.compress(this.codec, this.builder.records()).then(done, (err: unknown) => {
      log.warn('a batch could not be compressed', { err })
      done()
    })
  }

  /** The batch's bytes; the first call makes them final. */
  bytes(identity: ProducerIdentity | undefined): Uint8Array {
    if (this.encoded === undefined) {
      // Send uncompressed if compression did not shrink the records.
      const packed =
        this.compressed !== undefined && this.compressed.length < this.builder.recordsSize
          ? this.compressed
          : undefined
      this.encoded = this.builder.finish({
        producerId: identity?.producerId ?? NO_PRODUCER,
        producerEpoch: identity?.epoch ?? -1,
        baseSequence: this.sequence,
        flags:
          (identity?.transactionalId === undefined ? 0 : TRANSACTIONAL) |
          (this.hasIds ? DEDUPLICATED : 0),
        ...(packed === undefined ? {} : { codec: this.codec, compressedRecords: packed }),
      })
      this.compressed = undefined
    }
    return this.encoded
  }

  /** Clears the sequence number so that the batch can be renumbered under a new epoch. */
  clearSequence(): void {
    this.sequence = NO_SEQUENCE
    this.restarts++
  }

  assignSequence(identity: ProducerIdentity, sequence: number): void {
    this.sequence = sequence
    if (this.encoded === undefined) return
    // Copy, because a socket may still be writing the earlier attempt's buffer.
    const bytes = this.encoded.slice()
    putI64(bytes, PRODUCER_ID_AT, identity.producerId)
    putU16(bytes, EPOCH_AT, identity.epoch)
    putU32(bytes, SEQUENCE_AT, sequence)
    setBatchCrc(bytes)
    this.encoded = bytes
  }

  /** Resolves every record, unless the batch has already settled. */
  stored(partition: number, baseOffset: number): void {
    if (this.settled) return
    this.settled = true
    let offset = baseOffset
    for (const completion of this.completions) {
      completion.stored({ partition, offset, timestamp: completion.timestamp })
      if (baseOffset >= 0) offset++
    }
  }

  failed(error: EastGuardError): void {
    if (this.settled) return
    this.settled = true
    for (const completion of this.completions) completion.failed(error)
  }
}
