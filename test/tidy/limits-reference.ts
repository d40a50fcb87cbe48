// Generates docs/reference/limits.md and the native protocol's tables of limits from the constants
// that enforce the limits.

import { DECOMPRESSED_BYTES_MAX, SMALL_OUTPUT_BYTES } from '../../src/base/compression/budget.ts'
import { CONTROL_TRANSPORT_SETTINGS } from '../../src/broker/transport/control/settings.ts'
import { MEMBERS_MAX, PROFILE_BYTES_MAX } from '../../src/core/kafka-group/members.ts'
import { MANUAL_RANGES_MAX } from '../../src/listeners/kafka/replica-assignment.ts'
import { NATIVE_COSTS } from '../../src/listeners/native/costs.ts'
import { STREAMED_PARTITIONS_MAX, STREAMS_MAX } from '../../src/listeners/native/settings.ts'
import { JWT_BYTES_MAX } from '../../src/model/access/oidc.ts'
import { GRANTS_PER_USER_MAX } from '../../src/model/access/types.ts'
import { TOKEN_DAYS_MAX } from '../../src/model/access/validate.ts'
import { RECORD_HEADERS_MAX } from '../../src/model/batch/decode.ts'
import {
  DEDUPLICATED_RECORDS_MAX,
  ID_BYTES_MAX,
  RANGE_IDS_MAX,
} from '../../src/model/batch/deduplication.ts'
import { CONFIG_ENTRIES_MAX } from '../../src/model/cluster/config.ts'
import { LOST_BROKERS_MAX } from '../../src/model/cluster/recovery.ts'
import { CONFIGURED_GROUPS_MAX } from '../../src/model/group/config.ts'
import {
  GROUP_MEMBERS_MAX,
  GROUP_PARTITIONS_MAX,
  GROUP_SUBSCRIPTIONS_MAX,
  MEMBER_TOPICS_MAX,
} from '../../src/model/group/membership.ts'
import { GROUP_NAME_MAX } from '../../src/model/group/name.ts'
import { COMMIT_METADATA_BYTES_MAX, GROUP_BYTES_MAX } from '../../src/model/group/offsets.ts'
import { KAFKA_SESSION_MS_MAX, KAFKA_SESSION_MS_MIN } from '../../src/model/group/timings.ts'
import {
  BATCH_BYTES_MAX,
  FRAME_BYTES_MAX,
  HELLO_BYTES_MAX,
  PRODUCER_WINDOW,
  RANGE_PRODUCERS_MAX,
  REQUEST_PARTITIONS_MAX,
  REQUESTS_IN_FLIGHT_MAX,
} from '../../src/model/limits.ts'
import * as schedules from '../../src/model/schedule/limits.ts'
import { SECTION_BYTES_MAX, SYSTEM_PARTITIONS } from '../../src/model/segment/state-section.ts'
import { SCHEDULE_LOG_PREFIX, TOPIC_NAME_MAX } from '../../src/model/topic/name.ts'
import { MIB, PARTITIONS_MAX, RANGES_MAX } from '../../src/model/topic/policy.ts'
import { TRANSACTION_PARTITIONS_MAX } from '../../src/model/transaction/types.ts'
import { REQUEST_BYTES_MAX } from '../../src/model/walrus-frame.ts'
import { ELEMENTS_MAX } from '../../src/wire/kafka/primitives.ts'
import { RESTORED_NAMES_MAX } from '../../src/wire/native/backups.ts'
import { STOPPING_MAX } from '../../src/wire/native/cluster.ts'
import { DESCRIBE_BYTES_MAX, DESCRIBE_TOPICS_MAX } from '../../src/wire/native/describe-topics.ts'
import { LIST_TOPICS_MAX } from '../../src/wire/native/topics.ts'
import { constant } from './source-constants.ts'

type Row = readonly [what: string, limit: number | string, beyond: string]

function size(bytes: number): string {
  return bytes >= MIB ? `${bytes / MIB} MiB` : `${bytes / 1024} KiB`
}

function bytesOf(module: string, name: string): string {
  return size(constant(module, name))
}

function count(value: number): string {
  return value.toLocaleString('en-US')
}

