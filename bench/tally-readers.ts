// SDK consumers that read topics from the beginning into a tally.

import type { Consumer, EastGuard, GroupConsumer } from '../src/index.ts'
import { pause } from '../test/support/time.ts'
import type { Tally } from './tally.ts'

const LOOK_MS = 20
const GROUP_MEMBERS = 3
const JOIN_MS = 60_000

type Reader = Pick<Consumer, 'batches' | 'close'>

export class TallyReaders {
  private readonly consumers: readonly Reader[]
  private readonly members: readonly GroupConsumer[]
  private readonly running: Promise<unknown>
  private readonly tally: Tally

  /** `onRead` receives each record's intended send time. */
  constructor(
    client: EastGuard,
    topics: readonly string[],
    tally: Tally,
    onRead: (intendedMs: number) => void = () => {},
    group?: string,
  ) {
    this.tally = tally
    this.members =
      group === undefined
        ? []
        : Array.from({ length: GROUP_MEMBERS }, () => client.consumer({ group, topics }))
    this.consumers =
      group !== undefined
        ? this.members
        : topics.map((topic) => client.consumer({ topic, from: 'earliest' }))
    this.running = Promise.all(this.consumers.map((one) => this.readAll(one, onRead)))
    // `close` reports the failure.
    this.running.catch(() => {})
  }

  /** Resolves when every group member has partitions, and all `partitions` are assigned. */
  async assigned(partitions: number): Promise<void> {
    for (const endMs = performance.now() + JOIN_MS; performance.now() < endMs; ) {
      const counts = this.members.map((member) => member.assignment().length)
      if (!counts.includes(0) && counts.reduce((sum, n) => sum + n, 0) === partitions) return
      await Promise.race([pause(LOOK_MS), this.running])
    }
    throw new Error(`the consumer group did not settle within ${JOIN_MS} ms`)
  }

  private async readAll(consumer: Reader, onRead: (intendedMs: number) => void): Promise<void> {
    for await (const { topic, partition, records } of consumer.batches()) {
      for (const { key, value } of records) {
        if (value === null) throw new Error('unexpected record without a value')
        const name = key === null ? String(partition) : Buffer.from(key).toString('latin1')
        onRead(this.tally.read(topic, name, value))
      }
    }
  }

  /**
   * Waits until all acknowledged records are read or reading stalls. Returns the number missing.
   */
  async drained(patienceMs: number): Promise<number> {
    let { reads } = this.tally
    let movedMs = performance.now()
    for (;;) {
      const { missing } = this.tally
      if (missing === 0) return 0
      if (this.tally.reads !== reads) movedMs = performance.now()
      else if (performance.now() - movedMs > patienceMs) return missing
      ;({ reads } = this.tally)
      await pause(LOOK_MS)
    }
  }

  async close(): Promise<void> {
    await Promise.all(this.consumers.map((consumer) => consumer.close()))
    await this.running
  }
}
