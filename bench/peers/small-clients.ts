// The workloads with many small clients. Each client has its own connections, and sends without linger.

import { type ClientPlan, KEYS } from './types.ts'

export interface ClientWorkload {
  readonly topics: readonly string[]
  readonly partitions: number
  /** The topics start with a range per broker, as after splits by load. */
  readonly isSplit?: boolean
  readonly clients: readonly ClientPlan[]
  readonly warmupSeconds: number
  /** A client that first writes at least that many records. */
  readonly history?: { readonly writer: ClientPlan; readonly records: number }
}

const IDLE = {
  writes: [],
  reads: [],
  perSecond: 0,
  callers: 0,
  valueBytes: 800,
  keys: KEYS,
  lz4: false,
  replays: 0,
}

function names(prefix: string, count: number): string[] {
  return Array.from({ length: count }, (_, i) => `${prefix}-${i}`)
}

function services(perSecond: number = 3500): ClientWorkload {
  const topics = names(`services-${perSecond}`, 40)
  const topicAt = (i: number): string[] => [topics[i % topics.length] as string]
  const clients = names(`service-${perSecond}`, 80).map((name, i) => ({
    ...IDLE,
    name,
    writes: topicAt(i),
    reads: topicAt(i + 1),
    perSecond: perSecond / 80,
  }))
  return { topics, partitions: 10, clients, warmupSeconds: 120 }
}

function requests(topic: string = 'requests'): ClientWorkload {
  const topics = [topic]
  const clients = names('caller', 100).map((name) => ({
    ...IDLE,
    name,
    writes: topics,
    callers: 1,
  }))
  return { topics, partitions: 12, clients, warmupSeconds: 60 }
}

function splitRequests(): ClientWorkload {
  return { ...requests('requests-split'), isSplit: true, warmupSeconds: 30 }
}

function wide(): ClientWorkload {
  const topics = names('wide', 40)
  const clients = [
    { ...IDLE, name: 'wide-producer', writes: topics, perSecond: 100 },
    { ...IDLE, name: 'wide-consumer', reads: topics },
  ]
  return { topics, partitions: 64, clients, warmupSeconds: 60 }
}

function large(name: string, lz4: boolean): ClientWorkload {
  const topics = [name]
  const client = { ...IDLE, name, writes: topics, callers: 4096, valueBytes: 1024, lz4 }
  return { topics, partitions: 12, clients: [client], warmupSeconds: 20 }
}

/** The records that it reads are no longer in EastGuard's cache. */
function replay(): ClientWorkload {
  const topics = ['replay']
  const writer = { ...IDLE, name: 'writer', writes: topics, callers: 4096, valueBytes: 1024 }
  const clients = [{ ...IDLE, name: 'replay', reads: topics, replays: 500_000 }]
  const history = { writer, records: 1_000_000 }
  return { topics, partitions: 12, clients, warmupSeconds: 20, history }
}

export const CLIENT_WORKLOADS = {
  'services-steady': (): ClientWorkload => services(500),
  services,
  'services-triple': (): ClientWorkload => services(10_500),
  requests,
  'requests-split': splitRequests,
  wide,
  large: (): ClientWorkload => large('large', false),
  lz4: (): ClientWorkload => large('lz4', true),
  replay,
}
