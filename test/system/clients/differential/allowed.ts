// The differences from Kafka that follow from EastGuard's design. The table in
// docs/reference/kafka-differences.md is generated from this list, and the differential test fails if a row
// no longer occurs.

import { KAFKA_ERROR } from '../../../../src/wire/kafka/errors.ts'
import { isClockReading, type Mismatch, type Struct } from './compare.ts'
import { countsLargeBatchesWhole, type FetchComparison, holdsMore } from './fetch-outcome.ts'

export interface Difference extends Mismatch {
  readonly api: string
  readonly version: number
  readonly request: Struct
}

interface Allowed {
  readonly subject: string
  readonly kafka: string
  readonly eastguard: string
  readonly matches: (difference: Difference) => boolean
}

const OWN_DEFAULTS = ['message.timestamp.after.max.ms', 'min.insync.replicas', 'segment.ms']
const TOPIC_SOURCE = 1
const CLUSTER_SOURCE = 3
const DEFAULT_SOURCE = 5

/** `fields` matches the API's name and the path, joined by a space. */
function at({ api, path }: Difference, fields: RegExp): boolean {
  return fields.test(`${api} ${path}`)
}

function refusedWith(difference: Difference, code: keyof typeof KAFKA_ERROR): boolean {
  return difference.path.endsWith('errorCode') && difference.eastguard === KAFKA_ERROR[code]
}

function isFetchOutcome(d: Difference, holds: (comparison: FetchComparison) => boolean): boolean {
  const comparison: unknown = { limits: d.request, kafka: d.kafka, eastguard: d.eastguard }
  return at(d, /^Fetch outcome$/) && holds(comparison as FetchComparison)
}

/** Whether the request names the group in which `consumer-steps.ts` shows one difference. */
function inGroup({ request }: Difference, name: string): boolean {
  const [groupId] = [request['groupId'] ?? request['groupIds']].flat()
  return String(groupId).endsWith(`-${name}`)
}

/** The name of a list's item that only one of the brokers has. */
function onlyItem({ kafka, eastguard }: Difference): string {
  const item = (kafka === undefined ? eastguard : eastguard === undefined && kafka) as Struct
  return String(item['name'] ?? item['topic'] ?? item['resourceName'])
}

