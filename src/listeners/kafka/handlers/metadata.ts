import { EastGuardError, type ErrorCode } from '../../../base/errors.ts'
import { topicId } from '../../../model/ids.ts'
import type { TopicView } from '../../../model/topic/metadata.ts'
import { checkTopicName, isSystemTopic } from '../../../model/topic/name.ts'
import { encodeElement } from '../../../wire/kafka/codec.ts'
import { KAFKA_ERROR } from '../../../wire/kafka/errors.ts'
import { isFlexible } from '../../../wire/kafka/frame.ts'
import { METADATA } from '../../../wire/kafka/messages/metadata.ts'
import { type Item, type ResponseOf, ZERO_UUID } from '../../../wire/kafka/schema.ts'
import { authorizedOperations } from '../authorized-operations.ts'
import { Brokers } from '../brokers.ts'
import { type Handler, handler, type KafkaClientSession } from '../handler.ts'
import { distinct, mapInChunks } from '../items.ts'
import { type TopicRef, topicFailure } from '../topics.ts'

type TopicResponse = Item<ResponseOf<typeof METADATA>['topics']>

/**
 * While a shard has no leader, each chunk of topics waits for it. After this long, the rest of a
 * request is served from the local metadata.
 */
const FRESH_MS_MAX = 1000

/** Further topics get LEADER_NOT_AVAILABLE, on which a client that needs them asks again. */
const CREATIONS_MAX = 1000

/** An empty topic of such a name would make a monitor report that all is well. */
const KAFKA_INTERNAL_TOPICS: ReadonlySet<string> = new Set([
  '__consumer_offsets',
  '__transaction_state',
  '__share_group_state',
  '__cluster_metadata',
])

export const metadata: Handler = handler(METADATA, async (request, session, { version }) => {
  const { broker, context, settings } = session
  const brokers = new Brokers(session)
  const mayCreate = request.allowAutoTopicCreation && settings.autoCreateTopics
  const wantsAll = request.topics === null || (version === 0 && request.topics.length === 0)
  const named = distinct(request.topics ?? [], (requested) => requested.name || requested.topicId)
  const [, topicSchema] = METADATA.response.topics
  const operationsOn = (name: string | undefined): number | undefined =>
    request.includeTopicAuthorizedOperations && name !== undefined
      ? authorizedOperations(session, 'topic', name)
      : undefined
  const encoded = (topic: TopicView): TopicResponse =>
    encodeElement(topicSchema, version, isFlexible(METADATA, version), {
      topicAuthorizedOperations: operationsOn(topic.name),
      ...describe(topic, brokers),
    })
  const { clock } = session.ports
  const freshUntilMs = clock.monotonic() + FRESH_MS_MAX
  const creations = { left: CREATIONS_MAX }
  const found = await mapInChunks(session, named, async (requested) => {
    const ref =
      requested.name || requested.topicId === ZERO_UUID
        ? { name: requested.name ?? '' }
        : { topicId: topicId(requested.topicId) }
    try {
      const local = clock.monotonic() < freshUntilMs ? undefined : broker.topics.local(context, ref)
      return local ?? (await findOrCreate(session, ref, mayCreate, creations))
    } catch (error) {
      const failed = topicFailure(ref, error, 'LEADER_NOT_AVAILABLE')
      return { topicAuthorizedOperations: operationsOn(ref.name), ...requested, ...failed }
    }
  })
  return async () => ({
    brokers: brokers.nodes(),
    clusterId: broker.identity.clusterId,
    controllerId: brokers.controllerId,
    clusterAuthorizedOperations: request.includeClusterAuthorizedOperations
      ? authorizedOperations(session, 'cluster')
      : undefined,
    topics: await mapInChunks(
      session,
      wantsAll ? broker.topics.list(context) : found,
      async (topic) => ('errorCode' in topic ? topic : encoded(topic)),
    ),
  })
})

async function findOrCreate(
  { broker: { topics }, context }: KafkaClientSession,
  ref: TopicRef,
  mayCreate: boolean,
  creations: { left: number },
): Promise<TopicView> {
  const { name } = ref
  if (name !== undefined) checkTopicName(name)
  try {
    return await topics.route(context, ref)
  } catch (error) {
    if (!mayCreate || name === undefined || !hasCode(error, 'UNKNOWN_TOPIC')) throw error
    if (KAFKA_INTERNAL_TOPICS.has(name)) throw error
  }
  if (--creations.left < 0)
    throw new EastGuardError('TOO_MANY_REQUESTS', 'the request has created too many topics')
  try {
    return (
      await topics.create(context, { name, policy: {}, creationToken: '', ifNotExists: true })
    ).topic
  } catch (error) {
    if (!hasCode(error, 'TOPIC_EXISTS')) throw error
    return await topics.route(context, ref)
  }
}

function hasCode(error: unknown, code: ErrorCode): boolean {
  return error instanceof EastGuardError && error.code === code
}

function describe(topic: TopicView, brokers: Brokers): TopicResponse {
  const partitions = Array.from<Item<TopicResponse['partitions']>>({
    length: topic.policy.partitions,
  })
  for (const range of topic.ranges) {
    const { state, segments, firstPartition, endPartition } = range
    const open = segments.at(-1)
    if (state !== 'active' || open === undefined) continue
    const leader = brokers.node(open.replicas[0])
    const { replicaNodes, isrNodes, offlineReplicas } = brokers.replicasOf(
      range,
      topic.policy.replicationFactor,
    )
    for (let index = firstPartition; index < endPartition; index++) {
      partitions[index] = {
        errorCode: leader === undefined ? KAFKA_ERROR.LEADER_NOT_AVAILABLE : KAFKA_ERROR.NONE,
        partitionIndex: index,
        leaderId: leader?.nodeId ?? -1,
        leaderEpoch: open.segment,
        replicaNodes,
        isrNodes,
        offlineReplicas,
      }
    }
  }
  return {
    name: topic.name,
    topicId: topic.topicId,
    isInternal: isSystemTopic(topic.name),
    partitions,
  }
}
