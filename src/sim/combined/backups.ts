// Makes the object store slow and unreliable, and takes backups. After the faults, it restores each
// finished backup under other names, and compares the copies with the clients' history.

import type { Client } from '../../client/api.ts'
import type { SimObjectStore } from '../ports/object-store.ts'
import { type Context, expected, retry, type Workload } from './context.ts'
import type { Step } from './step.ts'
import type { TopicHistory } from './topic-history.ts'

interface Taken {
  readonly backupId: string
  /** By topic and partition, the end of what was acknowledged before the backup began. */
  readonly ends: ReadonlyMap<TopicHistory, readonly number[]>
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
  }

  take(step: Step): void {
    if (step.kind === 'backup') this.running.push(this.backUp())
    if (step.kind !== 'store-outage') return
    this.store.faults.outage = step.outage
    this.context.world.clock.after(step.forMs, () => {
      this.store.faults.outage = 'none'
    })
  }

  async recover(): Promise<void> {
    this.setFaults(20, 0)
  }

  async stop(): Promise<void> {
    await Promise.all(this.running)
    const copies = this.taken.flatMap(({ backupId, ends }, i) =>
      Array.from(ends, ([topic, end]) => ({
        backupId,
        topic,
        end,
        name: `${topic.plan.name}-${i}`,
      })),
    )
    for (const { backupId, topic, end, name } of copies) {
      const admin = this.client.admin()
      await retry(this.context, () =>
        admin.restore({ backupId, topic: topic.plan.name, newName: name }),
      )
      await this.check(topic, name, end)
      await retry(this.context, () => admin.deleteTopic(name))
      this.context.count('restored topics')
    }
    this.context.count('bytes read from the object store', this.store.counts.bytesGot)
  }

  private setFaults(latencyMs: number, failures: number): void {
    const each = failures / 3
    const faults = { latencyMs: [2, latencyMs], failBefore: each, failAfter: each, failLate: each }
    Object.assign(this.store.faults, faults)
  }

  private async backUp(): Promise<void> {
    const ends = new Map(
      this.topics.map((topic) => [topic, topic.partitions.map((p) => topic.endOf(p))]),
    )
    try {
      this.taken.push({ backupId: (await this.client.admin().backup()).backupId, ends })
      this.context.count('backups')
    } catch (error) {
      // Its broker may have been stopped or killed.
      expected(error, 'UNKNOWN_BACKUP', 'BROKER_STOPPED')
      this.context.count('failed backups')
    }
  }

  /** The copy has the topic's policy, so the same removals explain its gaps. */
  private async check(topic: TopicHistory, name: string, ends: readonly number[]): Promise<void> {
    const { context } = this
    const seen = new Set<number>()
    const partitions = [...ends.keys()]
    const consumer = this.client.consumer({
      topic: name,
      partitions,
      stopAtEnd: true,
      onOffsetOutOfRange: 'earliest',
    })
    for await (const record of consumer) seen.add(topic.onRead(record).id)
    topic.gaps.push({
      reader: `the restored copy ${name}`,
      atMs: context.nowMs(),
      causes: ['retention', 'compaction'],
      writes: () =>
        ends.flatMap((end, p) => topic.between(p, 0, end)).filter(({ id }) => !seen.has(id)),
    })
  }
}
