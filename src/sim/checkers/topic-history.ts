// The clients' requests to one topic and the records that they read. All times are those of the
// simulation's clock. Nothing here comes from a broker, except the offsets of records.

import { fromUtf8 } from '../../base/bytes.ts'
import type { ConsumerRecord } from '../../client/api.ts'
import type { TopicPolicy } from '../../model/topic/policy.ts'
import type { Watcher } from '../machine.ts'

/** Identifies a write, since a tombstone has no value. */
export const ID_HEADER = 'id'

/** The policy keys that change during a run. */
export type Cleanup = Required<Pick<TopicPolicy, 'cleanupPolicy' | 'retentionMs'>>

export interface TopicPlan {
  readonly name: string
  readonly policy: Partial<TopicPolicy> &
    Cleanup &
    Pick<TopicPolicy, 'partitions' | 'retentionBytes' | 'segmentBytes'>
  /** The largest value. 0: only a pipeline writes the topic. */
  readonly valueBytes: number
  readonly codec: 'none' | 'gzip'
  /** Whether the writer chooses the timestamps, which must then be read unchanged. */
  readonly hasOwnTimestamps?: boolean
  /** The topic has no size limit until a step sets this as Kafka's `retention.bytes`. */
  readonly partitionBytes?: number
  /** The writer is a Kafka client, which does not compress. */
  readonly kafka?: 'plain' | 'idempotent'
}

export interface Write {
  /** The index in `writes`. */
  readonly id: number
  readonly partition: number
  readonly key: string
  readonly value: string | null
  readonly sentMs: number
  /** When it was first acknowledged or read. */
  storedMs: number
  offset: number | undefined
  /** The producer reported that it was not stored. */
  refused: boolean
  /** The following writes of the key, in the order sent. */
  next: Write | undefined
}

export interface PolicyVersion {
  readonly policy: TopicPlan['policy']
  readonly requestedMs: number
  /** When a later version was certain to be in effect. */
  replacedMs: number
}

export interface Deletion {
  readonly partition: number
  readonly before: number
  readonly requestedMs: number
}

/** `retention` removes the start of a partition, as `delete-records` does. */
export type Cause = 'retention' | 'compaction'

/** A reader went past these writes, at `atMs` or earlier, without receiving them. */
export interface Gap {
  readonly reader: string
  readonly atMs: number
  /** The removals that this reader may pass without an error. */
  readonly causes: readonly Cause[]
  /** Evaluated when the run has ended, because an acknowledgement can arrive after a read. */
  readonly writes: () => readonly Write[]
}

export type ReadRecord = Pick<
  ConsumerRecord,
  'partition' | 'offset' | 'key' | 'value' | 'headers' | 'timestamp'
>

export class TopicHistory {
  readonly plan: TopicPlan
  readonly writes: Write[] = []
  readonly policies: PolicyVersion[]
  readonly deletions: Deletion[] = []
  readonly gaps: Gap[] = []
  /** For each partition that is known to exist, when it was requested. */
  readonly partitionsRequestedMs: number[]
  private readonly watcher: Watcher
  private readonly nowMs: () => number
  private readonly byOffset: (Write | undefined)[][] = []
  private readonly newestOfKey = new Map<string, Write>()

  constructor(plan: TopicPlan, watcher: Watcher, nowMs: () => number) {
    this.plan = plan
    this.watcher = watcher
    this.nowMs = nowMs
    this.policies = [{ policy: plan.policy, requestedMs: 0, replacedMs: Infinity }]
    this.partitionsRequestedMs = Array.from({ length: plan.policy.partitions }, () => 0)
  }

  get partitions(): number[] {
    return [...this.partitionsRequestedMs.keys()]
  }

  /** The policy that was requested last. */
  get policy(): TopicPlan['policy'] {
    return this.policies.at(-1)?.policy ?? this.plan.policy
  }

  /** A key must stay in one partition. */
  onSend(partition: number, key: string, value: string | null): Write {
    const write: Write = {
      id: this.writes.length,
      partition,
      key,
      value,
      sentMs: this.nowMs(),
      storedMs: Infinity,
      offset: undefined,
      refused: false,
      next: undefined,
    }
    const previous = this.newestOfKey.get(key)
    if (previous !== undefined) previous.next = write
    this.newestOfKey.set(key, write)
    this.writes.push(write)
    return write
  }

  onStored(write: Write, offset: number): void {
    const writes = (this.byOffset[write.partition] ??= [])
    const other = writes[offset] ?? write
    if (other !== write) this.report(write, `has offset ${offset}, as has write ${other.id}`)
    if ((write.offset ?? offset) !== offset) this.report(write, `is also at offset ${offset}`)
    if (write.refused) this.report(write, 'was refused, but is stored')
    write.offset = offset
    write.storedMs = Math.min(write.storedMs, this.nowMs())
    writes[offset] = write
  }

  onRefused(write: Write): void {
    write.refused = true
    if (write.offset !== undefined) this.report(write, 'was refused, but is stored')
  }

  /** Checks a received record against its write, and returns the write. */
  onRead(record: ReadRecord): Write {
    const { partition, offset, key, value } = record
    const write = this.writes[idOf(record)]
    if (write?.partition !== partition || write.key !== textOf(key))
      throw new Error(`${this.plan.name} ${partition}@${offset} was never written`)
    if (write.value !== textOf(value)) this.report(write, 'was read with another value')
    if (this.plan.hasOwnTimestamps === true && record.timestamp !== timestampOf(write))
      this.report(write, 'was read with another timestamp')
    this.onStored(write, offset)
    return write
  }

  /** The reader was told that the offset is out of range. */
  onOutOfRange(reader: string, partition: number, offset: number): void {
    this.gaps.push({
      reader: `${reader}, for which it was out of range,`,
      atMs: this.nowMs(),
      causes: ['retention'],
      writes: () => this.between(partition, offset, offset + 1),
    })
  }

  /** The writes that are known to have an offset in [from, to). */
  between(partition: number, from: number, to: number): Write[] {
    return this.byOffset[partition]?.slice(from, to).filter((write) => write !== undefined) ?? []
  }

  /** The offset after the last write that is known to be stored. */
  endOf(partition: number): number {
    return this.byOffset[partition]?.length ?? 0
  }

  describe({ partition, offset, key, value, sentMs }: Write): string {
    const kind = value === null ? 'tombstone' : 'record'
    return `${this.plan.name} ${partition}@${offset} (${kind} of ${key}, sent at ${Math.round(sentMs)})`
  }

  private report(write: Write, what: string): void {
    this.watcher.violation(`${this.describe(write)} ${what}`)
  }
}

/** In no order, and far from the present. */
export function timestampOf({ id }: Write): number {
  return Math.imul(id + 1, 0x9e3779b1) >>> 0
}

export function idOf({ headers }: ReadRecord): number {
  return Number(textOf(headers.find(({ key }) => key === ID_HEADER)?.value ?? null) ?? -1)
}

function textOf(bytes: Uint8Array | null): string | null {
  return bytes && fromUtf8(bytes)
}
