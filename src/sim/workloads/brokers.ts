// The brokers of the combined scenario, each with a Kafka listener, and their faults.

import { prng } from '../../base/prng.ts'
import { sleep } from '../../base/timing.ts'
import { CAPABILITIES } from '../../broker/capabilities.ts'
import type { ObjectStoreSettings } from '../../broker/common/options.ts'
import { activeRange, openOf } from '../../core/metadata/lookup.ts'
import { SEGMENT_TIMING } from '../../core/segment/types.ts'
import { DEFAULT_MEMORY_BYTES, memoryLimits } from '../../model/memory-limits.ts'
import { MIB } from '../../model/topic/policy.ts'
import { ID_EXPIRY_MS_MIN, TRANSACTION_LIMITS } from '../../model/transaction/types.ts'
import type { Clock } from '../../ports/clock.ts'
import type { ObjectStore } from '../../ports/object-store.ts'
import { SEGMENTS_DIR } from '../../storage/remote/keys.ts'
import { exempt } from '../checkers/exemptions.ts'
import { SESSION_MS } from '../checkers/ownership.ts'
import type { Settings } from '../cluster.ts'
import { addBroker, METADATA_TIMING } from '../context.ts'
import { injectHalfFailure } from '../faults/half-failures.ts'
import { FaultInjector } from '../faults/injector.ts'
import { Machine } from '../machine.ts'
import { newestTopic } from '../newest-topics.ts'
import { type MachineClock, plannedClock } from '../ports/machine-clock.ts'
import { SimObjectStore } from '../ports/object-store.ts'
import { brokerHost, SMALL_FILES } from '../settings.ts'
import { kafkaSettings } from './kafka-client.ts'
import { Operator } from './operator.ts'
import type { Step } from './plan.ts'
import { memberHost, SCHEDULING_HOSTS, WORKERS } from './plan.ts'
import type { CombinedContext, Workload } from './workload.ts'

const HOUR_MS = 3_600_000
/** Names the cluster's own store, behind a link on which each read of a segment takes seconds. */
export const SLOW_STORE_URL = 'slow'
const SLOW_READ_MS = 5000
export const OBJECT_STORE: ObjectStoreSettings = {
  url: 'simulated',
  uploadBytesPerSecond: 4 * MIB,
  deleteDelayMs: 2000,
  abandonedMs: 20_000,
  backupIntervalMs: 0,
  backupsKept: 1,
}
const WATCH_LIMITS = { watchesMax: 2, expiryMs: 1500, minimumMs: 200 }

export class Brokers implements Workload {
  readonly machines: readonly Machine[]
  readonly objectStore: SimObjectStore | undefined
  private readonly context: CombinedContext
  private readonly faults: FaultInjector

  private readonly operator: Operator
  private readonly wrongClock: MachineClock
  private slowJournalUntilMs = 0

  constructor(context: CombinedContext) {
    const { plan, world } = context
    const clocks = plan.brokers.map(plannedClock)
    this.context = context
    this.wrongClock = clocks[plan.wrongClock] as MachineClock
    const objectStore =
      plan.objectStore &&
      new SimObjectStore(world.clock, prng(plan.seed), {
        timeoutMs: 3000,
        ignoresConditions: plan.objectStore.ignoresConditions === true,
      })
    this.objectStore = objectStore
    const openObjectStore =
      objectStore &&
      ((url: string, clock: Clock): ObjectStore => {
        const store = objectStore.connect(clock)
        const get: ObjectStore['get'] = (key, range) =>
          sleep(clock, key.startsWith(SEGMENTS_DIR) ? SLOW_READ_MS : 0).then(() =>
            store.get(key, range),
          )
        return url === SLOW_STORE_URL ? { ...store, get } : store
      })
    this.machines = clocks.map((clock) => {
      const onStart = (): void => {
        const isUnnoticed = Math.abs(clock.wallShiftMs) < HOUR_MS
        const mustBeRight =
          clocks.length === 1 ? isUnnoticed : clocks.length === 2 && clock.wallShiftMs < 0
        if (mustBeRight && clock.wallShiftMs !== 0 && exempt('start-with-wrong-clock'))
          this.setClockError(0)
        if (clocks.length === 1 && clock.wallShiftMs !== 0)
          context.count('lone starts with a wrong clock')
      }
      const settings = (broker: number): Settings => this.settingsOf(brokerHost(broker))
      return addBroker(context, { settings, clock, onStart, openObjectStore })
    })
    const members = plan.groups.flatMap(({ name, members: length }) =>
      Array.from({ length }, (_, slot) => memberHost(name, slot)),
    )
    const workers = plan.workers?.slots.map((_, slot) => memberHost(WORKERS, slot)) ?? []
    const schedulers = plan.hasSchedules === true ? SCHEDULING_HOSTS : []
    this.operator = new Operator(context)
    this.faults = new FaultInjector(context, {
      clients: [...members, ...workers, ...schedulers, 'writer', 'scanner', 'admin'],
      operator: this.operator,
    })
  }

  /** Fewer than three brokers cannot keep a wrong clock out of the segments' timestamps. */
  get hasReliableTime(): boolean {
    const { brokers, steps } = this.context.plan
    return brokers.length > 2 || steps.every(({ kind }) => kind !== 'wrong-clock')
  }

  /** The index of the broker that leads a partition. For aiming faults. */
  leaderOf(name: string, partition: number): number | undefined {
    const topic = newestTopic(this.machines, name)
    const range = topic && activeRange(topic, partition)
    const leader = range && openOf(range)?.replicas[0]
    const broker = this.machines.findIndex(({ nodeId }) => nodeId === leader)
    return leader === undefined || broker < 0 ? undefined : broker
  }

