// The work queues that the benchmark `jobs` compares, behind one interface.

import type { Sdk } from '../../test/compat/checkout.ts'
import { peerClient } from '../peers/install.ts'
import { HOST } from '../peers/servers.ts'

export interface Job {
  readonly id: number
  readonly sentMs: number
  readonly text: string
}

export interface JobQueue {
  /** Resolves when the jobs are on disk. */
  add(jobs: readonly Job[]): Promise<unknown>
  work(handle: (job: Job, attempt: number) => Promise<void>): void
  close(): Promise<unknown>
}

export type OpenQueue = (name: string, hasRetries: boolean) => Promise<JobQueue>

export const CONCURRENCY = 64
const KEYS = 10_000
const BACKOFF_MS = 100

export function eastguardQueues(sdk: Sdk, seeds: readonly string[]): OpenQueue {
  const log = { debug() {}, info() {}, warn() {}, error: console.error }
  return async (topic, hasRetries) => {
    const client = new sdk.EastGuard({ seeds, log })
    await client.admin().createTopic(topic, { policy: { partitions: 10 } })
    const json = sdk.jsonSerde<Job>()
    const producer = client.producer({ valueSerializer: json })
    return {
      add: (jobs) =>
        producer.sendBatch(
          jobs.map((value) => ({ topic, key: `customer-${value.id % KEYS}`, value })),
        ),
      work: (handle) =>
        void client.consumer({ group: topic, topic, valueDeserializer: json }).run({
          concurrency: CONCURRENCY,
          ...(hasRetries && { retry: { backoffMs: BACKOFF_MS }, nonBlockingRetries: true }),
          eachRecord: ({ value }, { attempt }) => handle(value as Job, attempt),
        }),
      close: () => client.close(),
    }
  }
}

/** The parts in use of a library that is installed on demand. */
export interface BullMq<Data = Job> {
  Queue: new (
    name: string,
    options: object,
  ) => {
    add(name: string, data: Data): Promise<unknown>
    addBulk(jobs: object[]): Promise<unknown>
    close(): Promise<void>
  }
  Worker: new (
    name: string,
    handle: (job: { data: Data; attemptsMade: number }) => Promise<void>,
    options: object,
  ) => { close(): Promise<void> }
}

export function bullQueues(port: number): OpenQueue {
  const { Queue, Worker } = peerClient('bullmq', 'bullmq') as BullMq
  const connection = { host: HOST, port }
  return async (name, hasRetries) => {
    const retries = hasRetries && { attempts: 3, backoff: BACKOFF_MS }
    const defaultJobOptions = { removeOnComplete: true, ...retries }
    const queue = new Queue(name, { connection, defaultJobOptions })
    let worker: InstanceType<typeof Worker> | undefined
    return {
      add: (jobs) =>
        jobs.length === 1
          ? queue.add(name, jobs[0] as Job)
          : queue.addBulk(jobs.map((data) => ({ name, data }))),
      work(handle) {
        const options = { connection, concurrency: CONCURRENCY }
        worker = new Worker(name, (job) => handle(job.data, job.attemptsMade + 1), options)
      },
      close: () => Promise.all([queue.close(), worker?.close()]),
    }
  }
}