function table(rows: readonly Row[]): string {
  const lines = rows.map(([what, limit, beyond]) => {
    const shown = typeof limit === 'number' ? count(limit) : limit
    return `| ${what} | ${shown} | ${beyond} |`
  })
  return ['| what | at most | beyond it |', '|---|---|---|', ...lines].join('\n')
}

const TOPICS: readonly Row[] = [
  ['characters of a name', TOPIC_NAME_MAX, '`INVALID_TOPIC_NAME`'],
  ['partitions', PARTITIONS_MAX, '`INVALID_POLICY`'],
  ['ranges', RANGES_MAX, '`INVALID_POLICY`, and ranges do not split'],
  [
    'the metadata of its segments, divided among the ranges by partitions: in a single range, 65,000 segments of 64 partitions, but 83 of 100,000',
    bytesOf('broker/range/segment-limits', 'TOPIC_METADATA_BYTES'),
    '`segment_bytes`, `segment_entries` and `segment_ms` count as at least their defaults, and `segment_records` is ignored',
  ],
  [
    'bytes of the absolute path of `data_dir`, which must leave room for the longest name',
    '3,694 on Linux, otherwise 622',
    'the broker does not start; use a shorter symbolic link',
  ],
]

const RECORDS: readonly Row[] = [
  ['a batch, with the highest `max_message_bytes`', size(BATCH_BYTES_MAX), '`BATCH_TOO_LARGE`'],
  [
    'a decompressed batch; a broker with [little memory](platforms.md#memory) allows less',
    size(DECOMPRESSED_BYTES_MAX),
    'a write that the broker [checks](native-protocol.md#decompression) is refused; a read gets `DECODE_FAILED`',
  ],
  ['a decompressed batch of a Kafka producer', size(BATCH_BYTES_MAX), '`MESSAGE_TOO_LARGE`'],
  ['the offsets of a partition', '2^52', '`CORRUPT_BATCH`'],
  ['a producer id', '2^53 - 1', '`CORRUPT_BATCH`'],
  [
    'a timestamp in milliseconds',
    '2^53 - 1',
    'it is stored, but a seek by time treats it as that value, and compaction rounds it',
  ],
  ['bytes of a [deduplication id](deduplication.md)', ID_BYTES_MAX, '`INVALID_ARGUMENT`'],
  ['deduplication ids of a range', RANGE_IDS_MAX, '`DEDUPLICATION_FULL`'],
  [
    'records of a batch with such ids',
    DEDUPLICATED_RECORDS_MAX,
    '`UNSUPPORTED_BATCH`; the SDK starts another batch',
  ],
  ['headers of a record', RECORD_HEADERS_MAX, 'refused, except in an unchecked compressed batch'],
  [
    'headers that the SDK decodes',
    constant('model/batch/decode', 'DECODED_HEADERS_MAX'),
    '`DECODE_FAILED`',
  ],
  [
    'pairs of idempotent producer and partition in a range',
    RANGE_PRODUCERS_MAX,
    'the least recently used expires',
  ],
  [
    'partitions in a transaction',
    TRANSACTION_PARTITIONS_MAX,
    '`TRANSACTION_LIMIT`; Kafka: `POLICY_VIOLATION`',
  ],
  [
    'characters of a transactional id',
    constant('model/transaction/types', 'TRANSACTIONAL_ID_MAX'),
    'refused',
  ],
  [
    'state of all transactional ids, enough for about 600,000 of 40 characters',
    size(SYSTEM_PARTITIONS * constant('core/transactions/transaction-table', 'NEW_ID_BYTES_MAX')),
    '`TRANSACTION_LIMIT` for new ids',
  ],
  [
    "a topic's index of aborts, divided evenly among its partitions: about 8 million retained aborts in each of 64, but 5,000 in each of 10,000",
    bytesOf('core/producers/partition-transactions', 'TRANSACTIONS_BYTES_MAX'),
    '`TRANSACTION_LIMIT` for new transactions in that partition',
  ],
]

const INVALID_SCHEDULE = '`INVALID_SCHEDULE`'

