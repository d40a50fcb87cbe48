// Every API in the Kafka listener's handler table, with each kind of caller.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Credentials } from '../../../src/client/admin/access-api.ts'
import { HANDLERS } from '../../../src/listeners/kafka/requests.ts'
import type { Cluster } from '../../../src/sim/cluster.ts'
import { KAFKA_ERROR } from '../../../src/wire/kafka/errors.ts'
import { ADD_OFFSETS_TO_TXN } from '../../../src/wire/kafka/messages/add-offsets-to-txn.ts'
import { ADD_PARTITIONS_TO_TXN } from '../../../src/wire/kafka/messages/add-partitions-to-txn.ts'
import { ALTER_CLIENT_QUOTAS } from '../../../src/wire/kafka/messages/alter-client-quotas.ts'
import { ALTER_CONFIGS } from '../../../src/wire/kafka/messages/alter-configs.ts'
import { ALTER_PARTITION_REASSIGNMENTS } from '../../../src/wire/kafka/messages/alter-partition-reassignments.ts'
import { ALTER_USER_SCRAM_CREDENTIALS } from '../../../src/wire/kafka/messages/alter-user-scram-credentials.ts'
import { CONSUMER_GROUP_DESCRIBE } from '../../../src/wire/kafka/messages/consumer-group-describe.ts'
import { CONSUMER_GROUP_HEARTBEAT } from '../../../src/wire/kafka/messages/consumer-group-heartbeat.ts'
import { CREATE_ACLS } from '../../../src/wire/kafka/messages/create-acls.ts'
import { CREATE_PARTITIONS } from '../../../src/wire/kafka/messages/create-partitions.ts'
import { CREATE_TOPICS } from '../../../src/wire/kafka/messages/create-topics.ts'
import { DELETE_ACLS } from '../../../src/wire/kafka/messages/delete-acls.ts'
import { DELETE_GROUPS } from '../../../src/wire/kafka/messages/delete-groups.ts'
import { DELETE_RECORDS } from '../../../src/wire/kafka/messages/delete-records.ts'
import { DELETE_TOPICS } from '../../../src/wire/kafka/messages/delete-topics.ts'
import { DESCRIBE_ACLS } from '../../../src/wire/kafka/messages/describe-acls.ts'
import { DESCRIBE_CLIENT_QUOTAS } from '../../../src/wire/kafka/messages/describe-client-quotas.ts'
import { DESCRIBE_CLUSTER } from '../../../src/wire/kafka/messages/describe-cluster.ts'
import { DESCRIBE_CONFIGS } from '../../../src/wire/kafka/messages/describe-configs.ts'
import { DESCRIBE_GROUPS } from '../../../src/wire/kafka/messages/describe-groups.ts'
import { DESCRIBE_LOG_DIRS } from '../../../src/wire/kafka/messages/describe-log-dirs.ts'
import { DESCRIBE_PRODUCERS } from '../../../src/wire/kafka/messages/describe-producers.ts'
import { DESCRIBE_QUORUM } from '../../../src/wire/kafka/messages/describe-quorum.ts'
import { DESCRIBE_TOPIC_PARTITIONS } from '../../../src/wire/kafka/messages/describe-topic-partitions.ts'
import { DESCRIBE_TRANSACTIONS } from '../../../src/wire/kafka/messages/describe-transactions.ts'
import { DESCRIBE_USER_SCRAM_CREDENTIALS } from '../../../src/wire/kafka/messages/describe-user-scram-credentials.ts'
import { ELECT_LEADERS } from '../../../src/wire/kafka/messages/elect-leaders.ts'
import { END_TXN } from '../../../src/wire/kafka/messages/end-txn.ts'
import { FETCH } from '../../../src/wire/kafka/messages/fetch.ts'
import { FIND_COORDINATOR } from '../../../src/wire/kafka/messages/find-coordinator.ts'
import { HEARTBEAT } from '../../../src/wire/kafka/messages/heartbeat.ts'
import { INCREMENTAL_ALTER_CONFIGS } from '../../../src/wire/kafka/messages/incremental-alter-configs.ts'
import { INIT_PRODUCER_ID } from '../../../src/wire/kafka/messages/init-producer-id.ts'
import { JOIN_GROUP } from '../../../src/wire/kafka/messages/join-group.ts'
import { LEAVE_GROUP } from '../../../src/wire/kafka/messages/leave-group.ts'
import { LIST_CONFIG_RESOURCES } from '../../../src/wire/kafka/messages/list-config-resources.ts'
import { LIST_GROUPS } from '../../../src/wire/kafka/messages/list-groups.ts'
import { LIST_OFFSETS } from '../../../src/wire/kafka/messages/list-offsets.ts'
import { LIST_PARTITION_REASSIGNMENTS } from '../../../src/wire/kafka/messages/list-partition-reassignments.ts'
import { LIST_TRANSACTIONS } from '../../../src/wire/kafka/messages/list-transactions.ts'
import { METADATA } from '../../../src/wire/kafka/messages/metadata.ts'
import { OFFSET_COMMIT } from '../../../src/wire/kafka/messages/offset-commit.ts'
import { OFFSET_DELETE } from '../../../src/wire/kafka/messages/offset-delete.ts'
import { OFFSET_FETCH } from '../../../src/wire/kafka/messages/offset-fetch.ts'
import { OFFSET_FOR_LEADER_EPOCH } from '../../../src/wire/kafka/messages/offset-for-leader-epoch.ts'
import { PRODUCE } from '../../../src/wire/kafka/messages/produce.ts'
import { SYNC_GROUP } from '../../../src/wire/kafka/messages/sync-group.ts'
import { TXN_OFFSET_COMMIT } from '../../../src/wire/kafka/messages/txn-offset-commit.ts'
import type { ApiSchema, Encodable } from '../../../src/wire/kafka/schema.ts'
import { topicGrant } from '../../support/access.ts'
import { batchAt } from '../../support/kafka/partition.ts'
import type { RawClient } from '../../support/kafka/raw-client.ts'
import {
  errorName,
  type ProducerIdentity,
  RawTransaction,
  transactionalBatch,
} from '../../support/kafka/raw-transaction.ts'
import { simulate } from '../../support/simulate.ts'
import { errorIn } from '../listeners/kafka/support.ts'
import {
  ACL,
  ANY_ACL,
  connectAnew,
  loggedIn,
  scram,
  securedKafka,
  singleBroker,
} from './kafka-support.ts'
import { checkOperation, type MatrixCase, NAME, type Target } from './matrix.ts'
import { idGrant } from './transaction-support.ts'

