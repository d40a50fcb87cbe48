// DESCRIBE_TOPICS describes the named topics in request order, each with its own status.
//
// A brief view has only routing data: each range's last segment, without offsets. Full views can be
// large, so the broker falls back to brief ones if the response would exceed DESCRIBE_BYTES_MAX.
// Past twice that, the remaining topics get FRAME_TOO_LARGE.

import type { ErrorCode } from '../../base/errors.ts'
import * as s from '../../base/schema.ts'
import type { TopicView } from '../../model/topic/metadata.ts'
import { STATUS } from './message.ts'
import { OPERATION } from './operations.ts'
import { briefTopicView, TOPIC_VIEW, topicViewBytesMax } from './topic-view.ts'

export const DESCRIBE_TOPICS_MAX = 1000
export const DESCRIBE_BYTES_MAX: number = 16 * 1024 * 1024
/** Longer error messages are truncated so that the response fits in a frame. */
const MESSAGE_CHARACTERS_MAX = 1024

export type TopicDescription =
  | {
      readonly topic: TopicView
      /** When set, the view lacks older segments, first offsets and log starts. */
      readonly brief?: boolean
    }
  | { readonly error: ErrorCode; readonly message: string; readonly name: string }

/** A status, then `bool brief │ topic` for success or `text message │ text name`. */
const DESCRIPTION: s.Schema<TopicDescription> = {
  minBytes: 6,
  write(w, item) {
    if ('error' in item) {
      STATUS.write(w, item.error)
      w.text(item.message.slice(0, MESSAGE_CHARACTERS_MAX)).text(item.name)
      return
    }
    if (w.size > 2 * DESCRIBE_BYTES_MAX) {
      const message = 'the response is full; describe fewer topics at a time'
      DESCRIPTION.write(w, { error: 'FRAME_TOO_LARGE', message, name: item.topic.name })
      return
    }
    const brief = item.brief === true || w.size + topicViewBytesMax(item.topic) > DESCRIBE_BYTES_MAX
    STATUS.write(w, undefined)
    TOPIC_VIEW.write(w.bool(brief), brief ? briefTopicView(item.topic) : item.topic)
  },
  read(r) {
    const error = STATUS.read(r)
    if (error !== undefined) return { error, message: r.text(), name: r.text() }
    return { brief: r.bool(), topic: TOPIC_VIEW.read(r) }
  },
}

export const describeTopics = {
  operation: OPERATION.DESCRIBE_TOPICS,
  request: s.struct({
    /** Return only routing data. */
    brief: s.bool,
    names: s.list(s.text, { max: [DESCRIBE_TOPICS_MAX, 'names'] }),
  }),
  response: s.struct({ topics: s.list(DESCRIPTION) }),
}
