// What the peer comparison needs from each system.

import type { KafkaTools } from './kafka-tools.ts'
import type { Servers } from './servers.ts'

export const WORKLOADS = [
  'tools-tiny',
  'tools-bulk',
  'tools-bulk-12',
  'tools-consume-12',
  'tools-latency',
  'tiny',
  'bulk',
  'consume',
  'tiny-12',
  'bulk-12',
  'consume-12',
  'transactions',
  'transactions-16',
  'platform',
  'services-steady',
  'services',
  'services-triple',
  'requests',
  'requests-split',
  'wide',
  'large',
  'lz4',
  'replay',
  'idle',
] as const
/** `bench failover` runs these, each on a cluster of its own. */
export type FaultWorkload = 'crash' | 'freeze' | 'restart'
export type Workload = (typeof WORKLOADS)[number] | FaultWorkload

/** One cluster of one system, and the workloads to run on it. */
export interface Run {
  /** `name` or `name:variant`. */
  readonly system: string
  readonly workloads: readonly Workload[]
  readonly nodes: number
  /** Of each EastGuard server. */
  readonly cores: number
  readonly seconds: number
  /** Multiplies every warm-up time. */
  readonly warmup: number
  /** Records per second in a `FaultWorkload`. */
  readonly rate?: number
  readonly dir: string
  /** TLS and SCRAM logins, and encryption between EastGuard's brokers. */
  readonly secure?: boolean
}

export type Figures = Readonly<Record<string, number>>

export interface Report {
  readonly workload: Workload | 'start'
  readonly figures: Figures
}

/** Records for the topics in turn. */
export interface Records {
  readonly topics: readonly string[]
  readonly valueBytes: number
  /** Whether they have one of `KEYS` keys. */
  readonly keyed: boolean
}

export const KEYS = 10_007

export interface Load {
  readonly records: number
  readonly p50Ms?: number
  readonly p99Ms?: number
}

/** A client program. A failed send rejects. */
export interface LoadGenerator {
  /** Each caller awaits one send after another. */
  closedLoop(records: Records, callers: number, seconds: number, recordsMax: number): Promise<Load>
  /** Latency counts from the intended send time. */
  fixedRate(records: Records, perSecond: number, seconds: number): Promise<Load>
  /** Reads `count` records from the start of the topic. */
  consume(topic: string, count: number): Promise<Load>
  /** Each producer commits one transaction of `size` records after another. Latency is per transaction. */
  transactions?(records: Records, producers: number, seconds: number, size: number): Promise<Load>
  readonly cpuSeconds: number
}

/** What one client does. */
export interface ClientPlan {
  /** Its client id, and the name of its consumer group. */
  readonly name: string
  /** Each record goes to one of these topics, at random. */
  readonly writes: readonly string[]
  readonly reads: readonly string[]
  /** Records that are sent at random intervals, whether or not earlier ones were acknowledged. */
  readonly perSecond: number
  /** Callers that each await one send after another. */
  readonly callers: number
  readonly valueBytes: number
  /** The number of different keys, or 0 for none. */
  readonly keys: number
  readonly lz4: boolean
  /** Unless 0, it reads that many records from the start again and again, without a group. Only for franz-go. */
  readonly replays: number
  /** It only writes that many records, one per batch, before the first sample. Only for franz-go. */
  readonly fills?: number
  /** Retries and refreshes its metadata after 10 ms. Only for franz-go. */
  readonly retriesAtOnce?: boolean
  /** Connects with TLS and SCRAM. Only for franz-go. */
  readonly login?: { readonly ca: string; readonly user: string; readonly password: string }
}

/** Latencies count from the time at which a record was due. */
export interface ClientLoad extends Load {
  readonly delivered: number
  readonly deliveryP99Ms: number
}

/** Clients that run until they are stopped. A failed send or read ends the benchmark. */
export interface RunningClients {
  /** What they do in the next `seconds`. */
  sample(seconds: number): Promise<ClientLoad>
  stop(): Promise<void>
  readonly cpuSeconds: number
}

/** What writers saw since they were last asked. */
export interface WriterLoad {
  /** Of the sends that were acknowledged, counting from the time at which each was due. */
  readonly p99Ms: number
  /** By topic, the longest time without an acknowledgement, including one that has not ended. */
  readonly gapsMs: Readonly<Record<string, number>>
}

/** One producer that sends at a fixed rate, and retries as soon as its library allows. */
export interface RunningWriters {
  take(): Promise<WriterLoad>
  /** Returns the figures of its checks, if it has any. */
  stop(): Promise<Figures>
}

export type Send = (topic: string, key: string | undefined, value: Buffer) => Promise<unknown>

export interface System {
  /** Generates the load instead of `send` and `consume`. */
  readonly generator?: LoadGenerator
  /** Set if the system is driven with Kafka's tools. */
  readonly tools?: KafkaTools
  create(topic: string, partitions: number): Promise<unknown>
  /** Creates a topic with a range per broker. Other systems spread its partitions anyway. */
  createSplit?(topic: string, partitions: number): Promise<unknown>
  readonly send: Send
  /** Runs `work` in a transaction of the producer with this number. */
  readonly transaction?: (producer: number, work: (send: Send) => void) => Promise<unknown>
  /** Reads `count` records from the start of the topic. */
  consume(topic: string, count: number): Promise<void>
  /** Starts a client per plan. */
  startClients?(plans: readonly ClientPlan[]): RunningClients
  startWriters?(records: Records, perSecond: number): RunningWriters
  /** The node that leads each topic's first partition. Rejects unless all replicas are in sync. */
  leaders?(topics: readonly string[]): Promise<readonly number[]>
  /** Resolves when the new cluster has finished its background set-up. */
  settle?(): Promise<unknown>
  /** Cumulative counts, reported after each workload. */
  counts?(): Figures
  brokerTotals?(): Promise<BrokerTotals>
}

/** Of all EastGuard brokers, since their start. */
export interface BrokerTotals {
  readonly syncs: number
  readonly syncSeconds: number
  /** Produced batches, fetches, commits and lookups. */
  readonly requests: number
}

export type StartSystem = (
  servers: Servers,
  nodes: number,
  variant: string | undefined,
  cores: number,
  isSecured?: boolean,
) => Promise<System>
