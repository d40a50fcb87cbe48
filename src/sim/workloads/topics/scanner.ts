// Reads one topic from start to end again and again, from each broker in turn, and records the
// gaps. A scan fails if retention overtakes it, so only compaction explains a gap after its start.

import type { Client } from '../../../client/api.ts'
import { exempt } from '../../checkers/exemptions.ts'
import { mayBeRemoved, pendingRemoval } from '../../checkers/removal.ts'
import type { TopicHistory, Write } from '../../checkers/topic-history.ts'
import type { Context } from '../../context.ts'
import { expected } from '../client.ts'
import { type Workload } from '../workload.ts'

const REST_MS = 1500
/** Every third scan is slow, so that segments are replaced while it runs. */
const SLOW_EVERY = 3
const SLOW_BATCHES = 8
const SLOW_BATCH_MS = 250
const REPLICA_LAG_MS = exempt('short-delete-retention', 2000)

export class Scanner implements Workload {
  private readonly context: Context
  private readonly clients: readonly Client[]
  private readonly topic: TopicHistory
  private scans = 0
  private running: Promise<void> | undefined
  private stopped = false

  constructor(context: Context, clients: readonly Client[], topic: TopicHistory) {
    this.context = context
    this.clients = clients
    this.topic = topic
  }

  start(): void {
    this.running = this.repeat()
  }

  async stop(): Promise<void> {
    this.stopped = true
    await this.running
  }

  async pending(): Promise<string | undefined> {
    const read = await this.scan(0)
    return typeof read === 'string' ? read : pendingRemoval(this.topic, read)
  }

  private async repeat(): Promise<void> {
    while (!this.stopped) {
      await this.context.sleep(REST_MS)
      await this.scan(this.scans % SLOW_EVERY === 0 ? SLOW_BATCHES : 0)
    }
  }

  /** Resolves with what it read, or with the reason why it did not reach the end. */
  private async scan(slowBatches: number): Promise<Write[] | string> {
    const { context, topic } = this
    const { name } = topic.plan
    const { partitions } = topic
    const startMs = context.nowMs()
    const reader = `the scan that began at ${Math.round(startMs)}`
    const ends = partitions.map((partition) => topic.endOf(partition))
    const positions = new Map<number, number>()
    const moveTo = (partition: number, to: number): void => {
      const from = positions.get(partition)
      if (to <= (from ?? 0)) return
      topic.gaps.push({
        reader,
        atMs: context.nowMs(),
        causes: from === undefined ? ['retention', 'compaction'] : ['compaction'],
        writes: () => topic.between(partition, from ?? 0, to),
      })
    }
    const consumer = (this.clients[this.scans++ % this.clients.length] as Client).consumer({
      topic: name,
      partitions,
      stopAtEnd: true,
      unavailableTimeoutMs: 4000,
      ...(slowBatches > 0 && { prefetchBytes: 1024 }),
    })
    const read: Write[] = []
    try {
      let batches = 0
      for await (const { partition, records } of consumer.batches()) {
        for (const record of records) {
          const write = topic.onRead(record)
          if (record.offset < (positions.get(partition) ?? 0))
            context.violation(`${reader} received ${topic.describe(write)} out of order`)
          moveTo(partition, record.offset)
          positions.set(partition, record.offset + 1)
          read.push(write)
        }
        if (batches++ < slowBatches) await context.sleep(SLOW_BATCH_MS)
      }
    } catch (error) {
      const { code, detail } = expected(error, 'OFFSET_OUT_OF_RANGE')
      if (code === 'OFFSET_OUT_OF_RANGE')
        topic.onOutOfRange(reader, Number(detail['partition']), Number(detail['offset']))
      context.count('failed scans')
      return `a scan of ${name} failed with ${code}`
    }
    for (const [partition, end] of ends.entries()) moveTo(partition, end)
    context.count('scans')
    const missed = missedKey(topic, read, startMs, context.nowMs())
    if (missed !== undefined) context.violation(`${reader} ${missed}`)
    return read
  }
}

/**
 * Compaction may replace the records of a key during a read, but never hide its state. Describes a
 * key for which `read` lacks the state at `startMs`, although retention could not remove it by `endMs`.
 */
export function missedKey(
  topic: TopicHistory,
  read: readonly Write[],
  startMs: number,
  endMs: number,
): string | undefined {
  const received = byKey(read)
  const mayMissDeletions = (topic.policy.deleteRetentionMs ?? Infinity) <= REPLICA_LAG_MS
  for (const [key, newest] of byKey(topic.writes.filter(({ storedMs }) => storedMs < startMs))) {
    const found = received.get(key)
    if ((found?.offset ?? -1) >= (newest.offset ?? 0)) continue
    if (mayBeRemoved(topic, newest, endMs, ['retention']) !== 'no') continue
    if (((found?.value ?? null) === null || mayMissDeletions) && mayBeDeleted(newest)) continue
    return `ended without ${topic.describe(newest)} or a later write`
  }
  return undefined
}

/** The last write of each key. */
function byKey(writes: readonly Write[]): Map<string, Write> {
  return new Map(writes.map((write) => [write.key, write]))
}

function mayBeDeleted({ value, refused, next }: Write): boolean {
  return (value === null && !refused) || (next !== undefined && mayBeDeleted(next))
}
