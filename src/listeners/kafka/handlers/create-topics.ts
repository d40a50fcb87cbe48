import { toHex } from '../../../base/bytes.ts'
import type { NodeId } from '../../../model/ids.ts'
import { checkTopicName } from '../../../model/topic/name.ts'
import { PARTITIONS_MAX, type TopicPolicy, withChanges } from '../../../model/topic/policy.ts'
import { KAFKA_ERROR } from '../../../wire/kafka/errors.ts'
import { CREATE_TOPICS } from '../../../wire/kafka/messages/create-topics.ts'
import type { Item, RequestOf, ResponseOf } from '../../../wire/kafka/schema.ts'
import { rangesFor, withRetentionScope } from '../configs/partition-limit.ts'
import { type Failure, failure } from '../errors.ts'
import { type Handler, handler, type KafkaClientSession } from '../handler.ts'
import { distinct, mapInChunks, repeated } from '../items.ts'
import {
  invalidAssignment,
  MANUAL_RANGES_MAX,
  placementFailure,
  resolveRuns,
} from '../replica-assignment.ts'
import { formatConfigs, parseConfigs } from '../topic-configs.ts'
import { findTopic } from '../topics.ts'

type TopicRequest = Item<RequestOf<typeof CREATE_TOPICS>['topics']>
type TopicResponse = Item<ResponseOf<typeof CREATE_TOPICS>['topics']>

const USE_DEFAULT = -1
const ABOUT_SETTINGS: ReadonlySet<number | undefined> = new Set([
  KAFKA_ERROR.INVALID_PARTITIONS,
  KAFKA_ERROR.INVALID_REPLICATION_FACTOR,
  KAFKA_ERROR.INVALID_REPLICA_ASSIGNMENT,
  KAFKA_ERROR.INVALID_CONFIG,
  KAFKA_ERROR.INVALID_REQUEST,
])

/** The partition and replica layout in a CreateTopics request. */
interface Layout {
  readonly policy: Partial<TopicPolicy>
  /** By partition. */
  readonly replicas?: readonly (readonly NodeId[])[]
}

export const createTopics: Handler = handler(CREATE_TOPICS, async (request, session) => {
  const twice = repeated(request.topics.map(({ name }) => name))
  const named = distinct(request.topics, ({ name }) => name)
  return {
    topics: await mapInChunks(session, named, async (requested) => {
      const { name } = requested
      if (twice.has(name))
        return {
          name,
          configs: [],
          ...failure('INVALID_REQUEST', 'the request names the topic twice'),
        }
      if (name === '__cluster_metadata')
        return {
          name,
          configs: [],
          ...failure('INVALID_REQUEST', "the name is that of Kafka's metadata log"),
        }
      const result = await tryCreate(session, requested, request.validateOnly)
      // Programs that create their topics at each start expect this error before any other.
      const exists =
        ABOUT_SETTINGS.has(result.errorCode) &&
        !('errorCode' in (await findTopic(session, { name })))
      return { name, configs: [], ...(exists ? alreadyExists(name) : result) }
    }),
  }
})

function alreadyExists(name: string): Failure {
  return failure('TOPIC_ALREADY_EXISTS', `the topic ${name} already exists`)
}

async function tryCreate(
  session: KafkaClientSession,
  requested: TopicRequest,
  validateOnly: boolean,
): Promise<TopicResponse> {
  const isManual = requested.assignments.length > 0
  try {
    checkTopicName(requested.name)
    const layout = isManual ? manualLayout(session, requested) : countedLayout(requested)
    return 'errorCode' in layout ? layout : await create(session, requested, layout, validateOnly)
  } catch (error) {
    return placementFailure(error, isManual)
  }
}

function countedLayout({ numPartitions, replicationFactor }: TopicRequest): Layout | Failure {
  if (replicationFactor !== USE_DEFAULT && replicationFactor < 1)
    return failure('INVALID_REPLICATION_FACTOR', 'the replication factor must be at least 1')
  if (numPartitions !== USE_DEFAULT && (numPartitions < 1 || numPartitions > PARTITIONS_MAX))
    return failure('INVALID_PARTITIONS', `the partition count must be 1 to ${PARTITIONS_MAX}`)
  return {
    policy: {
      rangeMode: 'auto',
      ...(numPartitions !== USE_DEFAULT && { partitions: numPartitions }),
      ...(replicationFactor !== USE_DEFAULT && { replicationFactor }),
    },
  }
}

/** The partitions of a range share its replicas, so differing lists need a range per partition. */
function manualLayout(
  session: KafkaClientSession,
  { numPartitions, replicationFactor, assignments }: TopicRequest,
): Layout | Failure {
  if (numPartitions !== USE_DEFAULT || replicationFactor !== USE_DEFAULT)
    return failure(
      'INVALID_REQUEST',
      'with an assignment, the partition count and the replication factor must be -1',
    )
  const sorted = assignments.toSorted((a, b) => a.partitionIndex - b.partitionIndex)
  if (sorted.some(({ partitionIndex }, at) => partitionIndex !== at))
    return invalidAssignment('the assignment must name each partition once, from 0 on')
  const lists = sorted.map(({ brokerIds }) => brokerIds)
  const policy = { partitions: lists.length, replicationFactor: lists[0]?.length ?? 0 }
  const runs = resolveRuns(session, lists, policy.replicationFactor)
  if ('errorCode' in runs) return runs
  const replicas = runs.flatMap((run) => Array.from({ length: run.partitions }, () => run.replicas))
  if (runs.length === 1) return { policy: { rangeMode: 'auto', ...policy }, replicas }
  if (lists.length > MANUAL_RANGES_MAX)
    return invalidAssignment(
      `at most ${MANUAL_RANGES_MAX} partitions can have differing replicas; give a partition count and a replication factor instead`,
    )
  return { policy: { rangeMode: 'fixed', ranges: lists.length, ...policy }, replicas }
}

async function create(
  session: KafkaClientSession,
  { name, configs }: TopicRequest,
  layout: Layout,
  validateOnly: boolean,
): Promise<TopicResponse> {
  const { broker, context, ports } = session
  const defaults = broker.topics.resolvePolicy(context, layout.policy)
  const changes = parseConfigs(configs, defaults, defaults)
  const shaped = { ...defaults, ...rangesFor(changes, defaults.partitions) }
  const policy = withChanges(shaped, withRetentionScope(changes, shaped))
  const described = {
    numPartitions: policy.partitions,
    replicationFactor: policy.replicationFactor,
    configs: formatConfigs(policy, defaults),
  }
  if (validateOnly) {
    await broker.access.require(context, { operation: 'create', resource: 'topic', name })
    const found = await findTopic(session, { name })
    if (!('errorCode' in found)) return alreadyExists(name)
    return found.errorCode === KAFKA_ERROR.UNKNOWN_TOPIC_OR_PARTITION ? described : found
  }
  const creationToken = toHex(ports.random.bytes(16))
  const { topic } = await broker.topics.create(context, {
    name,
    policy,
    creationToken,
    ifNotExists: false,
    replicas: layout.replicas?.slice(0, policy.ranges),
  })
  return { ...described, topicId: topic.topicId }
}
