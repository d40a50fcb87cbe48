// The input of a transaction. Committing it must neither repeat nor skip a record, so in each
// partition it has to start at or after the committed offset, with no unfinished record before it.

import { groupBy } from '../../base/collections/maps.ts'
import { EastGuardError, type ErrorCode } from '../../base/errors.ts'
import type { CommitRequest } from '../../model/group/offsets.ts'
import type { TopicPartition } from '../group/api.ts'
import { isFenced } from '../group/member-offsets.ts'
import type { OwnedPartition } from '../group/owned-partition.ts'
import { inRequests } from '../network/route.ts'
import {
  invalidType,
  objectArgument,
  topicArgument,
  wholeArgument,
} from '../validation/arguments.ts'

/** The part of a group consumer that a transaction uses. */
export interface InputConsumer {
  readonly group: string
  /** With `run`, a handler's failure is retried or dead-lettered instead of delivered again. */
  readonly isRunning: boolean
  /** Closes the consumer with this error. */
  fail(error: unknown): void
  ownedOf(partition: TopicPartition): OwnedPartition | undefined
  /** The offset after the highest record that was delivered before the current ownership. */
  earlierEnd(partition: TopicPartition): number
  /** Unlike the application's seek, it does not let the next commit move backwards. */
  moveTo(owned: OwnedPartition, offset: number): void
  /** Resolves when the consumer's own commits so far have ended. */
  settled(): Promise<void>
  /** Gives the partitions up, so that their next owner starts at the stored offsets. */
  release(partitions: readonly OwnedPartition[]): void
}

interface Span extends TopicPartition {
  readonly owned: OwnedPartition | undefined
  /** These two are as of the transaction's request. */
  readonly seeks: number
  readonly rewinds: number
  first: number
  next: number
  /** A partition that is assigned anew delivers its uncommitted records again. */
  hasRepeats: boolean
}

/** Every record would fail alike, so `run` must not dead-letter them. */
const PRODUCER_ERRORS: ReadonlySet<ErrorCode> = new Set([
  'CLOSED',
  'INVALID_TRANSACTION_TIMEOUT',
  'NOT_AUTHORIZED',
  'PRODUCER_FENCED',
  'TRANSACTIONS_DISABLED',
  'UNSUPPORTED_VERSION',
])

export class ConsumedRecords {
  private readonly consumer: InputConsumer
  private readonly spans: readonly Span[]
  /** The transaction failed because of its input, so repeating it with these records cannot help. */
  private isStale = false
  private isOutOfOrder = false
  /** As of the request: a redelivery may make the same offsets look current again. */
  private readonly undelivered: Span | undefined

  /** Throws INVALID_ARGUMENT. */
  constructor(consumer: InputConsumer, records: unknown) {
    this.consumer = consumer
    this.spans = spansOf(consumer, records)
    for (const span of this.spans) checkDelivered(consumer, span)
    this.undelivered = this.spans.find(
      ({ owned, first, next }) => owned && (owned.position < first || owned.deliveredEnd < next),
    )
    for (const span of this.spans) span.owned?.transactions.add(span)
  }

  get isEmpty(): boolean {
    return this.spans.length === 0
  }

  /** Throws TRANSACTION_ABORTED or INVALID_ARGUMENT if the records cannot be committed now. */
  check(): void {
    for (const span of this.spans) {
      const reason =
        span === this.undelivered
          ? 'has not delivered these records since it was assigned or moved'
          : staleReason(span)
      if (reason !== undefined)
        throw this.stale(`partition ${span.partition} of '${span.topic}' ${reason}`)
      if (span.owned?.isBusyBefore(span.first) !== true) continue
      this.isOutOfOrder = true
      const message = `a transaction cannot commit offset ${span.first} of ${span.topic}/${span.partition} while earlier records are being processed`
      throw new EastGuardError('INVALID_ARGUMENT', message, {
        hint: "process each partition in order: use run()'s eachBatch, or concurrency 1",
      })
    }
  }

  /** Adds the offsets to the transaction. */
  async send(commit: (request: CommitRequest) => Promise<void>): Promise<void> {
    const { group } = this.consumer
    // An earlier commit that arrived later would move the offset forward again.
    if (this.spans.some(({ owned }) => owned?.hasUncommittedRewind)) await this.consumer.settled()
    const keyOf = ({ owned }: { owned: OwnedPartition }): string =>
      `${owned.incarnation} ${owned.hasUncommittedRewind}`
    for (const spans of groupBy(this.owned(), keyOf).values()) {
      const { incarnation } = spans[0].owned
      const rewind = spans[0].owned.hasUncommittedRewind
      for (const batch of inRequests(spans)) {
        const offsets = batch.map(({ owned: { topicId, partition, epoch, metadata }, next }) => {
          return { topicId, partition, epoch, metadata, offset: next }
        })
        await commit({ group, incarnation, rewind, offsets }).catch((error: unknown) => {
          if (error instanceof EastGuardError && error.code === 'UNKNOWN_TOPIC')
            throw this.stale('a topic was deleted', error)
          if (!isFenced(error)) throw error
          this.consumer.release(batch.map(({ owned }) => owned))
          throw this.stale('a partition has passed to another member', error)
        })
      }
    }
  }

