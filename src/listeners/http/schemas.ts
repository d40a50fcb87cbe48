// The response schemas of the OpenAPI document, checked against model/http-api.ts by the compiler.

import * as z from 'zod'
import { SCHEMA_FORMATS } from '../../base/schema-frame.ts'
import { ACCESS_OPERATIONS, RESOURCE_TYPES } from '../../model/access/types.ts'
import { type Margin, RISK_KINDS } from '../../model/cluster/margin.ts'
import { RECORD_ACTIONS, RECORD_STATES } from '../../model/group/progress.ts'
import { GROUP_KINDS } from '../../model/group/summary.ts'
import type * as Api from '../../model/http-api.ts'
import { CANCEL_OUTCOMES } from '../../model/schedule/cancel-outcome.ts'
import { TRANSACTION_PHASES } from '../../model/transaction/types.ts'

const text = z.string()
const int = z.int()
const unknownInt = int.nullable()
const heldBack = unknownInt.describe(
  'The records that readers do not get until an open transaction ends.',
)

export const TEXT: z.ZodType<string> = text.refine(
  (value) => value.isWellFormed(),
  'the text has an unpaired surrogate',
)

export const BYTES: z.ZodType<Api.JsonBytes> = z.union(
  [TEXT, z.strictObject({ base64: z.base64() }), z.null()],
  {
    error: ({ input }) =>
      input === undefined ? undefined : 'expected a string of base64 in {"base64": "..."}',
  },
)

export const ERROR: z.ZodType<Api.ApiError> = z.object({
  code: text,
  message: text,
  hint: text,
  retriable: z.boolean(),
})

function listOf<Item>(item: z.ZodType<Item>): z.ZodType<Api.ApiList<Item>> {
  return z.object({ total: int.describe('The matches on all pages.'), items: z.array(item) })
}

const broker = z.object({
  nodeId: text,
  nodeNumber: int,
  displayName: text,
  host: text,
  clientPort: int,
  state: text,
  role: text,
  rackLabel: text,
  serverId: text
    .optional()
    .describe("The node id of its server's first core. Absent while no server has several cores."),
  core: int.optional().describe('From 1. Present with serverId.'),
  diskFull: z.boolean(),
  rangesLed: int,
  storedBytes: unknownInt,
})

export const CLUSTER: z.ZodType<Api.ApiCluster> = z.object({
  clusterId: text,
  version: text,
  topics: int,
  ranges: int,
  shards: int,
  shardsLed: int,
  underReplicated: int,
  unavailable: int,
  issues: z.array(z.object({ topic: text, range: int, kind: text, why: text })),
  brokers: z.array(broker),
})

export const BROKERS: z.ZodType<Api.ApiBrokers> = z.object({
  brokers: z.array(
    broker.extend({
      rangesHeld: int,
      shards: int,
      shardsLed: int,
      resources: z
        .object({
          version: text,
          uptimeMs: int,
          diskTotalBytes: z.number(),
          diskFreeBytes: z.number(),
          memoryBytes: unknownInt.describe('Its resident size.'),
          memoryBudgetBytes: z.number(),
        })
        .nullable()
        .describe('Null if the broker is down or does not respond.'),
    }),
  ),
  moves: z
    .object({ bytesLeft: z.number(), bytesPerSecond: z.number(), bytesWithoutRoom: z.number() })
    .describe('The progress of repairs and drains.'),
})

export const BROKER_RANGES: z.ZodType<Api.ApiList<Api.ApiBrokerRange>> = listOf(
  z.object({
    topic: text,
    range: int,
    firstPartition: int,
    endPartition: int.describe('Exclusive.'),
    role: z.enum(['leader', 'follower', 'sealed']),
    segments: int,
  }),
)

const TOLERANCE = { brokers: z.number(), zones: z.number(), survivesZone: z.boolean() }
export const MARGIN: z.ZodType<Margin> = z.object({
  ...TOLERANCE,
  isReduced: z.boolean(),
  reason: text,
  voters: z.number(),
  movingShards: z.number(),
  keptVotes: z.number(),
  afterDrains: z.object({ ...TOLERANCE, works: z.boolean() }),
  risks: z
    .array(z.object({ kind: z.enum(RISK_KINDS), message: text }))
    .describe('Of stopping the broker that the request named. Empty if that is safe.'),
})

export const ALERTS: z.ZodType<Api.ApiAlerts> = z.object({
  alerts: z.array(
    z.object({
      name: text,
      severity: z.enum(['warning', 'critical']),
      state: z.enum(['pending', 'firing']),
      scope: z.enum(['cluster', 'broker', 'group']),
      subject: text,
      message: text,
      hint: text,
      activeMs: z.number(),
    }),
  ),
})

