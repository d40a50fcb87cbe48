// The clients' history before the loss, and its check after the recovery.

import { deadlineIn } from '../../base/timing.ts'
import type { Client, ConsumerRecord, Producer } from '../../client/api.ts'
import type { EastGuardClient } from '../../client/client.ts'
import type { RecoveryReport } from '../../model/cluster/recovery.ts'
import { CLUSTER_SHARD } from '../../model/cluster/shards.ts'
import { OFFSETS_TOPIC } from '../../model/topic/system-topics.ts'
import type { Clock } from '../../ports/clock.ts'
import { allocateProducerId } from '../../wire/native/records.ts'
import { exempt } from '../checkers/exemptions.ts'
import { expected } from './client.ts'

const TOPICS_PER_PHASE = 6
/** More than a broker reserves at once. */
const PRODUCER_IDS = 1001
const JOURNAL = 'journal'
const GROUP = 'readers'

export interface Loss {
  readonly brokers: number
  readonly voters: number
  readonly survivors: number
  /** How many survivors are down or cut off for a while before the loss. */
  readonly lagging: number
}

interface Acknowledged {
  readonly topic: string
  readonly partition: number
  readonly offset: number
  readonly value: string
  /** No survivor can know of it. */
  readonly isUnwitnessed: boolean
  /** When it was acknowledged. */
  readonly wallMs: number
}

function valueOf({ value }: ConsumerRecord): string {
  return String.fromCodePoint(...(value ?? []))
}

/** Such a topic has a replica on every broker. */
function isEverywhere(topic: string): boolean {
  return topic.startsWith('everywhere')
}

export class RecoveryHistory {
  readonly counts = { acknowledged: 0, exported: 0, lost: 0 }
  readonly missingTopics: string[] = []
  /** Set while every survivor is down or cut off. */
  isUnwitnessed = false
  private readonly clock: Clock
  private readonly plan: Loss
  private readonly topics = new Set<string>()
  private readonly records: Acknowledged[] = []
  private readonly exported = new Set<string>()
  private readonly producerIds = new Set<number>()
  private readonly committed: string[] = []
  private readonly users: string[] = []
  /** The wall times at which users were created. */
  private readonly created = new Map<string, number>()
  private groupOffset = 0
  private values = 0

  constructor(clock: Clock, plan: Loss) {
    this.clock = clock
    this.plan = plan
  }

  /** Whether a voter of every shard survives without having lagged. */
  private get keepsMetadata(): boolean {
    const { voters, brokers, lagging, survivors } = this.plan
    return voters === brokers && lagging < survivors
  }

  async use(client: EastGuardClient, phase: 'early' | 'late'): Promise<void> {
    await this.create(client, JOURNAL)
    for (let i = 0; i < TOPICS_PER_PHASE; i++)
      await this.create(client, `${i % 2 === 0 ? 'everywhere' : 'some'}-${phase}-${i}`)
    await this.writeAll(client.producer(), 4)
    if (phase === 'late') await client.admin().splitRange('everywhere-early-0', 0)
    await this.writeAll(client.producer(), 4)
    await client.access().createUser(phase)
    this.created.set(phase, this.clock.wall())
    if (phase === 'early' || this.keepsMetadata) this.users.push(phase)
    await this.transact(client)
    await client
      .admin()
      .resetOffsets(GROUP, { offset: this.groupOffset + 1 }, { topic: 'everywhere-early-2' })
    if (!this.isUnwitnessed) this.groupOffset++
    await this.takeProducerIds(client)
  }

  private async create(client: Client, topic: string): Promise<void> {
    const replicationFactor = isEverywhere(topic) ? this.plan.brokers : 3
    const policy = {
      partitions: 2,
      segmentEntries: 3,
      retentionMs: -1,
      replicationFactor,
      minInsyncReplicas: 2,
    }
    await client
      .admin()
      .createTopic(topic, { policy })
      .catch((error: unknown) => expected(error, 'TOPIC_EXISTS'))
    if (topic !== JOURNAL) this.topics.add(topic)
  }

  async writeAll(producer: Producer, rounds: number): Promise<void> {
    await Promise.all(
      Array.from(this.topics, async (topic) => {
        for (let i = 0; i < rounds; i++) {
          const record = { topic, partition: i % 2, value: String(this.values++) }
          const { offset } = await producer.send(record)
          const wallMs = this.clock.wall()
          this.records.push({ offset, isUnwitnessed: this.isUnwitnessed, wallMs, ...record })
          this.counts.acknowledged++
        }
      }),
    )
  }

  private async transact(client: Client): Promise<void> {
    await client
      .access()
      .grant('admin', [
        { operation: 'produce', resource: 'transactional-id', name: 'clerk', prefix: false },
      ])
    const producer = client.producer({ transactionalId: 'clerk' })
    const record = { topic: JOURNAL, partition: 0 }
    const abort = new Error('abort')
    await producer
      .transaction(async (tx) => {
        await tx.send({ value: 'aborted', ...record })
        throw abort
      })
      .catch((error: unknown) => error === abort || expected(error))
    const value = String(this.values++)
    await producer.transaction((tx) => tx.send({ value, ...record }))
    if (!this.isUnwitnessed) this.committed.push(value)
  }

