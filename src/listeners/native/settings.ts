// Limits of the native listener. connection.ts lists what happens when each is reached.

import type { ConnectionLimits } from '../common/tcp-listener.ts'

export interface NativeListenerSettings extends ConnectionLimits {
  readonly frameBytesMax: number
  readonly requestsInFlightMax: number
  /** Limit on bytes of requests in flight, per connection. */
  readonly connectionBytesMax: number
  /** Limit on response bytes that the client has not read, per connection. */
  readonly answerBytesMax: number
}

/** Limit on open consume streams per connection. */
export const STREAMS_MAX = 1000
/** Limit on partitions across a connection's streams. */
export const STREAMED_PARTITIONS_MAX = 200_000
