// Replication scenario: runs three or five brokers with producers and consumers for 60 virtual
// seconds. In liveness mode, faults end at 40 s and the cluster must converge [I14].
//
// Checked by RecordChecker [I1 I4 I5 I10 I11], DiskChecker [I2 I7], SegmentChecker [I3 I6 I14] and
// TopicChurn [I15]. Runs are deterministic.

import type { Topic } from '../../../core/metadata/types.ts'
import { SEGMENT_TIMING } from '../../../core/segment/types.ts'
import { shardOfName } from '../../../model/cluster/shards.ts'
import type { TopicId } from '../../../model/ids.ts'
import { POLICY_DEFAULTS } from '../../../model/topic/policy.ts'
import { DiskChecker, type RequiredCopies } from '../../checkers/disks.ts'
import { exempt } from '../../checkers/exemptions.ts'
import { nameIn, RecordChecker } from '../../checkers/records.ts'
import { EXPIRING_TOPIC, missingOf, SegmentChecker } from '../../checkers/segments.ts'
import { ViewChecker } from '../../checkers/views.ts'
import type { Settings } from '../../cluster.ts'
import { addBroker, METADATA_TIMING } from '../../context.ts'
import type { AimedStep } from '../../faults/aimed.ts'
import { brokersByRole, placed } from '../../faults/aimed.ts'
import { FaultInjector } from '../../faults/injector.ts'
import { newestTopics } from '../../newest-topics.ts'
import { plannedClock } from '../../ports/machine-clock.ts'
import { brokerHost, membershipOf } from '../../settings.ts'
import { type Loop } from '../../simulation.ts'
import { CLIENT_TIMEOUT_MS, connectClient, retry } from '../../workloads/client.ts'
import { kafkaSettings } from '../../workloads/kafka-client.ts'
import { Operator } from '../../workloads/operator.ts'
import { GroupReader } from '../../workloads/records/group-reader.ts'
import type { ReaderPlan } from '../../workloads/records/reader.ts'
import { Reader } from '../../workloads/records/reader.ts'
import { leftoverOf, Resizes } from '../../workloads/records/resizes.ts'
import { CHURN_HOST, TopicChurn } from '../../workloads/records/topic-churn.ts'
import type { WriterPlan } from '../../workloads/records/writer.ts'
import { Writer } from '../../workloads/records/writer.ts'
import { ScenarioRun } from '../run.ts'
import type { ReplicationStep } from './plan.ts'
import { durationsOf, type ReplicationPlan, RUN_MS, type TopicPlan } from './plan.ts'

const START_MS_MAX = 60_000
/** Time allowed for convergence after the last fault. */
const CONVERGE_MS = 90_000
/** Poll often: if a replica is dropped too early, its replacement may catch up moments later. */
const CHECK_MS = 20
const STOP_MS = 15_000
/** Low enough that automatic splits and merges compete with the requested ones. */
const AUTO_RANGES = { splitBytesPerSecond: 3000, splitWindowMs: 1000, mergeWindowMs: 2000 }
/** Shortened timings, to keep runs brief. */
const TIMING = { ...SEGMENT_TIMING, repairDelayMs: 4000 }
const REPLACE_MS = 8000

/** Brokers find each other through SWIM. Once wiped, the first one no longer founds the cluster. */
export function replicationSettings(
  plan: ReplicationPlan,
  broker: number,
  isWiped: boolean = false,
): Settings {
  return {
    ...plan.settings,
    displayName: brokerHost(broker),
    // The system topics of the group must survive the loss of a disk, like the other topics.
    ...(plan.elastic === true && { defaultReplicationFactor: 3 }),
    drainTimeoutMs: plan.drainTimeoutMs,
    metadataShards: plan.shards,
    metadataTiming: METADATA_TIMING,
    segmentTiming: { ...TIMING, frozenTimeoutMs: plan.frozenTimeoutMs },
    leaseSyncMs: 250,
    ...(plan.writers.some(({ kafka }) => kafka) && { kafka: kafkaSettings(brokerHost(broker)) }),
    membership: membershipOf(broker === 0 && !isWiped ? [0] : [...plan.brokers.keys()], REPLACE_MS),
  }
}

export class ReplicationRun extends ScenarioRun<ReplicationPlan> {
  private readonly machines = this.cluster.machines
  private readonly checker = new RecordChecker(this)
  private readonly faults: FaultInjector
  private readonly operator: Operator
  private readonly disks: DiskChecker
  private readonly segments: SegmentChecker
  private readonly writers: readonly Writer[]
  private readonly readers: readonly Reader[]
  private readonly churn: TopicChurn
  private readonly resizes: Resizes | undefined
  private readonly group: GroupReader | undefined
  private readonly wiped = new Set<number>()
  /** By the topic's index in the plan. */
  private readonly topicIds: TopicId[] = []

