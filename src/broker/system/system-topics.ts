// Creates system topics on demand, appends to them and reads their range state. Appends and reads
// work only on the partition's leader and reject with NOT_LEADER, with a redirect, elsewhere.

import { fromHex, utf8 } from '../../base/bytes.ts'
import { xxh32 } from '../../base/checksum.ts'
import { EastGuardError } from '../../base/errors.ts'
import { activeRange, openOf } from '../../core/metadata/lookup.ts'
import type { Topic } from '../../core/metadata/types.ts'
import type { RangeState } from '../../core/producers/range-state.ts'
import type { SegmentLeader } from '../../core/segment/leader.ts'
import { BatchBuilder, type BatchFinish, recordBytesMax } from '../../model/batch/encode.ts'
import { BATCH_HEADER_BYTES, TRANSACTIONAL } from '../../model/batch/header.ts'
import { USER_HEADER } from '../../model/group/shares.ts'
import {
  batchLevel,
  type SectionType,
  type StateSection,
} from '../../model/segment/state-section.ts'
import type { TopicPolicy } from '../../model/topic/policy.ts'
import { type Redirect, redirectError } from '../../model/topic/redirect.ts'
import { SYSTEM_POLICY } from '../../model/topic/system-policy.ts'
import type { TransactionalProducer } from '../../model/transaction/types.ts'
import { ACKS_ALL, type ProduceSink } from '../common/sinks.ts'
import type { LeaderWatch } from '../forwarding/leader-watch.ts'
import { requireFeatureLevel } from '../metadata/feature-level.ts'
import { ifPresent } from '../metadata/topic-lookup.ts'
import { beginDecision, needsBarrier, passBarrier } from '../range/barrier.ts'
import type { RangeContext } from '../range/context.ts'
import type { RangeLeader } from '../range/leader.ts'
import type { RangeReplica } from '../range/range-replica.ts'
import { sectionTypesOf } from '../range/section-types.ts'
import type { TopicRuntimes } from '../range/topic-runtimes.ts'
import { SYSTEM_RANGE_POLL_MS, SYSTEM_RANGE_WAIT_MS } from './timings.ts'

const USER_KEY = utf8(USER_HEADER)

type Context = Pick<RangeContext, 'clock' | 'hooks' | 'leased' | 'metadata' | 'reachable' | 'store'>

interface TopicCreator {
  createSystem(name: string, policy: Partial<TopicPolicy>): Promise<Topic>
}

/** Makes a record part of a transaction. */
export interface TransactionalAppend {
  readonly producer: TransactionalProducer
  /** Lets the leader accept the transaction's batches, or rejects. */
  verify(leader: RangeLeader, partition: number): Promise<void>
}

interface AppendOptions {
  readonly transaction?: TransactionalAppend | undefined
  readonly user?: string | undefined
  /** Runs at the moment of the append, and throws to prevent it. */
  readonly precondition?: (() => void) | undefined
  readonly timeMs?: number
}

export class SystemTopics {
  readonly leaders: LeaderWatch
  private readonly context: Context
  private readonly runtimes: TopicRuntimes
  private readonly topics: TopicCreator
  private readonly creating = new Map<string, Promise<Topic>>()

  constructor(
    context: Context,
    runtimes: TopicRuntimes,
    topics: TopicCreator,
    leaders: LeaderWatch,
  ) {
    this.leaders = leaders
    this.context = context
    this.runtimes = runtimes
    this.topics = topics
  }

  /** Undefined if the topic has never been needed. */
  async find(name: string): Promise<Topic | undefined> {
    if (this.known(name) === undefined) await this.context.metadata.readBarrier({ name })
    return this.known(name)
  }

  async ensure(name: string): Promise<Topic> {
    const known = this.known(name) ?? this.creating.get(name)
    if (known !== undefined) return known
    const created = this.topics
      .createSystem(name, SYSTEM_POLICY)
      .finally(() => this.creating.delete(name))
    this.creating.set(name, created)
    return created
  }

  /** The partition's leader according to local metadata, after a wait if it is failing over. */
  async leaderOf(name: string, partition: number): Promise<Redirect> {
    await this.leaders.settle({ topicId: (await this.ensure(name)).topicId, partition })
    return this.redirect(await this.ensure(name), partition)
  }

