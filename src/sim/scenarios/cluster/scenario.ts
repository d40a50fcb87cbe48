// Cluster scenario: runs complete brokers and SDK clients for 60 virtual seconds under a fault
// plan.
//
// Checks metadata linearizability, record guarantees and Raft invariants. In liveness mode, faults
// end at 40 s and the cluster must recover in bounded time [I14]. Runs are deterministic.

import { exempt } from '../../checkers/exemptions.ts'
import { MetadataChecker } from '../../checkers/metadata.ts'
import { RecordChecker } from '../../checkers/records.ts'
import { ViewChecker } from '../../checkers/views.ts'
import type { Settings } from '../../cluster.ts'
import { addBroker } from '../../context.ts'
import { FaultInjector } from '../../faults/injector.ts'
import { ScriptedPlacement, scriptedSettings } from '../../faults/placement.ts'
import { plannedClock } from '../../ports/machine-clock.ts'
import { brokerHost } from '../../settings.ts'
import { type Loop } from '../../simulation.ts'
import { MetadataClient } from '../../workloads/metadata-client.ts'
import { RecordClient } from '../../workloads/records/client.ts'
import { ScenarioRun } from '../run.ts'
import { type ClusterPlan, FAULTS_END_MS, RUN_MS } from './plan.ts'

const START_MS_MAX = 30_000
/** Time allowed for recovery after the last fault. */
const CONVERGE_MS = 40_000
const REPLICA_CHECK_MS = 100

export class ClusterRun extends ScenarioRun<ClusterPlan> {
  private readonly checker = new RecordChecker(this)
  private readonly placement: ScriptedPlacement
  private readonly metadataChecker = new MetadataChecker(this.cluster.machines, this)
  private readonly viewChecker = new ViewChecker(this.cluster.machines, this)
  private readonly faults: FaultInjector
  private readonly metadata: readonly MetadataClient[]
  private readonly records: readonly RecordClient[]
  /** Its generation grows when a lone broker loses its disk. */
  private readonly realm = { name: 'topic', brokers: [...this.plan.brokers.keys()], generation: 1 }
  private disksLost = 0

  constructor(plan: ClusterPlan, loop: Loop) {
    super(plan, loop)
    const { cluster, checker, realm } = this
    const settings = (): Settings => ({
      ...plan.settings,
      ...scriptedSettings(this.disksLost === 0 ? [0] : realm.brokers),
      ...(plan.entriesKept !== undefined && { metadataEntriesKept: plan.entriesKept }),
    })
    for (const clock of plan.brokers) addBroker(this, { settings, clock: plannedClock(clock) })
    this.placement = new ScriptedPlacement(cluster, this)
    this.faults = new FaultInjector(this, {
      placement: this.placement,
      clients: [...plan.metadataClients, ...plan.recordClients],
      onDiskLost: () => this.onDiskLost(),
    })
    this.metadata = plan.metadataClients.map(
      (host, i) =>
        new MetadataClient({
          host,
          realm,
          ports: cluster.clientPorts(host),
          seed: plan.seed * 31 + i,
          nowMs: () => this.nowMs(),
          watcher: this,
        }),
    )
    const generation = (): number => 1 + this.disksLost
    this.records = plan.recordClients.map(
      (host, number) => new RecordClient(this, { host, number, checker, generation }),
    )
  }

  protected async execute(): Promise<void> {
    const { clock } = this.world
    const { cluster, placement, checker, metadata, records } = this
    const founder = cluster.machine(0)
    founder.start()
    await this.until('the first broker is up', () => founder.ready, START_MS_MAX)
    for (const machine of cluster.machines) machine.start()
    placement.start()
    this.checkEvery(REPLICA_CHECK_MS, this.metadataChecker, this.viewChecker)
    await this.until('all brokers are up and keep their shards', () => this.isSettled, START_MS_MAX)

    const begin = this.nowMs()
    for (const step of this.plan.steps) clock.after(step.atMs, () => this.faults.take(step))
    const live = this.plan.mode === 'liveness'
    clock.after(live ? FAULTS_END_MS : RUN_MS, () => this.endFaults())
    const work = [...metadata, ...records].map((client) => client.work(begin + RUN_MS))
    await this.untilAll('all clients have ended', work, RUN_MS + CONVERGE_MS)
    if (!live && exempt('safety-mode')) {
      const reads = records.map((client) => client.prove(5000).then(() => {}))
      await this.untilAll('the final read completes', reads, CONVERGE_MS)
    } else await this.checkLiveness()

    const attempts = metadata.flatMap((client) => client.attempts)
    this.checkHistories(attempts)
    const operations = records.reduce(
      (sum, { readings }) => sum + readings,
      attempts.length + checker.sent,
    )
    this.count('operations', operations)
    if (operations < 500) this.count('seeds below 500 operations')
    this.count('answered', checker.acknowledged)
    for (const { done } of metadata) this.count('answered', done)
    for (const { completed } of records) this.count('answered', completed)
  }

  private get isSettled(): boolean {
    return this.cluster.ready && this.placement.settled
  }

  private onDiskLost(): void {
    this.disksLost++
    this.viewChecker.forget()
    if (this.plan.brokers.length > 1) return
    this.realm.generation++
    this.metadataChecker.forget()
  }

  private endFaults(): void {
    const { faults, plan } = this
    faults.clearFaults()
    const cut = plan.mode === 'liveness' ? plan.lastingCut : undefined
    if (cut === undefined) return
    const cutNow = (): void => faults.cutForEver(brokerHost(cut[0]), brokerHost(cut[1]))
    // After a disk loss, cutting before the member is replaced could lose the quorum.
    if (this.disksLost === 0) cutNow()
    else this.when(() => this.isSettled, cutNow)
  }

  private async checkLiveness(): Promise<void> {
    const { machines } = this.cluster
    const untilMs = this.nowMs() + CONVERGE_MS
    const cut: readonly number[] = this.plan.lastingCut ?? []
    const isCut = cut.length > 0 && exempt('lasting-cut')
    const connected = machines.filter((_, broker) => !cut.includes(broker))
    await this.until(
      'brokers are up again',
      () => connected.every(({ ready }) => ready),
      CONVERGE_MS,
    )
    if (!isCut)
      await this.until(
        'shards have their target members',
        () => this.placement.settled,
        CONVERGE_MS,
      )
    const proofs = this.metadata.map((client, i) =>
      client.prove(isCut ? undefined : i % machines.length, untilMs),
    )
    if (!isCut) proofs.push(...this.records.map((client) => client.prove(CONVERGE_MS)))
    await this.untilAll('everything works again', proofs, 2 * CONVERGE_MS)
  }
}
