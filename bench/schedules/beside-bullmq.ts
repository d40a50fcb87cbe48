// The workloads that EastGuard and BullMQ both run, each on one new server.

import { numbers } from '../../test/support/groups/records.ts'
import { pause, within } from '../../test/support/time.ts'
import { CONCURRENCY } from '../jobs/queues.ts'
import { latencyHistogram } from '../open-loop.ts'
import { latencies, type Result } from '../report.ts'
import { type DelayQueue, scattered, scheduleAll } from './queues.ts'

export type Measured = Omit<Result, 'name'>

interface Contender {
  /** Scales the numbers of jobs, so that a run takes about as long for each system. */
  readonly scale: number
  open(name: string): DelayQueue | Promise<DelayQueue>
  residentBytes(): number
}

const DAY_MS = 86_400_000
const PHASE_MS = 5000
const WAIT_MS = 300_000

/** The memory counts from when a first lot has filled the server's caches. */
async function* scheduling(server: Contender): AsyncGenerator<Measured> {
  const queue = await server.open('scheduling')
  const count = 600_000 * server.scale
  const dueOf = (n: number): number => Date.now() + DAY_MS + scattered(n, 2 * count, DAY_MS)
  await scheduleAll(queue, { count, bytes: 800 }, dueOf)
  await pause(2000)
  const [beforeBytes, startMs] = [server.residentBytes(), performance.now()]
  await scheduleAll(queue, { from: count, count, bytes: 800 }, dueOf)
  const perSecond = (count * 1000) / (performance.now() - startMs)
  yield { case: 'scheduling 800 B, in thousands', unit: 'jobs/s', value: perSecond }
  await pause(2000)
  const value = (server.residentBytes() - beforeBytes) / count
  yield { case: 'memory per waiting 800 B job', unit: 'bytes', value }
  let sent = 0
  const text = 'x'.repeat(800)
  const endMs = performance.now() + PHASE_MS
  const sender = async (): Promise<void> => {
    while (performance.now() < endMs)
      await queue.schedule([{ id: `single-${sent}`, dueMs: dueOf(sent++), text }])
  }
  await Promise.all(numbers(CONCURRENCY).map(sender))
  const name = `${CONCURRENCY} senders await one job each`
  yield { case: name, unit: 'jobs/s', value: (sent * 1000) / PHASE_MS }
  await queue.close()
}

/** Jobs are scheduled for after `leadMs`, which must be enough for that. */
async function handled(
  queue: DelayQueue,
  { count, spanMs, leadMs }: { count: number; spanMs: number; leadMs: number },
  handle: (dueMs: number) => void,
): Promise<number> {
  const startMs = Date.now() + leadMs
  queue.work(handle)
  await scheduleAll(queue, { count, bytes: 200 }, (n) => startMs + scattered(n, count, spanMs))
  if (Date.now() > startMs) throw new Error('scheduling took too long for this benchmark')
  await pause(startMs - Date.now())
  return startMs
}

async function* delivery(server: Contender): AsyncGenerator<Measured> {
  const queue = await server.open('delivery')
  const count = 300_000 * server.scale
  let done = 0
  const startMs = await handled(queue, { count, spanMs: 1000, leadMs: 15_000 }, () => done++)
  await within(WAIT_MS, 'all jobs are handled', () => done >= count)
  const value = (count * 1000) / (Date.now() - startMs)
  yield { case: 'delivery to a worker, scattered over one second', unit: 'jobs/s', value }
  await queue.close()
}

async function* lateness(server: Contender): AsyncGenerator<Measured> {
  const queue = await server.open('lateness')
  const count = 1_500_000 * server.scale
  const late = latencyHistogram()
  await handled(queue, { count, spanMs: count, leadMs: 45_000 }, (dueMs) =>
    late.recordValue(Math.max(1, 1000 * (Date.now() - dueMs))),
  )
  await pause(4 * PHASE_MS)
  const value = late.getValueAtPercentile(99) / 1000
  yield { case: 'lateness at 1,000 scattered jobs/s', unit: 'ms p99', value, ...latencies(late) }
  await queue.close()
}

export const BESIDE_BULLMQ = { scheduling, delivery, lateness }
