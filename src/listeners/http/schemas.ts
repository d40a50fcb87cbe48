// The response schemas of the OpenAPI document, checked against model/http-api.ts by the compiler.

import * as z from 'zod'
import type * as Api from '../../model/http-api.ts'

const text = z.string()
const int = z.int()
const unknownInt = int.nullable()

export const TEXT: z.ZodType<string> = text.refine(
  (value) => !/\p{Surrogate}/u.test(value),
  'the text has an unpaired surrogate',
)

export const BYTES: z.ZodType<Api.JsonBytes> = z.union(
  [TEXT, z.strictObject({ base64: z.base64() }), z.null()],
  'expected a string, null or {"base64": "..."}; send a JSON document as a string',
)

export const ERROR: z.ZodType<Api.ApiError> = z.object({
  code: text,
  message: text,
  hint: text,
  retriable: z.boolean(),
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
  brokers: z.array(
    z.object({
      nodeId: text,
      nodeNumber: int,
      displayName: text,
      host: text,
      clientPort: int,
      state: text,
      role: text,
      rackLabel: text,
      diskFull: z.boolean(),
      rangesLed: int,
      storedBytes: unknownInt,
    }),
  ),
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
  retentionMs: int,
  createdAtMs: int,
})

export const TOPICS: z.ZodType<Api.ApiList<Api.ApiTopicSummary>> = z.object({
  total: int,
  items: z.array(topicSummary),
})

export const TOPIC: z.ZodType<Api.ApiTopic> = topicSummary.extend({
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
        z.object({ segment: int, state: text, openedAtMs: int, replicas: z.array(text) }),
      ),
    }),
  ),
})

export const RECORD_PAGE: z.ZodType<Api.ApiRecordPage> = z.object({
  records: z.array(
    z.object({
      partition: int,
      offset: int,
      timestamp: int,
      key: BYTES,
      value: BYTES,
      headers: z.array(z.object({ key: text, value: BYTES })),
    }),
  ),
  scanned: int,
  cursor: text,
  atEnd: z.boolean(),
})

export const PRODUCED: z.ZodType<Api.ApiProduced> = z.object({
  results: z.array(z.object({ partition: int, offset: unknownInt, error: ERROR.nullable() })),
})

const groupSummary = z.object({ group: text, kind: text })
const commit = z.object({ topic: text, partition: int, committed: unknownInt })

export const GROUPS: z.ZodType<Api.ApiList<Api.ApiGroupSummary>> = z.object({
  total: int,
  items: z.array(groupSummary),
})

export const GROUP: z.ZodType<Api.ApiGroup> = groupSummary.extend({
  lag: unknownInt,
  partitions: z.array(commit.extend({ end: unknownInt, lag: unknownInt })),
  members: z.array(
    z.object({
      memberId: text,
      clientId: text,
      assignment: z.array(z.object({ topic: text, partitions: z.array(int) })),
    }),
  ),
})

export const RESET: z.ZodType<Api.ApiReset> = z.object({
  partitions: z.array(commit.extend({ offset: int })),
})

export const DELETED: z.ZodType<{ deleted: string }> = z.object({ deleted: text })
