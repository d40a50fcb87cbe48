// A member of a native group, as an application with automatic commits would run it.

import type { Client } from '../../../client/api.ts'
import type { GroupConsumer, GroupConsumerOptions } from '../../../client/group/api.ts'
import { isTransient } from '../../../client/group/member-offsets.ts'
import { DELIVERY_PAUSED } from '../../../client/group/session.ts'
import { OFFSET_RESET } from '../../../client/offsets/lookup.ts'
import { exempt } from '../../checkers/exemptions.ts'
import type { LogLine } from '../../ports/log.ts'
import { connectClient } from '../client.ts'
import type { Member, MemberOptions } from './group.ts'

/** Time for the consumer to adopt a position that its reader has moved to. */
const ADOPT_MS = 100

export function groupOptions({ plan, historyOf }: MemberOptions): GroupConsumerOptions {
  const { name, topics, from, onOffsetOutOfRange } = plan
  return {
    group: name,
    topics,
    from,
    onOffsetOutOfRange,
    metadataRefreshMs: 2000,
    onAssigned: (partitions) => {
      for (const { topic, partition } of partitions) historyOf(topic).onAssigned(partition)
    },
  }
}

export class NativeMember implements Member {
  private readonly options: MemberOptions
  private readonly client: Client
  private readonly consumer: GroupConsumer
  /** By topic and partition, the least position that an owned partition can have. */
  private readonly positions = new Map<string, number>()
  /** Pauses and revocations, which may discard what the reader has fetched. */
  private interruptions = 0
  private working = false
  /** From the end of the member's lease until the next record. Fetched records wait meanwhile. */
  private isDeliveryPaused = false
  private closed = false

  constructor(options: MemberOptions) {
    const { context, host, ports } = options
    this.options = options
    this.client = connectClient(context, host, ports)
    this.consumer = this.client.consumer({
      ...groupOptions(options),
      onRevoked: (partitions) => {
        this.interruptions++
        for (const { topic, partition } of partitions)
          this.positions.delete(`${topic} ${partition}`)
      },
    })
  }

  async run(): Promise<void> {
    const { context, host, historyOf, work } = this.options
    for await (const record of this.consumer) {
      const history = historyOf(record.topic)
      const write = history.onReceived(record)
      const name = `${record.topic} ${record.partition}`
      if (record.offset < (this.positions.get(name) ?? 0))
        context.violation(`${host} received ${history.topic.describe(write)} out of order`)
      this.positions.set(name, record.offset + 1)
      this.isDeliveryPaused = false
      this.working = true
      await work()
      this.working = false
    }
    await this.client.close()
  }

  close(): void {
    this.interruptions++
    this.closed = true
    void this.consumer.close()
  }

  setPaused(paused: boolean): void {
    this.interruptions++
    if (this.closed) return
    if (paused) this.consumer.pause()
    else this.consumer.resume()
  }

  /** The warning is the only way in which an application learns of a reset. */
  onLog({ message, fields }: LogLine): void {
    if (message === DELIVERY_PAUSED) this.isDeliveryPaused = true
    if (message !== OFFSET_RESET) return
    const { topic, partition, offset, to } = fields as {
      topic: string
      partition: number
      offset: number
      to: number
    }
    const history = this.options.historyOf(topic)
    const name = `${topic} ${partition}`
    history.onReset(partition, offset, to, this.positions.get(name) ?? 0)
    if (this.working && exempt('reset-behind-records')) return
    const { interruptions } = this
    this.options.ports.clock.after(ADOPT_MS, () => {
      const hasUndelivered = this.isDeliveryPaused && (this.positions.get(name) ?? 0) < offset
      if (
        this.interruptions !== interruptions ||
        (hasUndelivered && exempt('reset-behind-records'))
      )
        return
      // A claim reports its reset before the partition is assigned, and `commit` then leaves it out.
      const isAssigned = this.consumer.position({ topic, partition }) !== undefined
      if (isAssigned) this.positions.set(name, Math.max(to, this.positions.get(name) ?? 0))
      this.consumer.commit().then(
        () => isAssigned && history.onCommitted(partition, to),
        (error: unknown) => {
          if (!this.closed && !isTransient(error)) throw error
        },
      )
    })
  }
}
