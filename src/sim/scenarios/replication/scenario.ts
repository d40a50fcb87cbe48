// Replication scenario: runs three or five brokers with producers and consumers for 60 virtual
// seconds. In liveness mode, faults end at 40 s and the cluster must converge [I14].
//
// Checked by RecordChecker [I1 I4 I5 I10 I11], DiskChecker [I2 I7], SegmentChecker [I3 I6 I14] and
// TopicChurn [I15]. Runs are deterministic.

import type { Topic } from '../../../core/metadata/types.ts'
import { shardOfName } from '../../../model/cluster/shards.ts'
import type { TopicId } from '../../../model/ids.ts'
import { POLICY_DEFAULTS } from '../../../model/topic/policy.ts'
import { DiskChecker, type RequiredCopies } from '../../checkers/disks.ts'
import { RecordChecker } from '../../checkers/records.ts'
import type { SegmentFiles } from '../../checkers/segment-files.ts'
import { missingOf, SegmentChecker } from '../../checkers/segments.ts'
import { ViewChecker } from '../../checkers/views.ts'
import { newestTopics } from '../../newest-topics.ts'
import { type Loop, Simulation } from '../../simulation.ts'
import { codeOf } from '../../workloads/client-error.ts'
import { CLIENT_TIMEOUT_MS, connect } from '../../workloads/client-settings.ts'
import { FaultInjector } from '../cluster/faults.ts'
import type { Step } from '../cluster/step.ts'
import { Operator } from '../membership/operator.ts'
import { brokersByRole, placed } from './aimed.ts'
import { Brokers } from './brokers.ts'
import { DataFaults } from './data-faults.ts'
import { GroupReader } from './group-reader.ts'
import { durationsOf, type ReplicationPlan, RUN_MS, type TopicPlan } from './plan.ts'
import { Reader } from './reader.ts'
import { EXPIRING_TOPIC, leftoverOf, Resizes } from './resizes.ts'
import type { AimedStep, DataStep, ReplicationStep } from './step.ts'
import { TopicChurn } from './topic-churn.ts'
import { Writer } from './writer.ts'

export interface ReplicationOutcome {
  readonly violations: readonly string[]
  readonly story: readonly string[]
  readonly operations: number
  readonly acknowledged: number
  readonly read: number
  readonly virtualMs: number
  /** Numbers of sealed segments and of durability checks. */
  readonly segments: number
  readonly looks: number
  readonly hits: Readonly<Record<string, number>>
}

const START_MS_MAX = 60_000
/** Time allowed for convergence after the last fault. */
const CONVERGE_MS = 90_000
/** Poll often: if a replica is dropped too early, its replacement may catch up moments later. */
const CHECK_MS = 20
const STOP_MS = 15_000
/** Low enough that automatic splits and merges compete with the requested ones. */
const AUTO_RANGES = { splitBytesPerSecond: 3000, splitWindowMs: 1000, mergeWindowMs: 2000 }
const DATA_STEPS: ReadonlySet<string> = new Set<DataStep['kind']>([
  'full',
  'flip',
  'flip-log',
  'lose-files',
  'drain',
])

export async function runReplication(
  plan: ReplicationPlan,
  loop: Loop,
): Promise<ReplicationOutcome> {
  const run = new Run(plan, loop)
  await run.whole()
  return run.outcome()
}

class Run extends Simulation {
  private readonly plan: ReplicationPlan
  private readonly checker = new RecordChecker()
  private readonly brokers: Brokers
  private readonly faults: FaultInjector
  private readonly dataFaults: DataFaults
  private readonly operator: Operator
  private readonly disks: DiskChecker
  private readonly ends: SegmentChecker
  private readonly views: ViewChecker
  private readonly writers: readonly Writer[]
  private readonly readers: readonly Reader[]
  private readonly passing: TopicChurn
  private readonly resizes: Resizes | undefined
  private readonly group: GroupReader | undefined
  private readonly flipped = new Set<number>()
  /** Topic ids by name. */
  private readonly ids = new Map<string, TopicId>()

