// The queues of delayed jobs that the benchmark `schedules` compares, behind one interface.

import { headerValue } from '../../src/client/headers.ts'
import { EastGuard } from '../../src/index.ts'
import { DELIVERED_HEADER } from '../../src/model/schedule/headers.ts'
import { type BullMq, CONCURRENCY } from '../jobs/queues.ts'
import { peerClient } from '../peers/install.ts'
import { HOST } from '../peers/servers.ts'

interface DelayedJob {
  readonly id: string
  readonly dueMs: number
  readonly text: string
}

export interface DelayQueue {
  /** Resolves when the jobs are on disk. */
  schedule(jobs: readonly DelayedJob[]): Promise<unknown>
  /** Calls `handle` with the due time of each job. */
  work(handle: (dueMs: number) => void): void
  close(): Promise<unknown>
}

export async function eastguardDelays(
  seeds: readonly string[],
  topic: string,
): Promise<DelayQueue> {
  const client = new EastGuard({ seeds })
  await client.admin().createTopic(topic, { policy: { partitions: 10 } })
  const producer = client.producer()
  return {
    schedule: (jobs) =>
      Promise.all(
        jobs.map(({ id, dueMs, text }) =>
          producer.schedule({ topic, key: id, value: text, deliverAt: dueMs, scheduleId: id }),
        ),
      ),
    work: (handle) =>
      void client.consumer({ group: topic, topic }).run({
        concurrency: CONCURRENCY,
        eachRecord: async (record) => handle(Number(headerValue(record, DELIVERED_HEADER.dueMs))),
      }),
    close: () => client.close(),
  }
}

export function bullDelays(port: number, name: string): DelayQueue {
  const { Queue, Worker } = peerClient('bullmq', 'bullmq') as BullMq<Omit<DelayedJob, 'id'>>
  const connection = { host: HOST, port }
  const queue = new Queue(name, { connection, defaultJobOptions: { removeOnComplete: true } })
  let worker: InstanceType<typeof Worker> | undefined
  const jobOf = ({ id, ...data }: DelayedJob) => {
    const timestamp = Date.now()
    return {
      name,
      data,
      opts: { jobId: id, timestamp, delay: Math.max(1, data.dueMs - timestamp) },
    }
  }
  return {
    schedule: (jobs) => queue.addBulk(jobs.map(jobOf)),
    work(handle) {
      const options = { connection, concurrency: CONCURRENCY }
      worker = new Worker(name, async ({ data }) => handle(data.dueMs), options)
    },
    close: () => Promise.all([queue.close(), worker?.close()]),
  }
}

/** Schedules `count` jobs from number `from` on, a thousand at a time with four calls in flight. */
export async function scheduleAll(
  queue: DelayQueue,
  {
    from = 0,
    count,
    bytes,
  }: { readonly from?: number; readonly count: number; readonly bytes: number },
  dueOf: (n: number) => number,
): Promise<void> {
  const text = 'x'.repeat(bytes)
  let next = from
  const sender = async (): Promise<void> => {
    while (next < from + count) {
      const jobs = Array.from({ length: Math.min(1000, from + count - next) }, () => next++)
      await queue.schedule(jobs.map((n) => ({ id: `order-${n}`, dueMs: dueOf(n), text })))
    }
  }
  await Promise.all([sender(), sender(), sender(), sender()])
}

/** Spreads the numbers below `count` over `spanMs`, so that neighbours are due far apart. */
export function scattered(n: number, count: number, spanMs: number): number {
  return Math.floor((((n * 611_953) % count) * spanMs) / count)
}
