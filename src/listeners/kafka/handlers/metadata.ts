import { EastGuardError } from '../../../base/errors.ts'
import { hasCode } from '../../../base/has-code.ts'
import { topicId } from '../../../model/ids.ts'
import { leaderEpochOf, type TopicView } from '../../../model/topic/metadata.ts'
import { checkTopicName, isInternalTopic, isScheduleLog } from '../../../model/topic/name.ts'
import type { Tier } from '../../../model/topic/policy.ts'
import { summarize, type TopicSummary } from '../../../model/topic/summary.ts'
import { encodeElement } from '../../../wire/kafka/codec.ts'
import { KAFKA_ERROR } from '../../../wire/kafka/errors.ts'
import { isFlexible, type RequestHeader } from '../../../wire/kafka/frame.ts'
import { METADATA } from '../../../wire/kafka/messages/metadata.ts'
import {
  type Item,
  type RequestOf,
  type ResponseOf,
  ZERO_UUID,
} from '../../../wire/kafka/schema.ts'
import { authorizedOperations } from '../authorized-operations.ts'
import { Brokers } from '../brokers.ts'
import { type Handler, handler, type KafkaClientSession } from '../handler.ts'
import { distinct, mapInChunks } from '../items.ts'
import { FRESH_METADATA_WAIT_MS_MAX } from '../timings.ts'
import { type TopicRef, topicFailure } from '../topics.ts'

type TopicResponse = Item<ResponseOf<typeof METADATA>['topics']>

/** Further topics get LEADER_NOT_AVAILABLE, on which a client that needs them asks again. */
const CREATIONS_MAX = 1000

/** The first version whose clients know this error. */
const LISTENER_NOT_FOUND_VERSION = 6

/** An empty topic of such a name would make a monitor report that all is well. */
const KAFKA_INTERNAL_TOPICS: ReadonlySet<string> = new Set([
  '__consumer_offsets',
  '__transaction_state',
  '__share_group_state',
  '__cluster_metadata',
])

type Request = RequestOf<typeof METADATA>

/** A listing may wait for other brokers, which must not delay the requests that name their topics. */
export const metadata: Handler = handler(METADATA, respond, (request, { version }) =>
  wantsAll(request, version) ? 'status' : undefined,
)

function wantsAll({ topics }: Request, version: number): boolean {
  return topics === null || (version === 0 && topics.length === 0)
}

async function respond(
  request: Request,
  session: KafkaClientSession,
  { version }: RequestHeader,
): Promise<(() => Promise<ResponseOf<typeof METADATA>>) | undefined> {
  const { broker, settings } = session
  const brokers = new Brokers(session)
  const mayCreate = request.allowAutoTopicCreation && settings.autoCreateTopics
  const named = distinct(request.topics ?? [], (requested) => requested.name || requested.topicId)
  const [, topicSchema] = METADATA.response.topics
  const operationsOn = (name: string | undefined, tier?: Tier): number | undefined =>
    request.includeTopicAuthorizedOperations && name !== undefined
      ? authorizedOperations(session, 'topic', name, tier)
      : undefined
  const encoded = (topic: TopicSummary): TopicResponse =>
    encodeElement(topicSchema, version, isFlexible(METADATA, version), {
      topicAuthorizedOperations: operationsOn(topic.name, topic.policy.tier ?? 'standard'),
      ...describe(topic, brokers, version >= LISTENER_NOT_FOUND_VERSION),
    })
  const find = topicFinder(session, mayCreate, true)
  const found = await mapInChunks(session, named, async (requested) => {
    const ref =
      requested.name || requested.topicId === ZERO_UUID
        ? { name: requested.name ?? '' }
        : { topicId: topicId(requested.topicId) }
    try {
      const topic = await find(ref)
      if (broker.cluster.isStale(topic.topicId)) session.cutOff.onStaleMetadata()
      return topic
    } catch (error) {
      if (hasCode(error, 'METADATA_UNAVAILABLE')) session.cutOff.onStaleMetadata()
      const failed = topicFailure(ref, error, 'LEADER_NOT_AVAILABLE')
      return { topicAuthorizedOperations: operationsOn(ref.name), ...requested, ...failed }
    }
  })
  const topics = wantsAll(request, version) ? await listAll(session) : found
  if (topics === undefined) return undefined
  return async () => ({
    brokers: brokers.nodes(),
    clusterId: broker.identity.clusterId,
    controllerId: brokers.controllerId,
    clusterAuthorizedOperations: request.includeClusterAuthorizedOperations
      ? authorizedOperations(session, 'cluster')
      : undefined,
    topics: await mapInChunks(session, topics, async (topic) =>
      'errorCode' in topic ? topic : encoded(topic),
    ),
  })
}

