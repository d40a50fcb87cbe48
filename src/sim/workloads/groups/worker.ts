// A simulated application: one group consumer that reports what it sees to the checker.

import { assert } from '../../../base/assert.ts'
import { EastGuardError } from '../../../base/errors.ts'
import { sleep } from '../../../base/timing.ts'
import type { Client, ConsumerRecord } from '../../../client/api.ts'
import type {
  AssignedPartition,
  GroupConsumer,
  RevokeReason,
  TopicPartition,
} from '../../../client/group/api.ts'
import { isTransient } from '../../../client/group/member-offsets.ts'
import { exempt } from '../../checkers/exemptions.ts'
import type { GroupChecker } from '../../checkers/native-group.ts'
import type { Context } from '../../context.ts'
import type { SimProcess } from '../../process.ts'
import { connectClient } from '../client.ts'
import type { SlotPlan, WorkersPlan } from '../plan.ts'
import { memberHost, WORKERS } from '../plan.ts'

export class Worker {
  readonly process: SimProcess
  /** By topic name and partition. */
  readonly owned: Map<string, AssignedPartition> = new Map()
  private readonly context: Context
  private readonly checker: GroupChecker
  private readonly host: string
  private readonly plan: SlotPlan
  private readonly healthy: boolean
  private readonly client: Client
  private readonly consumer: GroupConsumer
  private readonly mayFollowCrash: boolean
  private wasAssigned = false

  constructor(
    context: Context,
    checker: GroupChecker,
    plan: WorkersPlan,
    slot: number,
    isSuccessor: boolean,
  ) {
    this.mayFollowCrash = isSuccessor && !plan.healthyMembers
    const host = memberHost(WORKERS, slot)
    this.context = context
    this.checker = checker
    this.host = host
    this.plan = plan.slots[slot] as SlotPlan
    this.healthy = plan.healthyMembers
    this.process = context.world.process(host, undefined, ({ level, message }) => {
      if (level === 'warn') context.trace(`${host}: ${message}`)
    })
    this.client = connectClient(context, host, this.process.ports)
    this.consumer = this.client.consumer({
      group: WORKERS,
      pattern: /^orders-/,
      from: plan.fromLatest ? 'latest' : 'earliest',
      // Leaves finished records uncommitted when a member fails.
      autoCommitIntervalMs: 5000,
      metadataRefreshMs: 1000,
      ...(this.plan.isStatic && { instanceId: host }),
      onAssigned: (partitions) => this.onAssigned(partitions),
      onRevoked: (partitions, reason) => this.onRevoked(partitions, reason),
    })
    void this.run()
  }

  leave(): void {
    void this.consumer.close()
  }

  private async run(): Promise<void> {
    try {
      for await (const record of this.consumer) await this.handle(record)
    } catch (error) {
      const expected =
        error instanceof EastGuardError &&
        ((error.retriable && !this.wasAssigned && exempt('member-exits-on-time-out')) ||
          (error.code === 'INSTANCE_FENCED' &&
            this.mayFollowCrash &&
            exempt('late-join-of-crashed-member')))
      if (expected) this.context.trace(`${this.host} exits: ${error.code}`)
      else this.context.violation(`${this.host} failed: ${String(error)}`)
    }
    await this.client.close()
    this.process.kill()
  }

  private async handle({ topic, partition, offset }: ConsumerRecord): Promise<void> {
    const { clock, random } = this.process.ports
    const owned = this.owned.get(`${topic}:${partition}`)
    assert(owned !== undefined, 'records are delivered between onAssigned and onRevoked')
    const history = this.checker.of(owned)
    history.onDelivered(owned.epoch, offset)
    this.context.count('delivered')
    const work = sleep(clock, random.float() * this.plan.workMs).then(() =>
      history.onProcessed(offset),
    )
    if (this.plan.style === 'deferred') {
      const deferred = this.consumer.defer()
      void work.then(() => deferred.finish())
      return
    }
    await work
    if (this.plan.style !== 'manual' || random.float() > 0.3) return
    try {
      await this.consumer.commit([{ topic, partition, offset: offset + 1 }])
      history.onCommitted(owned.epoch, offset + 1)
    } catch (error) {
      if (!isTransient(error)) throw error
    }
  }

  private onAssigned(partitions: readonly AssignedPartition[]): void {
    this.wasAssigned = true
    this.checker.hasStarted = true
    for (const each of partitions) {
      const name = `${each.topic}:${each.partition}`
      this.context.trace(`${this.host} is assigned ${name} at ${each.offset}, epoch ${each.epoch}`)
      assert(!this.owned.has(name), 'a partition is revoked before it is assigned again')
      this.owned.set(name, each)
      this.checker.of(each).onAssigned(each.epoch, each.offset)
    }
  }

  private onRevoked(partitions: readonly TopicPartition[], reason: RevokeReason): void {
    const names = partitions.map(({ topic, partition }) => `${topic}:${partition}`)
    this.context.trace(`${this.host} gives up ${names.join(' ')}: ${reason}`)
    this.context.count(`revoked: ${reason}`)
    for (const name of names) this.owned.delete(name)
    if (reason === 'lost' && this.healthy)
      this.context.violation(`${this.host} was evicted although only brokers failed`)
  }
}