  /** The wall-clock time of the partition's last roll or fail-over, according to local metadata. */
  openedAtMs(name: string, partition: number): number {
    const topic = this.known(name)
    const range = topic && activeRange(topic, partition)
    return (range && openOf(range))?.openedAtMs ?? 0
  }

  /** The first offset of the partition's open segment, according to local metadata. */
  firstOpenOffset(name: string, partition: number): number {
    const topic = this.known(name)
    const range = topic && activeRange(topic, partition)
    return (range && openOf(range)?.firstOffsets[partition - range.firstPartition]) ?? 0
  }

  /** Whether another broker may have led the partition, according to local metadata. */
  hasRolled(name: string, partition: number): boolean {
    const topic = this.known(name)
    return topic !== undefined && this.redirect(topic, partition).segment > 1
  }

  leads(name: string, partition: number): boolean {
    const topic = this.known(name)
    return (
      topic !== undefined && this.runtimes.get(topic.topicId)?.leaderOf(partition) !== undefined
    )
  }

  /** Whether this broker has offered an end of the partition's segment without a fault, and is still leased. */
  isInPlannedRoll(name: string, partition: number): boolean {
    const topic = this.known(name)
    const leader = topic && this.runtimes.get(topic.topicId)?.leaderOf(partition)
    const end = leader?.segment?.proposedEnd
    if (leader === undefined || end === undefined) return false
    return (
      end.failed.length === 0 && end.why !== 'degraded' && this.context.leased(leader.replica.key)
    )
  }

  /**
   * Appends one record with acks=all and resolves with its offset once the sections have applied
   * it. Rejects with the error that a section returned for it. The record counts towards the share
   * of `user`.
   */
  async append(
    name: string,
    partition: number,
    key: Uint8Array,
    value: Uint8Array,
    { user, transaction, precondition, timeMs = this.context.clock.wall() }: AppendOptions = {},
  ): Promise<number> {
    const topic = await this.ensure(name)
    if (transaction !== undefined)
      await transaction.verify(this.localLeader(topic, partition), partition)
    const leader = this.localLeader(topic, partition)
    const headers = user === undefined ? [] : [{ key: USER_KEY, value: utf8(user) }]
    const builder = new BatchBuilder(BATCH_HEADER_BYTES + recordBytesMax(key, value, headers))
    builder.append(key, value, headers, timeMs)
    const batch = builder.finish(transaction && transactionalHeader(transaction.producer))
    const level = batchLevel(sectionTypesOf(leader.replica.topic), batch)
    requireFeatureLevel(this.context.metadata, { feature: `this record of ${name}`, level })
    precondition?.()
    const hash = xxh32(key)
    return new Promise((resolve, reject) => {
      const sink: ProduceSink = {
        produced: (_slot, offset, _logTimeMs, rejection) => {
          if (rejection === undefined) resolve(offset)
          else reject(rejection)
        },
        refused: (_slot, code, message, redirect) => {
          const moved = code === 'NOT_LEADER' && redirect !== undefined
          reject(moved ? redirectError(code, message, redirect) : new EastGuardError(code, message))
        },
      }
      leader.produce({
        topicIdBytes: fromHex(leader.replica.topic.topicId),
        topicIdAt: 0,
        partition,
        batch,
        leastKeyHash: hash,
        greatestKeyHash: hash,
        acks: ACKS_ALL,
        timeoutMs: SYSTEM_RANGE_WAIT_MS,
        deadline: 0,
        sink,
        slot: 0,
        ...(transaction && { transaction: { ...transaction.producer, addsPartition: false } }),
      })
      this.context.store.commit()
    })
  }

  /**
   * Calls `view` with the committed section and the offset of the first record not yet applied to
   * it. The section includes every record that any leader acknowledged before this call.
   */
  async read<S extends StateSection, T>(
    name: string,
    partition: number,
    type: SectionType<S>,
    view: (section: S, nextOffset: number) => T,
  ): Promise<T> {
    const error = await this.whenWritable(name, partition, (leader) =>
      needsBarrier(leader) ? passBarrier(this.context.metadata, leader) : undefined,
    )
    if (error !== undefined) throw error
    return await this.readLocal(name, partition, type, view)
  }

