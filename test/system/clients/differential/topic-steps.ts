// Requests that create, change and describe topics and the cluster.

import { ALTER_CLIENT_QUOTAS } from '../../../../src/wire/kafka/messages/alter-client-quotas.ts'
import { ALTER_PARTITION_REASSIGNMENTS } from '../../../../src/wire/kafka/messages/alter-partition-reassignments.ts'
import { API_VERSIONS } from '../../../../src/wire/kafka/messages/api-versions.ts'
import { CREATE_ACLS } from '../../../../src/wire/kafka/messages/create-acls.ts'
import { CREATE_PARTITIONS } from '../../../../src/wire/kafka/messages/create-partitions.ts'
import { CREATE_TOPICS } from '../../../../src/wire/kafka/messages/create-topics.ts'
import { DELETE_ACLS } from '../../../../src/wire/kafka/messages/delete-acls.ts'
import { DELETE_TOPICS } from '../../../../src/wire/kafka/messages/delete-topics.ts'
import { DESCRIBE_ACLS } from '../../../../src/wire/kafka/messages/describe-acls.ts'
import { DESCRIBE_CLIENT_QUOTAS } from '../../../../src/wire/kafka/messages/describe-client-quotas.ts'
import { DESCRIBE_CLUSTER } from '../../../../src/wire/kafka/messages/describe-cluster.ts'
import { DESCRIBE_LOG_DIRS } from '../../../../src/wire/kafka/messages/describe-log-dirs.ts'
import { DESCRIBE_QUORUM } from '../../../../src/wire/kafka/messages/describe-quorum.ts'
import { DESCRIBE_TOPIC_PARTITIONS } from '../../../../src/wire/kafka/messages/describe-topic-partitions.ts'
import { ELECT_LEADERS } from '../../../../src/wire/kafka/messages/elect-leaders.ts'
import { LIST_CONFIG_RESOURCES } from '../../../../src/wire/kafka/messages/list-config-resources.ts'
import { LIST_PARTITION_REASSIGNMENTS } from '../../../../src/wire/kafka/messages/list-partition-reassignments.ts'
import { METADATA } from '../../../../src/wire/kafka/messages/metadata.ts'
import { type RequestOf, ZERO_UUID } from '../../../../src/wire/kafka/schema.ts'
import { BROKER, type Sequence } from './sequence.ts'

export type Step = (run: Sequence) => Promise<unknown>

export const UNKNOWN_TOPIC_ID: string = 'ab'.repeat(16)
const TIMEOUT = { timeoutMs: 30_000 }
const TOPIC_KINDS = [
  [],
  [],
  [{ name: 'cleanup.policy', value: 'compact' }],
  [{ name: 'message.timestamp.type', value: 'LogAppendTime' }],
  [{ name: 'retention.bytes', value: '100000000' }],
  [{ name: 'max.message.bytes', value: '2048' }],
  [
    { name: 'cleanup.policy', value: 'compact,delete' },
    { name: 'message.timestamp.before.max.ms', value: '86400000' },
  ],
] as const

/** Waits for a change to be applied, and compares the sequence's topics. */
async function refresh(run: Sequence): Promise<void> {
  await run.settle()
  const topics = run.ownTopics.map((name) => ({ name }))
  const response = await run.ask(METADATA, { topics, allowAutoTopicCreation: false }, 12)
  run.topics.clear()
  for (const { name, topicId, errorCode, partitions } of response?.topics ?? [])
    if (errorCode === 0) run.topics.set(name ?? '', { topicId, partitions: partitions.length })
}

function brokerIds(run: Sequence): readonly number[] {
  return run.mostly([BROKER], [], [BROKER, BROKER], [7], [-1], [BROKER, 7])
}