/**
 * The response cannot say that the list is missing, and clients take an omitted topic for a deleted
 * one. So a failure closes the connection, after which every client asks again.
 */
export async function listAll(
  session: KafkaClientSession,
): Promise<readonly TopicSummary[] | undefined> {
  try {
    return await session.broker.topics.list(session.context)
  } catch (error) {
    if (!hasCode(error, 'METADATA_UNAVAILABLE')) throw error
    session.close((error as Error).message)
    return undefined
  }
}

/**
 * Looks up the topics of one request. With `needsLeaders` it waits for their fail-overs, since a
 * client that is sent to a broker that is down backs off.
 */
export function topicFinder(
  session: KafkaClientSession,
  mayCreate: boolean,
  needsLeaders: boolean = false,
): (ref: TopicRef) => Promise<TopicSummary> {
  const { broker, context } = session
  const { clock } = session.ports
  const freshUntilMs =
    clock.monotonic() + (broker.cluster.isCutOff() ? 0 : FRESH_METADATA_WAIT_MS_MAX)
  const creations = { left: CREATIONS_MAX }
  return async (ref) => {
    const leftMs = freshUntilMs - clock.monotonic()
    const local = leftMs > 0 ? undefined : broker.topics.local(context, ref)
    const failoverMs = needsLeaders ? leftMs : undefined
    return summarize(local ?? (await findOrCreate(session, ref, mayCreate, creations, failoverMs)))
  }
}

async function findOrCreate(
  { broker: { topics }, context }: KafkaClientSession,
  ref: TopicRef,
  mayCreate: boolean,
  creations: { left: number },
  failoverMs: number | undefined,
): Promise<TopicView> {
  const { name } = ref
  if (name !== undefined) checkTopicName(name)
  try {
    return await topics.route(context, ref, failoverMs)
  } catch (error) {
    if (!mayCreate || name === undefined || !hasCode(error, 'UNKNOWN_TOPIC')) throw error
    if (KAFKA_INTERNAL_TOPICS.has(name) || isScheduleLog(name)) throw error
  }
  if (--creations.left < 0)
    throw new EastGuardError('TOO_MANY_REQUESTS', 'the request has created too many topics')
  try {
    return (
      await topics.create(context, { name, policy: {}, creationToken: '', ifNotExists: true })
    ).topic
  } catch (error) {
    if (!hasCode(error, 'TOPIC_EXISTS', 'TOPIC_DELETED')) throw error
    return await topics.route(context, ref)
  }
}

/** With the partitions [from, to). */
export function describe(
  topic: TopicSummary,
  brokers: Brokers,
  reportsMissingListener: boolean,
  from: number = 0,
  to: number = topic.policy.partitions,
): TopicResponse {
  const partitions = Array.from<Item<TopicResponse['partitions']>>({ length: to - from })
  for (const range of topic.active) {
    const { segments, firstPartition, endPartition } = range
    const open = segments.at(-1)
    if (open === undefined || endPartition <= from || firstPartition >= to) continue
    const leader = brokers.node(open.replicas[0])
    const leaderError =
      reportsMissingListener && brokers.lacksListener(open.replicas[0])
        ? KAFKA_ERROR.LISTENER_NOT_FOUND
        : KAFKA_ERROR.LEADER_NOT_AVAILABLE
    const { replicaNodes, isrNodes, offlineReplicas } = brokers.replicasOf(
      range,
      topic.policy.replicationFactor,
    )
    for (let index = Math.max(from, firstPartition); index < Math.min(to, endPartition); index++) {
      partitions[index - from] = {
        errorCode: leader === undefined ? leaderError : KAFKA_ERROR.NONE,
        partitionIndex: index,
        leaderId: leader?.nodeId ?? -1,
        leaderEpoch: leaderEpochOf(topic, open),
        replicaNodes,
        isrNodes,
        offlineReplicas,
      }
    }
  }
  return {
    name: topic.name,
    topicId: topic.topicId,
    isInternal: isInternalTopic(topic.name),
    partitions,
  }
}
