// Combined scenario: retention, compaction, topic changes, groups, pipelines and transactions run
// together while brokers and members fail. The checks use only the topics' policies and the clients' history.

import type { Client } from '../../../client/api.ts'
import { exactRetention } from '../../../model/topic/typed-window.ts'
import { GenerationChecker } from '../../checkers/generations.ts'
import type { GroupPlan } from '../../checkers/group-history.ts'
import { Ownership } from '../../checkers/ownership.ts'
import { wrongRemoval } from '../../checkers/removal.ts'
import { StaleAnswerChecker } from '../../checkers/stale-answers.ts'
import { TopicHistory } from '../../checkers/topic-history.ts'
import { ViewChecker } from '../../checkers/views.ts'
import { newestTopic } from '../../newest-topics.ts'
import { type Loop } from '../../simulation.ts'
import { Backups } from '../../workloads/backups.ts'
import { Brokers } from '../../workloads/brokers.ts'
import { connectClient, retry } from '../../workloads/client.ts'
import { ConsumerProtocolMember } from '../../workloads/groups/consumer-protocol-member.ts'
import { Group, type Member, type MemberOptions } from '../../workloads/groups/group.ts'
import { KafkaMember } from '../../workloads/groups/kafka-member.ts'
import { NativeMember } from '../../workloads/groups/native-member.ts'
import { PipelineOutput } from '../../workloads/groups/pipeline.ts'
import { Workers } from '../../workloads/groups/workers.ts'
import { Jobs } from '../../workloads/jobs/jobs.ts'
import type { CombinedPlan } from '../../workloads/plan.ts'
import { FAULTS_END_MS } from '../../workloads/plan.ts'
import { Schedules } from '../../workloads/schedules/schedules.ts'
import { Browser } from '../../workloads/topics/browser.ts'
import { CompactionRace } from '../../workloads/topics/compaction-race.ts'
import { Resizer } from '../../workloads/topics/resizer.ts'
import { Scanner } from '../../workloads/topics/scanner.ts'
import { TopicAdmin } from '../../workloads/topics/topic-admin.ts'
import { KeyWriter } from '../../workloads/topics/writer.ts'
import { Bank } from '../../workloads/transactions/bank.ts'
import { Chain } from '../../workloads/transactions/chain.ts'
import { IdleProducers } from '../../workloads/transactions/idle-producers.ts'
import { Webhooks } from '../../workloads/webhooks.ts'
import type { CombinedContext } from '../../workloads/workload.ts'
import { type Workload } from '../../workloads/workload.ts'
import { ScenarioRun } from '../run.ts'

/** Lets the metadata shards reach all brokers. */
const WARM_UP_MS = 5000
/** Time for all removals after the last write. A wrong clock can delay them by a minute. */
const SETTLE_MS = 90_000
const SETTLE_POLL_MS = 3000
const GENERATION_CHECK_MS = 5
const VIEW_CHECK_MS = 50
const RUN_MS_MAX = 240_000

export class CombinedRun extends ScenarioRun<CombinedPlan> implements CombinedContext {
  private readonly topics: ReadonlyMap<string, TopicHistory>
  private readonly brokers: Brokers
  private readonly views: ViewChecker
  private readonly generations: GenerationChecker | undefined

  constructor(plan: CombinedPlan, loop: Loop) {
    super(plan, loop)
    this.topics = new Map(
      plan.topics.map((topic) => [topic.name, new TopicHistory(topic, this, () => this.nowMs())]),
    )
    this.brokers = new Brokers(this)
    this.views = new ViewChecker(this.brokers.machines, this)
    if (plan.checkedCompaction !== undefined)
      this.generations = new GenerationChecker(this, plan.checkedCompaction)
  }

  topic(name: string): TopicHistory {
    return this.topics.get(name) as TopicHistory
  }