const SCHEDULES: readonly Row[] = [
  ['waiting records of a topic', schedules.WAITING_RECORDS_MAX, '`SCHEDULES_FULL`'],
  ['recurring schedules of a topic', schedules.RECURRING_SCHEDULES_MAX, '`SCHEDULES_FULL`'],
  ['days of a delay', schedules.SCHEDULE_DELAY_MS_MAX / 86_400_000, INVALID_SCHEDULE],
  ['bytes of a schedule id', schedules.SCHEDULE_ID_BYTES_MAX, INVALID_SCHEDULE],
  ["characters of the topic's name", TOPIC_NAME_MAX - SCHEDULE_LOG_PREFIX.length, INVALID_SCHEDULE],
  [
    'a record, with the highest `max_message_bytes`',
    size(schedules.SCHEDULED_RECORD_BYTES_MAX),
    '`RECORD_TOO_LARGE`',
  ],
  [
    `delivered and cancelled ids that a topic remembers, each for ${schedules.ENDED_MEMORY_MS / 60_000} minutes`,
    schedules.ENDED_RECORDS_MAX,
    'the oldest are forgotten sooner',
  ],
]

const GROUPS: readonly Row[] = [
  [
    'characters of a name, without control characters',
    GROUP_NAME_MAX,
    'refused; Kafka: `INVALID_GROUP_ID`',
  ],
  [
    'metadata of a committed offset',
    size(COMMIT_METADATA_BYTES_MAX),
    '`OFFSETS_TOO_LARGE`; Kafka: `OFFSET_METADATA_TOO_LARGE`',
  ],
  [
    'stored state of a group, enough for about 55,000 offsets',
    size(GROUP_BYTES_MAX),
    '`OFFSETS_TOO_LARGE`; Kafka: `INVALID_COMMIT_OFFSET_SIZE`, or `GROUP_MAX_SIZE_REACHED` for a join',
  ],
  [
    `all groups in one of the ${SYSTEM_PARTITIONS} partitions of \`__eastguard_offsets\``,
    size(SECTION_BYTES_MAX),
    'the same',
  ],
  [
    'progress of `run` in a group, enough for about 21,000 keys that each have a waiting record',
    bytesOf('model/group/progress-codec', 'GROUP_LISTS_BYTES_MAX'),
    'partitions wait for their unfinished keys from 90 % on; keys beyond the limit are not stored',
  ],
  [
    'progress of all groups in a partition of `__eastguard_offsets`; each user has a [share](#shares) of this too',
    bytesOf('core/offsets/progress-table', 'TABLE_BYTES_MAX'),
    'the same',
  ],
  [
    'distinct error texts of waiting records: in a partition, a group, and a partition of `__eastguard_offsets`',
    [
      bytesOf('model/group/progress-codec', 'PARTITION_ERRORS_BYTES_MAX'),
      bytesOf('model/group/progress-codec', 'GROUP_ERRORS_BYTES_MAX'),
      bytesOf('core/offsets/progress-table', 'TABLE_ERRORS_BYTES_MAX'),
    ].join(', '),
    'the newest records are listed without their errors',
  ],
  [
    'pending requests to retry or give up a record: in a group, and a partition of `__eastguard_offsets`',
    ['GROUP_REQUESTS_MAX', 'TABLE_REQUESTS_MAX']
      .map((name) => count(constant('core/offsets/progress-table', name)))
      .join(' and '),
    '`TOO_MANY_RECORD_REQUESTS`',
  ],
  ['members of an SDK group', GROUP_MEMBERS_MAX, '`GROUP_FULL`'],
  ['its partitions', GROUP_PARTITIONS_MAX, '`GROUP_FULL`'],
  ['its pairs of member and topic', GROUP_SUBSCRIPTIONS_MAX, '`GROUP_FULL`'],
  ['its membership state', bytesOf('core/group/group-table', 'GROUP_BYTES_MAX'), '`GROUP_FULL`'],
  ['topics of one of its members', MEMBER_TOPICS_MAX, 'refused'],
  [
    'all groups in a partition of `__eastguard_assignments`',
    size(SECTION_BYTES_MAX),
    '`GROUP_FULL`',
  ],
]

