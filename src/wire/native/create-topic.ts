// CREATE_TOPIC. Omitted policy keys take the broker's defaults; the replication factor defaults to
// the broker count, at most 3. The random token makes retries idempotent.
//
//   request   text name │ 16B token │ bool if not exists │ policy
//   response  16B topic id │ bool created │ policy

import { toHex } from '../../base/bytes.ts'
import { type TopicId, topicId } from '../../model/ids.ts'
import type { TopicPolicy } from '../../model/topic/policy.ts'
import type { Message } from './message.ts'
import { OPERATION } from './operations.ts'
import { readPolicy, readWholePolicy, writePolicy } from './policy.ts'

export interface CreateTopicRequest {
  readonly name: string
  /** 32 hexadecimal digits. */
  readonly token: string
  readonly ifNotExists: boolean
  readonly policy: Partial<TopicPolicy>
}

export interface CreateTopicResponse {
  readonly topicId: TopicId
  /** False when the topic existed, with an equal policy, and `ifNotExists` was set. */
  readonly created: boolean
  readonly policy: TopicPolicy
}

export const createTopic: Message<CreateTopicRequest, CreateTopicResponse> = {
  operation: OPERATION.CREATE_TOPIC,
  writeRequest: (w, q) => {
    w.text(q.name).hex(q.token).bool(q.ifNotExists)
    writePolicy(w, q.policy)
  },
  readRequest: (r) => ({
    name: r.text(),
    token: toHex(r.raw(16)),
    ifNotExists: r.bool(),
    policy: readPolicy(r),
  }),
  writeResponse: (w, s) => {
    w.hex(s.topicId).bool(s.created)
    writePolicy(w, s.policy)
  },
  readResponse: (r) => ({
    topicId: topicId(toHex(r.raw(16))),
    created: r.bool(),
    policy: readWholePolicy(r),
  }),
}