  take(step: Step): void {
    const { context } = this
    if (step.kind === 'fault') this.faults.take(step.fault)
    else if (step.kind === 'replace') this.replace(step)
    else if (step.kind === 'slow-broker') this.slowBroker(step)
    else if (step.kind === 'half-failure') this.halfFail(step)
    else if (step.kind === 'full' || step.kind === 'drain')
      this.faults.take({ ...step, kind: step.kind })
    else if (step.kind === 'crash-at-output') this.crashAtOutput(step.broker, step.afterMs)
    else if (step.kind === 'slow-metadata') this.slowJournals(step.journalMs, step.forMs)
    else if (
      step.kind === 'wrong-clock' &&
      this.machines[context.plan.wrongClock]?.ready === true
    ) {
      this.setClockError(step.byMs)
      context.world.clock.after(step.forMs, () => this.setClockError(0))
      context.count(step.kind)
    }
  }

  /** Delays metadata commands between their proposal and their effect. */
  slowJournals(writeMs: number, forMs: number): void {
    const { context } = this
    this.slowJournalUntilMs = context.nowMs() + forMs
    for (const { disk } of this.machines) {
      disk.before = ({ kind, path }) =>
        kind === 'write' && path.startsWith('journal') && context.nowMs() < this.slowJournalUntilMs
          ? context.sleep(writeMs)
          : undefined
    }
  }

  async recover(): Promise<void> {
    const { context, faults, operator } = this
    this.slowJournalUntilMs = 0
    this.setClockError(0)

    faults.clearFaults()
    operator.start()
    await context.cluster.until('the brokers are up again', () => context.cluster.ready, Infinity)
  }

  /** Stops the brokers under load. Describes any memory that clients are still charged for. */
  async shutDown(): Promise<string | undefined> {
    const budgets = this.machines.map(({ host, memory }) => ({ host, memory }))
    await Promise.all(this.machines.map((machine) => machine.stop()))
    for (const { host, memory } of budgets) {
      this.context.count('evictions', memory?.evictions ?? 0)
      for (const [name, { bytes, waiting }] of Object.entries(memory?.pools ?? {})) {
        if (bytes > 0 || waiting > 0)
          return `the ${name} pool of ${host} has ${bytes} bytes and ${waiting} waiters`
      }
    }
    return undefined
  }

  private crashAtOutput(broker: number, afterMs: number): void {
    const { disk } = this.context.cluster.machine(broker)
    disk.before = ({ path }) => {
      if (!/\/00001\d+\.log$/.test(path)) return
      disk.before = undefined
      this.context.count('crashes at an output')
      const fault = { kind: 'power-cut', brokers: [broker], keep: 'some', downMs: [1] } as const
      this.context.world.clock.after(afterMs, () => this.faults.take(fault))
    }
  }

  private replace({ broker, downMs, removedAfterMs }: Extract<Step, { kind: 'replace' }>): void {
    const { nodeId } = this.context.cluster.machine(broker)
    this.faults.take({ kind: 'wipe', broker, downMs })
    this.context.world.clock.after(removedAfterMs, () => {
      if (nodeId !== undefined) void this.operator.setRole(nodeId, 'removed')
    })
  }

  private slowBroker(step: Extract<Step, { kind: 'slow-broker' }>): void {
    this.faults.take({ ...step, kind: 'slow-disk' })
    this.context.world.clock.after(step.forMs, () => {
      if (this.machines[step.broker]?.isDegraded === true) this.context.count('degraded brokers')
    })
  }

  private halfFail({ fault, forMs }: Extract<Step, { kind: 'half-failure' }>): void {
    const { context } = this
    context.trace(`half-failure: ${JSON.stringify(fault)}`)
    const { end } = injectHalfFailure(context, fault)
    context.world.clock.after(forMs, () => {
      if (this.machines.some(({ isDegraded }) => isDegraded)) context.count('excluded brokers')
      end()
    })
  }

  private setClockError(errorMs: number): void {
    const byMs = errorMs - this.wrongClock.wallShiftMs
    if (byMs !== 0) this.machines[this.context.plan.wrongClock]?.setWall(byMs)
  }

  private settingsOf(host: string): Settings {
    const { plan } = this.context
    const limits = memoryLimits(DEFAULT_MEMORY_BYTES)
    const { brokers, compaction, pools, featureLevel = CAPABILITIES.featureLevel } = plan
    return {
      ...SMALL_FILES,
      displayName: host,
      defaultReplicationFactor: Math.min(3, brokers.length),
      metadataShards: plan.isWide === true ? 8 : 2,
      ...(plan.isWide === true && { watchLimits: WATCH_LIMITS, metadataEntriesKept: 4 }),
      metadataTiming: METADATA_TIMING,
      segmentTiming: { ...SEGMENT_TIMING, repairDelayMs: 3000 },
      leaseSyncMs: 250,

      compaction,
      ...(plan.hasChain === true && {
        transactions: { ...TRANSACTION_LIMITS, idExpiryMs: ID_EXPIRY_MS_MIN },
      }),
      objectStore: plan.objectStore && OBJECT_STORE,
      memory: pools && { ...limits, pools: { ...limits.pools, ...pools } },
      capabilities: { ...CAPABILITIES, featureLevel },
      kafka: {
        ...kafkaSettings(host),
        consumerTiming: { sessionTimeoutMs: SESSION_MS, heartbeatIntervalMs: 700 },
      },
    }
  }
}
