// The latency part of `tail` on a cluster: time from the intended send to a reader at the leader
// and at a follower. At the low rate, no later append carries the high watermark to the follower.

import type { Histogram } from 'hdr-histogram-js'
import type { TopicId } from '../../src/model/ids.ts'
import { pause, within } from '../../test/support/time.ts'
import { latencyHistogram, openLoop, recordSince } from '../open-loop.ts'
import { RawReader } from '../reader.ts'
import { replicasOf } from '../replicas.ts'
import { latencies, type Result } from '../report.ts'
import { type Measured, policyOn } from '../workload.ts'

const RATES = [2000, 50]
const VALUE = new Uint8Array(1024)
/** Records sent during the warm-up are not measured. */
const WARM_SECONDS = 1
const READ_MS = 30_000

export async function tailLatency(measured: Measured, seconds: number): Promise<Result[]> {
  const results: Result[] = []
  for (const perSecond of RATES) results.push(...(await measure(measured, seconds, perSecond)))
  return results
}

async function measure(measured: Measured, seconds: number, perSecond: number): Promise<Result[]> {
  const { client } = measured
  const topic = `tail-${perSecond}`
  const policy = { partitions: 1, ...policyOn(measured) }
  const { topicId } = await client.admin().createTopic(topic, { policy })
  await using producer = client.producer({ acks: 'all', lingerMs: 0 })
  // Once this is acknowledged, every replica knows the topic.
  await producer.send({ topic, value: VALUE })
  const dueMs: (number | undefined)[] = [undefined]
  const replicas = await replicasOf(measured, topic)
  const readers = replicas.slice(0, 2).map(({ port }) => new TimedReader(port, topicId, dueMs))
  try {
    const over = pause((WARM_SECONDS + seconds) * 1000)
    const { errors } = await openLoop(perSecond, over, (n, intendedMs) => {
      dueMs.push(n < WARM_SECONDS * perSecond ? undefined : intendedMs)
      return producer.send({ topic, value: VALUE })
    })
    if (errors > 0) throw new Error(`${errors} records were not stored`)
    await within(READ_MS, 'all is read', () => readers.every(({ next }) => next === dueMs.length))
  } finally {
    for (const { raw } of readers) raw.stop()
  }
  return readers.map(({ latency }, i) => ({
    name: 'tail',
    case: `open loop, from send to a reader at ${i === 0 ? 'the leader' : 'a follower'}`,
    unit: 'records/s',
    value: perSecond,
    ...latencies(latency),
  }))
}

/** Ignores redirects, so it measures exactly one broker. */
class TimedReader {
  readonly latency: Histogram = latencyHistogram()
  readonly raw: RawReader
  next = 0

  /** `dueMs`: by offset; undefined where a record does not count. */
  constructor(port: number, topicId: TopicId, dueMs: readonly (number | undefined)[]) {
    const partitions = [{ partition: 0, from: 0, end: Number.POSITIVE_INFINITY }]
    const onRead = (nextOffset: number): void => {
      for (; this.next < nextOffset; this.next++) {
        const sinceMs = dueMs[this.next]
        if (sinceMs !== undefined) recordSince(this.latency, sinceMs)
      }
    }
    this.raw = new RawReader({ port, topicId, partitions, again: false, onRead })
  }
}