  async takeProducerIds(client: EastGuardClient): Promise<void> {
    const deadline = deadlineIn(this.clock, 60_000)
    for (let i = 0; i < PRODUCER_IDS; i++) {
      const { producerId } = await client['cluster'].call(
        'allocating',
        allocateProducerId,
        {},
        deadline,
      )
      if (this.producerIds.has(producerId)) throw new Error(`producer id ${producerId} was reused`)
      this.producerIds.add(producerId)
    }
  }

  async export(client: Client): Promise<void> {
    for await (const { records, damage } of client.admin().readOrphanedRecords()) {
      if (damage !== undefined) throw new Error(`an orphaned segment is damaged: ${damage}`)
      for (const record of records) this.exported.add(`${record.offset} ${valueOf(record)}`)
    }
    this.counts.exported = this.exported.size
  }

  /** Writes to every topic that is left, then accounts for each acknowledged record [I1, I4]. */
  async check(client: Client, report: RecoveryReport): Promise<void> {
    const names = await client.admin().listTopics()
    this.missingTopics.push(...[...this.topics].filter((topic) => !names.includes(topic)))
    for (const topic of this.missingTopics) this.topics.delete(topic)
    const before = this.records.length
    await this.writeAll(client.producer(), 2)
    const log = new Map<string, string>()
    for (const topic of this.topics) {
      for await (const record of client.consumer({
        topic,
        stopAtEnd: true,
        onUnreadable: () => {},
      }))
        log.set(`${topic} ${record.partition} ${record.offset}`, valueOf(record))
    }
    if (new Set(log.values()).size < log.size) throw new Error('a record is stored twice')
    this.counts.lost = 0
    for (const [i, record] of this.records.entries()) {
      const found = log.get(`${record.topic} ${record.partition} ${record.offset}`)
      if (found === record.value) continue
      const fault = i < before ? this.faultOfMissing(record, found, report) : 'is missing'
      if (fault !== undefined) throw new Error(`${JSON.stringify(record)} ${fault}`)
      this.counts.lost++
    }
    await this.checkUsersAndGroup(client, report)
    if (names.includes(JOURNAL)) await this.checkTransactions(client, report)
  }

  private faultOfMissing(
    record: Acknowledged,
    found: string | undefined,
    { losses, shards }: RecoveryReport,
  ): string | undefined {
    const { topic, partition, offset, value, isUnwitnessed } = record
    const isExported = this.exported.has(`${offset} ${value}`)
    if (isEverywhere(topic) && this.keepsMetadata)
      return 'is missing, though a survivor had it and its metadata'
    if (isEverywhere(topic) && !isExported && !isUnwitnessed)
      return 'was on a survivor, but cannot be read or exported'
    if (found !== undefined) return 'has lost its offset to another record'
    if (isUnwitnessed && shards.every(({ completeAsOfMs = 0 }) => completeAsOfMs > record.wallMs))
      return 'is missing, but is older than the time that the preview gave'
    if (!this.topics.has(topic)) return this.keepsMetadata ? 'has lost its topic' : undefined
    const isReported = losses.some(
      (loss) =>
        loss.topic === topic &&
        loss.partition === partition &&
        loss.offset <= offset &&
        offset < loss.nextOffset,
    )
    return isReported && exempt('reported-loss') ? undefined : 'is missing, but was not reported'
  }

  private async checkUsersAndGroup(client: Client, report: RecoveryReport): Promise<void> {
    const { losses, shards } = report
    const users = (await client.access().listUsers()).map(({ name }) => name)
    if (!this.users.every((user) => users.includes(user))) throw new Error('a user is missing')
    const asOfMs = shards.find(({ shard }) => shard === CLUSTER_SHARD)?.completeAsOfMs ?? Infinity
    if ([...this.created].some(([user, wallMs]) => wallMs < asOfMs && !users.includes(user)))
      throw new Error('a user is missing that is older than the time that the preview gave')
    const mayLackOffsets =
      this.plan.voters < this.plan.brokers ||
      losses.some(({ topic, isStateLost }) => topic === OFFSETS_TOPIC && isStateLost)
    if (mayLackOffsets && exempt('state-lost-in-recovery')) return
    const [first] = (await client.admin().describeGroup(GROUP)).partitions
    if ((first?.committed ?? 0) < this.groupOffset) throw new Error('the group has lost a commit')
  }

  private async checkTransactions(client: Client, { losses }: RecoveryReport): Promise<void> {
    const isIntact = !losses.some(
      ({ topic, isExact, isStateLost }) => topic === JOURNAL && (isExact || isStateLost),
    )
    const values: string[] = []
    for await (const record of client.consumer({
      topic: JOURNAL,
      stopAtEnd: true,
      onUnreadable: () => {},
    }))
      values.push(valueOf(record))
    if (values.includes('aborted')) throw new Error('an aborted record is visible')
    if (
      isIntact &&
      (this.keepsMetadata || this.plan.survivors === 1) &&
      !this.committed.every((value) => values.includes(value))
    )
      throw new Error('a committed transaction is missing')
  }
}
