// Membership scenario: brokers join, leave, drain and fail under a metadata workload. Checks
// linearizability, Raft membership changes, node numbers and convergence. Runs are deterministic.

import { type Goal, missingOfShards, missingOfView } from '../../checkers/convergence.ts'
import { ShardMonitor } from '../../checkers/shards.ts'
import { untilNone } from '../../context.ts'
import { FaultInjector } from '../../faults/injector.ts'
import type { Fault } from '../../faults/steps.ts'
import { brokerHost } from '../../settings.ts'
import { type Loop } from '../../simulation.ts'
import { MetadataClient } from '../../workloads/metadata-client.ts'
import { Operator } from '../../workloads/operator.ts'
import { ScenarioRun } from '../run.ts'
import { Brokers } from './brokers.ts'
import { MembershipChanges } from './changes.ts'
import type { ChangeStep, MembershipStep } from './plan.ts'
import { FAULTS_END_MS, type MembershipPlan, RUN_MS } from './plan.ts'

const START_MS_MAX = 60_000
/** Time allowed for convergence after the last fault. */
const CONVERGE_MS = 100_000
/** Time allowed for leadership to move off an isolated broker. */
const HOLE_MS = 5000
/** Maximum response time of the other brokers while one is isolated. */
const ANSWER_MS_MAX = 1000
/** Time allowed for a graceful stop. */
const STOP_MS = 6000
/** How long to watch for shard moves after a full restart. */
const STILL_MS = 8000
const CHANGE_KINDS: ReadonlySet<string> = new Set<ChangeStep['kind']>([
  'join',
  'retire',
  'replace',
  'mistake',
  'drain',
  'undrain',
  'remove',
  'mass-restart',
])

export class MembershipRun extends ScenarioRun<MembershipPlan> {
  private readonly brokers: Brokers
  private readonly faults: FaultInjector
  private readonly monitor: ShardMonitor
  private readonly operator: Operator
  private readonly changes: MembershipChanges
  private readonly clients: readonly MetadataClient[]

  constructor(plan: MembershipPlan, loop: Loop) {
    const { packetLoss, packetDoubling, shards, tidy } = plan
    super(plan, loop, {}, { packetLoss, packetDoubling })
    const { world } = this
    this.brokers = new Brokers(this, plan)
    this.faults = new FaultInjector(this, { clients: [...plan.clients, 'operator'] })
    this.monitor = new ShardMonitor({
      world,
      machines: () => this.brokers.members.map((broker) => this.brokers.machine(broker)),
      shards,
      watcher: this,
      linksAreBad: () => this.faults.linksAreBad,
    })
    this.operator = new Operator(this)
    this.clients = plan.clients.map((host, i) => this.client(host, i))
    this.changes = new MembershipChanges({
      world,
      brokers: this.brokers,
      monitor: this.monitor,
      operator: this.operator,
      tidy,
      clientsKnow: () => this.clients.every(({ done }) => done > 0),
    })
  }

  private client(host: string, index: number): MetadataClient {
    const { world, plan } = this
    return new MetadataClient({
      host,
      realm: { name: 'topic', brokers: plan.brokers.map((_, broker) => broker), generation: 1 },
      ports: world.process(host).ports,
      seed: plan.seed * 31 + index,
      nowMs: () => world.clock.monotonic(),
      thinkMsMax: plan.thinkMsMax,
      watcher: this,
    })
  }

  protected async execute(): Promise<void> {
    const { plan, brokers, monitor, operator } = this
    const { clock } = this.world
    for (const [broker, { startsAtMs }] of plan.brokers.entries()) {
      if (startsAtMs !== undefined) clock.after(startsAtMs, () => brokers.join(broker))
    }
    monitor.start()
    const first = plan.brokers.filter(({ startsAtMs }) => startsAtMs !== undefined).length
    const up = (): boolean => brokers.members.filter((one) => this.isReady(one)).length === first
    await this.until('the first brokers have found one another', up, START_MS_MAX)
    await this.untilAll(
      'the operator sees the cluster',
      [this.cluster.until(() => operator.describe(0), START_MS_MAX).then(() => {})],
      START_MS_MAX,
    )
    operator.start()
    const begin = clock.monotonic()
    for (const step of plan.steps) clock.after(step.atMs, () => this.take(step))
    clock.after(FAULTS_END_MS, () => this.endFaults())
    const work = this.clients.map((client) => client.work(begin + RUN_MS))
    await this.untilAll('all clients have ended', work, RUN_MS + START_MS_MAX)
    await this.verifyConvergence()
    if (plan.ending === 'black hole' && this.canIsolateBroker()) await this.isolateBroker()
    else await this.restart()
    const attempts = this.clients.flatMap((client) => client.attempts)
    this.checkHistories(attempts)
    this.count('operations', attempts.length)
    for (const { done } of this.clients) this.count('answered', done)
    this.count('moves', monitor.moves)
  }

  private take(step: MembershipStep): void {
    if (!CHANGE_KINDS.has(step.kind)) {
      this.faults.take(step as Fault)
      return
    }
    if (this.changes.take(step as ChangeStep)) this.count(step.kind)
  }

  private endFaults(): void {
    const { brokers, faults } = this
    brokers.all.forEach((_, broker) => {
      if (brokers.isSpare(broker)) brokers.join(broker)
    })
    faults.clearFaults()
  }

