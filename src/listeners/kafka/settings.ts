// Settings of the Kafka listener, named after the keys in docs/reference/config.md.

import type { TRANSACTION_LIMITS } from '../../model/transaction/types.ts'
import type { ConnectionLimits } from '../common/tcp-listener.ts'

export interface KafkaSettings {
  readonly port: number
  readonly advertiseHost: string
  /** 0: the port that the listener is bound to. */
  readonly advertisePort: number
  readonly requestBytesMax: number
  readonly autoCreateTopics: boolean
  /** Absent: no delay. */
  readonly initialRebalanceDelayMs?: number
  /** For members of the consumer group protocol. */
  readonly consumerTiming?: typeof CONSUMER_TIMING
  /** The longest session time-out in a group's config. */
  readonly consumerSessionTimeoutMsMax?: number
}

export const CONSUMER_TIMING = { sessionTimeoutMs: 45_000, heartbeatIntervalMs: 5000 }

/** The limits that the listener has in common with the native one. */
export interface RequestLimits extends ConnectionLimits {
  readonly requestsInFlightMax: number
  readonly connectionBytesMax: number
}

/** What the listener needs only to describe the broker's configs. */
export interface DescribedSettings {
  readonly host: string
  readonly hasTls: boolean
  readonly hasSasl: boolean
  readonly offsetsRetentionMs?: number | undefined
  readonly transactions?: typeof TRANSACTION_LIMITS | undefined
}
