// Makes the object store slow, unreliable and corrupting, and takes backups. After the faults, it
// restores each finished backup under other names, and compares the copies with the clients' history.
// New clusters restore the consistent ones, and the workloads check their applications there.

import { prng } from '../../base/prng.ts'
import { inconsistentJob } from '../../client/admin/backups.ts'
import type { Client } from '../../client/api.ts'
import { RESTORED_ID_PREFIX } from '../../model/segment/upload.ts'
import { uploadOfKey } from '../../storage/remote/keys.ts'
import { exempt } from '../checkers/exemptions.ts'
import { mayBeRemoved } from '../checkers/removal.ts'
import type { Gap, TopicHistory, Write } from '../checkers/topic-history.ts'
import { Cluster } from '../cluster.ts'
import type { Context } from '../context.ts'
import type { SimObjectStore } from '../ports/object-store.ts'
import type { SimProcess } from '../process.ts'
import { NO_SEEDS, SMALL_FILES } from '../settings.ts'
import { OBJECT_STORE, SLOW_STORE_URL } from './brokers.ts'
import { expected, retry } from './client.ts'
import type { Step } from './plan.ts'
import { FAULTS_END_MS } from './plan.ts'
import { missedKey } from './topics/scanner.ts'
import type { CombinedContext } from './workload.ts'
import { type RestoreCheck, type Workload } from './workload.ts'

interface Taken {
  readonly backupId: string
  readonly startMs: number
  readonly endMs: number
  readonly topics: ReadonlyMap<TopicHistory, Before>
  /** None unless the backup says that it is consistent. */
  readonly checks: readonly RestoreCheck[]
}

/** What the clients knew of a topic when a backup began. */
interface Before {
  /** By partition, the end of what was acknowledged. */
  readonly ends: readonly number[]
  readonly gaps: readonly Gap[]
}

const DELETED_TOPIC = 'deleted'
const DAMAGE_KINDS = ['flip', 'truncate', 'empty'] as const

export class Backups implements Workload {
  private readonly context: CombinedContext
  private readonly store: SimObjectStore
  private readonly client: Client
  private readonly topics: readonly TopicHistory[]
  private readonly others: readonly Workload[]
  private readonly running: Promise<void>[] = []
  private readonly taken: Taken[] = []

  constructor(
    context: CombinedContext,
    store: SimObjectStore,
    client: Client,
    topics: readonly TopicHistory[],
    others: readonly Workload[],
  ) {
    this.others = others
    this.context = context
    this.store = store
    this.client = client
    this.topics = topics
  }

  start(): void {
    const { latencyMs = 2, failures = 0 } = this.context.plan.objectStore ?? {}
    this.setFaults(latencyMs, failures)
    const stopCorrupting = this.corrupt()
    this.context.world.clock.after(FAULTS_END_MS, () => {
      this.setFaults(20, 0)
      stopCorrupting()
    })
  }

  private corrupt(): () => void {
    const { context, store } = this
    const rng = prng(context.world.seed ^ 0xbad)
    return store.observe(({ kind, key, previous }) => {
      const isUpload = uploadOfKey(key)?.id.startsWith(RESTORED_ID_PREFIX) === false
      if (
        kind !== 'put' ||
        ((previous !== undefined || !isUpload) && exempt('damage-to-first-upload'))
      )
        return
      if (rng.float() >= (context.plan.objectStore?.corruption ?? 0)) return
      store.damage(key, { kind: DAMAGE_KINDS[rng.below(DAMAGE_KINDS.length)] ?? 'flip' })
      context.count('corrupted objects')
    })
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
    const { context, client } = this
    await retry(context, () =>
      client.admin().createTopic(DELETED_TOPIC, { policy: { partitions: 1 }, ifNotExists: true }),
    )
    await retry(context, () => client.producer().send({ topic: DELETED_TOPIC, value: 'kept' }))
    const { length } = this.taken
    await this.backUp()
    if (this.taken.length === length) this.context.violation('a backup failed after the faults')
    const listed = await retry(context, () => client.admin().listBackups())
    const stored = listed.filter(({ scheduled }) => !scheduled).length
    const calls = this.running.length + 1
    if (stored > calls) context.violation(`${calls} calls have stored ${stored} backups`)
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
    await Promise.all([...copies, ...this.forNewClusters().map((taken) => this.resume(taken))])
    await this.restoreWhileDeleting()
    context.count('bytes read from the object store', this.store.counts.bytesGot)
  }

