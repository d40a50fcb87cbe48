// The public types of `startBroker`.

import type { TestTime } from '../test-time/types.ts'

export interface TestBrokerOptions {
  /** Not removed by `stop`, and keeps the moved time. Default: a temporary directory, which is removed. */
  readonly dataDir?: string
  /** Default 0: a free port. Pass a stopped broker's port to restart at the same address. */
  readonly port?: number
  readonly httpPort?: number
  /** Opens the Kafka listener on a free port; see `kafkaBrokers`. */
  readonly kafka?: boolean
  /** Any configuration keys, snake_case as in eastguard.yaml. */
  readonly config?: Readonly<Record<string, unknown>>
  readonly onFatal?: (error: Error) => void
}

export interface TestBroker extends TestTime {
  /** `host:port`, for use as a client seed. */
  readonly address: string
  readonly host: string
  readonly port: number
  readonly httpPort: number
  /** `host:port` for a Kafka client's bootstrap servers. Empty without a Kafka listener. */
  readonly kafkaBrokers: string[]
  readonly dataDir: string
  stop(): Promise<void>
  [Symbol.asyncDispose](): Promise<void>
}