export const TRAFFIC: z.ZodType<Api.ApiTraffic> = z.object({
  latencyBucketsSeconds: z.array(z.number()),
  brokers: z.array(
    z.object({
      nodeId: text,
      boot: int.describe('Totals restart when this changes.'),
      timeMs: z.number(),
      producedRecords: int,
      producedBytes: int,
      consumedRecords: int,
      consumedBytes: int,
      produceLatency: z.array(int).describe('Batches per bucket, followed by the slower ones.'),
    }),
  ),
})

const topicSummary = z.object({
  name: text,
  partitions: int,
  activeRanges: int,
  replicationFactor: int,
  retentionMs: int.describe('The policy key, which may have no effect.'),
  retention: z.object({ ms: int, bytes: int }).describe('The limits in effect. -1: none.'),
  cleanupPolicy: text,
  tier: text,
  createdAtMs: int,
})

const usage = z
  .object({
    bytes: unknownInt.describe('The size of one copy.'),
    records: unknownInt,
    recordsIsUpperBound: z.boolean().describe('True once the topic has been compacted.'),
    recordsPerSecond: z
      .number()
      .nullable()
      .describe("Since this broker's previous measurement, if that was 1 to 60 s ago."),
  })
  .describe('A figure is null if a broker that it depends on did not report.')

export const TOPICS: z.ZodType<Api.ApiList<Api.WithUsage<Api.ApiTopicSummary>>> = listOf(
  topicSummary.extend({ usage }),
)

const topic = topicSummary.extend({
  topicId: text.describe('Differs if the topic is deleted and created again.'),
  policy: z.record(text, text),
  ranges: z.array(
    z.object({
      range: int,
      state: text,
      firstPartition: int,
      endPartition: int.describe('Exclusive.'),
      parents: z.array(int),
      children: z.array(int),
      segments: z.array(
        z.object({
          segment: int,
          state: text,
          openedAtMs: int,
          replicas: z.array(text),
          missing: z
            .enum(['lost', 'dropped'])
            .optional()
            .describe('Why its records exist neither on a broker nor in the object store.'),
        }),
      ),
    }),
  ),
})

export const TOPIC: z.ZodType<Api.ApiTopic> = topic
export const MEASURED_TOPIC: z.ZodType<Api.ApiDescribedTopic> = topic.extend({
  usage,
  remoteStorage: z.object({
    uploadedBytes: int.describe('One copy of the segments in the object store.'),
    uploadedSegments: int,
    offloadedBytes: int.describe('The part of those that no broker has on disk.'),
    offloadedSegments: int,
    pendingBytes: int.describe('Sealed segments that remote_storage has yet to upload.'),
    pendingSegments: int,
    lagMs: int.describe('How long ago the oldest of those was sealed.'),
  }),
})

export const PARTITIONS: z.ZodType<Api.ApiList<Api.ApiPartition>> = listOf(
  z.object({
    partition: int,
    range: int,
    replicas: z.array(text).describe('Node ids, leader first.'),
    start: int,
    end: unknownInt,
    heldBack,
  }),
)

const impact = z
  .object({
    records: int,
    precision: z.enum(['exact', 'estimate', 'upper-bound']),
    groups: z.array(
      z.object({
        group: text,
        kind: z.enum(GROUP_KINDS),
        state: z.enum(['active', 'empty']),
        unread: int,
      }),
    ),
    hasAllGroups: z.boolean(),
  })
  .nullable()
  .describe(
    'The records that would go now, and the groups that have not read them. Null if unknown.',
  )
const undoWindowMs = int
  .nullable()
  .describe('For how long the change could be undone. Null if unknown.')

export const ALTERED: z.ZodType<Api.ApiAltered> = topic.extend({
  preview: z
    .object({
      impact,
      undoWindowMs,
      canRemoveRecords: z.boolean(),
      risks: z.array(text),
      basis: text,
    })
    .exactOptional()
    .describe('Only from a dry run.'),
})

export const TRIMMED: z.ZodType<Api.ApiTrimmed> = z.object({
  topicId: text,
  impact: impact.exactOptional(),
  undoWindowMs: undoWindowMs.exactOptional(),
  partitions: z.array(
    z.object({
      partition: int,
      start: int.describe('The first offset before the change.'),
      offset: int.describe('The first offset after it.'),
      heldBack: int
        .exactOptional()
        .describe('If an open transaction stopped the trim: the records that it kept.'),
    }),
  ),
})

export const RESIZED: z.ZodType<Api.ApiResized> = z.object({
  ranges: z.array(int).describe('The new ranges.'),
})

