import type { Scope } from '../../../base/scope.ts'
import type { NodeId, TopicId } from '../../../model/ids.ts'
import type { Clock } from '../../../ports/clock.ts'
import type { ClientInput } from '../../api/records.ts'
import type { ProduceRequest } from '../../common/sinks.ts'
import type { MetadataLog } from '../../metadata/types.ts'
import type { TopicRuntime } from '../../range/topic-runtime.ts'
import type { TopicRuntimes } from '../../range/topic-runtimes.ts'
import type { PeerCalls } from '../../rpc/peer-calls.ts'
import type { LeaderWatch } from '../leader-watch.ts'
import type { Deliveries } from './deliveries.ts'

export interface OrderedDeps {
  readonly clock: Clock
  readonly calls: PeerCalls
  readonly leaders: LeaderWatch
  readonly runtimes: TopicRuntimes
  readonly metadata: Pick<MetadataLog, 'readBarrier'>
  /** The other brokers that have a Kafka listener and may be alive. */
  kafkaPeers(): readonly NodeId[]
  /** Whether writes go on without this broker because it has a broken link. */
  hasBrokenLink(): boolean
  /** Whether this broker's last read of the topic's metadata shard has timed out. */
  isStale(topicId: TopicId): boolean
  /** Whether writes go on without the peer, and its link to this broker is broken. */
  isUnreachable(peer: NodeId): boolean
  /** Appends to a local leader, or refuses the batch with a redirect. */
  produceLocally(request: ProduceRequest): void
  commit(): void
  readonly scope: Scope
}

export interface AwaitedDrain {
  /** On the monotonic clock. */
  readonly startedMs: number
  /** When the partition's leadership moved, as a wall time from the metadata. */
  readonly movedAtMs: number
}

/** A queue, as a drain sees it. */
export interface Unanswered {
  /** The number that its next batch gets. */
  readonly nextNumber: number
  /** Whether a batch below `number` is unanswered and arrived before the term of `epoch` began. */
  hasEarlier(number: number, epoch: number): boolean
}

/** The produce state that the connections of a pool share for one topic. */
export interface PooledWrites<Queue = Unanswered> {
  readonly host: string
  /** By partition, for batches without a sequence. */
  readonly queues: Map<number, Queue>
  /** By partition, the latest complete drain, on the monotonic clock. */
  readonly drains: Map<number, { readonly epoch: number; readonly atMs: number }>
}

/** One connection's produce state for one topic. */
export interface TopicWrites<Queue = Unanswered> {
  readonly connection: ProducerConnection<Queue>
  readonly pooled: PooledWrites<Queue> | undefined
  /** By partition. A queue exists only while it has batches. */
  readonly queues: Map<number, Queue>
  /** By partition, the epoch of the term for which earlier leaders have been drained. */
  readonly drainedEpochs: Map<number, number>
  /** The partitions whose batches are refused, because the client must resend earlier ones first. */
  readonly refused: Set<number>
  /**
   * The partitions for which this stopping broker has refused a batch with a redirect. The value is
   * when that first made a drain fail, or Infinity until then.
   */
  readonly redirectReportedMs: Map<number, number>
  lastWriteMs: number
  /** When the connection last wrote to each partition. */
  readonly writtenMs: Map<number, number>
  /**
   * Whether the connection has written to a partition that this broker has not led since it
   * started.
   */
  hasWrittenWithoutTerm: boolean
}

export interface ProducerConnection<Queue = Unanswered> {
  /** Its key in `Connections`. */
  readonly id: object
  readonly input: ClientInput
  readonly topics: WeakMap<TopicRuntime, TopicWrites<Queue>>
  /** The drains that its batches, or those of its pool, wait for. */
  awaited: Set<AwaitedDrain>
  /** The drains that held up its unread requests one after another, on the monotonic clock. */
  heldUp: { readonly totalMs: number; readonly untilMs: number } | undefined
  /** When its latest wait for the network began and was last relied on, on the monotonic clock. */
  networkWait: { readonly sinceMs: number; readonly usedMs: number }
  /** Whether a batch has reached the broker, with a producer id or without. */
  hasProduced: boolean
  /** Whether all its new batches are refused, because this broker is stopping. */
  isRedirected: boolean
  /** How many of the connection's batches are in partition queues. */
  queuedCount: number
  isClosed: boolean
}

/** A consumer's change from a former leader of a partition to this broker. */
export interface Handover {
  /** The epoch of this broker's leadership term. */
  readonly epoch: number
  readonly offset: number
  /** When the consumer first asked for that offset or was last served, on the monotonic clock. */
  sinceMs: number
  /** Whether a fetch at `offset` is answered with records. */
  isServed: boolean
  /** How often the consumer has asked for the offset again after it got the records. */
  retries: number
  /** Whether the consumer has taken records from this broker. */
  isDone: boolean
}

export interface ConsumerConnection {
  readonly input: ClientInput
  readonly deliveries: Deliveries
  /** By partition. */
  readonly handovers: WeakMap<TopicRuntime, Map<number, Handover>>
}
