// The produce requests in flight on one connection. Each batch occupies a slot in parallel arrays,
// so its response needs no promise or closure. A multi-batch request gets its response when its
// last batch completes. A client with acks=0 hears of no redirect, so its batches are forwarded.

import { EastGuardError, type ErrorCode } from '../../base/errors.ts'
import {
  ACKS_ALL,
  ACKS_LEADER,
  ACKS_NONE,
  type BrokerApi,
  type ProduceSink,
  type RequestContext,
  type TransactionalWrite,
} from '../../broker/api.ts'
import type { DuplicateRecord } from '../../model/batch/deduplication.ts'
import type { Redirect } from '../../model/topic/redirect.ts'
import { checkTransactionalId } from '../../model/transaction/types.ts'
import { requestIdOf } from '../../wire/native/header.ts'
import {
  ACKS_TRANSACTION,
  PRODUCE_ONE_BYTES,
  PRODUCE_SLOTS_AT,
  type ProduceResult,
  produceAcks,
  produceCount,
  producedFrame,
  produceTimeoutMs,
  produceTransactionalId,
  putProducedOne,
  SLOT_HEAD_BYTES,
  slotBatchLength,
  slotGreatestKeyHash,
  slotLeastKeyHash,
  slotPartition,
} from '../../wire/native/produce.ts'
import { frameMemory } from '../common/request-reader.ts'
import { redirectFor, redirectMessage } from './redirects.ts'
import type { ResponseWriter } from './response-writer.ts'

/** A produce with several batches. */
interface MultiBatchRequest {
  readonly results: ProduceResult[]
  left: number
  /** The memory of the request, which is held until its last batch completes. */
  readonly bytes: number
}

type ProduceRequest = Parameters<BrokerApi['records']['produce']>[1]

/** Marks an acks=0 request, which gets no response. Real request ids are unsigned. */
const NO_RESPONSE = -1

export class ProduceHandler implements ProduceSink {
  /** The batches in flight that have acks=0. */
  withoutResponse = 0
  private readonly records: BrokerApi['records']
  private readonly writer: ResponseWriter
  private readonly context: RequestContext
  private readonly onTaken: (batches: number, bytes: number) => void
  private readonly onAnswered: (bytes: number) => void
  private requestIds: number[] = []
  private bytes: number[] = []
  private indexes: number[] = []
  private several: (MultiBatchRequest | undefined)[] = []
  private free: number[] = []
  /** By slot, the batches with acks=0 that have not been forwarded. */
  private readonly forwardable = new Map<number, ProduceRequest>()
  /** The unanswered requests with several batches, by id. */
  private readonly unanswered = new Map<number, MultiBatchRequest>()

  constructor(
    { records }: BrokerApi,
    writer: ResponseWriter,
    context: RequestContext,
    onTaken: (batches: number, bytes: number) => void,
    onAnswered: (bytes: number) => void,
  ) {
    this.records = records
    this.writer = writer
    this.context = context
    this.onTaken = onTaken
    this.onAnswered = onAnswered
  }

  /**
   * Handles a produce frame. Throws MALFORMED_REQUEST or INVALID_ACKS before submitting any batch.
   * Calls `onTaken` first, because a rejected batch completes synchronously.
   */
  handle(frame: Uint8Array): void {
    const count = produceCount(frame)
    const transaction =
      produceAcks(frame) === ACKS_TRANSACTION ? transactionOf(frame, count) : undefined
    const acks = transaction === undefined ? produceAcks(frame) : ACKS_ALL
    if (acks !== ACKS_ALL && acks !== ACKS_LEADER && acks !== ACKS_NONE) {
      throw new EastGuardError('INVALID_ACKS', `acks is ${acks}; it must be 0, 1 or 255 (all)`)
    }
    const timeoutMs = produceTimeoutMs(frame)
    const requestId = acks === ACKS_NONE ? NO_RESPONSE : requestIdOf(frame)
    const bytes = frame.length + count * frameMemory(0)
    const several = count === 1 ? undefined : { results: [], left: count, bytes }
    if (several !== undefined && requestId !== NO_RESPONSE) this.unanswered.set(requestId, several)
    if (acks === ACKS_NONE) this.withoutResponse += count
    this.onTaken(count, bytes)
    let at = PRODUCE_SLOTS_AT
    for (let i = 0; i < count; i++) {
      const batchAt = at + SLOT_HEAD_BYTES
      const end = batchAt + slotBatchLength(frame, at)
      const slot = this.open(requestId, several === undefined ? bytes : 0, i, several)
      const request: ProduceRequest = {
        topicIdBytes: frame,
        topicIdAt: at,
        partition: slotPartition(frame, at),
        batch: frame.subarray(batchAt, end),
        leastKeyHash: slotLeastKeyHash(frame, at),
        greatestKeyHash: slotGreatestKeyHash(frame, at),
        acks,
        timeoutMs,
        deadline: 0,
        sink: this,
        slot,
        continuesRequest: i > 0,
        transaction,
      }
      if (acks === ACKS_NONE) this.forwardable.set(slot, request)
      this.records.produce(this.context, request)
      at = end
    }
  }

