// A producer's per-topic state: the acks setting and a lane (sender.ts) for each partition in use.

import { EastGuardError } from '../../base/errors.ts'
import { Backoff } from '../../base/timing.ts'
import { PRODUCER_WINDOW } from '../../model/limits.ts'
import { isScheduleLog } from '../../model/topic/name.ts'
import type { Cluster } from '../network/cluster.ts'
import type { TopicRoute } from '../network/route.ts'
import { StallReporter } from '../network/stall-reporter.ts'
import type { ProducerBatch } from './batch.ts'
import { idNotAllowed } from './errors.ts'
import type { Lane, ProducerTopic } from './lane.ts'
import { PartitionQueue } from './partition-queue.ts'
import type { Sender } from './sender.ts'
import type { ProducerSettings } from './settings.ts'

/** Above this many topics, the producer checks for deleted ones to evict. */
const TOPIC_EVICTION_THRESHOLD = 256

export interface Topic extends ProducerTopic {
  readonly idempotent: boolean
  readonly named: boolean
  readonly isScheduleLog: boolean
  /** Indexed by partition and created on first use. */
  readonly lanes: (Lane | undefined)[]
  /** The sticky partition for records without a key. Advances when its batch is closed. */
  sticky: number
}

export function topicOf(route: TopicRoute, settings: ProducerSettings, cluster: Cluster): Topic {
  const { name, policy } = route.view
  const acks = settings.acks ?? (policy.idempotence === 'required' ? 'all' : policy.acksDefault)
  return {
    route,
    acks,
    idempotent: acks === 'all' && settings.idempotent !== false,
    named: (settings.name ?? settings.transactionalId) !== undefined,
    isScheduleLog: isScheduleLog(name),
    refreshing: undefined,
    watch: 'none',
    deleted: false,
    stallReporter: new StallReporter(cluster, name, 'written'),
    backingOff: new Map(),
    lanes: [],
    sticky: Math.floor(cluster.ports.random.float() * policy.partitions),
  }
}

export function laneOf(
  topic: Topic,
  partition: number,
  cluster: Cluster,
  settled: (batch: ProducerBatch) => void,
): Lane {
  const known = topic.lanes[partition]
  if (known !== undefined) return known
  const { backoffMs, backoffMaxMs } = cluster.settings
  const { name } = topic.route.view
  const lane: Lane = {
    queue: new PartitionQueue({
      topic: name,
      partition,
      idempotent: topic.idempotent,
      named: topic.named,
      window: windowOf(topic),
      settled,
    }),
    topic,
    backoff: new Backoff(cluster.ports.random, backoffMs, backoffMaxMs),
    listed: false,
    lingering: false,
    sizeHint: 0,
    identifying: false,
    identifiedBefore: false,
    redirect: undefined,
    hops: 0,
  }
  topic.lanes[partition] = lane
  return lane
}

/** Checked by the client too, because with acks '0' the broker cannot report it. */
export function idempotenceError({ route, idempotent }: Topic): EastGuardError | undefined {
  const { name, policy } = route.view
  if (idempotent || policy.idempotence !== 'required') return undefined
  return new EastGuardError(
    'IDEMPOTENCE_REQUIRED',
    `topic '${name}' accepts only idempotent writes with acks 'all'`,
  )
}

/** Why this producer cannot send a record with a deduplication id, if it cannot. */
export function deduplicationError(
  { acks }: Topic,
  settings: ProducerSettings,
): EastGuardError | undefined {
  if (settings.transactionalId !== undefined) return idNotAllowed('a transaction')
  if (acks === 'all') return undefined
  return new EastGuardError('INVALID_ACKS', `a deduplicationId needs acks 'all', not '${acks}'`, {
    hint: "create the producer with acks: 'all'",
  })
}

function windowOf(topic: Topic): number {
  if (topic.acks === '0') return Number.MAX_SAFE_INTEGER
  // Without sequence numbers, retries preserve order only with one batch in flight.
  return topic.idempotent ? PRODUCER_WINDOW : 1
}

/**
 * Call it for each new topic. Refreshes the two least recently checked ones, if their routes have
 * expired. This evicts deleted topics faster than they can accumulate.
 */
export function refreshOldestTopics(
  topics: Map<string, Topic>,
  cluster: Cluster,
  sender: Sender,
): void {
  if (topics.size <= TOPIC_EVICTION_THRESHOLD) return
  const [first, second] = topics
  for (const [name, topic] of [first, second].filter((entry) => entry !== undefined)) {
    topics.delete(name)
    topics.set(name, topic)
    if (cluster.routeIfKnown(name) === undefined) void sender.refresh(topic)
  }
}
