// The brokers of the combined scenario, each with a Kafka listener, and their faults.

import { prng } from '../../../base/prng.ts'
import { sleep } from '../../../base/timing.ts'
import { CAPABILITIES } from '../../../broker/capabilities.ts'
import type { ObjectStoreSettings } from '../../../broker/common/options.ts'
import { activeRange, openOf } from '../../../core/metadata/lookup.ts'
import type { Topic } from '../../../core/metadata/types.ts'
import { SEGMENT_TIMING } from '../../../core/segment/types.ts'
import { DEFAULT_MEMORY_BYTES, memoryLimits } from '../../../model/memory-limits.ts'
import { MIB } from '../../../model/topic/policy.ts'
import { ID_EXPIRY_MS_MIN, TRANSACTION_LIMITS } from '../../../model/transaction/types.ts'
import type { Clock } from '../../../ports/clock.ts'
import type { ObjectStore } from '../../../ports/object-store.ts'
import type { ServerSettings } from '../../../server/types.ts'
import { SEGMENTS_DIR } from '../../../storage/remote/keys.ts'
import { Machine } from '../../machine.ts'
import { type MachineClock, plannedClock } from '../../ports/machine-clock.ts'
import { SimObjectStore } from '../../ports/object-store.ts'
import { brokerHost, brokerSettings, membershipOf, SMALL_FILES } from '../../settings.ts'
import { KAFKA_PORT } from '../../workloads/kafka-client.ts'
import { FaultInjector } from '../cluster/faults.ts'
import { METADATA_TIMING } from '../cluster/machines.ts'
import { Operator } from '../membership/operator.ts'
import { DataFaults } from '../replication/data-faults.ts'
import type { Context, Workload } from './context.ts'
import { SESSION_MS } from './ownership.ts'
import { memberHost } from './plan.ts'
import type { Step } from './step.ts'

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
  private readonly context: Context
  private readonly faults: FaultInjector
  private readonly dataFaults: DataFaults
  private readonly operator: Operator
  private readonly wrongClock: MachineClock
  private slowJournalUntilMs = 0

  constructor(context: Context) {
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
    const machines = clocks.map((clock, broker) => {
      const host = brokerHost(broker)
      // A lone broker takes an error below an hour for an outage, and below level 3 any error. One of
      // two deletes nothing without its peer, but a slow clock still dates its segments too early.
      const onStart = (): void => {
        const isUnnoticed =
          clocks.length === 1 &&
          (plan.featureLevel !== undefined || Math.abs(clock.wallShiftMs) < HOUR_MS)
        if (isUnnoticed || (clocks.length === 2 && clock.wallShiftMs < 0)) this.setClockError(0)
        if (clocks.length === 1 && clock.wallShiftMs !== 0)
          context.count('lone starts with a wrong clock')
      }
      const settings = (): ServerSettings => this.settingsOf(host)
      return new Machine(
        world,
        { host, settings, clock, onStart, startMsMax: Infinity, openObjectStore },
        context,
      )
    })
    this.machines = machines
    const members = plan.groups.flatMap(({ name, members: length }) =>
      Array.from({ length }, (_, slot) => memberHost(name, slot)),
    )
    const hosts = [...machines.map(({ host }) => host), ...members, 'writer', 'scanner', 'admin']
    const { ports } = world.process('operator')
    const shared = { world, machines, watcher: context }
    const ignore = (): void => {}
    this.operator = new Operator({ ports, brokers: machines.length, watcher: context })
    this.faults = new FaultInjector({ ...shared, hosts, onDiskLost: ignore })
    this.dataFaults = new DataFaults({
      ...shared,
      operator: this.operator,
      onFilesLost: ignore,
      onFlipped: ignore,
    })
  }

  /** Fewer than three brokers cannot keep a wrong clock out of the segments' timestamps. */
  get hasReliableTime(): boolean {
    const { brokers, steps } = this.context.plan
    return brokers.length > 2 || steps.every(({ kind }) => kind !== 'wrong-clock')
  }

  /** The newest metadata of a topic. For aiming faults and counting, never for a check. */
  metadataOf(name: string): Topic | undefined {
    let newest: Topic | undefined
    for (const { shards } of this.machines) {
      for (let shard = 0; shard < (shards?.count ?? 0); shard++) {
        const topic = shards?.stateMachineOf(shard).state.topicsByName.get(name)
        if (topic !== undefined && topic.version > (newest?.version ?? -1)) newest = topic
      }
    }
    return newest
  }

  /** The index of the broker that leads a partition. For aiming faults. */
  leaderOf(name: string, partition: number): number | undefined {
    const topic = this.metadataOf(name)
    const range = topic && activeRange(topic, partition)
    const leader = range && openOf(range)?.replicas[0]
    const broker = this.machines.findIndex(({ nodeId }) => nodeId === leader)
    return leader === undefined || broker < 0 ? undefined : broker
  }

  take(step: Step): void {
    const { context } = this
    if (step.kind === 'fault') this.faults.take(step.fault)
    else if (step.kind === 'slow-broker') this.slowBroker(step)
    else if (step.kind === 'full' || step.kind === 'drain') {
      if (this.dataFaults.take({ ...step, kind: step.kind })) context.count(step.kind)
    } else if (step.kind === 'slow-metadata') this.slowJournals(step.journalMs, step.forMs)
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
    this.dataFaults.calm()
    faults.clearFaults()
    for (const [kind, times] of faults.hits) context.count(kind, times)
    // A timed-out drain may apply after it was undone. The operator's polling corrects that.
    operator.start()
    while (!this.machines.every(({ ready }) => ready)) await context.sleep(100)
  }

  /** Stops the brokers under load. Describes any memory that clients are still charged for. */
  async shutDown(): Promise<string | undefined> {
    const budgets = this.machines.map(({ host, memory }) => ({ host, memory }))
    await Promise.all(this.machines.map((machine) => machine.stop(HOUR_MS)))
    for (const { host, memory } of budgets) {
      this.context.count('evictions', memory?.evictions ?? 0)
      for (const [name, { bytes, waiting }] of Object.entries(memory?.pools ?? {})) {
        if (bytes > 0 || waiting > 0)
          return `the ${name} pool of ${host} has ${bytes} bytes and ${waiting} waiters`
      }
    }
    return undefined
  }

  private slowBroker(step: Extract<Step, { kind: 'slow-broker' }>): void {
    this.faults.take({ ...step, kind: 'slow-disk' })
    this.context.world.clock.after(step.forMs, () => {
      if (this.machines[step.broker]?.isDegraded === true) this.context.count('degraded brokers')
    })
  }

  private setClockError(errorMs: number): void {
    const byMs = errorMs - this.wrongClock.wallShiftMs
    if (byMs !== 0) this.machines[this.context.plan.wrongClock]?.setWall(byMs)
  }

  private settingsOf(host: string): ServerSettings {
    const { plan } = this.context
    const limits = memoryLimits(DEFAULT_MEMORY_BYTES)
    const { brokers, compaction, pools, featureLevel = CAPABILITIES.featureLevel } = plan
    return {
      ...brokerSettings(host, SMALL_FILES),
      displayName: host,
      defaultReplicationFactor: Math.min(3, brokers.length),
      metadataShards: plan.isWide === true ? 8 : 2,
      ...(plan.isWide === true && { watchLimits: WATCH_LIMITS, metadataEntriesKept: 4 }),
      metadataTiming: METADATA_TIMING,
      segmentTiming: { ...SEGMENT_TIMING, repairDelayMs: 3000 },
      leaseSyncMs: 250,
      membership: membershipOf([0], 60_000),
      compaction,
      ...(plan.hasChain === true && {
        transactions: { ...TRANSACTION_LIMITS, idExpiryMs: ID_EXPIRY_MS_MIN },
      }),
      objectStore: plan.objectStore && OBJECT_STORE,
      memory: pools && { ...limits, pools: { ...limits.pools, ...pools } },
      capabilities: { ...CAPABILITIES, featureLevel },
      kafka: {
        port: KAFKA_PORT,
        advertiseHost: host,
        advertisePort: 0,
        requestBytesMax: 4 * MIB,
        autoCreateTopics: false,
        consumerTiming: { sessionTimeoutMs: SESSION_MS, heartbeatIntervalMs: 700 },
      },
    }
  }
}