const schemaId = z.union([int, text]).describe("The registry's id, or a GUID.")
const DECODED = z.union([
  z.object({
    schemaId,
    format: z.enum(SCHEMA_FORMATS),
    json: text.describe('JSON as text, so that no digit is lost.'),
  }),
  z.object({ schemaId, error: text }),
])

const recordPage = z.object({
  records: z.array(
    z.object({
      partition: int,
      offset: int,
      timestamp: int,
      key: BYTES,
      value: BYTES,
      headers: z.array(z.object({ key: text, value: BYTES })),
      decodedKey: DECODED.optional(),
      decodedValue: DECODED.optional(),
    }),
  ),
  scanned: int,
  undecoded: z
    .object({ count: int, reason: text })
    .optional()
    .describe('The scanned records that could not be decoded, and the reason for one of them.'),
  lost: z
    .array(z.object({ partition: int, offset: int, nextOffset: int }))
    .optional()
    .describe('The lost offsets that `skipLost` has passed.'),
  cursor: text,
  atEnd: z.boolean(),
  openTransactions: z
    .array(z.object({ partition: int, offset: int, highWatermark: int }))
    .optional(),
})

export const RECORD_PAGE: z.ZodType<Api.ApiRecordPage> = recordPage

export const SEARCH_LINE: z.ZodType<Api.ApiSearchLine> = recordPage.omit({ cursor: true }).extend({
  matched: int.describe('The matches so far, including those beyond `limit`.'),
  progress: z.number().describe('The part of the offsets that has been examined, from 0 to 1.'),
  atEnd: z.boolean().describe('True in the last line. Without such a line, the search has failed.'),
  next: text.optional().describe('If `limit` has left matches out: the `after` that returns them.'),
  unsearched: z
    .array(z.object({ partition: int, error: ERROR }))
    .optional()
    .describe('The partitions that could not be read to their end.'),
})

export const PRODUCED: z.ZodType<Api.ApiProduced> = z.object({
  error: ERROR.exactOptional().describe('Present if only some records were stored.'),
  results: z.array(
    z.object({
      partition: int,
      offset: unknownInt,
      error: ERROR.nullable(),
      duplicate: z
        .boolean()
        .exactOptional()
        .describe(
          'Only for a record with a deduplication id. If true, the offset is that of the first record with that id.',
        ),
    }),
  ),
})

export const SCHEDULED: z.ZodType<Api.ApiScheduled> = z.object({
  error: ERROR.exactOptional().describe('Present if only some records were stored.'),
  results: z.array(
    z.object({
      scheduleId: text
        .nullable()
        .describe('A record without one gets an id such as "@17". Null if the record has failed.'),
      error: ERROR.nullable(),
      duplicate: z.boolean().exactOptional().describe('Only for a record with a deduplication id.'),
    }),
  ),
})

export const CANCELLED: z.ZodType<Api.ApiCancelled> = z.object({
  results: z.array(z.object({ scheduleId: text, outcome: z.enum(CANCEL_OUTCOMES) })),
})

const schedule = z.object({
  scheduleId: text,
  dueMs: unknownInt.describe('For a recurring schedule, its next tick; null if it has no more.'),
  cron: text.nullable(),
  timeZone: text.nullable(),
  scheduledAtMs: int,
  partition: unknownInt.describe('Null unless the producer has chosen one.'),
  key: BYTES,
  value: BYTES,
  headers: z.array(z.object({ key: text, value: BYTES })),
})

export const SCHEDULE_SUMMARY: z.ZodType<Api.ApiScheduleSummary> = z.object({
  waiting: int.describe('Without the recurring schedules.'),
  recurring: int,
  nextDueMs: unknownInt,
  lateMs: int.describe('How long the oldest undelivered record has been due.'),
  upcoming: z.array(schedule).describe('Fewer than requested if they exceed 1 MiB.'),
})

export const SCHEDULE_PAGE: z.ZodType<Api.ApiSchedulePage> = z.object({
  records: z.array(schedule).describe('A page can be short or empty although more follow.'),
  next: unknownInt.describe("The next page's `after`. Null on the last page."),
})

const groupSummary = z.object({ group: text, kind: text })
const commit = z.object({ topic: text, partition: int, committed: unknownInt })

const groupStatus = z.object({
  state: z.enum(['active', 'empty']),
  lag: unknownInt.describe('The sum over partitions with a commit.'),
  heldBack,
  uncommitted: z
    .object({ partitions: int, records: int })
    .describe('The partitions that hold records but have no commit, and those records.'),
  hasHiddenTopics: z
    .literal(true)
    .optional()
    .describe(
      'The group also reads topics that the caller may not describe, so its lag is unknown.',
    ),
})

export const GROUPS: z.ZodType<Api.ApiList<Api.ApiListedGroup>> = listOf(
  groupSummary.extend({ status: groupStatus.extend({ members: int }).nullable().optional() }),
)

