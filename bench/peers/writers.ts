// The producers of faults.ts that run in this process.

import type { EastGuard } from '../../src/index.ts'
import { latencyHistogram, openLoop, recordSince } from '../open-loop.ts'
import { Tally } from '../tally.ts'
import { TallyReaders } from '../tally-readers.ts'
import { KEYS, type Records, type RunningWriters } from './types.ts'

const PATIENCE_MS = 30_000

/** `n` numbers the records from 0. */
type Write = (topic: string, key: string | null, n: number, dueMs: number) => Promise<void>

export function fixedRateWriters(
  { topics, keyed }: Records,
  perSecond: number,
  write: Write,
): RunningWriters {
  const gaps = topics.map((topic) => ({ topic, lastMs: performance.now(), longestMs: 0 }))
  const latency = latencyHistogram()
  let finish: () => void = () => {}
  const over = new Promise<void>((resolve) => {
    finish = resolve
  })
  const loading = openLoop(perSecond, over, async (n, dueMs) => {
    const gap = gaps[n % gaps.length] as (typeof gaps)[number]
    await write(gap.topic, keyed ? `key-${n % KEYS}` : null, n, dueMs)
    recordSince(latency, dueMs)
    gap.longestMs = Math.max(gap.longestMs, performance.now() - gap.lastMs)
    gap.lastMs = performance.now()
  })
  return {
    async take() {
      const p99Ms = latency.getValueAtPercentile(99) / 1000
      latency.reset()
      const gapsMs: Record<string, number> = {}
      for (const gap of gaps) {
        gapsMs[gap.topic] = Math.max(gap.longestMs, performance.now() - gap.lastMs)
        gap.longestMs = 0
      }
      return { p99Ms, gapsMs }
    },
    async stop() {
      finish()
      return { 'failed sends': (await loading).errors }
    },
  }
}

/** Reads all records back when it stops. */
export function sdkWriters(client: EastGuard, records: Records, perSecond: number): RunningWriters {
  const tally = new Tally()
  const producer = client.producer()
  const writers = fixedRateWriters(records, perSecond, async (topic, key, _n, dueMs) => {
    const { number, value } = tally.value(records.valueBytes, dueMs)
    await producer.send({ topic, key, value })
    tally.acked(number)
  })
  return {
    take: () => writers.take(),
    async stop() {
      const figures = await writers.stop()
      await producer.close()
      const readers = new TallyReaders(client, records.topics, tally)
      const lost = await readers.drained(PATIENCE_MS)
      await readers.close()
      return { ...figures, 'lost records': lost, 'records out of order': tally.misordered }
    },
  }
}
