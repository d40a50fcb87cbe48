// The calls through which any broker reaches a group's coordinator.

import * as z from 'zod'
import * as s from '../../base/schema.ts'
import {
  GROUP_OFFSETS,
  type KafkaGroupOffsets,
  NO_LEADER_EPOCH,
  TOPIC_PARTITION,
  withLeaderEpoch,
} from '../../model/group/offsets.ts'
import {
  CLAIMED_PROGRESS,
  DESCRIBED_PROGRESS,
  FETCHED_PROGRESS,
  GROUP_REQUESTS,
  NEW_RECORD_REQUEST,
  PROGRESS_COMMIT,
  PROGRESS_COMMIT_RESULT,
  PROGRESS_QUERY,
} from '../../model/group/progress-messages.ts'
import { GROUP_KINDS } from '../../model/group/summary.ts'
import { JSON_TOPIC_ID, json } from '../rpc/json.ts'

const GROUP = z.object({ group: z.string() })
const WRITE = GROUP.extend({ user: z.string().optional() })
const KIND = { kind: z.enum(GROUP_KINDS) }
const PARTITION = z.object({ topicId: JSON_TOPIC_ID, partition: z.number() })
const OFFSET = PARTITION.extend({ offset: z.number(), metadata: z.string() })
const EPOCH = { epoch: z.number() }
const NOTHING = json(z.void())

export const CLAIM = {
  name: 'offsets.claim',
  request: json(WRITE.extend({ partitions: z.array(PARTITION.extend(EPOCH)).readonly() })),
  response: json(z.object({ incarnation: z.number(), offsets: z.array(OFFSET).readonly() })),
}

export const COMMIT = {
  name: 'offsets.commit',
  request: json(
    WRITE.extend({
      incarnation: z.number(),
      rewind: z.boolean(),
      offsets: z.array(OFFSET.extend(EPOCH)).readonly(),
    }),
  ),
  response: NOTHING,
}

export const RESET = {
  name: 'offsets.reset',
  request: json(WRITE.extend({ ...KIND, offsets: z.array(OFFSET).readonly() })),
  response: NOTHING,
}

export const ADVANCE = {
  name: 'offsets.advance',
  request: json(WRITE.extend({ ...OFFSET.shape, expected: z.number() })),
  response: json(z.boolean()),
}

export const FETCH = {
  name: 'offsets.fetch',
  /** A query does not keep a producer name from expiring. */
  request: json(WRITE.extend({ isQuery: z.boolean().optional() })),
  response: s.optional(GROUP_OFFSETS),
}

/** FETCH with leader epochs and unstable partitions. */
export const FETCH_WITH_EPOCHS = {
  name: 'offsets.fetchWithEpochs',
  request: json(GROUP),
  response: s.optional(
    s.convert(
      s.struct({
        found: GROUP_OFFSETS,
        leaderEpochs: s.list(s.i64),
        unstable: s.list(s.struct(TOPIC_PARTITION)),
      }),
      {
        encode: (found: KafkaGroupOffsets) => ({
          found,
          unstable: found.unstable ?? [],
          leaderEpochs: found.offsets.map(({ leaderEpoch }) => leaderEpoch ?? NO_LEADER_EPOCH),
        }),
        decode: ({ found, leaderEpochs, unstable }): KafkaGroupOffsets => ({
          ...found,
          ...(unstable.length > 0 && { unstable }),
          offsets: found.offsets.map((each, at) =>
            withLeaderEpoch(each, leaderEpochs[at] ?? NO_LEADER_EPOCH),
          ),
        }),
      },
    ),
  ),
}

export const LAST_WRITER = {
  name: 'offsets.lastWriter',
  request: json(GROUP),
  response: json(z.string().optional()),
}

export const DELETE = { name: 'offsets.delete', request: json(GROUP), response: NOTHING }

export const DELETE_OFFSETS = {
  name: 'offsets.deleteOffsets',
  request: json(GROUP.extend({ partitions: z.array(PARTITION).readonly() })),
  response: NOTHING,
}

/** The groups in one partition of the offsets topic. */
export const LIST = {
  name: 'offsets.list',
  request: json(z.number()),
  response: json(z.array(GROUP.extend(KIND))),
}

/** The groups of LIST that read a topic. */
export const LIST_READERS = {
  name: 'offsets.listReaders',
  request: json(PARTITION),
  response: LIST.response,
}

const MEMBER = z.object({
  memberId: z.string(),
  clientId: z.string(),
  assignment: z
    .array(z.object({ topic: z.string(), partitions: z.array(z.number()).readonly() }))
    .readonly(),
})

/** A native group's live members, from the leader of its assignments partition. */
export const NATIVE_MEMBERS = {
  name: 'offsets.nativeMembers',
  request: json(z.string()),
  response: json(z.array(MEMBER).readonly()),
}

export const COMMIT_PROGRESS = {
  name: 'offsets.commitProgress',
  request: s.struct({ ...PROGRESS_COMMIT, user: s.omittable(s.optional(s.text)) }),
  response: PROGRESS_COMMIT_RESULT,
}

export const FETCH_PROGRESS = {
  name: 'offsets.fetchProgress',
  request: s.struct(PROGRESS_QUERY),
  response: FETCHED_PROGRESS,
}

export const FETCH_RECORD_REQUESTS = {
  name: 'offsets.fetchRecordRequests',
  request: json(GROUP),
  response: GROUP_REQUESTS,
}

export const ADD_RECORD_REQUEST = {
  name: 'offsets.addRecordRequest',
  request: s.struct(NEW_RECORD_REQUEST),
  response: NOTHING,
}

export const DESCRIBE_PROGRESS = {
  name: 'offsets.describeProgress',
  bulk: true as const,
  request: json(GROUP),
  response: DESCRIBED_PROGRESS,
}

export const CLAIM_PROGRESS = {
  name: 'offsets.claimProgress',
  request: CLAIM.request,
  response: CLAIMED_PROGRESS,
}