  private isReady(broker: number): boolean {
    return this.brokers.machine(broker).ready
  }

  // Convergence checks.

  private goal(): Goal {
    const { brokers, changes } = this
    const live = brokers.members.flatMap((broker) => {
      const node = brokers.nodeOf(broker)
      return node === undefined ? [] : [[node, brokerHost(broker)] as const]
    })

    return { live: new Map(live), roleOf: (node) => changes.roleOf(node) }
  }

  /** Describes the first unmet convergence condition, if any. */
  private missing(): string | undefined {
    const { brokers, changes, monitor } = this
    if (!changes.done) return 'operator requests are still pending'
    const down = brokers.members.find((broker) => !this.isReady(broker))
    if (down !== undefined) return `${brokerHost(down)} is not up`
    const kept = monitor.settled
    return kept === undefined ? 'a shard is not settled' : missingOfShards(this.goal(), kept)
  }

  private async verifyConvergence(): Promise<void> {
    const untilMs = this.nowMs() + CONVERGE_MS
    await this.untilConverged(() => this.missing(), CONVERGE_MS)
    const views = this.brokers.members.map((broker) => this.untilSeen(broker, untilMs))
    await this.untilAll('every broker sees the cluster as it is', views, 2 * CONVERGE_MS)
    const proofs = this.brokers.members.map((broker, i) => {
      const client = this.clients[i % this.clients.length] as MetadataClient
      return client.prove(broker, untilMs)
    })
    await this.untilAll('everything works everywhere', proofs, 2 * CONVERGE_MS)
  }

  private untilSeen(broker: number, untilMs: number): Promise<void> {
    const missing = async (): Promise<string | undefined> =>
      missingOfView(this.goal(), await this.operator.describe(broker))
    return untilNone(
      this,
      `${brokerHost(broker)} sees the cluster`,
      missing,
      untilMs - this.nowMs(),
    )
  }

  // Final phases.

  private get isolated(): number {
    const { members } = this.brokers
    return members[this.plan.seed % members.length] as number
  }

  /** Whether all shards keep a quorum without the broker. Retired nodes may still be voters. */
  private canIsolateBroker(): boolean {
    const { brokers, monitor } = this
    const present = new Set(brokers.members.map((broker) => brokers.nodeOf(broker)))
    const isolated = brokers.nodeOf(this.isolated)
    return (
      monitor.settled?.every(({ view }) => view.members.voters.length >= 3) === true &&
      isolated !== undefined &&
      monitor.canLose(isolated, (node) => !present.has(node))
    )
  }

  /** Silently drops all traffic of one broker and checks that the others respond promptly. */
  private async isolateBroker(): Promise<void> {
    const { brokers, faults, isolated } = this
    const { members } = brokers
    const asked = this.clients.slice(0, 1)
    const proofs = (untilMs: number): readonly Promise<string | undefined>[] =>
      members.flatMap((broker) =>
        broker === isolated ? [] : asked.map((client) => client.prove(broker, untilMs)),
      )
    // Flush out half-open connections left by earlier faults.
    const now = this.nowMs()
    await this.untilAll('the other brokers respond', proofs(now + CONVERGE_MS), 2 * CONVERGE_MS)
    for (const host of faults.hosts) {
      if (host !== brokerHost(isolated)) faults.cutForEver(brokerHost(isolated), host)
    }
    await this.untilAll('time passes', [this.sleep(HOLE_MS)], 2 * HOLE_MS)
    const startMs = this.nowMs()
    const what = `${brokerHost(isolated)} cannot be reached, and the others work`
    await this.untilAll(what, proofs(0), CONVERGE_MS)
    for (const { attempts } of asked) {
      const slow = attempts.find(
        ({ callMs, returnMs }) => callMs >= startMs && (returnMs ?? 0) - callMs > ANSWER_MS_MAX,
      )
      if (slow !== undefined) this.violation(`${what}, but ${slow.operation.kind} waits for it`)
    }
  }

  /** Restarts all brokers within `replaceMs` and checks that no shard moves. */
  private async restart(): Promise<void> {
    const { brokers, changes, plan, monitor } = this
    const before = monitor.moves
    const graceful = plan.seed % 2 === 0
    this.trace('restarting all brokers')
    const { seed, replaceMs } = plan
    const last = brokers.members.at(-1)
    // In half the runs, the last broker returns long after the others have settled.
    const downMs = (broker: number): number =>
      seed % 4 < 2
        ? 1 + ((seed * 7 + broker * 1009) % (replaceMs / 2))
        : broker === last
          ? replaceMs / 2
          : 1
    changes.restartAll(
      brokers.all.map((_, broker) => downMs(broker)),
      graceful,
    )
    await this.untilAll('all brokers stop', [this.sleep(STOP_MS)], 2 * STOP_MS)
    const up = (): boolean => brokers.members.every((one) => this.isReady(one))
    await this.until('all are up again', up, START_MS_MAX)
    await this.untilAll('time passes', [this.sleep(STILL_MS)], 2 * STILL_MS)
    const moves = monitor.moves - before
    if (moves > 0) this.violation(`all came back, and the voters of shards changed ${moves} times`)
    await this.verifyConvergence()
  }
}
