// DESCRIBE_TOPICS describes the named topics in request order, each with its own status.
//
//   request   bool brief │ list text names (at most 1,000)
//   response  list { u16 status │ bool brief │ topic (if 0), else text message │ text name }
//
// A brief view has only routing data: each range's last segment, without offsets. Full views can be
// large, so the broker falls back to brief ones if the response would exceed DESCRIBE_BYTES_MAX.

import { type ByteWriter, readList } from '../../base/cursor.ts'
import { ERRORS, type ErrorCode, errorCodeOf } from '../../base/errors.ts'
import type { TopicView } from '../../model/topic/metadata.ts'
import { type Message, readBounded } from './message.ts'
import { OPERATION } from './operations.ts'
import { briefTopicView, readTopicView, topicViewBytesMax, writeTopicView } from './topic-view.ts'

export const DESCRIBE_TOPICS_MAX = 1000
export const DESCRIBE_BYTES_MAX: number = 16 * 1024 * 1024
/** Longer error messages are truncated so that the response fits in a frame. */
const MESSAGE_CHARACTERS_MAX = 1024

export interface DescribeTopicsRequest {
  readonly names: readonly string[]
  /** Return only routing data. Defaults to false. */
  readonly brief?: boolean
}

export type TopicDescription =
  | {
      readonly topic: TopicView
      /** When set, the view lacks older segments, first offsets and log starts. */
      readonly brief?: boolean
    }
  | { readonly error: ErrorCode; readonly message: string; readonly name: string }

export interface DescribeTopicsResponse {
  readonly topics: readonly TopicDescription[]
}

export const describeTopics: Message<DescribeTopicsRequest, DescribeTopicsResponse> = {
  operation: OPERATION.DESCRIBE_TOPICS,
  writeRequest: (w, q) => {
    w.bool(q.brief === true).u32(q.names.length)
    for (const name of q.names) w.text(name)
  },
  readRequest: (r) => {
    const brief = r.bool()
    const names = readBounded(r, 2, DESCRIBE_TOPICS_MAX, 'names', () => r.text())
    return { names, brief }
  },
  writeResponse: (w, s) => {
    w.u32(s.topics.length)
    for (const item of s.topics) writeDescription(w, item)
  },
  readResponse: (r) => ({
    topics: readList(r, 6, (): TopicDescription => {
      const status = r.u16()
      if (status === 0) {
        const brief = r.bool()
        return { topic: readTopicView(r), brief }
      }
      return { error: errorCodeOf(status), message: r.text(), name: r.text() }
    }),
  }),
}

function writeDescription(w: ByteWriter, item: TopicDescription): void {
  if ('error' in item) {
    w.u16(ERRORS[item.error].number)
    w.text(item.message.slice(0, MESSAGE_CHARACTERS_MAX)).text(item.name)
    return
  }
  const brief = item.brief === true || w.size + topicViewBytesMax(item.topic) > DESCRIBE_BYTES_MAX
  w.u16(0).bool(brief)
  writeTopicView(w, brief ? briefTopicView(item.topic) : item.topic)
}