  constructor(plan: ReplicationPlan, loop: Loop) {
    super(plan.seed, loop)
    const { world } = this
    this.plan = plan
    this.brokers = new Brokers(world, plan, this)
    const machines = this.brokers.all
    const clients = [...plan.writers, ...plan.readers, { host: 'p1' }].map(({ host }) => host)
    this.faults = new FaultInjector({
      world,
      machines,
      hosts: [...machines.map(({ host }) => host), ...clients, 'operator'],
      watcher: this,
      onDiskLost: (broker) => this.brokers.recordLoss(broker),
    })
    const { ports } = world.process('operator')
    this.operator = new Operator({ ports, brokers: machines.length, watcher: this })
    this.dataFaults = new DataFaults({
      world,
      machines,
      operator: this.operator,
      watcher: this,
      onFilesLost: (broker) => this.brokers.recordLoss(broker),
      onFlipped: (broker) => {
        this.brokers.recordLoss(broker)
        this.flipped.add(broker)
      },
    })
    const mayLack = (broker: number): boolean => this.brokers.mayLack(broker)
    const mayBeWrong = (broker: number): boolean => this.flipped.has(broker)
    this.disks = new DiskChecker({ machines, watcher: this, mayLack, mayBeWrong })
    this.views = new ViewChecker(this.brokers.all, this)
    this.ends = new SegmentChecker({
      machines,
      watcher: this,
      onDropped: (key, { policy }, { endEntry = 0, replicas }) =>
        this.disks.mustRemain(key, endEntry, policy.replicationFactor, replicas),
    })
    const passer = 'p1'
    const number = plan.writers.length
    this.passing = new TopicChurn({ ...this.common(passer, 2000), host: passer, number })
    this.writers = plan.writers.map((writer, number) => this.writer(writer, number))
    this.readers = plan.readers.map((reader, number) => this.reader(reader, number))
    if (plan.elastic !== true) return
    this.resizes = new Resizes({ ...this.common('e1', 3000), host: 'e1' })
    this.group = new GroupReader({ ...this.common('g1', 0), host: 'g1', topic: this.topic(0).name })
  }

  private common(host: string, salt: number) {
    const { plan, checker, world } = this
    return {
      ports: world.process(host).ports,
      brokers: plan.brokers.length,
      seed: plan.seed * 31 + salt,
      nowMs: () => world.clock.monotonic(),
      checker,
      watcher: this,
    }
  }

  private writer(plan: ReplicationPlan['writers'][number], number: number): Writer {
    return new Writer({
      ...this.common(plan.host, number),
      plan,
      number,
      topic: this.topic(plan.topic),
      beginOf: (topic, partition) => this.ends.beginOf(this.idOf(topic), partition),
      onAcknowledged: (name, topic, { partition, offset }) => {
        const id = this.idOf(topic)
        const sealed = this.ends.sealedHoldersOf(id, partition, offset)
        if (sealed !== undefined) {
          this.disks.mustHave(
            () => name,
            () => sealed,
            'acknowledged by a seal',
          )
          return
        }
        const due = (): RequiredCopies => {
          const holders = this.ends.holdersOf(id, partition, offset)
          return holders === undefined ? topic.minInsync : [holders]
        }
        this.disks.mustHave(() => name, due, 'acknowledged')
      },
    })
  }

  private reader(plan: ReplicationPlan['readers'][number], number: number): Reader {
    return new Reader({
      ...this.common(plan.host, 1000 + number),
      plan,
      topic: this.topic(plan.topic),
      onRead: (value, { minInsync }) =>
        this.disks.mustHave(
          () => nameOf(value),
          () => minInsync,
          'read',
        ),
    })
  }

  private idOf({ name }: TopicPlan): TopicId {
    return this.ids.get(name) as TopicId
  }

  private topic(index: number): TopicPlan {
    return this.plan.topics[index] as TopicPlan
  }

