// One group whose members check epochs, hand-overs and commits, on topics that grow and are created
// again. After the faults, every partition must be owned, processed and committed to its end.

import type { Client } from '../../../client/api.ts'
import { exempt } from '../../checkers/exemptions.ts'
import { GroupChecker } from '../../checkers/native-group.ts'
import type { Context } from '../../context.ts'
import { ignoreTransient, retry } from '../client.ts'
import type { Step, WorkerStep, WorkersPlan } from '../plan.ts'
import type { Workload } from '../workload.ts'
import { Observer } from './observer.ts'
import { Worker } from './worker.ts'

interface PartitionEnd {
  readonly topic: string
  readonly topicId: string
  readonly partition: number
  readonly offset: number
}

const GROWING = 'orders-growing'
const RECREATED = 'orders-recreated'
const TOPICS = [GROWING, RECREATED]
const PARTITIONS = 4
const WRITE_MS = 400
const DELETE_MS = 120_000

export class Workers implements Workload {
  private readonly context: Context
  private readonly plan: WorkersPlan
  private readonly checker: GroupChecker
  private readonly client: Client
  private readonly workers = new Map<number, Worker>()
  private readonly ends: PartitionEnd[] = []
  private topicChanges: Promise<void> = Promise.resolve()
  private writing: Promise<void> | undefined
  private isStopped = false

  constructor(context: Context, plan: WorkersPlan, client: Client) {
    this.context = context
    this.plan = plan
    this.checker = new GroupChecker(context)
    this.client = client
  }

  async prepare(): Promise<void> {
    for (const topic of TOPICS) {
      const topicId = await this.create(topic)
      for (let partition = 0; partition < PARTITIONS; partition++)
        this.checker.of({ topicId, partition }).startsAnywhere =
          this.plan.fromLatest && exempt('group-starts-at-latest')
    }
  }

  start(): void {
    new Observer(this.context, this.checker).start()
    this.writing = this.write()
  }

  take(step: Step): void {
    if (step.kind === 'worker-topics')
      this.topicChanges = this.topicChanges.then(() => this.changeTopic(step.action))
    else if (step.kind === 'worker' && this.changeMember(step))
      this.context.count(`worker ${step.action}`)
  }

  async stop(): Promise<void> {
    this.isStopped = true
    await this.topicChanges
    await this.writing
    const admin = this.client.admin()
    for (const topic of TOPICS) {
      const { topicId } = await retry(this.context, () => admin.describeTopic(topic))
      const ends = await retry(this.context, () => admin.listOffsets(topic, 'latest'))
      this.ends.push(...ends.map((end) => ({ ...end, topic, topicId })))
    }
  }

  async pending(): Promise<string | undefined> {
    this.take({ kind: 'worker', action: 'join', slot: 0, forMs: 0 })
    return this.ends.map((end) => this.missingIn(end)).find((what) => what !== undefined)
  }

  private async write(): Promise<void> {
    const producer = this.client.producer({ acks: 'all' })
    for (let round = 0; !this.isStopped; round++) {
      const records = TOPICS.flatMap((topic) =>
        [0, 0, 1, 1].map((key) => ({ topic, key: `${round}-${key}`, value: 'v' })),
      )
      void producer.sendBatch(records).catch(ignoreTransient)
      await this.context.sleep(WRITE_MS)
    }
    await producer.close()
  }

  private changeMember({ action, slot, forMs }: WorkerStep & { kind: 'worker' }): boolean {
    const { context } = this
    const worker = this.workers.get(slot)
    if (worker?.process.alive !== true) {
      if (action === 'join')
        this.workers.set(
          slot,
          new Worker(context, this.checker, this.plan, slot, worker !== undefined),
        )
      return action === 'join'
    }
    const { process: running } = worker
    if (action === 'join' || running.paused) return false
    if (action === 'suspend') {
      running.pause()
      context.world.clock.after(forMs, () => running.resume({ timersFirst: true }))
    } else if (action === 'leave') worker.leave()
    else running.kill()
    return true
  }

  private async changeTopic(action: 'recreate' | 'add-partitions'): Promise<void> {
    const { context } = this
    if (this.plan.fromLatest && !this.checker.hasStarted && exempt('group-starts-at-latest')) return
    const admin = this.client.admin()
    context.count(action)
    if (action === 'recreate') {
      await admin.deleteTopic(RECREATED, { timeoutMs: DELETE_MS }).catch(ignoreTransient)
      await this.create(RECREATED)
      return
    }
    const { policy } = await retry(context, () => admin.describeTopic(GROWING))
    await retry(context, () => admin.addPartitions(GROWING, policy.partitions + 1))
  }

  private async create(topic: string): Promise<string> {
    const options = { policy: { partitions: PARTITIONS }, ifNotExists: true }
    return (await retry(this.context, () => this.client.admin().createTopic(topic, options)))
      .topicId
  }

  private missingIn(end: PartitionEnd): string | undefined {
    const name = `${end.topic}:${end.partition}`
    const owners = [...this.workers.values()].filter(
      (worker) => worker.process.alive && worker.owned.get(name)?.topicId === end.topicId,
    )
    if (owners.length !== 1) return `${name} has ${owners.length} owners`
    const { stored } = this.checker.of(end)
    return stored < end.offset ? `${name} is committed up to ${stored} of ${end.offset}` : undefined
  }
}
