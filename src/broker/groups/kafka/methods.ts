// The calls through which a former coordinator of a Kafka group reaches the current one.

import * as z from 'zod'
import * as s from '../../../base/schema.ts'
import { ASSIGNORS, CONSUMER_GROUP_ERRORS } from '../../../model/group/consumer-group.ts'
import { GROUP_ERRORS, type JoinResult, type SyncResult } from '../../../model/group/kafka-group.ts'
import { TRANSACTIONAL_PRODUCER } from '../../../model/transaction/types.ts'
import { JSON_TOPIC_ID, json } from '../../rpc/json.ts'

const NULLABLE_TEXT = s.convert(s.optional(s.text), {
  encode: (text: string | null) => text ?? undefined,
  decode: (text) => text ?? null,
})
const IDENTITY = { memberId: s.text, groupInstanceId: NULLABLE_TEXT }
const GROUP = { group: s.text, user: s.optional(s.text) }
const MEMBER = { ...GROUP, ...IDENTITY, generationId: s.i64 }
const PROTOCOL = { status: s.constant('NONE'), protocolType: s.text, protocolName: s.text }
const STATUS = json(z.enum(['NONE', ...GROUP_ERRORS]))
const REFUSAL = json(
  z.object({ status: z.enum(GROUP_ERRORS), memberId: z.string().exactOptional() }),
)

function orRefusal<T extends { readonly status: 'NONE' }>(
  success: s.Schema<T>,
): s.Schema<T | s.ValueOf<typeof REFUSAL>> {
  return {
    minBytes: 1,
    write: (w, result) =>
      result.status === 'NONE'
        ? success.write(w.bool(true), result)
        : REFUSAL.write(w.bool(false), result),
    read: (r) => (r.bool() ? success.read(r) : REFUSAL.read(r)),
  }
}

export const JOIN = {
  name: 'kafkaGroups.join',
  request: s.struct({
    ...GROUP,
    ...IDENTITY,
    clientId: s.text,
    clientHost: s.text,
    sessionTimeoutMs: s.i64,
    rebalanceTimeoutMs: s.i64,
    protocolType: s.text,
    protocols: s.list(s.struct({ name: s.text, metadata: s.blobCopy })),
    initialDelayMs: s.i64,
    requiresMemberId: s.bool,
    canSkipAssignment: s.bool,
  }),
  response: orRefusal(
    s.struct({
      ...PROTOCOL,
      memberId: s.text,
      generationId: s.i64,
      leader: s.text,
      skipAssignment: s.bool,
      members: s.list(s.struct({ ...IDENTITY, metadata: s.blobCopy })),
    }),
  ) satisfies s.Schema<JoinResult>,
}

export const SYNC = {
  name: 'kafkaGroups.sync',
  request: s.struct({
    ...MEMBER,
    protocolType: NULLABLE_TEXT,
    protocolName: NULLABLE_TEXT,
    assignments: s.list(s.struct({ memberId: s.text, assignment: s.blobCopy })),
  }),
  response: orRefusal(
    s.struct({ ...PROTOCOL, assignment: s.blobCopy }),
  ) satisfies s.Schema<SyncResult>,
}

export const HEARTBEAT = {
  name: 'kafkaGroups.heartbeat',
  request: s.struct(MEMBER),
  response: STATUS,
}

const PARTITIONS = z
  .array(z.object({ topicId: z.string(), partitions: z.array(z.number()).readonly() }))
  .readonly()
  .nullable()

export const CONSUMER_HEARTBEAT = {
  name: 'kafkaGroups.consumerHeartbeat',
  request: s.struct({
    ...GROUP,
    ...IDENTITY,
    memberEpoch: s.i64,
    clientId: s.text,
    clientHost: s.text,
    sessionTimeoutMs: s.i64,
    rebalanceTimeoutMs: s.i64,
    rackId: NULLABLE_TEXT,
    topics: json(z.array(z.string()).readonly().nullable()),
    pattern: NULLABLE_TEXT,
    assignor: json(z.enum(ASSIGNORS).nullable()),
    owned: json(PARTITIONS),
    /** Grants limit the topics that the caller's pattern may select. */
    hasGrants: s.bool,
    isRetry: s.bool,
  }),
  response: json(
    z.union([
      z.object({
        status: z.literal('NONE'),
        memberId: z.string(),
        memberEpoch: z.number(),
        assignment: PARTITIONS,
        isWaiting: z.boolean(),
      }),
      z.object({ status: z.enum(CONSUMER_GROUP_ERRORS), message: z.string() }),
    ]),
  ),
}

export const CHECK_FETCH = {
  name: 'kafkaGroups.checkFetch',
  request: s.struct({ ...GROUP, memberId: s.text, generationId: s.i64 }),
  response: STATUS,
}

export const LEAVE = {
  name: 'kafkaGroups.leave',
  request: s.struct({ ...GROUP, members: s.list(s.struct(IDENTITY)) }),
  response: s.list(STATUS),
}

const OFFSET = z.object({
  topicId: JSON_TOPIC_ID,
  partition: z.number(),
  offset: z.number(),
  metadata: z.string(),
  leaderEpoch: z.number().exactOptional(),
})
const MEMBER_COMMIT = { ...MEMBER, offsets: json(z.array(OFFSET).readonly()) }

export const COMMIT = {
  name: 'kafkaGroups.commit',
  request: s.struct({ ...MEMBER_COMMIT, mayHaveMemberEpoch: s.bool }),
  response: STATUS,
}

export const COMMIT_IN_TRANSACTION = {
  name: 'kafkaGroups.commitInTransaction',
  request: s.struct({
    ...MEMBER_COMMIT,
    producer: s.struct(TRANSACTIONAL_PRODUCER),
    addsPartition: s.bool,
  }),
  response: STATUS,
}