  async whole(): Promise<void> {
    const { clock } = this.world
    const { brokers, plan } = this
    for (const machine of brokers.all) machine.start()
    await this.until('the brokers have found one another', () => brokers.ready, START_MS_MAX)
    // Disk loss is tolerated only once the metadata is replicated.
    await this.until('the metadata has its members', () => this.isKept(), START_MS_MAX)
    await this.untilAll('topics are created', [this.makeTopics()], START_MS_MAX)
    this.look()
    const begin = clock.monotonic()
    for (const step of plan.steps) clock.after(step.atMs, () => this.take(step))
    const live = plan.mode === 'liveness'
    const { runMs, faultsEndMs } = durationsOf(plan)
    clock.after(faultsEndMs, () => this.calm())
    const following = this.readers.map((reader) => reader.work(begin + runMs))
    if (this.group !== undefined) following.push(this.group.work())
    const writing = this.writers.map((writer) => writer.work(begin + runMs))
    writing.push(this.passing.work(begin + faultsEndMs - CLIENT_TIMEOUT_MS))
    if (this.resizes !== undefined) writing.push(this.resizes.work(begin + runMs))
    await this.untilAll('all writers have ended', writing, RUN_MS + START_MS_MAX)
    if (live) await this.proveAll()
    for (const reader of this.readers) reader.end()
    this.group?.end()
    await this.untilAll('all readers have ended', following, START_MS_MAX)
    if (!live) await this.finalCheck()
    await this.compare(live)
  }

  private isKept(): boolean {
    const { all } = this.brokers
    return Array.from({ length: this.plan.shards }, (_, shard) => shard).every((shard) =>
      all.some(({ shards }) => {
        const view = shards?.view(shard)
        return view?.role === 'leader' && view.settled && view.members.voters.length >= 3
      }),
    )
  }

  private async makeTopics(): Promise<string | undefined> {
    const client = connect('operator', this.common('maker', 0))
    for (const topic of this.plan.topics) {
      const policy = {
        partitions: topic.partitions,
        ...(this.plan.elastic === true ? AUTO_RANGES : { rangeMode: 'fixed' as const }),
        ranges: topic.ranges ?? 1,
        replicationFactor: topic.replicas,
        minInsyncReplicas: topic.minInsync,
        segmentEntries: topic.segmentEntries,
        retentionMs: this.retentionMs(),
      }
      const until = this.world.clock.monotonic() + START_MS_MAX
      for (;;) {
        try {
          const created = await client
            .admin()
            .createTopic(topic.name, { policy, ifNotExists: true })
          this.ids.set(topic.name, created.topicId)
          break
        } catch (error) {
          const code = codeOf(error)
          if (this.world.clock.monotonic() > until) return code
          await this.pause(200)
        }
      }
    }
    return undefined
  }

  /** Retention that must delete nothing despite one wrong clock. Disabled if several are wrong. */
  private retentionMs(): number {
    const set = this.plan.steps.flatMap((step) => (step.kind === 'wall' ? [step.broker] : []))
    return new Set(set).size <= 1 ? POLICY_DEFAULTS.retentionMs : -1
  }

  private take(step: ReplicationStep): void {
    if (step.kind === 'aimed') return this.aim(step)
    if (DATA_STEPS.has(step.kind)) {
      if (this.dataFaults.take(step as DataStep)) this.faults.hit(step.kind)
      return
    }
    if (step.kind === 'wipe') this.brokers.recordWiped(step.broker)
    this.faults.take(step as Step)
  }

  private aim({ range, steps }: AimedStep): void {
    const brokers = brokersByRole(this.brokers.all, this.idOf(this.topic(0)), range)
    if (brokers === undefined) return
    this.faults.hit('aimed')
    for (const step of steps) {
      this.world.clock.after(step.afterMs, () => this.take(placed(step, brokers)))
    }
  }

  private calm(): void {
    this.trace('the faults end')
    this.dataFaults.calm()
    this.faults.clearFaults()
    // A timed-out drain may apply after it was undone. The operator's polling corrects that.
    this.operator.start()
  }

  private look(): void {
    this.ends.check()
    this.views.check()
    this.world.clock.after(CHECK_MS, () => this.look())
  }

  // Final checks.

