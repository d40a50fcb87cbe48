// The long polls with which a client learns of a fail-over from a broker that still answers it.

import * as s from '../../base/schema.ts'
import { NODE_ID, TOPIC_ID } from '../../model/id-bytes.ts'
import { DESCRIBE_TOPICS_MAX, describeTopics } from './describe-topics.ts'
import { OPERATION } from './operations.ts'

/** The longest that a broker holds either request. */
export const FAILOVER_POLL_MS = 1000

/** The version that a client knows of a topic that it has just created. It asks for the full view. */
export const NO_VERSION = 0

/**
 * Waits until one of the topics has a newer version, and returns the brief views of those that do.
 * Meanwhile, their ranges fail over before idle ones.
 */
export const awaitRoutes = {
  operation: OPERATION.AWAIT_ROUTES,
  request: s.struct({
    topics: s.list(s.struct({ name: s.text, topicId: TOPIC_ID, version: s.i64 }), {
      max: [DESCRIBE_TOPICS_MAX, 'topics'],
    }),
  }),
  response: describeTopics.response,
}

/** Waits until the cluster has declared a broker down. */
export const awaitBrokerDown = {
  operation: OPERATION.AWAIT_BROKER_DOWN,
  request: s.struct({ nodeId: NODE_ID }),
  response: s.struct({ isDown: s.bool }),
}
