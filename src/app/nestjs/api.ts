// The public types of `eastguard/nestjs`, documented in docs/reference/nestjs.md.

import type { Client, ClientOptions, Data, ProducerOptions } from '../../client/api.ts'
import type { GroupConsumer, GroupConsumerOptions } from '../../client/group/api.ts'
import type { RunOptions } from '../../client/run/api.ts'
import type { AsyncDeserializer, AsyncSerializer } from '../../client/serialization.ts'

/** 'failed': an error has stopped a server's workers. */
export type EastGuardStatus = 'running' | 'failed' | 'closed'

interface TransportOptions {
  /** As for `new EastGuard()`. The default `log` is NestJS's logger. */
  readonly client?: ClientOptions
  /** How long a close waits for running handlers, sends and replies. Default 20,000 ms. */
  readonly closeTimeoutMs?: number
}

export interface EastGuardServerOptions extends TransportOptions {
  /** The group that reads events. Requests are read by the group `GROUP.requests`. */
  readonly group: string
  /** For the consumer of events. `sessionTimeoutMs` also applies to that of requests. */
  readonly consumer?: Omit<
    GroupConsumerOptions,
    | 'group'
    | 'topic'
    | 'topics'
    | 'pattern'
    | 'autoCommit'
    | 'stopAtEnd'
    | 'idleTimeoutMs'
    | 'signal'
  > & {
    /** Default: JSON. */
    readonly valueDeserializer?: AsyncDeserializer<unknown>
  }
  /** As for `consumer.run()`. */
  readonly events?: Omit<RunOptions, 'eachRecord' | 'eachBatch'>
  readonly requests?: {
    /** The most requests in progress. Default 100. */
    readonly concurrency?: number
  }
}

export interface EastGuardProxyOptions extends TransportOptions {
  /** Needed by `send`. Its name starts with `replies.`, and all instances of a service share it. */
  readonly replyTopic?: string
  /** How long a request may take, up to its last reply. Default 30,000 ms. */
  readonly timeoutMs?: number
  /** The most requests that wait for replies. Further ones fail at once. Default 10,000. */
  readonly maxPendingRequests?: number
  readonly producer?: Omit<ProducerOptions, 'transactionalId' | 'transactionTimeoutMs'> & {
    /** For events. Default: JSON, which requests always use. */
    readonly valueSerializer?: AsyncSerializer<never>
  }
}

/** As in the SDK's `ProducerRecord`. */
export interface EastGuardRecordOptions {
  readonly key?: Data | null | undefined
  readonly headers?: Readonly<Record<string, Data | null>> | undefined
  readonly deduplicationId?: Data | undefined
  readonly partition?: number | undefined
  readonly timestamp?: number | undefined
}

/** The result of a server's `unwrap()`. A consumer is absent if no handler needs it. */
export interface EastGuardServerParts {
  readonly client: Client
  readonly events?: GroupConsumer<unknown, unknown>
  readonly requests?: GroupConsumer<unknown, unknown>
}

export type EastGuardServerEvents = {
  /** The error that has stopped the workers. Without a listener, it ends the process. */
  error: (error: unknown) => void
}