  protected async execute(): Promise<void> {
    const { machines } = this.brokers
    for (const machine of machines) machine.start()
    this.checkEvery(VIEW_CHECK_MS, this.views)
    if (this.generations !== undefined) this.checkEvery(GENERATION_CHECK_MS, this.generations)
    await this.until('the brokers are up', () => this.cluster.ready, RUN_MS_MAX)
    await this.untilAll('the workload', [this.work()], RUN_MS_MAX)
    for (const [name, topic] of this.topics) {
      const wrong = wrongRemoval(topic, this.brokers.hasReliableTime)
      if (wrong !== undefined) this.violation(wrong)
      const { nextGeneration = 1 } = newestTopic(machines, name)?.compaction ?? {}
      this.count('compaction outputs', nextGeneration - 1)
    }
    await this.untilAll('the shutdown', [this.brokers.shutDown()], RUN_MS_MAX)
    if (this.plan.pools !== undefined) this.count('runs with small pools')
    this.count('partial views checked', this.views.partialViews)
  }

  private async work(): Promise<string | undefined> {
    const client = this.clientsOn('admin')[0] as Client
    await this.sleep(WARM_UP_MS)
    for (const { name, policy: planned } of this.plan.topics) {
      const policy = { ...planned, retentionMs: exactRetention(planned.retentionMs) }
      await retry(this, () => client.admin().createTopic(name, { policy, ifNotExists: true }))
    }
    const workloads = this.workloads(client)
    for (const workload of workloads) if (workload.prepare) await workload.prepare()
    for (const workload of workloads) workload.start?.()
    for (const { atMs, ...step } of this.plan.steps) {
      this.world.clock.after(atMs, () => {
        this.trace(`step: ${JSON.stringify(step)}`)
        for (const workload of workloads) workload.take?.(step)
      })
    }
    await this.sleep(FAULTS_END_MS)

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
      const pending = results.find((result) => result !== undefined) ?? this.generations?.leftover()
      if (pending === undefined || isLast) return pending
      this.trace(`waiting: ${pending}`)
      await this.sleep(SETTLE_POLL_MS)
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
    // The checker would add system topics to plans without groups, and a topic to the browser's count.
    const hasGroups = plan.groups.length > 0 || plan.workers !== undefined
    const canFailOver = plan.brokers.length >= 3 && hasGroups && plan.isWide !== true
    const workloads = [
      brokers,
      new CompactionRace(this, brokers, admins),
      new Resizer(this, client.admin()),
      ...admins.values(),
      ...written.map((topic, i) => new KeyWriter(this, writing, topic, plan.seed * 31 + i)),
      ...plan.groups.flatMap((group) => this.groupWorkloads(group, client)),
      ...written.map((topic) => new Scanner(this, scanning, topic)),
      ...(plan.isWide === true ? [new Browser(this)] : []),
      ...(plan.hasTransactions === true ? [new Bank(this, brokers, this.clientsOn('bank'))] : []),

      ...(plan.workers === undefined ? [] : [new Workers(this, plan.workers, writing)]),
      ...(plan.hasJobs === true ? [new Jobs(this, writing)] : []),
      ...(plan.hasWebhooks === true ? [new Webhooks(this, client)] : []),
      ...(plan.hasSchedules === true ? [new Schedules(this, client)] : []),
      ...(plan.hasChain === true ? [new Chain(this, client), new IdleProducers(this)] : []),
      ...(canFailOver ? [new StaleAnswerChecker(this, client.admin())] : []),
    ]
    const store = brokers.objectStore
    return store ? [...workloads, new Backups(this, store, client, written, workloads)] : workloads
  }

  private groupWorkloads(plan: GroupPlan, client: Client): Workload[] {
    switch (plan.kind) {
      case 'native':
        return [new Group(this, plan, (options) => new NativeMember(options))]
      case 'kafka': {
        const ownership = new Ownership(
          this,
          plan,
          plan.topics.map((name) => this.topic(name)),
        )
        return [new Group(this, plan, (options) => new KafkaMember(options, ownership))]
      }
      case 'mixed': {
        const ownership = new Ownership(
          this,
          plan,
          plan.topics.map((name) => this.topic(name)),
        )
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
    const ports = this.cluster.clientPorts(host)
    return this.plan.brokers.map((_, near) => connectClient(this, host, ports, near))
  }
}
