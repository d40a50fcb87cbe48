// Looks at topics through every broker in turn, so that partial views keep gaining and losing them.
//
// - A topic exists on every broker from its creation until its deletion, and not after that.
// - A listing has every topic of the plan, or fails.
// - A cluster that reports a leader for every shard counts every topic of the plan.

import { EastGuardError } from '../../../base/errors.ts'
import type { Admin } from '../../../client/api.ts'
import { exempt } from '../../checkers/exemptions.ts'
import { brokerHost, CLIENT_PORT } from '../../settings.ts'
import { AdminCalls, retry } from '../client.ts'
import type { CombinedContext } from '../workload.ts'
import { type Workload } from '../workload.ts'

const TIMEOUT_MS = 5000
const PAUSE_MS = 150
/** The age up to which a broker uses the totals of a shard that it does not host. */
const TOTALS_AGE_MS = 6000

export class Browser implements Workload {
  private readonly context: CombinedContext
  private readonly admins: readonly Admin[]
  private running: Promise<unknown> = Promise.resolve()
  private startedMs = 0
  private turn = 0
  private stopped = false

  constructor(context: CombinedContext) {
    this.context = context
    const ports = context.cluster.clientPorts('browser')
    this.admins = context.plan.brokers.map((_, broker) => {
      const seeds = [`${brokerHost(broker)}:${CLIENT_PORT}`]
      const timing = { connectTimeoutMs: 300, requestTimeoutMs: TIMEOUT_MS, backoffMaxMs: 500 }
      return context.cluster.connect({ seeds, ...timing }, ports).admin()
    })
  }

  start(): void {
    this.startedMs = this.context.nowMs()
    const steps = [(i: number) => this.createAndDelete(`short-${i}`), () => this.checkListings()]
    this.running = Promise.all(steps.map((step) => this.repeat(step)))
  }

  async stop(): Promise<void> {
    this.stopped = true
    await this.running
  }

  private async repeat(step: (i: number) => Promise<void>): Promise<void> {
    for (let i = 0; !this.stopped; i++) {
      await step(i)
      await this.context.sleep(PAUSE_MS)
    }
  }

  private next(): Admin {
    return this.admins[this.turn++ % this.admins.length] as Admin
  }

  private async createAndDelete(name: string): Promise<void> {
    const { context } = this
    const options = { policy: { partitions: 1, replicationFactor: 1 }, ifNotExists: true }
    const calls = new AdminCalls(context, TIMEOUT_MS)
    await retry(context, () => calls.run(() => this.next().createTopic(name, options)))
    if (!(await this.exists(name))) context.violation(`'${name}' was created, but is missing`)
    const mayReturn = calls.isUncertain
    await retry(context, () => orUnknownTopic(this.next().deleteTopic(name)))

    if ((await this.exists(name)) && !mayReturn)
      context.violation(`'${name}' was deleted, but exists`)
    context.count('short-lived topics')
  }

  private async exists(name: string): Promise<boolean> {
    const found = await retry(this.context, () => orUnknownTopic(this.next().describeTopic(name)))
    return found !== 'unknown topic'
  }

  private async checkListings(): Promise<void> {
    const { context } = this
    const { topics } = context.plan

    if (context.nowMs() - this.startedMs < TOTALS_AGE_MS && exempt('lagging-totals')) return
    const listed = await retry(context, () => this.next().listTopics())
    const omitted = topics.find(({ name }) => !listed.includes(name))
    if (omitted !== undefined) context.violation(`a listing omits '${omitted.name}'`)
    const cluster = await retry(context, () => this.next().describeCluster())
    if (cluster.shardsLed === cluster.shards && cluster.topics < topics.length) {
      context.violation(`a cluster with a leader for every shard counts ${cluster.topics} topics`)
    }
    context.count('listings')
  }
}

async function orUnknownTopic<T>(call: Promise<T>): Promise<T | 'unknown topic'> {
  try {
    return await call
  } catch (error) {
    if (error instanceof EastGuardError && error.code === 'UNKNOWN_TOPIC') return 'unknown topic'
    throw error
  }
}
