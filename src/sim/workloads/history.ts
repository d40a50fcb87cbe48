// Writes a long history, and then keeps writing, also to a topic with retention and to a compacted
// one. In the end, every acknowledged record that the policies keep must be readable [I1].

import { fromUtf8 } from '../../base/bytes.ts'
import type { Client, Producer } from '../../client/api.ts'
import type { Context } from '../context.ts'
import { connectClient, retry } from './client.ts'

export const KEPT = ['kept-0', 'kept-1', 'kept-2']
/** Two of them make a segment that is just too large to be tiny. */
const LARGE_BYTES = 34_000
const RECORDS_PER_TOPIC = 80
const RETAINED_RECORDS = 32
const KEYS = 3
const WRITE_MS = 3000
const POLICY = { partitions: 1, replicationFactor: 3, segmentEntries: 2, retentionMs: -1 }
const CHANGING = {
  expiring: { ...POLICY, retentionBytes: RETAINED_RECORDS * LARGE_BYTES },
  compacted: { ...POLICY, cleanupPolicy: 'compact' },
} as const

export class History {
  private readonly context: Context
  private readonly client: Client
  private readonly producer: Producer
  /** By topic, each acknowledged record's offset, in the order of their numbers. */
  private readonly offsets = new Map<string, number[]>()
  private writing: Promise<void> | undefined

  constructor(context: Context) {
    this.context = context
    this.client = connectClient(context, 'writer')
    this.producer = this.client.producer({ acks: 'all', codec: 'none' })
  }

  async start(): Promise<void> {
    const admin = this.client.admin()
    const policies = [...KEPT.map((topic) => [topic, POLICY] as const), ...Object.entries(CHANGING)]
    await Promise.all(
      policies.map(async ([topic, policy]) => {
        await admin.createTopic(topic, { policy })
        this.offsets.set(topic, [])
        const count = KEPT.includes(topic) ? RECORDS_PER_TOPIC : RETAINED_RECORDS
        for (let i = 0; i < count; i++) await this.write(topic)
      }),
    )
    this.writing = this.keepWriting()
  }

  /** Resolves once each topic that keeps its records has accepted one more. */
  async writeToAll(): Promise<void> {
    await Promise.all(KEPT.map((topic) => this.write(topic)))
  }

  private async keepWriting(): Promise<void> {
    do {
      for (const topic of Object.keys(CHANGING)) {
        await this.context.sleep(WRITE_MS)
        await this.write(topic)
      }
    } while (this.writing !== undefined)
  }

  private async write(topic: string): Promise<void> {
    const offsets = this.offsets.get(topic) ?? []
    const record = { topic, key: String(offsets.length % KEYS), value: contentOf(offsets.length) }
    const { offset } = await retry(this.context, () => this.producer.send(record))
    offsets.push(offset)
    this.context.count('acknowledged')
  }

  async stopAndCheck(): Promise<void> {
    const { writing } = this
    this.writing = undefined
    await writing
    for (const [topic, offsets] of this.offsets) {
      const found = new Map<number, string>()
      for await (const { offset, value } of this.client.consumer({
        topic,
        from: 'earliest',
        stopAtEnd: true,
      }))
        found.set(offset, fromUtf8(value ?? new Uint8Array()))
      const end = (offsets.at(-1) ?? 0) + 1
      for (const [number, offset] of offsets.entries()) {
        const mayBeGone =
          (topic === 'expiring' && offset <= end - RETAINED_RECORDS) ||
          (topic === 'compacted' && number < offsets.length - KEYS)
        if (mayBeGone && !found.has(offset)) this.context.count(`records removed from ${topic}`)
        else if (found.get(offset) !== contentOf(number))
          this.context.violation(`${topic} has lost the record at offset ${offset}`)
      }
    }
  }
}

function contentOf(number: number): string {
  return `${number} `.padEnd(LARGE_BYTES, `${number},`)
}
