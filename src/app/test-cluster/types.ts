// The public types of `startCluster`.

import type { ClientOptions } from '../../client/api.ts'
import type { TestTime } from '../test-time/types.ts'

type Config = Readonly<Record<string, unknown>>

export interface TestClusterOptions {
  /** The number of brokers, 1 to 15. Default 3. */
  readonly brokers?: number
  /** Opens each broker's Kafka listener on a free port; see `kafkaBrokers`. */
  readonly kafka?: boolean
  /**
   * Configuration keys, snake_case as in eastguard.yaml, or a function that returns them for the
   * broker at `index`. A listener port of 0 is replaced by a free port, listed in `ports`.
   */
  readonly config?: Config | ((index: number) => Config)
  /** Options for the client that checks the cluster's health, when `config` requires any. */
  readonly client?: Omit<ClientOptions, 'seeds'>
  /** How long a start, a restart or `advanceTime` may take. Default 60,000. */
  readonly timeoutMs?: number
}

/** One broker process. Its ports and data directory stay the same across restarts. */
export interface TestClusterBroker {
  /** `broker-1`, `broker-2`, ...: the display name, unless the configuration sets another. */
  readonly name: string
  /** `host:port` of the native protocol. */
  readonly address: string
  readonly host: string
  readonly port: number
  readonly httpPort: number
  /** Every listener port by configuration key, such as `ports['cluster_port']`. */
  readonly ports: Readonly<Record<string, number>>
  readonly dataDir: string
  /** The process id; undefined while the broker is down. */
  readonly pid: number | undefined
  /** Sends SIGKILL and resolves when the process has exited. */
  kill(): Promise<void>
  /** Shuts the broker down cleanly and keeps its data. */
  stop(): Promise<void>
  /** Stops the broker if it is running, starts it again, and resolves when it serves clients. */
  restart(): Promise<void>
  /** The end of the broker's log, across restarts. */
  log(): string
}

export interface TestCluster extends TestTime {
  /** The addresses of all brokers, for `new EastGuard({ seeds })`. */
  readonly seeds: string[]
  /** `host:port` of each Kafka listener, for a Kafka client's bootstrap servers. */
  readonly kafkaBrokers: string[]
  readonly brokers: readonly TestClusterBroker[]
  /** `brokers[index]`; throws INVALID_ARGUMENT when there is none. */
  broker(index: number): TestClusterBroker
  /** Resolves when every broker is up and all metadata and ranges are fully replicated. */
  healthy(): Promise<void>
  /** Kills all brokers and removes their data. */
  stop(): Promise<void>
  [Symbol.asyncDispose](): Promise<void>
}
