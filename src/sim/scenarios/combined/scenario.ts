// Combined scenario: retention, compaction, topic changes, groups, pipelines and transactions run
// together while brokers and members fail. The checks use only the topics' policies and the clients' history.

import type { Client } from '../../../client/api.ts'
import { ViewChecker } from '../../checkers/views.ts'
import { type Loop, Simulation } from '../../simulation.ts'
import { connect } from '../../workloads/client-settings.ts'
import { Backups } from './backups.ts'
import { Bank } from './bank.ts'
import { Brokers } from './brokers.ts'
import { Browser } from './browser.ts'
import { Chain } from './chain.ts'
import { CompactionRace } from './compaction-race.ts'
import { ConsumerProtocolMember } from './consumer-protocol-member.ts'
import { type Context, retry, type Workload } from './context.ts'
import { FAULTS_END_MS } from './episodes.ts'
import { Group, type Member, type MemberOptions } from './group.ts'
import { IdleProducers } from './idle-producers.ts'
import { KafkaMember } from './kafka-member.ts'
import { NativeMember } from './native-member.ts'
import { Ownership } from './ownership.ts'
import { PipelineOutput } from './pipeline.ts'
import type { CombinedPlan, GroupPlan } from './plan.ts'
import { wrongRemoval } from './removal.ts'
import { Resizer } from './resizer.ts'
import { Scanner } from './scanner.ts'
import { TopicAdmin } from './topic-admin.ts'
import { TopicHistory } from './topic-history.ts'
import { Writer } from './writer.ts'

interface Outcome {
  readonly violations: readonly string[]
  readonly story: readonly string[]
  readonly counts: Readonly<Record<string, number>>
}

/** Lets the metadata shards reach all brokers. */
const WARM_UP_MS = 5000
/** Time for all removals after the last write. A wrong clock can delay them by a minute. */
const SETTLE_MS = 90_000
const SETTLE_POLL_MS = 3000
const VIEW_CHECK_MS = 50
const RUN_MS_MAX = 240_000

export function runCombined(plan: CombinedPlan, loop: Loop): Promise<Outcome> {
  return new CombinedRun(plan, loop).run()
}

class CombinedRun extends Simulation implements Context {
  readonly plan: CombinedPlan
  private readonly topics: ReadonlyMap<string, TopicHistory>
  private readonly brokers: Brokers
  private readonly views: ViewChecker
  private readonly counts: Record<string, number> = {}

  constructor(plan: CombinedPlan, loop: Loop) {
    super(plan.seed, loop)
    this.plan = plan
    this.topics = new Map(
      plan.topics.map((topic) => [topic.name, new TopicHistory(topic, this, () => this.nowMs())]),
    )
    this.brokers = new Brokers(this)
    this.views = new ViewChecker(this.brokers.machines, this)
  }

  nowMs(): number {
    return this.world.clock.monotonic()
  }

  sleep(ms: number): Promise<void> {
    return this.pause(ms)
  }

  topic(name: string): TopicHistory {
    return this.topics.get(name) as TopicHistory
  }

  count(event: string, times: number = 1): void {
    this.counts[event] = (this.counts[event] ?? 0) + times
  }

  async run(): Promise<Outcome> {
    const { machines } = this.brokers
    for (const machine of machines) machine.start()
    this.checkViews()
    await this.until('the brokers are up', () => machines.every(({ ready }) => ready), RUN_MS_MAX)
    await this.untilAll('the workload', [this.work()], RUN_MS_MAX)
    for (const [name, topic] of this.topics) {
      const wrong = wrongRemoval(topic, this.brokers.hasReliableTime)
      if (wrong !== undefined) this.violation(wrong)
      const { nextGeneration = 1 } = this.brokers.metadataOf(name)?.compaction ?? {}
      this.count('compaction outputs', nextGeneration - 1)
    }
    await this.untilAll('the shutdown', [this.brokers.shutDown()], RUN_MS_MAX)
    if (this.plan.pools !== undefined) this.count('runs with small pools')
    this.count('partial views checked', this.views.partialViews)
    this.count('virtual seconds', this.nowMs() / 1000)
    return { violations: this.violations, story: this.story, counts: this.counts }
  }