  /** Those that were taken under faults, or else the last. */
  private forNewClusters(): readonly Taken[] {
    const consistent = this.taken.filter(({ checks }) => checks.length > 0)
    const early = consistent.filter((taken) => taken !== this.taken.at(-1))
    return early.length > 0 ? early : consistent
  }

  private resume({ backupId, checks, endMs }: Taken): Promise<void> {
    const { context } = this
    return inNewCluster(context, this.store, backupId, async (connect, cluster) => {
      for (const wrong of await Promise.all(
        checks.map((check) => check(connect, { cluster, endMs })),
      ))
        if (wrong !== undefined) context.violation(`after the restore of ${backupId}, ${wrong}`)
      context.count('new clusters')
    })
  }

  /** The only backup of a deleted topic is deleted as soon as the cluster allows it. */
  private async restoreWhileDeleting(): Promise<void> {
    const { context, client } = this
    const admin = client.admin()
    const backupId = this.taken.at(-1)?.backupId
    if (backupId === undefined) return
    await retry(context, () => admin.deleteTopic(DELETED_TOPIC))
    let deletion: Promise<void> | undefined
    await admin.restore({
      from: SLOW_STORE_URL,
      backupId,
      topic: DELETED_TOPIC,
      onProgress: ({ step }) => {
        if (step === 'copying')
          deletion ??= admin
            .deleteBackup(backupId)
            .catch((error: unknown) => void expected(error, 'BACKUP_IN_USE'))
      },
    })
    await deletion
    let records = 0
    for await (const _ of client.consumer({ topic: DELETED_TOPIC, stopAtEnd: true })) records++
    if (records === 0)
      context.violation('a topic is empty after its backup was deleted during the restore')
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
    const checks = this.others.flatMap((workload) => workload.onBackup?.() ?? [])
    try {
      const { backupId, isConsistent } = await this.client.admin().backup().catch(inconsistentJob)
      const endMs = context.nowMs()
      this.taken.push({
        backupId,
        startMs,
        endMs,
        topics,
        checks: !isConsistent && exempt('inconsistent-backup') ? [] : checks,
      })
      context.count(isConsistent ? 'consistent backups' : 'inconsistent backups')
    } catch (error) {
      const { code } = expected(error)
      if (code === 'BROKER_STOPPED') context.violation('a backup failed because its broker stopped')
      context.count(`backups that failed with ${code}`)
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

/**
 * Restores a backup in a new cluster of one broker, with a store of its own. `run` gets a function
 * that starts a client process. The broker and those clients end with it.
 */
async function inNewCluster(
  context: Context,
  source: SimObjectStore,
  backupId: string,
  run: (connect: () => Client, cluster: Cluster) => Promise<unknown>,
): Promise<void> {
  const host = `restored-${backupId.slice(-6)}`
  const cluster: Cluster = new Cluster(context.world, context, {
    brokers: 1,
    host,
    startMsMax: 20_000,
    settings: { ...SMALL_FILES, membership: NO_SEEDS, objectStore: OBJECT_STORE },
    openObjectStore: (url, clock) =>
      (url === OBJECT_STORE.url ? cluster.storeAt(url) : source).connect(clock),
  })
  const processes: SimProcess[] = []
  const connect = (): Client => {
    const life = context.world.process(`${host}-client-${processes.length}`)
    processes.push(life)
    return cluster.connect({}, life.ports)
  }
  await cluster.start(0)
  const admin = connect().admin()
  await retry(context, () => admin.restore({ from: 'old', backupId, replicationFactor: 1 }))
  await run(connect, cluster)
  for (const life of processes) life.kill()
  await cluster.stop(0)
}
