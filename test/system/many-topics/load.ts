// Writes numbered records to many topics, and remembers what was acknowledged.

import type { EastGuard } from '../../../src/index.ts'
import type { Writer } from './writers.ts'

const CALLERS = 64
const TICK_MS = 50

/** Topics of one partition with three replicas. */
export async function createTopics(
  client: EastGuard,
  prefix: string,
  count: number,
): Promise<string[]> {
  const topics = Array.from({ length: count }, (_, i) => `${prefix}-${i}`)
  const policy = { partitions: 1, replicationFactor: 3, minInsyncReplicas: 2 }
  await forEachTopic(topics, (topic) => client.admin().createTopic(topic, { policy }))
  return topics
}

export async function forEachTopic(
  topics: readonly string[],
  call: (topic: string) => Promise<unknown>,
): Promise<void> {
  const remaining = topics.values()
  const caller = async (): Promise<void> => {
    for (const topic of remaining) await call(topic)
  }
  await Promise.all(Array.from({ length: CALLERS }, caller))
}

export class Load {
  /** The values of each topic, in the order of acknowledgement. */
  readonly acknowledged: Map<string, string[]> = new Map()
  readonly failures: unknown[] = []
  /** The longest time that a send took. The caller may reset it. */
  longestSendMs = 0
  readonly writer: Writer
  private readonly topics: readonly string[]
  /** Each topic's latest send. The next one starts after it, which fixes their order. */
  private readonly sending = new Map<string, Promise<void>>()
  private nextValue = 0
  private timer: NodeJS.Timeout | undefined

  constructor(writer: Writer, topics: readonly string[]) {
    this.writer = writer
    this.topics = topics
    for (const topic of topics) this.acknowledged.set(topic, [])
  }

  /** Writes to the topics in turn until `stop`, skipping those with a send in flight. */
  start(perSecond: number): void {
    let due = 0
    let turn = 0
    this.timer = setInterval(() => {
      for (due += (perSecond * TICK_MS) / 1000; due >= 1; due--) {
        const topic = this.topics[turn++ % this.topics.length] as string
        if (!this.sending.has(topic)) void this.send(topic)
      }
    }, TICK_MS)
  }

  /** Sends a record to every topic at once. Resolves when each is acknowledged or has failed. */
  async writeAll(): Promise<void> {
    await Promise.all(this.topics.map((topic) => this.send(topic)))
  }

  async stop(): Promise<void> {
    clearInterval(this.timer)
    await Promise.all(this.sending.values())
  }

  private send(topic: string): Promise<void> {
    const sent = this.sendAfter(this.sending.get(topic), topic).then(() => {
      if (this.sending.get(topic) === sent) this.sending.delete(topic)
    })
    this.sending.set(topic, sent)
    return sent
  }

  private async sendAfter(previous: Promise<void> | undefined, topic: string): Promise<void> {
    await previous
    const value = String(this.nextValue++)
    const beganMs = performance.now()
    try {
      await this.writer.send(topic, value)
      this.acknowledged.get(topic)?.push(value)
    } catch (error) {
      this.failures.push(error)
    }
    this.longestSendMs = Math.max(this.longestSendMs, performance.now() - beganMs)
  }
}