  private async proveAll(): Promise<void> {
    const { brokers, world } = this
    const untilMs = world.clock.monotonic() + CONVERGE_MS
    await this.untilConverged(() => this.missing(), CONVERGE_MS)
    const proofs = this.writers.map((writer) => writer.prove(untilMs))
    await this.untilAll('everything can be written', proofs, CONVERGE_MS)
    const passes = this.readers.map((reader) => reader.pass(CONVERGE_MS))
    await this.untilAll('everything can be read', passes, CONVERGE_MS)
    const caughtUp = (): boolean =>
      this.readers.every((reader) => reader.caughtUp) && this.group?.caughtUp !== false
    await this.until('tailing consumers have caught up', caughtUp, CONVERGE_MS)
    // The writes above may have rolled segments.
    await this.untilConverged(() => this.missing(), CONVERGE_MS)
    this.trace(`${brokers.all.length} brokers, ${this.ends.count} sealed segments, converged`)
  }

  private missing(): string | undefined {
    const { brokers, operator, plan } = this
    brokers.renewRefused()
    const down = brokers.all.find(({ ready }) => !ready)
    if (down !== undefined) return `${down.host} is not up`
    if (operator.pending > 0) return 'operator requests are still pending'
    const left = this.passing.left(brokers.all) ?? leftoverOf(this.known(), brokers.all)
    if (left !== undefined) return left
    for (const { host, shards } of brokers.all) {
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
        const missing = missingOf(known, topic, brokers.live)
        if (missing !== undefined) return `${host}: ${missing}`
      }
    }
    return undefined
  }

  /** Final safety check: validates whatever is readable, without requiring availability. */
  private async finalCheck(): Promise<void> {
    const passes = this.readers.map((reader) => reader.pass(5000).then(() => {}))
    await this.untilAll('the final read completes', passes, CONVERGE_MS)
  }

  /** Compares replicas. With `whole`, stops the brokers to flush them and checks completeness. */
  private async compare(whole: boolean): Promise<void> {
    if (this.over) return
    const { all } = this.brokers
    const nodes = all.map(({ nodeId }) => nodeId)
    // Retention may drop segments of the expiring topic while the brokers stop.
    const topics = this.known().filter(({ name }) => name !== EXPIRING_TOPIC)
    this.disks.mustKeep()
    if (whole) {
      const stopped = all.map((machine) => machine.stop(RUN_MS))
      await this.untilAll('all brokers stop', stopped, STOP_MS)
      if (this.over) return
    }
    const files = this.disks.compare()
    if (!whole) return
    for (const [broker, held] of files.entries()) {
      const node = nodes[broker]
      if (node === undefined || this.flipped.has(broker)) continue
      for (const topic of topics) {
        for (const { range, segments } of topic.ranges) {
          for (const { segment, state, replicas, endEntry = 0 } of segments) {
            if (state !== 'sealed' || !replicas.includes(node)) continue
            const key = `${topic.topicId}/${range}/${segment}`
            this.mustHold(all[broker]?.host ?? '', key, endEntry, held)
          }
        }
      }
    }
  }

  private mustHold(host: string, key: string, endEntry: number, held: SegmentFiles): void {
    const entries = held.get(key)
    for (let entry = 0; entry < endEntry; entry++) {
      if (entries?.has(entry) === true) continue
      this.violation(`${host} lacks entry ${entry} of ${endEntry} of ${key}`)
      return
    }
    if ((entries?.size ?? 0) > endEntry) {
      this.violation(`${host} has ${entries?.size} entries of ${key}, which ended at ${endEntry}`)
    }
  }

  private known(): readonly Topic[] {
    return newestTopics(this.brokers.all)
  }

  outcome(): ReplicationOutcome {
    const passes = this.readers.reduce((sum, reader) => sum + reader.passes, 0)
    return {
      violations: [...this.violations, ...this.checker.violations],
      story: this.story,
      operations: this.checker.sent + passes,
      acknowledged: this.checker.acknowledged,
      read: this.checker.read,
      virtualMs: this.world.clock.monotonic(),
      segments: this.ends.count,
      looks: this.disks.looks,
      hits: {
        ...Object.fromEntries(this.faults.hits),
        ...this.world.network.counts,
        'topics deleted': this.passing.deleted,
        ...this.resizes?.counts,
        ...(this.group && { 'group records': this.group.records }),
      },
    }
  }
}

function nameOf(value: Uint8Array): string {
  const text = new TextDecoder().decode(value)
  return text.slice(0, text.indexOf('\n'))
}