const transaction = z.object({
  transactionalId: text,
  state: z.enum(TRANSACTION_PHASES),
  producerId: int,
  epoch: int,
  timeoutMs: int,
  startedAtMs: int,
  ageMs: int,
})

export const TRANSACTIONS: z.ZodType<Api.ApiList<Api.ApiTransaction>> = listOf(transaction)

export const TRANSACTION: z.ZodType<Api.ApiTransactionDetails> = transaction.extend({
  topics: z.array(z.object({ topic: text, tier: text, partitions: z.array(int) })),
})

export const GROUP: z.ZodType<Api.ApiGroup> = groupSummary.extend({
  ...groupStatus.shape,
  partitions: z.array(
    commit.extend({
      start: int,
      end: unknownInt,
      lag: unknownInt,
      heldBack,
      memberId: text.nullable(),
    }),
  ),
  members: z.array(
    z.object({
      memberId: text,
      clientId: text,
      assignment: z.array(z.object({ topic: text, partitions: z.array(int) })),
    }),
  ),
})

const oldestUnfinishedAgeMs = int
  .nullable()
  .describe('0 if every record is finished, and null if unknown.')

const waitingRecord = z.object({
  topic: text,
  partition: int,
  offset: int,
  lastOffset: int,
  timestamp: int.nullable(),
  state: z.enum(RECORD_STATES),
  attempts: int,
  nextTryAtMs: int.nullable(),
  crashes: int,
  error: text.nullable().describe('Null without consume on the group and the topic.'),
  pendingRequest: z.enum(RECORD_ACTIONS).nullable(),
})

export const GROUP_PROGRESS: z.ZodType<Api.ApiGroupProgress> = z.object({
  oldestUnfinishedAgeMs,
  partitions: z.array(
    z.object({
      topic: text,
      topicId: text,
      partition: int,
      oldestUnfinishedAgeMs,
      isFull: z.boolean().describe('Reading has paused, because too many keys are unfinished.'),
      position: int.describe('No record from this offset on has finished.'),
      unfinishedBefore: int
        .nullable()
        .describe('The unfinished records before `position`; null if unknown.'),
    }),
  ),
  waitingRecords: listOf(waitingRecord),
})

export const REQUESTED: z.ZodType<{ requested: string }> = z.object({
  requested: z.enum(RECORD_ACTIONS),
})

export const RETRIED: z.ZodType<{ records: number }> = z.object({ records: int })

const dropped = z
  .object({
    records: int,
    waitingRecords: z.array(waitingRecord),
    spans: z.array(z.object({ kind: z.enum(['key', 'rest']), offset: int, lastOffset: int })),
  })
  .describe('The unfinished records of a group that uses `run`, which the reset passes over.')

export const RESET: z.ZodType<Api.ApiReset> = z.object({
  topicId: text,
  partitions: z.array(
    commit.extend({
      offset: int,
      skipped: int.describe('The unfinished records that the group passes over.'),
      repeated: int.describe('The finished records that it reads again.'),
      restarted: int.describe('The waiting records that are tried again at once.'),
      heldBack: int
        .exactOptional()
        .describe(
          'If an open transaction keeps `offset` before the position: the records in between.',
        ),
      dropped: dropped.exactOptional(),
    }),
  ),
})

export const DELETED: z.ZodType<{ deleted: string }> = z.object({ deleted: text })

export const CHANGED: z.ZodType<{ changed: boolean }> = z.object({ changed: z.boolean() })

export const PERMISSIONS: z.ZodType<Api.ApiPermissions> = z.object({
  denied: z.record(text, text).describe('The reason for each operation that is not allowed.'),
})

const userSummary = z.object({
  name: text,
  isAdmin: z.boolean(),
  isLocked: z.boolean(),
  hasPassword: z.boolean(),
  grantCount: int,
  tokenCount: int,
})
const tokenInfo = z.object({ id: text, label: text, expiresAtMs: int })

export const USERS: z.ZodType<Api.ApiList<Api.ApiUserSummary>> = listOf(userSummary)

export const USER: z.ZodType<Api.ApiUser> = userSummary.extend({
  grants: z.array(
    z.object({
      operation: z.enum(ACCESS_OPERATIONS),
      resource: z.enum(RESOURCE_TYPES),
      name: text,
      prefix: z.boolean(),
    }),
  ),
  tokens: z.array(tokenInfo),
  quota: z
    .object({ produceBytesPerSecond: int, consumeBytesPerSecond: int, connections: int })
    .describe('Limits on each broker. 0: none.'),
})

export const NEW_TOKEN: z.ZodType<Api.ApiNewToken> = tokenInfo.extend({
  token: text.describe('The secret. No later request returns it.'),
})