/** The protocol has no response for a caller without a login, so a disconnect stands for it. */
type Connection = Promise<{ readonly client: RawClient; readonly ifClosed: string }>

interface Case extends MatrixCase<Connection> {
  readonly api: ApiSchema
}

const DENIALS = new Map<number, string>([
  [KAFKA_ERROR.TOPIC_AUTHORIZATION_FAILED, 'topic'],
  [KAFKA_ERROR.GROUP_AUTHORIZATION_FAILED, 'group'],
  [KAFKA_ERROR.CLUSTER_AUTHORIZATION_FAILED, 'cluster'],
  [KAFKA_ERROR.TRANSACTIONAL_ID_AUTHORIZATION_FAILED, 'transactional-id'],
])

function needing<A extends ApiSchema>(
  needs: Case['needs'],
  api: A,
  request: NoInfer<Encodable<A['request']> | ((target: Target) => Encodable<A['request']>)>,
  { allowed = 'ok', isList = false }: { allowed?: string; isList?: boolean } = {},
): Case {
  async function send(connection: Connection, target: Target): Promise<string> {
    const { client, ifClosed } = await connection
    const body = typeof request === 'function' ? request(target) : request
    const response = await Promise.race([client.closed, client.call(api, body)])
    if (response === undefined) return ifClosed
    const code = errorIn(response)
    if (code === 0)
      return isList && !JSON.stringify(response).includes(NAME) ? 'NOT_AUTHORIZED' : 'ok'
    if (needs.some((need) => need.split(' ')[1] === DENIALS.get(code))) return 'NOT_AUTHORIZED'
    return errorName(code)
  }
  return { api, needs, allowed, send }
}

const name = NAME
const groupId = NAME
const topics = [{ name, partitions: [{}] }]
const resources = [{ resourceType: 2, resourceName: name }]
const member = { groupId, memberId: 'unknown' }
const NOT_A_MEMBER = { allowed: 'UNKNOWN_MEMBER_ID' }
/** Initialised again before each request that needs a transactional id. */
let producer: ProducerIdentity = { transactionalId: NAME, producerId: 0, producerEpoch: 0 }