export async function createTopics(run: Sequence): Promise<void> {
  const topics = run.some(3, () => {
    const name = run.mostly(run.ownTopic(), run.anyTopic(), '__cluster_metadata')
    const configs = run.pick(TOPIC_KINDS)
    if (run.chance(0.7))
      return {
        name,
        configs,
        numPartitions: run.mostly(run.pick([1, 2, 3, -1]), 0, -2),
        replicationFactor: run.mostly(run.pick([1, -1]), 0, 2, -2),
      }
    let next = 0
    const assignments = run.some(3, () => ({
      partitionIndex: run.mostly(next++, 0, 5),
      brokerIds: brokerIds(run),
    }))
    return {
      name,
      configs,
      assignments,
      numPartitions: run.mostly(-1, 1),
      replicationFactor: run.mostly(-1, 1),
    }
  })
  await run.ask(CREATE_TOPICS, { topics, validateOnly: run.chance(0.15), ...TIMEOUT })
  await refresh(run)
}

async function deleteTopics(run: Sequence): Promise<void> {
  const topicNames = run.some(2, () => run.anyTopic())
  const topics = topicNames.map((name) => {
    const topicId = run.topics.get(name)?.topicId ?? UNKNOWN_TOPIC_ID
    return run.mostly(run.pick([{ name }, { topicId }]), { name, topicId }, { topicId: ZERO_UUID })
  })
  await run.ask(DELETE_TOPICS, { topicNames, topics, ...TIMEOUT }, run.chance(0.4) ? 6 : undefined)
  await refresh(run)
}

async function createPartitions(run: Sequence): Promise<void> {
  const topics = run.some(2, () => {
    const name = run.anyTopic()
    const added = run.mostly(run.pick([1, 2]), 0, -1)
    const length = Math.max(1, run.mostly(added, added + 1))
    const assignments = run.chance(0.5)
      ? null
      : Array.from({ length }, () => ({ brokerIds: brokerIds(run) }))
    return { name, count: (run.topics.get(name)?.partitions ?? 1) + added, assignments }
  })
  await run.ask(CREATE_PARTITIONS, { topics, validateOnly: run.chance(0.2), ...TIMEOUT })
  await refresh(run)
}

async function metadata(run: Sequence): Promise<void> {
  const version = run.version(METADATA)
  // Versions before 4 always allow it.
  const allowAutoTopicCreation = version < 4 || run.chance(0.2)
  const isById = version >= 12 && run.chance(0.5)
  const topics = run.some(3, () => {
    const name = run.anyTopic()
    return isById ? { topicId: run.topics.get(name)?.topicId ?? UNKNOWN_TOPIC_ID } : { name }
  })
  const named = run.mostly(topics, null, [])
  await run.ask(
    METADATA,
    {
      topics: named,
      allowAutoTopicCreation,
      includeClusterAuthorizedOperations: run.chance(0.5),
      includeTopicAuthorizedOperations: run.chance(0.5),
    },
    version,
  )
  if (!allowAutoTopicCreation) return
  const created = (named ?? []).filter(
    (topic) => 'name' in topic && run.ownTopics.includes(topic.name),
  )
  await run.until(METADATA, { topics: created, allowAutoTopicCreation: false }, (response) =>
    response.topics.every(({ errorCode }) => errorCode === 0),
  )
  await refresh(run)
}

/** Follows the cursor. A listing starts after Kafka's internal topics, which would fill its pages. */
async function describeInPages(run: Sequence): Promise<void> {
  type Request = RequestOf<typeof DESCRIBE_TOPIC_PARTITIONS>
  const topics = run.chance(0.3) ? [] : run.some(5, () => ({ name: run.anyTopic() }))
  const responsePartitionLimit = run.mostly(run.pick([1, 2, 3, 2000]), 0, -1)
  const start = { topicName: run.ownTopic(), partitionIndex: run.pick([0, 0, 1, 9, -1]) }
  let cursor: Request['cursor'] = topics.length === 0 || run.chance(0.3) ? start : null
  do {
    const request: Request = { topics, responsePartitionLimit, cursor }
    cursor = (await run.ask(DESCRIBE_TOPIC_PARTITIONS, request))?.nextCursor ?? null
  } while (cursor !== null)
}

function listConfigResources(run: Sequence): Promise<unknown> {
  const types = run.some(3, () => run.mostly(run.pick([2, 4, 8, 16, 32]), 0, 3))
  return run.ask(LIST_CONFIG_RESOURCES, { resourceTypes: run.mostly(types, []) })
}