  private checkViews(): void {
    this.views.check()
    this.world.clock.after(VIEW_CHECK_MS, () => this.checkViews())
  }

  private async work(): Promise<string | undefined> {
    const client = this.clientsOn('admin')[0] as Client
    await this.pause(WARM_UP_MS)
    for (const { name, policy } of this.plan.topics)
      await retry(this, () => client.admin().createTopic(name, { policy, ifNotExists: true }))
    const workloads = this.workloads(client)
    for (const workload of workloads) workload.start?.()
    for (const { atMs, ...step } of this.plan.steps) {
      this.world.clock.after(atMs, () => {
        this.trace(`step: ${JSON.stringify(step)}`)
        for (const workload of workloads) workload.take?.(step)
      })
    }
    await this.pause(FAULTS_END_MS)
    this.trace('the faults end')
    for (const workload of workloads) await workload.recover?.()
    this.trace('the writes end')
    for (const workload of workloads) await workload.stop?.()
    return await this.settle(workloads)
  }

  private async settle(workloads: readonly Workload[]): Promise<string | undefined> {
    const untilMs = this.nowMs() + SETTLE_MS
    for (;;) {
      const isLast = this.nowMs() > untilMs
      const results = await Promise.all(workloads.map(async (workload) => workload.pending?.()))
      const pending = results.find((result) => result !== undefined)
      if (pending === undefined || isLast) return pending
      this.trace(`waiting: ${pending}`)
      await this.pause(SETTLE_POLL_MS)
    }
  }

  /** In the order in which they recover and stop. */
  private workloads(client: Client): Workload[] {
    const { plan, brokers } = this
    const writing = this.clientsOn('writer')[0] as Client
    const scanning = this.clientsOn('scanner')
    const topics = [...this.topics.values()]
    const written = topics.filter((topic) => topic.plan.valueBytes > 0)
    const admins = new Map(
      topics.map((topic) => [topic.plan.name, new TopicAdmin(this, client.admin(), topic)]),
    )
    const workloads = [
      brokers,
      new CompactionRace(this, brokers, admins),
      new Resizer(this, client.admin()),
      ...admins.values(),
      ...written.map((topic, i) => new Writer(this, writing, topic, plan.seed * 31 + i)),
      ...plan.groups.flatMap((group) => this.groupWorkloads(group, client)),
      ...written.map((topic) => new Scanner(this, scanning, topic)),
      ...(plan.isWide === true ? [new Browser(this)] : []),
      ...(plan.hasTransactions === true ? [new Bank(this, brokers, this.clientsOn('bank'))] : []),
      ...(plan.hasChain === true ? [new Chain(this, client)] : []),
      // A wrong clock can let an id expire before its producer has renewed it.
      ...(plan.hasChain === true && brokers.hasReliableTime ? [new IdleProducers(this)] : []),
    ]
    const store = brokers.objectStore
    return store ? [...workloads, new Backups(this, store, client, written, workloads)] : workloads
  }

  private groupWorkloads(plan: GroupPlan, client: Client): Workload[] {
    switch (plan.kind) {
      case 'native':
        return [new Group(this, plan, (options) => new NativeMember(options))]
      case 'kafka': {
        const ownership = new Ownership(this, plan)
        return [new Group(this, plan, (options) => new KafkaMember(options, ownership))]
      }
      case 'mixed': {
        const ownership = new Ownership(this, plan)
        const create = (options: MemberOptions): Member =>
          options.ports.random.float() < (plan.classicShare ?? 0)
            ? new KafkaMember(options, ownership)
            : new ConsumerProtocolMember(options, ownership)
        return [new Group(this, plan, create), ownership]
      }
      case 'pipeline': {
        const output = new PipelineOutput(this, client, plan)
        return [new Group(this, plan, (options) => output.member(options)), output]
      }
    }
  }

  /** Clients in one new process, each of which prefers to read from another broker. */
  private clientsOn(host: string): Client[] {
    const options = { ports: this.world.process(host).ports, brokers: this.plan.brokers.length }
    return this.plan.brokers.map((_, near) => connect(host, options, near))
  }
}