const CASES: readonly Case[] = [
  needing(['produce topic'], PRODUCE, {
    acks: -1,
    timeoutMs: 5000,
    topicData: [{ name, partitionData: [{ records: [batchAt([1])] }] }],
  }),
  needing(['consume topic'], FETCH, ({ topicId }) => ({
    topics: [{ topicId, partitions: [{ partitionMaxBytes: 1024 }] }],
  })),
  needing(['describe topic'], LIST_OFFSETS, { topics }),
  needing(['describe topic'], OFFSET_FOR_LEADER_EPOCH, {
    topics: [{ topic: name, partitions: [{}] }],
  }),
  needing([], INIT_PRODUCER_ID, {}),

  needing(['describe transactional-id'], FIND_COORDINATOR, { keyType: 1, coordinatorKeys: [NAME] }),
  needing(['produce transactional-id'], INIT_PRODUCER_ID, {
    transactionalId: NAME,
    transactionTimeoutMs: 60_000,
  }),
  needing(['produce transactional-id', 'produce topic'], ADD_PARTITIONS_TO_TXN, () => ({
    v3AndBelowTransactionalId: NAME,
    v3AndBelowProducerId: producer.producerId,
    v3AndBelowProducerEpoch: producer.producerEpoch,
    v3AndBelowTopics: [{ name, partitions: [0] }],
  })),
  needing(['produce transactional-id', 'produce topic'], PRODUCE, () => ({
    transactionalId: NAME,
    acks: -1,
    timeoutMs: 5000,
    topicData: [{ name, partitionData: [{ records: [transactionalBatch(producer, 0)] }] }],
  })),
  needing(['produce transactional-id', 'consume group'], ADD_OFFSETS_TO_TXN, () => ({
    ...producer,
    groupId,
  })),
  needing(
    ['produce transactional-id', 'consume group', 'consume topic'],
    TXN_OFFSET_COMMIT,
    () => ({ ...producer, groupId, topics }),
  ),
  needing(['produce transactional-id'], END_TXN, () => producer),
  needing(['describe transactional-id'], DESCRIBE_TRANSACTIONS, { transactionalIds: [NAME] }),
  needing(['describe transactional-id'], LIST_TRANSACTIONS, {}, { isList: true }),

  needing(['describe group'], FIND_COORDINATOR, { coordinatorKeys: [groupId] }),
  needing(
    ['consume group'],
    JOIN_GROUP,
    { groupId, sessionTimeoutMs: 10_000, protocolType: 'consumer', protocols: [{ name: 'range' }] },
    { allowed: 'MEMBER_ID_REQUIRED' },
  ),
  needing(
    ['consume group'],
    SYNC_GROUP,
    { ...member, protocolType: 'consumer', protocolName: 'range' },
    NOT_A_MEMBER,
  ),
  needing(['consume group'], HEARTBEAT, member, NOT_A_MEMBER),
  needing(['consume group'], LEAVE_GROUP, { groupId, members: [member] }, NOT_A_MEMBER),
  needing(
    ['consume group', 'describe topic'],
    CONSUMER_GROUP_HEARTBEAT,
    { groupId, memberId: 'm', memberEpoch: 1, subscribedTopicNames: [name] },
    { allowed: 'GROUP_ID_NOT_FOUND' },
  ),
  needing(
    ['describe group'],
    CONSUMER_GROUP_DESCRIBE,
    { groupIds: [groupId] },
    { allowed: 'GROUP_ID_NOT_FOUND' },
  ),
  needing(['describe group'], DESCRIBE_GROUPS, { groups: [groupId] }),
  needing(['describe group'], LIST_GROUPS, {}, { isList: true }),
  needing(['delete group'], DELETE_GROUPS, { groupsNames: [groupId] }),
  needing(['consume group', 'consume topic'], OFFSET_COMMIT, { groupId, topics }),
  needing(['describe group', 'describe topic'], OFFSET_FETCH, {
    groups: [{ groupId, topics: [{ name, partitionIndexes: [0] }] }],
  }),
  needing(['delete group', 'describe topic'], OFFSET_DELETE, { groupId, topics }),

  needing(['describe topic'], METADATA, { topics }),
  needing(['describe topic'], METADATA, { topics: null }, { isList: true }),
  needing([], DESCRIBE_CLUSTER, {}),
  needing(['describe topic'], DESCRIBE_LOG_DIRS, {}, { isList: true }),
  needing([], DESCRIBE_QUORUM, { topics: [{ topicName: '__cluster_metadata', partitions: [{}] }] }),
  needing(['consume topic'], DESCRIBE_PRODUCERS, { topics: [{ name, partitionIndexes: [0] }] }),
  needing(
    ['describe topic'],
    ELECT_LEADERS,
    { topicPartitions: [{ topic: name, partitions: [0] }] },
    { allowed: 'ELECTION_NOT_NEEDED' },
  ),
  needing(['describe topic'], DESCRIBE_TOPIC_PARTITIONS, { topics: [{ name }] }),
  needing(['describe topic'], DESCRIBE_TOPIC_PARTITIONS, {}, { isList: true }),
  needing(['describe topic'], LIST_CONFIG_RESOURCES, {}, { isList: true }),
  needing(['describe topic'], ELECT_LEADERS, {}, { isList: true }),
  needing(['reshape topic'], ALTER_PARTITION_REASSIGNMENTS, {
    topics: [{ name, partitions: [{ replicas: [1] }] }],
  }),
  needing([], LIST_PARTITION_REASSIGNMENTS, {}),
  needing(
    ['create topic'],
    CREATE_TOPICS,
    { topics: [{ name, numPartitions: 1, replicationFactor: 1 }] },
    { allowed: 'TOPIC_ALREADY_EXISTS' },
  ),
  needing(
    ['create topic'],
    CREATE_TOPICS,
    { validateOnly: true, topics: [{ name, numPartitions: 1, replicationFactor: 1 }] },
    { allowed: 'TOPIC_ALREADY_EXISTS' },
  ),
  needing(['reshape topic'], CREATE_PARTITIONS, {
    validateOnly: true,
    topics: [{ name, count: 3 }],
  }),
  needing(['delete topic'], DELETE_TOPICS, { topics }),
  needing(['delete topic'], DELETE_RECORDS, { topics }),
  needing(['reshape topic'], CREATE_PARTITIONS, { topics: [{ name, count: 3 }] }),
  needing(['describe topic'], DESCRIBE_CONFIGS, { resources }),
  needing(['reshape topic'], ALTER_CONFIGS, { resources }),
  needing(['reshape topic'], INCREMENTAL_ALTER_CONFIGS, { resources }),

  needing(['admin cluster'], DESCRIBE_ACLS, ANY_ACL),
  needing(['admin cluster'], DESCRIBE_CLIENT_QUOTAS, {}),
  needing(['admin cluster'], ALTER_CLIENT_QUOTAS, {
    entries: [{ entity: [{ entityType: 'user', entityName: 'admin' }] }],
  }),
  needing(['admin cluster'], CREATE_ACLS, { creations: [ACL] }),
  needing(['admin cluster'], DELETE_ACLS, { filters: [{ ...ANY_ACL, resourceNameFilter: 't' }] }),
  needing(['admin cluster'], DESCRIBE_USER_SCRAM_CREDENTIALS, {}),
  needing(['admin cluster'], ALTER_USER_SCRAM_CREDENTIALS, {
    upsertions: [
      {
        name: 'new',
        mechanism: 1,
        iterations: 4096,
        salt: new Uint8Array(16),
        saltedPassword: new Uint8Array(32),
      },
    ],
  }),
]