export function topicPartitions(run: Sequence): { name: string; partitionIndexes: number[] }[] {
  const names = new Set(run.some(2, () => run.anyTopic()))
  return Array.from(names, (name) => ({
    name,
    partitionIndexes: [...new Set(run.some(2, () => run.partitionOf(name)))],
  }))
}

function reassign(run: Sequence): Promise<unknown> {
  const topics = topicPartitions(run).map(({ name, partitionIndexes }) => ({
    name,
    partitions: partitionIndexes.map((partitionIndex) => ({
      partitionIndex,
      replicas: run.chance(0.2) ? null : brokerIds(run),
    })),
  }))
  return run.ask(ALTER_PARTITION_REASSIGNMENTS, {
    topics,
    allowReplicationFactorChange: run.chance(0.7),
  })
}

function electLeaders(run: Sequence): Promise<unknown> {
  const named = topicPartitions(run).map(({ name, partitionIndexes }) => ({
    topic: name,
    partitions: partitionIndexes,
  }))
  return run.ask(ELECT_LEADERS, {
    electionType: run.mostly(run.pick([0, 1]), 2),
    topicPartitions: run.mostly(named, null),
  })
}

function describeQuorum(run: Sequence): Promise<unknown> {
  const topicName = run.mostly('__cluster_metadata', run.anyTopic())
  const partitions = run.mostly([{ partitionIndex: 0 }], [{ partitionIndex: 1 }], [])
  return run.ask(DESCRIBE_QUORUM, { topics: [{ topicName, partitions }] })
}

function describeLogDirs(run: Sequence): Promise<unknown> {
  const topics = topicPartitions(run).map(({ name, partitionIndexes }) => ({
    topic: name,
    partitions: partitionIndexes,
  }))
  return run.ask(DESCRIBE_LOG_DIRS, { topics })
}

/** Neither broker authorises here. */
async function security(run: Sequence): Promise<void> {
  const filter = { resourceTypeFilter: 1, patternTypeFilter: 1, operation: 1, permissionType: 1 }
  const acl = {
    resourceType: 2,
    resourceName: 't',
    principal: 'User:a',
    host: '*',
    operation: 3,
    permissionType: 3,
  }
  await run.ask(DESCRIBE_ACLS, filter)
  await run.ask(CREATE_ACLS, { creations: [acl] })
  await run.ask(DELETE_ACLS, { filters: [filter] })
  const entity = [{ entityType: 'user', entityName: 'a' }]
  await run.ask(ALTER_CLIENT_QUOTAS, {
    entries: [{ entity, ops: [{ key: 'producer_byte_rate', value: 1000 }] }],
    validateOnly: true,
  })
  const components = [
    {
      entityType: run.mostly('user', 'client-id', 'tenant'),
      matchType: run.mostly(2, 0, 1, 3),
      match: run.mostly(null, 'a'),
    },
  ]
  await run.ask(DESCRIBE_CLIENT_QUOTAS, {
    components: run.mostly(components, [], [...components, ...components]),
    strict: run.chance(0.5),
  })
}

export const TOPIC_STEPS: readonly Step[] = [
  createTopics,
  createTopics,
  deleteTopics,
  createPartitions,
  metadata,
  metadata,
  describeInPages,
  listConfigResources,
  reassign,
  electLeaders,
  describeQuorum,
  describeLogDirs,
  security,
  (run) =>
    run.ask(LIST_PARTITION_REASSIGNMENTS, { topics: run.mostly(topicPartitions(run), null) }),
  (run) =>
    run.ask(DESCRIBE_CLUSTER, {
      includeClusterAuthorizedOperations: run.chance(0.5),
      endpointType: run.mostly(1, 0, 2, 3),
      includeFencedBrokers: true,
    }),
  (run) =>
    run.ask(API_VERSIONS, {
      clientSoftwareName: run.mostly('test', '', 'a b'),
      clientSoftwareVersion: '1.0',
    }),
]