  constructor(plan: ReplicationPlan, loop: Loop) {
    super(plan, loop)
    const settings = (broker: number): Settings =>
      replicationSettings(plan, broker, this.wiped.has(broker))
    for (const clock of plan.brokers) addBroker(this, { settings, clock: plannedClock(clock) })
    const clients = [...plan.writers, ...plan.readers].map(({ host }) => host)
    this.operator = new Operator(this)
    this.faults = new FaultInjector(this, {
      clients: [...clients, CHURN_HOST, 'operator'],
      operator: this.operator,
    })
    this.disks = new DiskChecker(this, this.faults)
    this.segments = new SegmentChecker(
      this.machines,
      this,
      (key, { policy }, { endEntry = 0, replicas }) =>
        this.disks.mustRemain(key, endEntry, policy.replicationFactor, replicas),
    )
    this.churn = new TopicChurn(this, this.checker, plan.writers.length)
    this.writers = plan.writers.map((writer, number) => this.newWriter(writer, number))
    this.readers = plan.readers.map((reader, number) => this.newReader(reader, number))
    if (plan.elastic !== true) return
    this.resizes = new Resizes(this)
    this.group = new GroupReader(this, this.checker, this.topic(0).name)
  }

  private newWriter(plan: WriterPlan, number: number): Writer {
    const { checker, segments, disks } = this
    const topic = this.topic(plan.topic)
    const id = (): TopicId => this.topicIds[plan.topic] as TopicId
    return new Writer(this, {
      plan,
      number,
      topic,
      checker,
      beginOf: (partition) => segments.beginOf(id(), partition),
      onAcknowledged: (name, { partition, offset }) => {
        const sealed = segments.sealedHoldersOf(id(), partition, offset)
        const due = (): RequiredCopies => {
          if (sealed !== undefined) return sealed
          const holders = segments.holdersOf(id(), partition, offset)
          return holders === undefined ? topic.minInsync : [holders]
        }
        disks.mustHave(
          () => name,
          due,
          sealed === undefined ? 'acknowledged' : 'acknowledged by a seal',
        )
      },
    })
  }

  private newReader(plan: ReaderPlan, number: number): Reader {
    const { name, minInsync } = this.topic(plan.topic)
    return new Reader(this, {
      plan,
      topic: name,
      seed: this.plan.seed * 31 + 1000 + number,
      checker: this.checker,
      onRead: (value) =>
        this.disks.mustHave(
          () => nameIn(value),
          () => minInsync,
          'read',
        ),
    })
  }

  private topic(index: number): TopicPlan {
    return this.plan.topics[index] as TopicPlan
  }

  protected async execute(): Promise<void> {
    const { clock } = this.world
    const { machines, plan, readers } = this
    for (const machine of machines) machine.start()
    await this.until('the brokers have found one another', () => this.cluster.ready, START_MS_MAX)
    // Disk loss is tolerated only once the metadata is replicated.
    await this.until('the metadata has its members', () => this.isReplicated(), START_MS_MAX)
    await this.untilAll('topics are created', [this.createTopics()], START_MS_MAX)
    this.checkEvery(CHECK_MS, this.segments, new ViewChecker(machines, this))

    const begin = this.nowMs()
    for (const step of plan.steps) clock.after(step.atMs, () => this.take(step))
    const { runMs, faultsEndMs } = durationsOf(plan)
    clock.after(faultsEndMs, () => {
      this.faults.clearFaults()
      this.operator.start()
    })
    const following = readers.map((reader) => reader.work(begin + runMs))
    if (this.group !== undefined) following.push(this.group.work())
    const writing = this.writers.map((writer) => writer.work(begin + runMs))
    writing.push(this.churn.work(begin + faultsEndMs - CLIENT_TIMEOUT_MS))
    if (this.resizes !== undefined) writing.push(this.resizes.work(begin + runMs))
    await this.untilAll('all writers have ended', writing, RUN_MS + START_MS_MAX)

    const mustConverge = !(plan.mode === 'safety' && exempt('safety-mode'))
    if (mustConverge) await this.checkLiveness()
    for (const reader of readers) reader.end()
    this.group?.end()
    await this.untilAll('all readers have ended', following, START_MS_MAX)
    if (!mustConverge) {
      const passes = readers.map((reader) => reader.pass(5000).then(() => {}))
      await this.untilAll('the final read completes', passes, CONVERGE_MS)
    }
    await this.checkDisks(mustConverge)
    this.countWork()
  }

  private countWork(): void {
    const { sent, acknowledged, read } = this.checker
    const operations = this.readers.reduce((sum, { passes }) => sum + passes, sent)
    const counts = {
      operations,
      acknowledged,
      read,
      'seeds below 500 operations': operations < 500 ? 1 : 0,
      segments: this.segments.count,
      'topics deleted': this.churn.deleted,
      'group records': this.group?.records ?? 0,
    }
    for (const [event, times] of Object.entries(counts)) this.count(event, times)
  }