  /** The batches that an unanswered request has stored so far. */
  storedOf(requestId: number): { slot: number; baseOffset: number }[] {
    // `flatMap` skips the holes of the batches that still wait.
    return (this.unanswered.get(requestId)?.results ?? []).flatMap(({ error, baseOffset }, slot) =>
      error === undefined ? { slot, baseOffset } : [],
    )
  }

  private open(
    requestId: number,
    bytes: number,
    index: number,
    several?: MultiBatchRequest,
  ): number {
    const slot = this.free.pop() ?? this.requestIds.length
    this.requestIds[slot] = requestId
    this.bytes[slot] = bytes
    this.indexes[slot] = index
    this.several[slot] = several
    return slot
  }

  private close(slot: number): void {
    const several = this.several[slot]
    this.several[slot] = undefined
    if (this.requestIds[slot] === NO_RESPONSE) {
      this.withoutResponse--
      this.forwardable.delete(slot)
    }
    this.free.push(slot)
    this.onAnswered(several?.left === 0 ? several.bytes : (this.bytes[slot] as number))
  }

  produced(slot: number, baseOffset: number, logTimeMs: number): void {
    const several = this.several[slot]
    const requestId = this.requestIds[slot] as number
    if (several !== undefined) {
      this.settle(several, slot, {
        error: undefined,
        message: '',
        baseOffset,
        logAppendTimeMs: logTimeMs,
      })
    } else if (requestId !== NO_RESPONSE) {
      const at = this.writer.reserve(PRODUCE_ONE_BYTES)
      putProducedOne(this.writer.buffer, at, requestId, baseOffset, logTimeMs)
    }
    this.close(slot)
  }

  refused(
    slot: number,
    error: ErrorCode,
    message: string,
    redirect?: Redirect,
    duplicates?: readonly DuplicateRecord[],
  ): void {
    // Without a redirect, the batch may already be stored.
    if (error === 'NOT_LEADER' && redirect !== undefined && this.forward(slot)) return
    const result: ProduceResult = {
      error,
      message,
      baseOffset: -1,
      logAppendTimeMs: -1,
      ...(duplicates && { duplicates }),
      ...(redirect === undefined
        ? {}
        : {
            message: redirectMessage(this.context, message, redirect),
            redirect: redirectFor(this.context, redirect),
          }),
    }
    const several = this.several[slot]
    const requestId = this.requestIds[slot] as number
    if (several !== undefined) this.settle(several, slot, result)
    else if (requestId !== NO_RESPONSE) this.writer.push(producedFrame(requestId, [result]))
    this.close(slot)
  }

  /** The quota has been charged by the first attempt. */
  private forward(slot: number): boolean {
    const request = this.forwardable.get(slot)
    if (request === undefined) return false
    this.forwardable.delete(slot)
    const context: RequestContext = { appliesQuota: true, ...this.context, routing: 'forward' }
    this.records.produce(context, { ...request, deadline: 0, sink: this })
    return true
  }

  private settle(several: MultiBatchRequest, slot: number, result: ProduceResult): void {
    several.results[this.indexes[slot] as number] = result
    several.left--
    const requestId = this.requestIds[slot] as number
    if (several.left === 0 && requestId !== NO_RESPONSE) {
      this.unanswered.delete(requestId)
      this.writer.push(producedFrame(requestId, several.results))
    }
  }
}

function transactionOf(frame: Uint8Array, count: number): TransactionalWrite {
  const transactionalId = produceTransactionalId(frame, count)
  checkTransactionalId(transactionalId)
  return { transactionalId, addsPartition: true }
}
