// Cluster scenario: runs complete brokers and SDK clients for 60 virtual seconds under a fault
// plan.
//
// Checks metadata linearizability, record guarantees and Raft invariants. In liveness mode, faults
// end at 40 s and the cluster must recover in bounded time [I14]. Runs are deterministic.

import { MetadataChecker } from '../../checkers/metadata.ts'
import { RecordChecker } from '../../checkers/records.ts'
import { ViewChecker } from '../../checkers/views.ts'
import { brokerHost } from '../../settings.ts'
import { type Loop, Simulation } from '../../simulation.ts'
import { MetadataClient } from '../../workloads/metadata-client.ts'
import { FaultInjector } from './faults.ts'
import { Machines } from './machines.ts'
import { Membership } from './membership.ts'
import { type ClusterPlan, FAULTS_END_MS, RUN_MS } from './plan.ts'
import { RecordClient } from './record-client.ts'
import { SHARDS } from './step.ts'

export interface ClusterOutcome {
  readonly violations: readonly string[]
  readonly story: readonly string[]
  /** Metadata attempts, records sent and read passes. */
  readonly operations: number
  /** Number of operations that completed. */
  readonly answered: number
  readonly virtualMs: number
  /** Number of injected faults, by kind. */
  readonly hits: Readonly<Record<string, number>>
}

const START_MS_MAX = 30_000
/** Time allowed for recovery after the last fault. */
const CONVERGE_MS = 40_000
const REPLICA_CHECK_MS = 100

export async function runCluster(plan: ClusterPlan, loop: Loop): Promise<ClusterOutcome> {
  const run = new Run(plan, loop)
  await run.whole()
  return run.outcome()
}

class Run extends Simulation {
  private readonly plan: ClusterPlan
  private readonly checker = new RecordChecker()
  private readonly machines: Machines
  private readonly membership: Membership
  private readonly metadataChecker: MetadataChecker
  private readonly viewChecker: ViewChecker
  private readonly faults: FaultInjector
  private readonly metadata: readonly MetadataClient[]
  private readonly records: readonly RecordClient[]

  constructor(plan: ClusterPlan, loop: Loop) {
    super(plan.seed, loop)
    this.plan = plan
    const machines = new Machines(this.world, plan, this)
    this.machines = machines
    const { all } = machines
    this.membership = new Membership(this.world, all, SHARDS, this)
    this.metadataChecker = new MetadataChecker(all, this)
    this.viewChecker = new ViewChecker(all, this)
    this.faults = new FaultInjector({
      world: this.world,
      machines: all,
      membership: this.membership,
      hosts: [...all.map(({ host }) => host), ...plan.metadataClients, ...plan.recordClients],
      watcher: this,
      onDiskLost: () => {
        machines.diskLost()
        if (all.length === 1) this.metadataChecker.forget()
        this.viewChecker.forget()
      },
    })
    const common = (host: string, i: number, salt: number) => ({
      host,
      ports: this.world.process(host).ports,
      seed: plan.seed * 31 + salt + i,
      nowMs: () => this.world.clock.monotonic(),
      watcher: this,
    })
    const realm = {
      name: 'topic',
      brokers: all.map((_, broker) => broker),
      get generation(): number {
        return machines.metadataGeneration
      },
    }
    this.metadata = plan.metadataClients.map(
      (host, i) => new MetadataClient({ ...common(host, i, 0), realm }),
    )
    this.records = plan.recordClients.map(
      (host, i) =>
        new RecordClient({ ...common(host, i, 1000), number: i, checker: this.checker, machines }),
    )
  }

  async whole(): Promise<void> {
    const { clock } = this.world
    const { machines, membership } = this
    const [founder] = machines.all
    founder?.start()
    await this.until('the first broker is up', () => founder?.ready === true, START_MS_MAX)
    machines.found()
    membership.start()
    this.checkReplicas()
    const begun = (): boolean => machines.ready && membership.settled
    await this.until('all brokers are up and keep their shards', begun, START_MS_MAX)
    const begin = clock.monotonic()
    for (const step of this.plan.steps) clock.after(step.atMs, () => this.faults.take(step))
    const live = this.plan.mode === 'liveness'
    clock.after(live ? FAULTS_END_MS : RUN_MS, () => this.calm())
    const clients = [...this.metadata, ...this.records]
    const work = clients.map((client) => client.work(begin + RUN_MS))
    await this.untilAll('all clients have ended', work, RUN_MS + CONVERGE_MS)
    if (live) await this.proveAll()
    else await this.finalCheck()
    this.checkHistories(this.metadata.flatMap(({ attempts }) => attempts))
  }

  private checkReplicas(): void {
    this.metadataChecker.check()
    this.viewChecker.check()
    this.world.clock.after(REPLICA_CHECK_MS, () => this.checkReplicas())
  }

  private calm(): void {
    const { faults, machines, membership, plan } = this
    this.trace('the faults end')
    faults.clearFaults()
    const cut = plan.mode === 'liveness' ? plan.lastingCut : undefined
    if (cut === undefined) return
    const cutNow = (): void => faults.cutForEver(brokerHost(cut[0]), brokerHost(cut[1]))
    // After a disk loss, cutting before the member is replaced could lose the quorum.
    if (machines.recordsGeneration === 1) cutNow()
    else this.when(() => machines.ready && membership.settled, cutNow)
  }

  /** Liveness check. With a permanent cut, only metadata is checked, through any broker. */
  private async proveAll(): Promise<void> {
    const { machines, membership, plan } = this
    const untilMs = this.world.clock.monotonic() + CONVERGE_MS
    const cut: readonly number[] = plan.lastingCut ?? []
    const whole = machines.all.filter((_, broker) => !cut.includes(broker))
    await this.until('brokers are up again', () => whole.every(({ ready }) => ready), CONVERGE_MS)
    if (cut.length === 0) {
      await this.until('shards have their target members', () => membership.settled, CONVERGE_MS)
    }
    const proofs = this.metadata.map((client, i) => {
      const broker = i % machines.all.length
      return client.prove(cut.length === 0 ? broker : undefined, untilMs)
    })
    if (cut.length === 0) proofs.push(...this.records.map((client) => client.prove(CONVERGE_MS)))
    await this.untilAll('everything works again', proofs, 2 * CONVERGE_MS)
  }

  /** Final safety check: validates whatever is readable, without requiring availability. */
  private async finalCheck(): Promise<void> {
    const looks = this.records.map((client) => client.prove(5000).then(() => {}))
    await this.untilAll('the final read completes', looks, CONVERGE_MS)
  }

  outcome(): ClusterOutcome {
    const attempts = this.metadata.reduce((sum, client) => sum + client.attempts.length, 0)
    const done = this.metadata.reduce((sum, client) => sum + client.done, 0)
    const readings = this.records.reduce((sum, client) => sum + client.readings, 0)
    const toEnd = this.records.reduce((sum, client) => sum + client.readToEnd, 0)
    return {
      violations: [...this.violations, ...this.checker.violations],
      story: this.story,
      operations: attempts + this.checker.sent + readings,
      answered: done + this.checker.acknowledged + toEnd,
      virtualMs: this.world.clock.monotonic(),
      hits: { ...Object.fromEntries(this.faults.hits), ...this.world.network.counts },
    }
  }
}