  private isReplicated(): boolean {
    return Array.from({ length: this.plan.shards }, (_, shard) => shard).every((shard) =>
      this.machines.some(({ shards }) => {
        const view = shards?.view(shard)
        return view?.role === 'leader' && view.settled && view.members.voters.length >= 3
      }),
    )
  }

  private async createTopics(): Promise<void> {
    const admin = connectClient(this, 'operator', this.cluster.clientPorts('maker')).admin()
    for (const topic of this.plan.topics) {
      const policy = {
        partitions: topic.partitions,
        ...(this.plan.elastic === true ? AUTO_RANGES : { rangeMode: 'fixed' as const }),
        ranges: topic.ranges ?? 1,
        replicationFactor: topic.replicas,
        minInsyncReplicas: topic.minInsync,
        segmentEntries: topic.segmentEntries,
        // It must delete nothing, although one clock is wrong by weeks.
        retentionMs: POLICY_DEFAULTS.retentionMs,
      }
      const { topicId } = await retry(this, () =>
        admin.createTopic(topic.name, { policy, ifNotExists: true }),
      )
      this.topicIds.push(topicId)
    }
  }

  private take(step: ReplicationStep): void {
    if (step.kind === 'aimed') return this.aim(step)
    if (step.kind === 'wipe') this.wiped.add(step.broker)
    this.faults.take(step)
  }

  private aim({ range, steps }: AimedStep): void {
    const brokers = brokersByRole(this.machines, this.topicIds[0] as TopicId, range)
    if (brokers === undefined) return
    this.count('aimed')
    for (const step of steps)
      this.world.clock.after(step.afterMs, () => this.take(placed(step, brokers)))
  }

  private async checkLiveness(): Promise<void> {
    const untilMs = this.nowMs() + CONVERGE_MS
    const removal = this.world.clock.after(CONVERGE_MS / 3, () => {
      void this.operator.removeAwaited(new Set(this.machines.map(({ nodeId }) => nodeId)))
    })
    await this.untilConverged(() => this.missing(), CONVERGE_MS)
    removal.cancel()
    const proofs = this.writers.map((writer) => writer.prove(untilMs))
    await this.untilAll('everything can be written', proofs, CONVERGE_MS)
    const passes = this.readers.map((reader) => reader.pass(CONVERGE_MS))
    await this.untilAll('everything can be read', passes, CONVERGE_MS)
    const caughtUp = (): boolean =>
      this.readers.every((reader) => reader.caughtUp) && this.group?.caughtUp !== false
    await this.until('tailing consumers have caught up', caughtUp, CONVERGE_MS)
    // The writes above may have rolled segments.
    await this.untilConverged(() => this.missing(), CONVERGE_MS)
    this.trace(`${this.machines.length} brokers, ${this.segments.count} sealed segments, converged`)
  }

  private missing(): string | undefined {
    const { machines, operator, plan } = this
    for (const [broker, machine] of machines.entries()) {
      if (!(machine.refuses && exempt('stale-disk-is-refused'))) continue
      this.wiped.add(broker)
      machine.wipe(1)
    }
    const live = new Set(machines.map(({ nodeId }) => nodeId))
    const down = machines.find(({ ready }) => !ready)
    if (down !== undefined) return `${down.host} is not up`
    if (operator.pending > 0) return 'operator requests are still pending'
    const left = this.churn.leftover(machines) ?? leftoverOf(newestTopics(machines), machines)
    if (left !== undefined) return left
    for (const { host, shards } of machines) {
      if (shards === undefined) return `${host} does not know the metadata`
      const topics = new Map<string, Topic>()
      for (const { current } of shards.copies.all) {
        for (const topic of current.topics.values()) topics.set(topic.name, topic)
      }
      for (const topic of plan.topics) {
        const known = topics.get(topic.name)
        // `views` checks that a partial view has the topics that it must have.
        if (known === undefined && shards.hasPartialView(shardOfName(topic.name, shards.count)))
          continue
        if (known === undefined) return `${host} does not know ${topic.name}`
        const missing = missingOf(known, topic.replicas, live)
        if (missing !== undefined) return `${host}: ${missing}`
      }
    }
    return undefined
  }

  /** Compares the replicas. After convergence, it also flushes them and checks that they are complete. */
  private async checkDisks(hasConverged: boolean): Promise<void> {
    if (this.over) return
    const { machines, disks } = this
    const topics = newestTopics(machines).filter(
      ({ name }) => !(name === EXPIRING_TOPIC && exempt('expiring-topic')),
    )
    disks.mustKeep()
    if (hasConverged) {
      await this.untilAll(
        'all brokers stop',
        machines.map((machine) => machine.stop()),
        STOP_MS,
      )
      if (this.over) return
      disks.mustBeComplete(topics)
    }
    disks.compare()
  }
}
