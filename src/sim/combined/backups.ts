// Makes the object store slow and unreliable, and takes backups. After the faults, it restores each
// finished backup under other names, and compares the copies with the clients' history.

import type { Client } from '../../client/api.ts'
import type { SimObjectStore } from '../ports/object-store.ts'
import { type Context, expected, retry, type Workload } from './context.ts'
import { FAULTS_END_MS } from './episodes.ts'
import { mayBeRemoved } from './removal.ts'
import { missedKey } from './scanner.ts'
import type { Step } from './step.ts'
import type { Gap, TopicHistory, Write } from './topic-history.ts'

interface Taken {
  readonly backupId: string
  readonly startMs: number
  readonly endMs: number
  readonly topics: ReadonlyMap<TopicHistory, Before>
}

/** What the clients knew of a topic when a backup began. */
interface Before {
  /** By partition, the end of what was acknowledged. */
  readonly ends: readonly number[]
  readonly gaps: readonly Gap[]
}

export class Backups implements Workload {
  private readonly context: Context
  private readonly store: SimObjectStore
  private readonly client: Client
  private readonly topics: readonly TopicHistory[]
  private readonly running: Promise<void>[] = []
  private readonly taken: Taken[] = []

  constructor(
    context: Context,
    store: SimObjectStore,
    client: Client,
    topics: readonly TopicHistory[],
  ) {
    this.context = context
    this.store = store
    this.client = client
    this.topics = topics
  }

  start(): void {
    const { latencyMs = 2, failures = 0 } = this.context.plan.objectStore ?? {}
    this.setFaults(latencyMs, failures)
    this.context.world.clock.after(FAULTS_END_MS, () => this.setFaults(20, 0))
  }

  take(step: Step): void {
    if (step.kind === 'backup') this.running.push(this.backUp())
    if (step.kind !== 'store-outage') return
    this.store.faults.outage = step.outage
    this.context.world.clock.after(step.forMs, () => {
      this.store.faults.outage = 'none'
    })
  }

  /** A backup must succeed once the faults have ended. */
  async recover(): Promise<void> {
    await Promise.all(this.running)
    const { length } = this.taken
    await this.backUp()
    if (this.taken.length === length) this.context.violation('a backup failed after the faults')
  }

  async stop(): Promise<void> {
    const { context } = this
    const admin = this.client.admin()
    const copies = this.taken.flatMap((taken, i) =>
      this.topics.map(async (topic) => {
        const name = `${topic.plan.name}-${i}`
        const request = { backupId: taken.backupId, topic: topic.plan.name, newName: name }
        const restoredMs = context.nowMs()
        await retry(context, () => admin.restore(request))
        await this.check(taken, topic, name, restoredMs)
        await retry(context, () => admin.deleteTopic(name))
        context.count('restored topics')
      }),
    )
    await Promise.all(copies)
    context.count('bytes read from the object store', this.store.counts.bytesGot)
  }

  private setFaults(latencyMs: number, failures: number): void {
    const each = failures / 3
    const faults = { latencyMs: [2, latencyMs], failBefore: each, failAfter: each, failLate: each }
    Object.assign(this.store.faults, faults)
  }

  private async backUp(): Promise<void> {
    const { context } = this
    const startMs = context.nowMs()
    const topics = new Map(
      this.topics.map((topic) => [
        topic,
        { ends: topic.partitions.map((p) => topic.endOf(p)), gaps: [...topic.gaps] },
      ]),
    )
    try {
      const { backupId } = await this.client.admin().backup()
      this.taken.push({ backupId, startMs, endMs: context.nowMs(), topics })
      context.count('backups')
    } catch (error) {
      // Its broker may have been stopped or killed.
      context.count(
        `backups that failed with ${expected(error, 'UNKNOWN_BACKUP', 'BROKER_STOPPED').code}`,
      )
    }
  }

  /** The copy has the topic's policy, and ages only from the restore. */
  private async check(
    taken: Taken,
    topic: TopicHistory,
    name: string,
    restoredMs: number,
  ): Promise<void> {
    const { context } = this
    const { ends, gaps } = taken.topics.get(topic) as Before
    const read = await this.read(topic, name, [...ends.keys()])
    const atMs = taken.endMs + context.nowMs() - restoredMs
    const seen = new Set(read)
    const lost = ends
      .flatMap((end, partition) => topic.between(partition, 0, end))
      .find(
        (write) =>
          !seen.has(write) &&
          mayBeRemoved(topic, write, atMs, ['retention', 'compaction']) === 'no',
      )
    const returned = gaps.flatMap(({ writes }) => writes()).find((write) => seen.has(write))
    const wrong =
      (lost && `lacks ${topic.describe(lost)}`) ??
      (returned && `has ${topic.describe(returned)}, which was removed before the backup`) ??
      missedKey(topic, read, taken.startMs, atMs) ??
      (await this.reusedOffset(name, ends))
    if (wrong !== undefined) context.violation(`the restored copy ${name} ${wrong}`)
    context.count('restored records', read.length)
  }

  private async read(topic: TopicHistory, name: string, partitions: number[]): Promise<Write[]> {
    const read: Write[] = []
    const options = { partitions, stopAtEnd: true, onOffsetOutOfRange: 'earliest' } as const
    for await (const record of this.client.consumer({ topic: name, ...options }))
      read.push(topic.onRead(record))
    return read
  }

  private async reusedOffset(name: string, ends: readonly number[]): Promise<string | undefined> {
    const producer = this.client.producer()
    const sent = await Promise.all(
      ends.map((_, partition) =>
        retry(this.context, () => producer.send({ topic: name, partition, key: 'new', value: '' })),
      ),
    )
    await producer.close()
    const reused = sent.find(({ offset }, partition) => offset < (ends[partition] ?? 0))
    return reused && `uses offset ${reused.offset} of partition ${reused.partition} again`
  }
}
