// Group scenario: members join, leave, pause, crash and get cut off while brokers fail and topics
// change. After the faults, every partition must be owned, processed and committed to its end.

import type { Client } from '../../../client/api.ts'
import { Machine } from '../../machine.ts'
import { brokerHost, brokerSettings, membershipOf, SMALL_FILES } from '../../settings.ts'
import { type Loop, Simulation } from '../../simulation.ts'
import { connect } from '../../workloads/client-settings.ts'
import { FaultInjector } from '../cluster/faults.ts'
import { METADATA_TIMING } from '../cluster/machines.ts'
import { GroupChecker } from './checker.ts'
import { ignoreTransient, Observer } from './observer.ts'
import { BROKERS, FAULTS_END_MS, type GroupPlan, type GroupStep, memberHost } from './plan.ts'
import { Worker } from './worker.ts'

export interface GroupOutcome {
  readonly violations: readonly string[]
  readonly story: readonly string[]
  readonly counts: Readonly<Record<string, number>>
}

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
/** Lets the metadata shards reach all brokers. */
const WARM_UP_MS = 5000
const CONVERGE_MS = 120_000

export function runGroups(plan: GroupPlan, loop: Loop): Promise<GroupOutcome> {
  return new GroupSimulation(plan, loop).run()
}

class GroupSimulation extends Simulation {
  private readonly plan: GroupPlan
  private readonly checker = new GroupChecker(this)
  private readonly machines: readonly Machine[]
  private readonly faults: FaultInjector
  private readonly client: Client
  private readonly workers = new Map<number, Worker>()
  private readonly ends: PartitionEnd[] = []
  private topicChanges: Promise<void> = Promise.resolve()

  constructor(plan: GroupPlan, loop: Loop) {
    super(plan.seed, loop)
    const { world } = this
    this.plan = plan
    this.machines = Array.from({ length: BROKERS }, (_, broker) => {
      const host = brokerHost(broker)
      const settings = {
        ...brokerSettings(host, SMALL_FILES),
        defaultReplicationFactor: BROKERS,
        metadataShards: 2,
        metadataTiming: METADATA_TIMING,
        membership: membershipOf([0], 60_000),
      }
      return new Machine(world, { host, settings: () => settings, startMsMax: Infinity }, this)
    })
    const { machines } = this
    const hosts = [...machines.map(({ host }) => host), ...plan.slots.map((_, i) => memberHost(i))]
    this.faults = new FaultInjector({ world, machines, hosts, watcher: this, onDiskLost: () => {} })
    this.client = connect('writer', { ports: world.process('writer').ports, brokers: BROKERS })
  }

  async run(): Promise<GroupOutcome> {
    for (const machine of this.machines) machine.start()
    await this.until(
      'the brokers are up',
      () => this.machines.every(({ ready }) => ready),
      CONVERGE_MS,
    )
    await this.untilAll('the workload ends', [this.workload()], FAULTS_END_MS + CONVERGE_MS)
    await this.untilConverged(() => {
      this.take({ kind: 'join', slot: 0 })
      return this.ends.map((end) => this.missingIn(end)).find((what) => what !== undefined)
    }, CONVERGE_MS)
    return {
      violations: this.violations,
      story: this.story,
      counts: { ...this.checker.counts, ...Object.fromEntries(this.faults.hits) },
    }
  }

  private async workload(): Promise<void> {
    const { clock } = this.world
    await this.pause(WARM_UP_MS)
    for (const topic of TOPICS) await this.create(topic)
    for (const topic of this.plan.fromLatest ? TOPICS : []) {
      const { topicId } = await this.retry(() => this.client.admin().describeTopic(topic))
      for (let partition = 0; partition < PARTITIONS; partition++)
        this.checker.of({ topicId, partition }).startsAnywhere = true
    }
    new Observer(this.world.process('observer').ports, this.checker).start()
    for (const step of this.plan.steps) clock.after(step.atMs, () => this.take(step))
    const producer = this.client.producer({ acks: 'all' })
    for (let round = 0; round < FAULTS_END_MS / WRITE_MS; round++) {
      const records = TOPICS.flatMap((topic) =>
        [0, 0, 1, 1].map((key) => ({ topic, key: `${round}-${key}`, value: 'v' })),
      )
      void producer.sendBatch(records).catch(ignoreTransient)
      await this.pause(WRITE_MS)
    }
    this.trace('the faults end')
    this.faults.clearFaults()
    await this.topicChanges
    await producer.close()
    const admin = this.client.admin()
    for (const topic of TOPICS) {
      const { topicId } = await this.retry(() => admin.describeTopic(topic))
      const ends = await this.retry(() => admin.listOffsets(topic, 'latest'))
      this.ends.push(...ends.map((end) => ({ ...end, topic, topicId })))
    }
  }

  private take(step: GroupStep): void {
    if (step.kind === 'fault') this.faults.take(step.fault)
    else if (!('slot' in step))
      this.topicChanges = this.topicChanges.then(() => this.changeTopic(step.kind))
    else if (this.changeMember(step)) {
      this.trace(`${memberHost(step.slot)}: ${step.kind}`)
      this.faults.hit(step.kind)
    }
  }

  private changeMember(step: Extract<GroupStep, { slot: number }>): boolean {
    const worker = this.workers.get(step.slot)
    if (worker?.process.alive !== true) {
      if (step.kind === 'join')
        this.workers.set(step.slot, new Worker(this, this.checker, this.plan, step.slot))
      return step.kind === 'join'
    }
    const { process: running } = worker
    if (step.kind === 'join' || running.paused) return false
    if (step.kind === 'suspend') {
      running.pause()
      this.world.clock.after(step.forMs, () => running.resume({ timersFirst: true }))
    } else if (step.kind === 'leave') worker.leave()
    else running.kill()
    return true
  }

  private async changeTopic(kind: 'recreate' | 'add-partitions'): Promise<void> {
    if (this.plan.fromLatest && !this.checker.hasStarted) return
    const admin = this.client.admin()
    this.trace(`topics: ${kind}`)
    this.faults.hit(kind)
    if (kind === 'recreate') {
      await admin.deleteTopic(RECREATED, { timeoutMs: CONVERGE_MS }).catch(ignoreTransient)
      await this.create(RECREATED)
      return
    }
    const { policy } = await this.retry(() => admin.describeTopic(GROWING))
    await this.retry(() => admin.addPartitions(GROWING, policy.partitions + 1))
  }

  private async create(topic: string): Promise<void> {
    const policy = { partitions: PARTITIONS, replicationFactor: BROKERS }
    await this.retry(() => this.client.admin().createTopic(topic, { policy, ifNotExists: true }))
  }

  private async retry<T>(call: () => Promise<T>): Promise<T> {
    for (;;) {
      const result = await call().catch(ignoreTransient)
      if (result !== undefined) return result
      await this.pause(WRITE_MS)
    }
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
