// Producers and groups on a compacted and a size-limited topic, checked from their own history.

import assert from 'node:assert/strict'
import type { Kafka } from 'kafkajs'
import type { EastGuard } from '../../src/index.ts'
import { pause, within } from '../support/time.ts'

export const COMPACTED = 'compacted'
export const LIMITED = 'limited'
const TOPICS = [COMPACTED, LIMITED]
export const LIMIT_BYTES: number = 8 * 2 ** 20

/** The grants for this load, and for the writers that run beside it. */
export const LOAD_NEEDS = {
  topics: [...TOPICS, 'moving', 'idempotent', 'transactional', 'transfers'],
  groups: ['native', 'kafkajs'],
}
export const TRANSACTIONAL_IDS = ['writer-*', 'transfers']

const VALUE_BYTES = 1000
/** With its key, its framing and a batch header of its own. */
const RECORD_BYTES_MAX = VALUE_BYTES + 100

interface Written {
  readonly topic: string
  readonly key: string
  /** Starts the value. */
  readonly id: number
}

function idOf(value: Uint8Array | null): number {
  return Number.parseInt(Buffer.from(value ?? []).toString(), 10)
}

export class Load {
  /** In the order of acknowledgement. */
  readonly written: Written[] = []
  /** The record ids by group. */
  private readonly received = new Map<string, Set<number>>()
  private readonly producing: Promise<void>[] = []
  private readonly closers: (() => Promise<unknown>)[] = []
  private readonly failures: unknown[] = []
  private nextId = 0
  private stopped = false

  /** Larger batches reach the size limit sooner. */
  private get isFilling(): boolean {
    return (this.written.length / TOPICS.length) * VALUE_BYTES < LIMIT_BYTES
  }

  /** Every third record has a key of its own, which compaction must keep. */
  produce(name: string, client: EastGuard): void {
    const run = async (): Promise<void> => {
      await using producer = client.producer()
      while (!this.stopped) {
        const records = TOPICS.flatMap((topic) =>
          Array.from({ length: this.isFilling ? 30 : 5 }, (): Written => {
            const id = this.nextId++
            return { topic, id, key: id % 3 === 0 ? `once ${id}` : `${name} ${id % 20}` }
          }),
        )
        await producer.sendBatch(
          records.map(({ topic, key, id }) => ({
            topic,
            key,
            value: `${id}`.padEnd(topic === LIMITED ? VALUE_BYTES : 100),
          })),
        )
        this.written.push(...records)
        await pause(30)
      }
    }
    this.producing.push(this.watch(run()))
  }

  joinNative(client: EastGuard): void {
    const ids = this.idsOf('native')
    const consumer = client.consumer({ group: 'native', topics: TOPICS })
    const run = async (): Promise<void> => {
      for await (const { value } of consumer) ids.add(idOf(value))
    }
    void this.watch(run())
    this.closers.push(() => consumer.close())
  }

  async joinKafka(kafka: Kafka): Promise<void> {
    const ids = this.idsOf('kafkajs')
    // kafkajs restarts a crashed consumer even after `disconnect`, which would keep the process alive.
    let [isClosing, isRestarting] = [false, false]
    const retry = { retries: 5, restartOnFailure: async () => (isRestarting = !isClosing) }
    const consumer = kafka.consumer({ groupId: 'kafkajs', maxWaitTimeInMs: 500, retry })
    consumer.on(consumer.events.GROUP_JOIN, () => {
      isRestarting = false
    })
    consumer.on(consumer.events.CRASH, ({ payload }) => {
      if (!payload.restart && !isClosing) this.failures.push(payload.error)
    })
    this.closers.push(async () => {
      isClosing = true
      await within(90_000, 'kafkajs has restarted its consumer', () => !isRestarting)
      await consumer.disconnect()
    })
    await consumer.subscribe({ topics: TOPICS, fromBeginning: true })
    await consumer.run({ eachMessage: async ({ message }) => void ids.add(idOf(message.value)) })
  }

  /** Waits for `count` more acknowledgements, and until the groups have what was written by then. */
  async progress(count: number): Promise<void> {
    const target = this.written.length + count
    await within(120_000, 'more writes', () => this.isHealthy() && this.written.length >= target)
    for (const [group, ids] of this.received) {
      const missing = () =>
        this.live(this.written.slice(0, target)).filter(({ id }) => !ids.has(id))
      await within(90_000, group, () => this.isHealthy() && missing().length === 0).catch(
        (cause: unknown) => {
          const some = JSON.stringify(missing().slice(0, 5))
          throw new Error(`the group ${group} lacks ${missing().length} records: ${some}`, {
            cause,
          })
        },
      )
    }
  }

  async stopProducing(): Promise<void> {
    this.stopped = true
    await Promise.all(this.producing)
    await this.progress(0)
  }

  /** Reads both topics. Each must have what its policy keeps, and little more. */
  async verify(client: EastGuard): Promise<void> {
    const stored = new Set<number>()
    for (const topic of TOPICS) {
      for await (const { value } of client.consumer({ topic, stopAtEnd: true })) {
        assert.ok(!stored.has(idOf(value)), `record ${idOf(value)} is stored twice`)
        stored.add(idOf(value))
      }
    }
    const of = (name: string): Written[] => this.written.filter(({ topic }) => topic === name)
    const live = this.live(of(COMPACTED))
    assert.deepEqual(
      of(COMPACTED).filter(({ id }) => stored.has(id)),
      live,
    )
    const newest = of(LIMITED).slice(-Math.floor(LIMIT_BYTES / RECORD_BYTES_MAX))
    assert.deepEqual(
      newest.filter(({ id }) => !stored.has(id)),
      [],
    )
    assert.ok((stored.size - live.length) * VALUE_BYTES < 1.75 * LIMIT_BYTES)
  }

  async close(): Promise<void> {
    this.stopped = true
    await Promise.all(this.closers.map((close) => close()))
  }

  /** Leaves out the records that compaction may have removed by now. */
  private live(records: readonly Written[]): Written[] {
    const newest = new Map(this.written.map(({ topic, key, id }) => [`${topic} ${key}`, id]))
    return records.filter(
      ({ topic, key, id }) => topic === LIMITED || newest.get(`${topic} ${key}`) === id,
    )
  }

  private idsOf(group: string): Set<number> {
    const ids = this.received.get(group) ?? new Set()
    this.received.set(group, ids)
    return ids
  }

  private watch(work: Promise<void>): Promise<void> {
    return work.catch((error: unknown) => void this.failures.push(error))
  }

  private isHealthy(): true {
    if (this.failures.length > 0) throw this.failures[0]
    return true
  }
}