export const ALLOWED: readonly Allowed[] = [
  {
    subject: 'API versions',
    kafka: 'has newer versions and further APIs, and has dropped the oldest versions',
    eastguard:
      'serves the versions that [tested clients](kafka-clients.md#tested-clients) need; see [Not supported](../kafka/start.md#not-supported)',
    matches: (d) => at(d, /^ApiVersions apiKeys/),
  },
  {
    subject: 'an invalid client software name',
    kafka: '`INVALID_REQUEST`',
    eastguard: 'accepted',
    matches: (d) => at(d, /^ApiVersions errorCode$/) && d.request['clientSoftwareName'] !== 'test',
  },
  {
    subject: 'features',
    kafka: '`metadata.version` and others',
    eastguard:
      'only `transaction.version` and `eastguard.version`, the [feature level](../operate/upgrade.md)',
    matches: (d) => at(d, /^ApiVersions (supported|finalized)Features/),
  },
  {
    subject: 'internal topics',
    kafka: '`__consumer_offsets` and others',
    eastguard: '`__eastguard_*`, in a format of their own',
    matches: (d) =>
      at(
        d,
        /^(Metadata topics|ListConfigResources configResources|ElectLeaders replicaElectionResults|DescribeTransactions .*topics)$/,
      ) && onlyItem(d).startsWith('__'),
  },
  {
    subject: 'leader epochs',
    kafka: 'start at 0 and rise with each election',
    eastguard: 'start at 1, or above those of deleted topics, and rise with each segment',
    matches: (d) => d.path.endsWith('.leaderEpoch') && d.kafka === 0 && d.eastguard === 1,
  },
  {
    subject: 'a write to an open transaction under another transactional id',
    kafka: 'accepted',
    eastguard: '`INVALID_PRODUCER_ID_MAPPING`',
    matches: (d) =>
      d.api === 'Produce' &&
      d.request['transactionalId'] === 'unknown' &&
      d.kafka === 0 &&
      refusedWith(d, 'INVALID_PRODUCER_ID_MAPPING'),
  },
  {
    subject: 'fetch sessions',
    kafka: 'outlast their connection',
    eastguard: 'end with their connection, after which a client sends one full request',
    // The ids are random, and a fetch of no partition opens no session here.
    matches: (d) => at(d, /^Fetch sessionId$/) && d.kafka !== 0,
  },
  {
    subject: 'a Fetch that reaches a size limit',
    kafka:
      'fills the limit with part of a batch, and only its first partition with records may exceed its own limit',
    eastguard:
      "has only whole batches, and one for each further partition while the response's limit allows",
    matches: (d) => isFetchOutcome(d, holdsMore),
  },
  {
    subject: "a batch that exceeds its partition's limit in a Fetch",
    kafka: 'mostly counts towards the minimum only up to that limit',
    eastguard: 'counts whole, so the response may come sooner',
    matches: (d) => isFetchOutcome(d, countsLargeBatchesWhole),
  },
  {
    subject: 'a leader epoch that has not begun',
    kafka: 'has the end offset -1',
    eastguard: 'ends with the log, so that a consumer keeps its position',
    matches: (d) =>
      at(d, /^OffsetForLeaderEpoch .*(leaderEpoch|endOffset)$/) &&
      d.kafka === -1 &&
      /"leaderEpoch":[1-9]/.test(JSON.stringify(d.request)),
  },
  {
    subject: 'automatic topic creation',
    kafka: 'the first Metadata response has `UNKNOWN_TOPIC_OR_PARTITION`',
    eastguard: 'it has the topic',
    matches: (d) =>
      at(d, /^Metadata topics.errorCode$/) &&
      d.request['allowAutoTopicCreation'] === true &&
      d.kafka === KAFKA_ERROR.UNKNOWN_TOPIC_OR_PARTITION &&
      d.eastguard === 0,
  },
  {
    subject: 'CreateTopics with `validateOnly`',
    kafka: 'returns a random topic id',
    eastguard: 'returns none',
    matches: (d) => at(d, /^CreateTopics topics.topicId$/) && d.request['validateOnly'] === true,
  },
  {
    subject: 'a malformed batch',
    kafka: '`CORRUPT_MESSAGE`, `INVALID_RECORD` or `UNKNOWN_SERVER_ERROR`',
    eastguard:
      '`INVALID_RECORD`; only a wrong checksum gets `CORRUPT_MESSAGE`, which clients retry',
    matches: (d) =>
      d.request['damage'] !== undefined &&
      d.within[0]?.['errorCode'] !== 0 &&
      (refusedWith(d, 'INVALID_RECORD') || d.path.endsWith('.recordErrors')),
  },
  {
    subject: 'a failed partition in Produce or Fetch',
    kafka: 'has a log start offset or a list of aborted transactions after some errors',
    eastguard: 'has the offset whenever the partition exists, and never the list',
    matches: (d) =>
      at(d, /^(Produce .*logStartOffset|Fetch .*abortedTransactions)$/) &&
      d.within[0]?.['errorCode'] !== 0,
  },
  {
    subject: 'the append time of a duplicate batch',
    kafka: "the batch's timestamp, even with `CreateTime`",
    eastguard: '-1 with `CreateTime`',
    matches: (d) =>
      at(d, /^Produce .*logAppendTimeMs$/) && !isClockReading(d.kafka) && d.eastguard === -1,
  },
  {
    subject: 'a JoinGroup without protocols',
    kafka: 'fails, and leaves an empty group',
    eastguard: 'fails, and leaves nothing',
    matches: (d) =>
      at(d, /^DescribeGroups groups.groupState$/) && d.within[0]?.['groupId'] === 'never-joined',
  },
  {
    subject: "a group's first commit, if its metadata is too large",
    kafka: 'fails, and leaves an empty group',
    eastguard: 'fails, and leaves nothing',
    matches: (d) =>
      at(d, /^DescribeGroups groups.groupState$/) && d.within[0]?.['groupId'] === 'never-committed',
  },
  {
    subject: 'the heartbeat interval of a member that waits for partitions',
    kafka: 'the configured one',
    eastguard: 'at most 500 ms',
    matches: (d) => at(d, /^ConsumerGroupHeartbeat heartbeatIntervalMs$/) && d.eastguard === 500,
  },
  {
    subject: 'a pattern subscription',
    kafka: 'is resolved in the background, and assigned in a later heartbeat',
    eastguard: 'is assigned in the first heartbeat',
    matches: (d) =>
      inGroup(d, 'pattern') &&
      at(d, /^ConsumerGroupHeartbeat assignment.topicPartitions$/) &&
      d.kafka === undefined,
  },
  {
    subject: 'a static member that repeats its join with the same member id',
    kafka: '`UNRELEASED_INSTANCE_ID`',
    eastguard: 'accepted, because the first response may have been lost',
    matches: (d) =>
      inGroup(d, 'static-join') &&
      d.kafka === KAFKA_ERROR.UNRELEASED_INSTANCE_ID &&
      d.eastguard === 0,
  },
  {
    subject: 'a member that joins again without a rack',
    kafka: 'keeps its earlier rack',
    eastguard: 'has none',
    matches: (d) => inGroup(d, 'moved') && d.path.endsWith('.rackId') && d.eastguard === null,
  },
  {
    subject: 'a member that misses several heartbeat responses in a row',
    kafka: '`FENCED_MEMBER_EPOCH`',
    eastguard: 'keeps its partitions',
    matches: (d) =>
      inGroup(d, 'missed') && d.kafka === KAFKA_ERROR.FENCED_MEMBER_EPOCH && d.eastguard === 0,
  },
  {
    subject: 'a classic member of a converted group, after another member has left',
    kafka: "is asked to rejoin once another member's request has caused a new assignment",
    eastguard: 'is asked at its next heartbeat',
    matches: (d) => inGroup(d, 'mixed') && d.kafka === 0 && refusedWith(d, 'REBALANCE_IN_PROGRESS'),
  },
  {
    subject: 'the return of a group to the classic protocol',
    kafka: 'when its last other member leaves',
    eastguard: 'once its classic members have the same epoch too',
    matches: (d) =>
      inGroup(d, 'behind') &&
      at(d, /^ConsumerGroupDescribe groups.errorCode$/) &&
      d.kafka === KAFKA_ERROR.GROUP_ID_NOT_FOUND &&
      d.eastguard === 0,
  },
  {
    subject: "a static classic member that replaces a group's last other member",
    kafka: 'the group becomes classic without a rebalance',
    eastguard: 'it rebalances to choose a leader',
    matches: (d) =>
      inGroup(d, 'replaced') && d.kafka === 0 && refusedWith(d, 'REBALANCE_IN_PROGRESS'),
  },
  {
    subject: 'a member that joins without topics',
    kafka: "keeps the group's epoch",
    eastguard: 'raises it, as every new member does',
    matches: (d) =>
      inGroup(d, 'idle') && d.path === 'memberEpoch' && d.eastguard === Number(d.kafka) + 1,
  },
  {
    subject: 'ConsumerGroupDescribe while a topic that every member has dropped is released',
    kafka: 'lists its partitions',
    eastguard: 'omits them, because a group stores only its subscribed topics',
    matches: (d) =>
      at(d, /^ConsumerGroupDescribe groups.members.assignment.topicPartitions$/) &&
      d.eastguard === undefined &&
      !((d.within[2]?.['members'] ?? []) as Struct[])
        .flatMap((member) => member['subscribedTopicNames'])
        .includes((d.kafka as Struct)['topicName']),
  },
  {
    subject: 'the conversion of a classic group that has left partitions unassigned',
    kafka: "raises the group's epoch for the new member",
    eastguard: 'raises it once more, so that they are assigned even if the member replaces another',
    matches: (d) =>
      inGroup(d, 'incomplete') && d.path === 'memberEpoch' && d.eastguard === Number(d.kafka) + 1,
  },
  {
    subject: 'a member that has released partitions and must at once release more',
    kafka: 'the first ones are passed on',
    eastguard: 'all are passed on with its next epoch, which fences its late commits',
    matches: (d) =>
      inGroup(d, 'twice') &&
      at(d, /^ConsumerGroupHeartbeat assignment.topicPartitions$/) &&
      d.eastguard === undefined,
  },
  {
    subject: 'a null config value in CreateTopics or AlterConfigs',
    kafka: 'refused',
    eastguard: 'means the default',
    matches: (d) =>
      at(d, /^(CreateTopics topics|AlterConfigs responses).errorCode$/) &&
      d.eastguard === 0 &&
      d.request['validateOnly'] === true &&
      JSON.stringify(d.request).includes('"value":null'),
  },
  {
    subject: 'an empty group id',
    kafka: 'may have offsets',
    eastguard: '`INVALID_GROUP_ID`',
    matches: (d) =>
      refusedWith(d, 'INVALID_GROUP_ID') &&
      (d.within[0]?.['groupId'] ??
        d.within[0]?.['key'] ??
        d.request['key'] ??
        d.request['groupId']) === '',
  },
  {
    subject: 'commit metadata',
    kafka: 'up to 4,096 characters',
    eastguard: 'up to 4,096 bytes',
    matches: (d) =>
      refusedWith(d, 'OFFSET_METADATA_TOO_LARGE') && JSON.stringify(d.request).includes('é'),
  },
  {
    subject: 'quotas without authentication',
    kafka: 'can be set',
    eastguard: '`SECURITY_DISABLED`; only [users](kafka.md#quotas) have quotas',
    matches: (d) => d.api === 'AlterClientQuotas' && refusedWith(d, 'SECURITY_DISABLED'),
  },
  {
    subject: 'DescribeLogDirs',
    kafka: 'each path, and the size of each partition',
    eastguard: "one directory, `data_dir`; a range's size is divided equally among its partitions",
    matches: (d) => at(d, /^DescribeLogDirs .*(logDir|partitionSize|usableBytes)$/),
  },
  {
    subject: 'DescribeProducers',
    kafka: "the timestamp of a producer's last record, and its coordinator's epoch",
    eastguard: 'the time of its last write, and -1',
    matches: (d) => at(d, /^DescribeProducers .*(lastTimestamp|coordinatorEpoch)$/),
  },
  {
    subject: 'DescribeProducers after a transaction marker',
    kafka: "the marker's epoch; if that is new, the last sequence is -1",
    eastguard: "the epoch and sequence of the producer's last batch",
    matches: (d) =>
      at(d, /^DescribeProducers .*activeProducers(\.producerEpoch|\.lastSequence)?$/) &&
      [d.within[0], d.kafka as Struct | undefined].some((each) => each?.['lastSequence'] === -1),
  },
  {
    subject: 'an empty topic name in DescribeTopicPartitions',
    kafka: 'every topic gets `UNKNOWN_SERVER_ERROR`',
    eastguard: 'only that one fails, with `INVALID_TOPIC_EXCEPTION`',
    matches: (d) =>
      d.api === 'DescribeTopicPartitions' &&
      JSON.stringify(d.within.at(-1) ?? {}).includes('{"errorCode":-1,"name":""'),
  },
  {
    subject: 'ListConfigResources',
    kafka: 'lists a logger resource for each broker',
    eastguard: 'lists none, because loggers have no configs',
    matches: (d) =>
      at(d, /^ListConfigResources configResources$/) &&
      (d.kafka as Struct | undefined)?.['resourceType'] === 8,
  },
  {
    subject: 'broker configs',
    kafka: 'have their source, and some can be altered',
    eastguard:
      '[a subset](kafka-configs.md#broker-configs), with its own addresses and limits; all are read-only, and most are reported as `STATIC_BROKER_CONFIG`',
    matches: (d) =>
      d.api === 'DescribeConfigs' &&
      d.within[1]?.['resourceType'] === 4 &&
      (/(readOnly|configSource)$/.test(d.path) ||
        (d.path.endsWith('value') &&
          /listeners|max.connections|socket/.test(String(d.within[0]?.['name'])))),
  },
  {
    subject: 'group configs',
    kafka:
      'also include an assignment interval, and configs for share groups and the Streams protocol',
    eastguard:
      'only [the session time-out and the heartbeat interval](kafka-configs.md#group-configs)',
    matches: (d) =>
      at(d, /^DescribeConfigs results.configs$/) &&
      d.eastguard === undefined &&
      /^(share\.|streams\.|errors\.|consumer\.assign)/.test(String((d.kafka as Struct)['name'])),
  },
  {
    subject: 'DescribeQuorum',
    kafka: 'the controllers and their log',
    eastguard: 'the brokers and the log of metadata shard 0',
    matches: (d) =>
      at(d, /^DescribeQuorum .*(highWatermark|leaderEpoch|logEndOffset|Timestamp|listeners)$/),
  },
  {
    subject: 'the defaults of three topic configs',
    kafka: "Kafka's",
    eastguard: '[its own](#topic-configs)',
    matches: (d) =>
      /configs(\.synonyms)?\.value$/.test(d.path) &&
      d.within.some(({ name }) => OWN_DEFAULTS.includes(String(name))) &&
      (d.within[0]?.['source'] ?? d.within[0]?.['configSource']) !== TOPIC_SOURCE,
  },
  {
    subject: 'the source of the default `min.insync.replicas`',
    kafka: '`DYNAMIC_DEFAULT_BROKER_CONFIG`',
    eastguard: '`DEFAULT_CONFIG`, because broker configs cannot be altered',
    matches: (d) =>
      /configs\.(configSource|synonyms(\.source)?)$/.test(d.path) &&
      d.within.some(({ name }) => name === 'min.insync.replicas') &&
      (d.path.endsWith('synonyms')
        ? d.eastguard === undefined && (d.kafka as Struct)['source'] !== TOPIC_SOURCE
        : d.kafka === CLUSTER_SOURCE && d.eastguard === DEFAULT_SOURCE),
  },
]