const KAFKA_GROUPS: readonly Row[] = [
  ['members', MEMBERS_MAX, '`GROUP_MAX_SIZE_REACHED`'],
  ['their subscriptions', size(PROFILE_BYTES_MAX), '`GROUP_MAX_SIZE_REACHED`'],
  [
    'subscribed partitions under the consumer protocol; only 8,800 fit if each is a topic with a name of 30 characters',
    constant('core/kafka-group/consumer/limits', 'PARTITIONS_MAX'),
    '`GROUP_MAX_SIZE_REACHED`, for every member if the topics grow',
  ],
  [
    `a classic member's session time-out, which is at least ${KAFKA_SESSION_MS_MIN / 1000} s`,
    `${KAFKA_SESSION_MS_MAX / 60_000} min`,
    '`INVALID_SESSION_TIMEOUT`',
  ],
  [
    'groups with [configs](kafka-configs.md#group-configs)',
    count(CONFIGURED_GROUPS_MAX),
    '`INVALID_CONFIG`',
  ],
  [
    'characters of a pattern, and about as many with its repeats written out',
    constant('broker/groups/kafka/topic-pattern', 'LENGTH_MAX'),
    '`INVALID_REGULAR_EXPRESSION`',
  ],
  [
    'assignors of a member',
    constant('core/kafka-group/members', 'PROTOCOLS_MAX'),
    '`INCONSISTENT_GROUP_PROTOCOL`',
  ],
  [
    'active groups on a broker; one user gets half of what the others leave',
    constant('broker/groups/kafka/coordinator', 'LOADED_GROUPS_MAX'),
    '`NOT_COORDINATOR`, which clients retry',
  ],
]

const REQUESTS: readonly Row[] = [
  [
    'a native commit, claim or group message',
    size(NATIVE_COSTS.COMMIT_OFFSETS.frameBytesMax),
    '`FRAME_TOO_LARGE`',
  ],
  [
    'any other native request, except a produce',
    size(NATIVE_COSTS.CREATE_TOPIC.frameBytesMax),
    '`FRAME_TOO_LARGE`',
  ],
  ['a Walrus request', size(REQUEST_BYTES_MAX), 'refused'],
  [
    'array elements of a Kafka request',
    ELEMENTS_MAX,
    'the connection is closed, and the log says why',
  ],
  [
    'decompressed bytes of a Kafka Produce',
    `${size(constant('listeners/kafka/batch-validation', 'REQUEST_DECOMPRESSIONS') * DECOMPRESSED_BYTES_MAX)}, or less with little memory`,
    '`REQUEST_TIMED_OUT` for the remaining batches, which clients retry',
  ],
  [
    "partitions in a broker's fetch sessions",
    `half of the [budget](platforms.md#memory) for consume streams, at ${size(constant('listeners/kafka/fetch-session', 'ITEM_BYTES'))} for each partition and topic, and ${constant('listeners/kafka/fetch-session', 'NAME_CHAR_BYTES')} bytes for each character of a name`,
    'the client gets no session, and its fetches cost time for every partition',
  ],
  [
    'topics that a Kafka Metadata request creates',
    constant('listeners/kafka/handlers/metadata', 'CREATIONS_MAX'),
    '`LEADER_NOT_AVAILABLE`, which clients retry',
  ],
  ['ranges from a [manual assignment](kafka.md#manual-assignment)', MANUAL_RANGES_MAX, 'refused'],
]

const HTTP: readonly Row[] = [
  ['a body', size(constant('listeners/http/json-body', 'BODY_MIB_MAX') * MIB), 'status 413'],
  ['its JSON values', constant('listeners/http/json-body', 'VALUES_MAX'), 'refused'],
  ['its levels of nesting', constant('listeners/http/json-body', 'DEPTH_MAX'), 'refused'],
  ['records of a write', constant('listeners/http/record-body', 'RECORDS_MAX'), 'refused'],
  ['headers of each', constant('listeners/http/record-body', 'HEADERS_MAX'), 'refused'],
  [
    'bytes of an `Idempotency-Key`',
    constant('listeners/http/idempotency-key', 'KEY_BYTES_MAX'),
    'refused',
  ],
  ['partitions of a read', constant('listeners/http/routes/read', 'PARTITIONS_MAX'), 'refused'],
  [
    'a record that is read',
    bytesOf('listeners/http/record-pager', 'RECORD_BYTES_MAX'),
    '`RECORD_TOO_LARGE`',
  ],
  [
    'requests in progress on a broker',
    constant('listeners/http/http-api', 'REQUESTS_MAX'),
    'status 429',
  ],
  ['tails among them', constant('listeners/http/http-api', 'STREAMS_MAX'), 'status 429'],
  [
    `further requests, for callers with fewer than ${constant('listeners/http/http-api', 'FEW_REQUESTS')}`,
    constant('listeners/http/http-api', 'RESERVED_REQUESTS'),
    'status 429',
  ],
  [
    'connections, each serving one request at a time',
    constant('io/http/connections', 'CONNECTIONS_MAX'),
    'the longest idle one, or else one that pipelines, is closed',
  ],
]

