// Writes throughout a run, and checks from the clients' own history that everything still works [I1].

import { fromUtf8 } from '../../base/bytes.ts'
import { sleep } from '../../base/timing.ts'
import type { Client, Producer } from '../../client/api.ts'
import type { EastGuardClient } from '../../client/client.ts'
import type { Clock } from '../../ports/clock.ts'
import { exempt } from '../checkers/exemptions.ts'
import { expected } from './client.ts'

export const PASSWORD = 'simulated password'
const TOPICS = 6
const FIRST_RECORDS = 20
const WRITE_MS = 400
const POLICY = { partitions: 1, segmentEntries: 4, retentionMs: -1 }
const LEDGER = 'ledger'
const UNCOMMITTED = 'uncommitted'

export class Probe {
  private readonly clock: Clock
  /** Starts a client that logs in as the user, by default `admin`. */
  private readonly connect: (user?: string) => EastGuardClient
  /** By topic, the values that were acknowledged. */
  private readonly stored = new Map<string, Set<string>>()
  /** The values that the group has received, and those that it has also committed. */
  private readonly received = new Set<string>()
  private committed: ReadonlySet<string> = new Set()
  private values = 0
  /** The user that was created last. */
  private user = 'admin'

  constructor(clock: Clock, connect: (user?: string) => EastGuardClient) {
    this.clock = clock
    this.connect = connect
  }

  get acknowledged(): number {
    return [...this.stored.values()].reduce((sum, { size }) => sum + size, 0)
  }

  async start(): Promise<void> {
    const client = this.connect()
    await client
      .access()
      .grant('admin', [
        { operation: 'produce', resource: 'transactional-id', name: 'teller', prefix: false },
      ])
    const producer = client.producer({ acks: 'all' })
    const topics = Array.from({ length: TOPICS }, (_, i) => `topic-${i}`)
    for (const topic of [LEDGER, ...topics]) await this.create(client, topic)
    for (let i = 0; i < FIRST_RECORDS; i++)
      await Promise.all(topics.map((topic) => this.write(producer, topic)))
    // The other topics stay idle, so only a coordinator can move their open segments.
    const busy = topics.slice(0, TOPICS / 2)
    const next = (): void => {
      this.clock.after(WRITE_MS, next)
      this.write(producer, busy[this.values % busy.length] as string).catch((error: unknown) =>
        expected(error, exempt('gap-after-failed-send', 'OUT_OF_ORDER_SEQUENCE')),
      )
    }
    next()
  }

  /** Logs in, and uses every topic, a new one, a transaction and a group. Retries until they work. */
  async check(onRetry: (error: string) => void): Promise<void> {
    const topic = `new-${this.stored.size}`
    for (;;) {
      const client = this.connect()
      try {
        await this.create(client, topic)
        const producer = client.producer({ acks: 'all' })
        await Promise.all(Array.from(this.stored.keys(), (name) => this.write(producer, name)))
        await this.transact(client, [LEDGER, topic])
        await Promise.all(Array.from(this.stored.keys(), (name) => this.readAll(client, name)))
        await this.consume(client)
        await this.replaceUser(client)
        return await this.leaveTransactionOpen()
      } catch (error) {
        onRetry(expected(error, exempt('aborted-transaction', 'TRANSACTION_ABORTED')).message)
        await sleep(this.clock, WRITE_MS)
      } finally {
        await client.close()
      }
    }
  }

  private async create(client: Client, topic: string): Promise<void> {
    await client.admin().createTopic(topic, { policy: POLICY, ifNotExists: true })
    this.stored.set(topic, this.stored.get(topic) ?? new Set())
  }

  private async write(producer: Producer, topic: string): Promise<void> {
    const value = String(this.values++)
    await producer.send({ topic, value })
    this.stored.get(topic)?.add(value)
  }

  private async transact(client: Client, topics: readonly string[]): Promise<void> {
    const value = String(this.values++)
    await client
      .producer({ transactionalId: 'teller' })
      .transaction((tx) => tx.sendBatch(topics.map((topic) => ({ topic, value }))))
    for (const topic of topics) this.stored.get(topic)?.add(value)
  }

  /** It stays open through the next loss, until the next check's producer aborts it. */
  private leaveTransactionOpen(): Promise<void> {
    const producer = this.connect().producer({ transactionalId: 'teller' })
    return new Promise((resolve, reject) => {
      producer
        .transaction(async (tx) => {
          await tx.send({ topic: LEDGER, value: UNCOMMITTED })
          resolve()
          await new Promise(() => {})
        })
        .catch(reject)
    })
  }

  /** Logs in as the user of the previous check, and creates one for the next. */
  private async replaceUser(admin: Client): Promise<void> {
    await using client = this.connect(this.user)
    await client.admin().listTopics()
    const user = `user-${this.values++}`
    await admin.access().createUser(user, PASSWORD)
    this.user = user
  }

  /** A missing record makes this wait, and the scenario time out. */
  private async readAll(client: Client, topic: string): Promise<void> {
    const missing = new Set(this.stored.get(topic))
    const seen = new Set<string>()
    for await (const record of client.consumer({ topic, from: 'earliest' })) {
      const value = fromUtf8(record.value ?? new Uint8Array())
      if (value === UNCOMMITTED) throw new Error(`${topic} shows a record that was not committed`)
      if (seen.has(value)) throw new Error(`${topic} has the record ${value} twice`)
      seen.add(value)
      missing.delete(value)
      if (missing.size === 0) return
    }
  }

  private async consume(client: Client): Promise<void> {
    const { received } = this
    const wanted = [...(this.stored.get(LEDGER) ?? [])]
    const consumer = client.consumer({ group: 'audit', topic: LEDGER, from: 'earliest' })
    for await (const record of consumer) {
      const value = fromUtf8(record.value ?? new Uint8Array())
      if (this.committed.has(value)) throw new Error(`the group lost its commit of record ${value}`)
      const finished = new Set(received)
      received.add(value)
      if (!wanted.every((each) => received.has(each))) continue
      await consumer.commit()
      this.committed = finished
      return
    }
  }
}