  /**
   * Like `read`, but a leader that has been replaced lacks its successor's records. Use it inside
   * `decide`, after the request's own append, or for work that takes effect only by an append.
   */
  readLocal<S extends StateSection, T>(
    name: string,
    partition: number,
    type: SectionType<S>,
    view: (section: S, nextOffset: number) => T,
  ): Promise<T> {
    return this.whenWritable(name, partition, (_leader, state) =>
      view(state.sections.get(type, partition), state.committedOffset(partition)),
    )
  }

  /**
   * Runs a request that uses `readLocal`. Its result or final error is passed on only if those reads
   * were current, which costs no barrier if the request has appended.
   */
  async decide<T>(name: string, partition: number, request: () => Promise<T>): Promise<T> {
    const confirm = await this.whenWritable(name, partition, (leader, _state, segment) => {
      const { replica } = leader
      const stillLeads = (): boolean => replica.role === leader && replica.status === 'live'
      return beginDecision(this.context.metadata, { replica, segment, stillLeads })
    })
    const result = await request().catch(async (error: unknown) => {
      if (error instanceof EastGuardError && !error.retriable) await confirm()
      throw error
    })
    await confirm()
    return result
  }

  /** Until the range is writable, its state may lack acknowledged records. */
  private async whenWritable<T>(
    name: string,
    partition: number,
    use: (leader: RangeLeader, state: RangeState, segment: SegmentLeader) => T,
  ): Promise<T> {
    const { clock, hooks } = this.context
    const deadline = clock.monotonic() + SYSTEM_RANGE_WAIT_MS
    for (;;) {
      const leader = this.localLeader(await this.ensure(name), partition)
      const { replica } = leader
      await replica.ensureLoaded()?.catch((error: unknown) => {
        if (replica.fault === undefined) throw error
      })
      const { state, writeFault: fault, key } = replica
      if (fault !== undefined) throw new EastGuardError(fault.code, fault.message)
      const { segment } = leader
      if (segment === undefined || !this.context.leased(key)) hooks.onProducerBlocked(key)
      else if (state !== undefined && segment.mayAppend) return use(leader, state, segment)
      if (clock.monotonic() >= deadline) {
        throw new EastGuardError('NOT_LEADER', `${replica.name} is rolling or has no leader lease`)
      }
      await this.nextChange(replica, partition)
    }
  }

  /** A roll ends the wait at once. A lease or a cancelled roll is found by the next poll. */
  private nextChange({ watchers }: RangeReplica, partition: number): Promise<void> {
    return new Promise((resolve) => {
      const watcher = {
        wake(): void {
          timer.cancel()
          watchers.remove(partition, watcher)
          resolve()
        },
      }
      const timer = this.context.clock.after(SYSTEM_RANGE_POLL_MS, () => watcher.wake())
      watchers.add(partition, watcher)
    })
  }

  /** For monitoring: the section if it is loaded here, without a wait or a check of the lease. */
  peek<S extends StateSection>(
    name: string,
    partition: number,
    type: SectionType<S>,
  ): S | undefined {
    const topic = this.known(name)
    const leader = topic && this.runtimes.get(topic.topicId)?.leaderOf(partition)
    return leader?.replica.state?.sections.find(type, partition)
  }

  private known(name: string): Topic | undefined {
    return ifPresent(this.context.metadata.topicNamed(name))
  }

  private localLeader(topic: Topic, partition: number): RangeLeader {
    const leader = this.runtimes.get(topic.topicId)?.leaderOf(partition)
    if (leader !== undefined) return leader
    const message = `another broker leads partition ${partition} of ${topic.name}`
    throw redirectError('NOT_LEADER', message, this.redirect(topic, partition))
  }

  private redirect(topic: Topic, partition: number): Redirect {
    const range = activeRange(topic, partition)
    const open = range === undefined ? undefined : openOf(range)
    if (open === undefined) {
      throw new EastGuardError('UNKNOWN_PARTITION', `${topic.name} has no partition ${partition}`)
    }
    return { segment: open.segment, brokers: this.context.reachable(open.replicas.slice(0, 1)) }
  }
}

function transactionalHeader({ producerId, epoch }: TransactionalProducer): BatchFinish {
  return { producerId, producerEpoch: epoch, baseSequence: -1, flags: TRANSACTIONAL }
}