const SECURITY: readonly Row[] = [
  ['named listeners of a broker', constant('model/limits', 'LISTENERS_MAX'), 'it does not start'],
  ['users', constant('core/metadata/access', 'USERS_MAX'), '`INVALID_ARGUMENT`'],
  ['grants of a user', GRANTS_PER_USER_MAX, '`INVALID_ARGUMENT`'],
  [
    'tokens of a user',
    constant('core/metadata/access', 'TOKENS_PER_USER_MAX'),
    '`INVALID_ARGUMENT`',
  ],
  ["days of a token's life", TOKEN_DAYS_MAX, 'refused'],
  [
    'characters of a group or transactional id in a grant',
    constant('model/access/validate', 'TEXT_MAX'),
    'refused; grant a prefix',
  ],
  [
    'unfinished TLS handshakes of a listener',
    constant('io/tls/acceptor', 'PENDING_MAX'),
    'the oldest is closed',
  ],
]

const SNAPSHOTS = 'broker/staging/snapshot-memory-budget'
const REFUSED = '`TOO_MANY_REQUESTS`'
const DROPPED = 'messages are dropped, and sent again'
const { outboxBytesMax, dialBytesMax } = CONTROL_TRANSPORT_SETTINGS

const BROKERS: readonly Row[] = [
  [
    'uncommitted bytes of a segment',
    bytesOf('model/limits', 'IN_FLIGHT_BYTES_MAX'),
    'batches wait',
  ],
  ['the send queue of a cluster port link', size(outboxBytesMax), DROPPED],
  ['the same while it connects', size(dialBytesMax), DROPPED],
  ['calls in flight to one peer', constant('broker/rpc/call-server', 'CALLS_MAX'), REFUSED],
  ['their bytes', bytesOf('broker/rpc/call-server', 'CALL_BYTES_MAX'), REFUSED],
  [
    'batches waiting to be forwarded',
    bytesOf('broker/forwarding/forwarder', 'QUEUED_BYTES_MAX'),
    REFUSED,
  ],
  [
    'range snapshots being received, unless there is only one',
    bytesOf(SNAPSHOTS, 'BUDGET_BYTES'),
    'the roll is retried',
  ],
  ['the part of that reserved for small ones', bytesOf(SNAPSHOTS, 'SMALL_RESERVE_BYTES'), ''],
]

const DECOMPRESSION: readonly Row[] = [
  [
    'one batch, decompressed',
    `${size(DECOMPRESSED_BYTES_MAX)}, or less with [little memory](platforms.md#memory)`,
    '`DECODE_FAILED` for a seek, `CORRUPT_BATCH` for a produce',
  ],
  [
    'concurrent decompressions per broker or SDK client',
    `${constant('base/compression/budget', 'SMALL_CONCURRENCY')} of up to ${size(SMALL_OUTPUT_BYTES)}, and one larger`,
    'the others wait',
  ],
  [
    `per request, the total of batches that expand beyond ${size(BATCH_BYTES_MAX)}, lack the timestamp their header promises, or serve a repeated seek in one partition`,
    'as much as one batch',
    '`DECODE_FAILED` for each partition that needs further decompression',
  ],
]

const CLOSED = '`FRAME_TOO_LARGE`, closed'
const MALFORMED = '`MALFORMED_REQUEST`'
const OR_LESS = 'or less where the hello says so'