const BEFORE_LOGIN = ['ApiVersions', 'SaslHandshake', 'SaslAuthenticate']

async function connect(cluster: Cluster, credentials?: Credentials): Connection {
  const client = await connectAnew(cluster)
  if (credentials === undefined) return { client, ifClosed: 'AUTHENTICATION_REQUIRED' }
  assert.ok('user' in credentials)
  await scram(client, credentials.user, credentials.password)
  return { client, ifClosed: 'AUTHENTICATION_FAILED' }
}

async function prepare(cluster: Cluster, { needs }: Case): Promise<void> {
  if (needs.some((need) => need.endsWith('group')))
    await cluster.admin.resetOffsets(groupId, 'earliest', { topic: name })
  if (!needs.some((need) => need.endsWith('transactional-id'))) return
  // Initialising aborts the previous request's transaction on the critical topic.
  await cluster.access.grant('admin', [topicGrant('produce', name), idGrant('produce', NAME)])
  const admin = singleBroker(cluster, await loggedIn(cluster, 'admin'), name)
  producer = (await RawTransaction.start(admin, NAME)).identity
}

for (const { api } of HANDLERS.values()) {
  if (BEFORE_LOGIN.includes(api.name)) continue
  test(`${api.name} is allowed only with its grants`, async () => {
    const cases = CASES.filter((each) => each.api === api)
    assert.ok(cases.length > 0, `${api.name} has no case in the matrix`)
    for (const each of cases) {
      await simulate(securedKafka(), (cluster) =>
        checkOperation(
          cluster,
          (credentials) => connect(cluster, credentials),
          each,
          () => prepare(cluster, each),
        ),
      )
    }
  })
}
