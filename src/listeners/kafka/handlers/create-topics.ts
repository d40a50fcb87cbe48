import { toHex } from '../../../base/bytes.ts'
import { checkTopicName } from '../../../model/topic/name.ts'
import { PARTITIONS_MAX, withChanges } from '../../../model/topic/policy.ts'
import { KAFKA_ERROR } from '../../../wire/kafka/errors.ts'
import { CREATE_TOPICS } from '../../../wire/kafka/messages/create-topics.ts'
import type { Item, RequestOf, ResponseOf } from '../../../wire/kafka/schema.ts'
import { type Failure, failure, failureOf } from '../errors.ts'
import { type Handler, handler, type KafkaClientSession } from '../handler.ts'
import { mapInChunks } from '../items.ts'
import { formatConfigs, parseConfigs } from '../topic-configs.ts'
import { findTopic } from '../topics.ts'

type TopicRequest = Item<RequestOf<typeof CREATE_TOPICS>['topics']>
type TopicResponse = Item<ResponseOf<typeof CREATE_TOPICS>['topics']>

const USE_DEFAULT = -1

export const createTopics: Handler = handler(CREATE_TOPICS, async (request, session) => ({
  topics: await mapInChunks(session, request.topics, async (requested) => {
    try {
      return {
        name: requested.name,
        ...(checkShape(requested) ?? (await create(session, requested, request.validateOnly))),
      }
    } catch (error) {
      return { name: requested.name, ...failureOf(error, 'REQUEST_TIMED_OUT') }
    }
  }),
}))

function checkShape({
  numPartitions,
  replicationFactor,
  assignments,
}: TopicRequest): Failure | undefined {
  if (assignments.length > 0)
    return failure(
      'INVALID_REPLICA_ASSIGNMENT',
      'the cluster places replicas itself; give a partition count and a replication factor',
    )
  if (numPartitions !== USE_DEFAULT && (numPartitions < 1 || numPartitions > PARTITIONS_MAX)) {
    return failure('INVALID_PARTITIONS', `the partition count must be 1 to ${PARTITIONS_MAX}`)
  }
  if (replicationFactor !== USE_DEFAULT && replicationFactor < 1)
    return failure('INVALID_REPLICATION_FACTOR', 'the replication factor must be at least 1')
  return undefined
}

async function create(
  session: KafkaClientSession,
  { name, numPartitions, replicationFactor, configs }: TopicRequest,
  validateOnly: boolean,
): Promise<TopicResponse> {
  const { broker, context, ports } = session
  checkTopicName(name)
  const defaults = broker.topics.resolvePolicy(context, {
    rangeMode: 'auto',
    ...(numPartitions !== USE_DEFAULT && { partitions: numPartitions }),
    ...(replicationFactor !== USE_DEFAULT && { replicationFactor }),
  })
  const policy = withChanges(defaults, parseConfigs(configs, defaults, defaults))
  const described = {
    numPartitions: policy.partitions,
    replicationFactor: policy.replicationFactor,
    configs: formatConfigs(policy, defaults),
  }
  if (validateOnly) {
    const found = await findTopic(session, { name })
    if (!('errorCode' in found))
      return failure('TOPIC_ALREADY_EXISTS', `the topic ${name} already exists`)
    return found.errorCode === KAFKA_ERROR.UNKNOWN_TOPIC_OR_PARTITION ? described : found
  }
  const creationToken = toHex(ports.random.bytes(16))
  const { topic } = await broker.topics.create(context, {
    name,
    policy,
    creationToken,
    ifNotExists: false,
  })
  return { ...described, topicId: topic.topicId }
}