const NATIVE: readonly Row[] = [
  [
    'a frame before the hello, or before a required login',
    `${count(HELLO_BYTES_MAX)} bytes`,
    CLOSED,
  ],
  [
    'a frame between the hello and that login, where a JWT may log in',
    `${count(HELLO_BYTES_MAX + JWT_BYTES_MAX)} bytes`,
    CLOSED,
  ],
  ['any other frame', `${count(FRAME_BYTES_MAX)} bytes, ${OR_LESS}`, CLOSED],
  ['a request other than PRODUCE', '[less, by operation](limits.md#requests)', '`FRAME_TOO_LARGE`'],
  [
    'requests in flight on a connection',
    `${count(REQUESTS_IN_FLIGHT_MAX)}, ${OR_LESS}`,
    'not read until there are fewer',
  ],
  ['streams on a connection', STREAMS_MAX, REFUSED],
  ['partitions that these stream together', STREAMED_PARTITIONS_MAX, REFUSED],
  [
    'partitions in one FETCH, CONSUME, CONSUME_UNCOMMITTED, LIST_OFFSETS, LIST_UNCOMMITTED_OFFSETS, LIST_RECORD_ENDS, RESUME_SEARCH or DELETE_RECORDS',
    REQUEST_PARTITIONS_MAX,
    MALFORMED,
  ],
  ['slots of one PRODUCE', REQUEST_PARTITIONS_MAX, MALFORMED],
  ['keys of one policy', constant('wire/native/policy', 'KEYS_MAX'), MALFORMED],
  ['a batch', '`max_message_bytes` of the topic', '`BATCH_TOO_LARGE`'],
  ['names in one DESCRIBE_TOPICS or AWAIT_ROUTES', DESCRIBE_TOPICS_MAX, MALFORMED],
  ['its response with full topics', size(DESCRIBE_BYTES_MAX), 'topics are given in the brief form'],
  ['topics in one LIST_TOPICS', LIST_TOPICS_MAX, 'fewer are given, `more` is set'],
  ['brokers in one DESCRIBE_MARGIN', STOPPING_MAX, MALFORMED],
  ['brokers in one RECOVER_AND_REPORT', LOST_BROKERS_MAX, MALFORMED],
  ['changes in one ALTER_CONFIG', CONFIG_ENTRIES_MAX, MALFORMED],
  ['names in one START_RESTORE_JOB', RESTORED_NAMES_MAX, MALFORMED],
  ['offsets in one FIND_CANCEL_OUTCOMES', schedules.CANCEL_OUTCOMES_MAX, MALFORMED],
  [
    'batches of one partition unanswered, per idempotent producer',
    PRODUCER_WINDOW,
    'the oldest can no longer be recognised',
  ],
  ['a text', '65,535 bytes', 'cannot be encoded'],
]

/** In the order of docs/reference/native-protocol.md. */
export function nativeLimitsTables(): string[] {
  return [DECOMPRESSION, NATIVE].map((rows) => `${table(rows)}\n`)
}

function share(name: string): string {
  return size(Math.round(constant('model/group/shares', name) * SECTION_BYTES_MAX))
}

export function limitsReference(): string {
  return `# Limits

<!-- Made from test/tidy/limits-reference.ts by test/tidy/docs.test.ts. -->

These limits are fixed. The adjustable ones are in the [topic policy](topics.md#policy) and the [configuration](config.md). See also the
[memory budgets](platforms.md#memory), the [native protocol's limits](native-protocol.md#limits) and [cluster size](../internals/scale.md).

## Topics

${table(TOPICS)}

## Records and transactions

${table(RECORDS)}

## Scheduled records

${table(SCHEDULES)}

## Groups

${table(GROUPS)}

### Shares

With authentication, a group counts towards the user that last wrote to it. In each partition of \`__eastguard_offsets\`, a user's share depends on the space that other users leave:

| write | the user's groups may then take | with no other users |
|---|---|---|
| creates a group | half of that space | ${share('NEW_GROUP_SHARE')} |
| makes a group larger | two thirds of it | ${share('GROWTH_SHARE')} |
| adds no bytes, like most commits | any amount | |

The members of SDK groups have such shares of ${bytesOf('core/group/group-table', 'ADMISSION_BYTES_MAX')} in \`__eastguard_assignments\`. The errors are those above. Anonymous clients have no share.

### Kafka groups

${table(KAFKA_GROUPS)}

## Requests

${table(REQUESTS)}

A Kafka request must also fit the memory budget for one decoded request, at about 1 KiB per element: 8 KiB in CreateTopics, and 16 KiB in DescribeConfigs.
A repeated partition gets \`INVALID_REQUEST\` in ListOffsets, and \`INVALID_ARGUMENT\` in a native claim.

## HTTP

${table(HTTP)}

## Security

${table(SECURITY)}

## Between brokers

${table(BROKERS)}
`
}