  onCommitted(): void {
    this.end()
    for (const { owned, seeks, rewinds, next } of this.owned()) {
      owned.onCommitted(next, rewinds)
      // The application has repeated an aborted transaction by itself.
      if (owned.seeks === seeks && owned.position < next) this.consumer.moveTo(owned, next)
    }
  }

  onAborted(error: unknown): void {
    const { consumer } = this
    this.end()
    if (consumer.isRunning && !this.isStale) {
      const isFatal =
        this.isOutOfOrder || (error instanceof EastGuardError && PRODUCER_ERRORS.has(error.code))
      if (isFatal) consumer.fail(error)
      else if (isTransientAbort(error))
        for (const { owned, seeks, first } of this.owned())
          if (owned.seeks === seeks) owned.abortedFrom = Math.min(owned.abortedFrom, first)
      return
    }
    for (const { owned, seeks } of this.owned()) {
      if (owned.seeks !== seeks) continue
      // The application may hold earlier records for another transaction, and drop them now.
      const from = Math.min(owned.deliveredFrom, owned.position)
      this.consumer.moveTo(
        owned,
        owned.hasUncommittedRewind ? from : Math.max(from, owned.committed),
      )
    }
  }

  /** Only the offset store knows whether the records were committed. */
  onUnknownOutcome(): void {
    this.end()
    this.consumer.release(this.owned().map(({ owned }) => owned))
  }

  private end(): void {
    for (const span of this.spans) span.owned?.transactions.delete(span)
  }

  private owned(): (Span & { readonly owned: OwnedPartition })[] {
    return this.spans.flatMap(({ owned, ...span }) => (owned ? { ...span, owned } : []))
  }

  private stale(reason: string, cause?: unknown): EastGuardError {
    this.isStale = true
    const message = `the transaction was aborted: in group '${this.consumer.group}', ${reason}`
    const hint = 'go on consuming; the group delivers the uncommitted records again'
    return new EastGuardError('TRANSACTION_ABORTED', message, { cause, hint })
  }
}

function checkDelivered(consumer: InputConsumer, span: Span): void {
  const { topic, partition, owned, next } = span
  if (next <= Math.max(owned?.deliveredEnd ?? 0, consumer.earlierEnd(span))) return
  const message = `the consumer has not delivered offset ${next - 1} of ${topic}/${partition}`
  const hint = 'pass the records as they were delivered, without adding 1 to their offsets'
  throw new EastGuardError('INVALID_ARGUMENT', message, { hint })
}

/** A handler may catch its own error to leave a record out, but not one of these. */
function isTransientAbort(error: unknown): boolean {
  return (
    error instanceof EastGuardError && (error.retriable || error.code === 'TRANSACTION_ABORTED')
  )
}

function staleReason({ owned, seeks, first, hasRepeats }: Span): string | undefined {
  if (owned?.assigned !== true || owned.fenced) return 'is no longer assigned to this member'
  if (owned.seeks !== seeks) return 'has been moved to another offset'
  if (first > owned.abortedFrom) return 'has earlier records whose transaction was aborted'
  if (hasRepeats) return 'has records that are repeated or out of order'
  if (first < owned.committed && !owned.hasUncommittedRewind)
    return `is already committed up to offset ${owned.committed}`
  return undefined
}

function spansOf(consumer: InputConsumer, records: unknown): Span[] {
  if (!Array.isArray(records))
    throw invalidType('records', records, 'a list of the consumed records is needed')
  const spans = new Map<string, Span>()
  let span: Span | undefined
  for (const input of records) {
    const record = objectArgument('a consumed record', input)
    const offset = wholeArgument('offset', record['offset'], Number.MAX_SAFE_INTEGER)
    if (
      span === undefined ||
      span.topic !== record['topic'] ||
      span.partition !== record['partition']
    ) {
      const topic = topicArgument(record['topic'])
      const partition = wholeArgument('partition', record['partition'])
      const owned = consumer.ownedOf({ topic, partition })
      const seeks = owned?.seeks ?? 0
      const key = `${topic}:${partition}`
      span = spans.get(key) ?? {
        topic,
        partition,
        owned,
        seeks,
        rewinds: owned?.rewinds ?? 0,
        first: offset,
        next: 0,
        hasRepeats: false,
      }
      spans.set(key, span)
    }
    span.hasRepeats ||= offset < span.next
    span.first = Math.min(span.first, offset)
    span.next = Math.max(span.next, offset + 1)
  }
  return [...spans.values()]
}
