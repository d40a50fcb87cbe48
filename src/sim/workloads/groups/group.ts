// Runs the members of one group of any kind, each in its own process, and restarts those that end.

import { sleep } from '../../../base/timing.ts'
import { exempt } from '../../checkers/exemptions.ts'
import type { GroupPlan } from '../../checkers/group-history.ts'
import { GroupHistory } from '../../checkers/group-history.ts'
import type { Context } from '../../context.ts'
import { untilNone } from '../../context.ts'
import type { LogLine } from '../../ports/log.ts'
import type { ProcessPorts, SimProcess } from '../../process.ts'
import { expected } from '../client.ts'
import type { MemberStep, Step } from '../plan.ts'
import { memberHost } from '../plan.ts'
import type { CombinedContext } from '../workload.ts'
import { type Workload } from '../workload.ts'

export interface MemberOptions {
  readonly context: Context
  readonly plan: GroupPlan
  readonly host: string
  readonly ports: ProcessPorts
  readonly historyOf: (topic: string) => GroupHistory
  /** The application's work after it has received a record. Undefined if it takes no time. */
  readonly work: () => Promise<void> | undefined
}

export interface Member {
  /** Resolves after `close`. */
  run(): Promise<void>
  close(): void
  setPaused?(paused: boolean): void
  onLog?(line: LogLine): void
}

interface Slot {
  readonly host: string
  running: { readonly member: Member; readonly life: SimProcess } | undefined
  downUntilMs: number
  slowUntilMs: number
}

const RESTART_CHECK_MS = 250
const SLOW_RECORD_MS = 400
const RECOVER_MS = 90_000

export class Group implements Workload {
  private readonly context: CombinedContext
  private readonly plan: GroupPlan
  private readonly create: (options: MemberOptions) => Member
  private readonly histories: ReadonlyMap<string, GroupHistory>
  private readonly slots: readonly Slot[]
  private ended = false

  constructor(
    context: CombinedContext,
    plan: GroupPlan,
    create: (options: MemberOptions) => Member,
  ) {
    this.context = context
    this.plan = plan
    this.create = create
    this.histories = new Map(
      plan.topics.map((name) => [name, new GroupHistory(context, plan, context.topic(name))]),
    )
    this.slots = Array.from({ length: plan.members }, (_, slot) => ({
      host: memberHost(plan.name, slot),
      running: undefined,
      downUntilMs: context.nowMs() + plan.startMs,
      slowUntilMs: 0,
    }))
  }

  start(): void {
    if (this.ended) return
    const { context } = this
    for (const slot of this.slots) {
      if (slot.running === undefined && context.nowMs() >= slot.downUntilMs) void this.run(slot)
    }
    context.world.clock.after(RESTART_CHECK_MS, () => this.start())
  }

  take(step: Step): void {
    if (step.kind !== 'member' || step.group !== this.plan.name) return
    for (const [index, slot] of this.slots.entries()) {
      if ((step.slot ?? index) === index) this.interrupt(slot, step)
    }
  }

  /** A group that stalls skips nothing, so it must receive a new record of every partition. */
  async recover(): Promise<void> {
    const ends = [...this.histories.values()].flatMap((history) =>
      history.topic.partitions.map((partition) => ({
        history,
        partition,
        end: history.topic.endOf(partition),
      })),
    )
    const stuck = (): string | undefined => {
      const found = ends.find(({ history, partition, end }) => history.reached(partition) <= end)
      return found && `it is behind in ${found.history.topic.plan.name} ${found.partition}`
    }
    await untilNone(this.context, `group ${this.plan.name} receives new records`, stuck, RECOVER_MS)
  }

  stop(): Promise<void> {
    this.ended = true
    for (const { running } of this.slots) running?.member.close()
    return Promise.resolve()
  }

  private async run(slot: Slot): Promise<void> {
    const { context, plan } = this
    const { host } = slot
    const life = context.world.process(host, undefined, (line) => {
      if (line.level === 'warn')
        context.trace(
          `${host}: ${line.message} ${JSON.stringify({ ...line.fields, err: undefined })}`,
        )
      member.onLog?.(line)
    })
    const historyOf = (topic: string): GroupHistory => this.histories.get(topic) as GroupHistory
    const { ports } = life
    const work = (): Promise<void> | undefined =>
      context.nowMs() < slot.slowUntilMs ? sleep(ports.clock, SLOW_RECORD_MS) : undefined
    const member = this.create({ context, plan, host, ports, historyOf, work })
    slot.running = { member, life }
    context.trace(`${host}: starts`)
    const onExit = (error: unknown): void =>
      context.trace(
        `${host}: exits with ${exempt('member-exits-on-time-out', expected(error)).code}`,
      )
    await member.run().catch(onExit)
    life.kill()
    if (slot.running?.life === life) slot.running = undefined
  }

  private interrupt(slot: Slot, { action, forMs }: MemberStep): void {
    const { context } = this
    if (slot.running === undefined || slot.running.life.paused) return
    const { member, life } = slot.running
    const later = (run: () => void): void => void context.world.clock.after(forMs, run)
    context.count(`member ${action}`)
    if (action === 'slow') slot.slowUntilMs = context.nowMs() + forMs
    else if (action === 'suspend') {
      life.pause()
      later(() => life.resume({ timersFirst: true }))
    } else if (action === 'pause' && member.setPaused !== undefined) {
      member.setPaused(true)
      life.ports.clock.after(forMs, () => member.setPaused?.(false))
    } else {
      slot.downUntilMs = context.nowMs() + forMs
      if (action !== 'crash') return member.close()
      life.kill()
      slot.running = undefined
    }
  }
}
