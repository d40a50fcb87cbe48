// Scheduled delivery to one topic, which an operator widens, deletes and brings back. The time of
// schedules leaps forwards on all brokers at once, so that ids are forgotten and the log is compacted.
//
//   faults ──> a healthy while ──> list, restart, list ──> leap past all due times ──> judge ──> shrink

import type { ErrorCode } from '../../../base/errors.ts'
import type { Admin, Client, ConsumerRecord } from '../../../client/api.ts'
import { headerValue } from '../../../client/headers.ts'
import { exempt } from '../../checkers/exemptions.ts'
import {
  type Arrival,
  type Call,
  missedTick,
  type Slack,
  savedCalls,
  wrongDelivery,
  wrongListing,
  wrongTime,
} from '../../checkers/schedule-history.ts'
import { ScheduleIndexChecker } from '../../checkers/schedule-indexes.ts'
import type { Cluster } from '../../cluster.ts'
import { untilNone } from '../../context.ts'
import { newestTopic } from '../../newest-topics.ts'
import { connectClient, expected, retry } from '../client.ts'
import { type CombinedPlan, FORGETTING_MS, type Step, SCHEDULED_TOPIC as TOPIC } from '../plan.ts'
import type { CombinedContext, RestoreCheck, Workload } from '../workload.ts'
import { Callers, FIRST_PARTITIONS, RECURRING_IDS, STEADY_ID } from './callers.ts'

const LOG = `__eastguard_schedule.${TOPIC}`
const INDEX_CHECK_MS = 50
const HEALTHY_MS = 4000
/** A broker's estimate of a peer's clock errs on the late side, by 5 % of a reading's age of a minute. */
const DRIFT_MS = 3000
const WAIT_MS = 60_000
/** Beyond every due time. */
const LAST_LEAP_MS = 2 * 24 * 3_600_000
/** Compaction leaves a log alone that is smaller than 4 KiB. */
const SHRUNK_BYTES_MAX = 5000

export class Schedules implements Workload {
  private readonly context: CombinedContext
  private readonly client: Client
  private readonly admin: Admin
  private readonly callers: Callers
  private readonly indexes: ScheduleIndexChecker
  private shiftMs = 0
  private readonly leaps: { readonly atMs: number; readonly byMs: number }[] = []
  private partitions = FIRST_PARTITIONS
  /** The operator's changes, one after another. */
  private changes: Promise<void> = Promise.resolve()
  private deletions = { begun: 0, undone: 0 }
  private healthy: readonly [number, number] = [0, -1]
  private tail: { close(): Promise<void> } | undefined
  private isStopped = false

  constructor(context: CombinedContext, client: Client) {
    this.context = context
    this.client = client
    this.admin = client.admin()
    this.callers = new Callers(context, () => this.timeMs)
    this.indexes = new ScheduleIndexChecker(context, LOG)
    for (const machine of context.cluster.machines)
      machine.options = {
        ...machine.options,
        onRecovered: ({ schedules }) => schedules.shiftTime(this.shiftMs),
      }
  }

  async prepare(): Promise<void> {
    const { context, admin } = this
    const policy = { partitions: FIRST_PARTITIONS, maxRanges: 3, retentionMs: -1, segmentMs: 8000 }
    await admin.alterConfig({ undo_window_ms: LAST_LEAP_MS })
    await admin.createTopic(TOPIC, { policy })
    // This creates the log.
    await this.client.producer().cancel(TOPIC, STEADY_ID)
    await admin.alterTopic(LOG, { segmentMs: context.plan.seed % 2 === 0 ? 1000 : 3000 })
  }

  start(): void {
    this.callers.start()
    void this.follow(connectClient(this.context, 'scanner'))
    void this.checkIndexes()
  }

  take(step: Step): void {
    if (step.kind === 'leap') this.leap(step.byMs)
    else if (step.kind === 'slow-load') this.slowLoad(step)
    else if (step.kind === 'compact-log') this.admin.compactTopic(LOG).catch(expected)
    else if (step.kind === 'add-partitions')
      this.changes = this.changes.then(() => this.addPartitions(step.count))
    else if (step.kind === 'delete-and-undo')
      this.changes = this.changes.then(() => this.deleteAndUndo(step.forMs))
  }

  async recover(): Promise<void> {
    const { context, admin } = this
    await this.changes
    await retry(context, () => admin.alterConfig({ undo_window_ms: 0 }))
    await this.untilCaughtUp()
    await this.untilDelivered(admin)
    const isDeclared = ({ id, outcome }: Call): boolean => id === STEADY_ID && outcome === 'stored'
    await context.cluster.until(() => this.callers.calls.some(isDeclared), WAIT_MS)
    this.healthy = [this.timeMs, this.timeMs + HEALTHY_MS - 1000]
    await context.sleep(HEALTHY_MS)
  }

  async stop(): Promise<void> {
    const { context, client } = this
    await this.callers.stop()
    await this.cancelRecurring(client)
    for (const machine of context.cluster.machines) machine.kill(undefined, 1)
    await this.untilCaughtUp()
    const listed = await retry(context, () => this.list())
    const listedMs = this.timeMs
    this.leap(LAST_LEAP_MS)
    const arrivals = await this.readAll(client, this.callers.calls)
    const wrong =
      wrongDelivery(this.callers.calls, arrivals) ??
      wrongListing(listed, listedMs, arrivals) ??
      missedTick(STEADY_ID, this.healthy, arrivals)
    if (wrong !== undefined) context.violation(wrong)
    context.count('delivered records', arrivals.length)
    this.isStopped = true
    await this.tail?.close()
  }

  /** A backup leaves out a deleted topic. */
  onBackup(): RestoreCheck {
    const [fromMs, undone] = [this.timeMs, this.deletions.undone]
    return async (connect, { cluster, endMs }) => {
      const client = connect()
      const hasTopic = (await client.admin().listTopics()).includes(TOPIC)
      if (!hasTopic) return this.deletions.begun > undone ? undefined : `${TOPIC} is missing`
      await this.cancelRecurring(client)
      shiftTime(cluster, this.shiftMs)
      const calls = savedCalls(this.callers.calls, fromMs, this.timeAt(endMs))
      this.context.count('restored logs')
      return wrongDelivery(calls, await this.readAll(client, calls))
    }
  }

  /** Everything is delivered, so the log and the indexes must shrink without a request. */
  async pending(): Promise<string | undefined> {
    const { context, admin } = this
    this.leap(FORGETTING_MS)
    const { ranges } = await retry(context, () => admin.describeTopic(LOG))
    const segments = ranges.flatMap((range) => range.segments)
    const bytes = segments.reduce((sum, { held }) => sum + (held?.bytes ?? 0), 0)
    if (bytes > SHRUNK_BYTES_MAX) return `the schedule log still has ${bytes} bytes`
    const log = newestTopic(context.cluster.machines, LOG)
    const full = log && this.indexes.indexes(log).find(({ index }) => index.memoryBytes > 0)
    return full && `the index of ${full.host} still takes ${full.index.memoryBytes} bytes`
  }

  private get timeMs(): number {
    return this.context.world.clock.wall() + this.shiftMs
  }

  /** The time of schedules at an earlier moment of the run. */
  private timeAt(atMs: number): number {
    const later = this.leaps.filter((leap) => leap.atMs > atMs)
    const passedMs = later.reduce((sum, { byMs }) => sum + byMs, this.context.nowMs() - atMs)
    return Math.ceil(this.timeMs - passedMs)
  }

  private leap(byMs: number): void {
    this.leaps.push({ atMs: this.context.nowMs(), byMs })
    this.shiftMs += byMs
    shiftTime(this.context.cluster, this.shiftMs)
  }

  private slowLoad({ broker, readMs, forMs }: Extract<Step, { kind: 'slow-load' }>): void {
    const { context } = this
    const machine = context.cluster.machine(broker)
    const untilMs = context.nowMs() + forMs
    machine.disk.before = ({ kind }) =>
      kind === 'read' && machine.ready && context.nowMs() < untilMs
        ? context.sleep(readMs)
        : undefined
  }

  private async addPartitions(count: number): Promise<void> {
    this.partitions += count
    await retry(this.context, () => this.admin.addPartitions(TOPIC, this.partitions))
    this.context.count('added partitions', count)
    await this.tail?.close()
  }

  private async deleteAndUndo(forMs: number): Promise<void> {
    const { context, admin } = this
    // After a lost answer, the repeated call finds nothing left to do.
    const unlessDone = (call: () => Promise<unknown>, code: ErrorCode): Promise<unknown> =>
      retry(context, call).catch((error: unknown) => expected(error, code))
    this.deletions.begun++
    await unlessDone(() => admin.deleteTopic(TOPIC), 'UNKNOWN_TOPIC')
    await context.sleep(forMs)
    await unlessDone(() => admin.undoRemoval(TOPIC), 'NO_PENDING_REMOVAL')
    this.deletions.undone++
    context.count('undone deletions')
  }

  private async cancelRecurring(client: Client): Promise<void> {
    for (const id of RECURRING_IDS)
      await retry(this.context, () => client.producer().cancel(TOPIC, id))
  }

  /** Receives each record as soon as it can, to see that none is early. */
  private async follow(client: Client): Promise<void> {
    const { context } = this
    const slack = slackOf(context.plan)
    for (; !this.isStopped; await context.sleep(100)) {
      const consumer = client.consumer({ topic: TOPIC })
      this.tail = consumer
      try {
        for await (const record of consumer) {
          const wrong = wrongTime(arrivalOf(record, this.callers.calls), this.timeMs, slack)
          if (wrong !== undefined) context.violation(wrong)
        }
      } catch (error) {
        expected(error, 'UNKNOWN_TOPIC', 'CLOSED')
      }
    }
  }

  private async checkIndexes(): Promise<void> {
    for (; !this.isStopped; await this.context.sleep(INDEX_CHECK_MS)) this.indexes.check()
  }

  private async list(): Promise<Call[]> {
    const listed: Call[] = []
    for await (const { value } of this.admin.listSchedules(TOPIC))
      listed.push(this.callers.calls[Number(String(value))] as Call)
    return listed
  }

  /** Waits until what is due has been delivered. */
  private async readAll(client: Client, calls: readonly Call[]): Promise<Arrival[]> {
    await this.untilDelivered(client.admin())
    return await retry(this.context, async () => {
      const arrivals: Arrival[] = []
      for await (const record of client.consumer({ topic: TOPIC, stopAtEnd: true }))
        arrivals.push(arrivalOf(record, calls))
      return arrivals
    })
  }

  private untilDelivered(admin: Admin): Promise<void> {
    const obstacle = async (): Promise<string | undefined> => {
      const nowMs = this.timeMs
      const { lateMs, nextDueMs } = await retry(this.context, () => admin.describeSchedules(TOPIC))
      return lateMs > 0 || (nextDueMs ?? Infinity) < nowMs ? 'a record is late' : undefined
    }
    return untilNone(this.context, 'what is due is delivered', obstacle, WAIT_MS)
  }

  private untilCaughtUp(): Promise<void> {
    const { machines } = this.context.cluster
    const obstacle = (): string | undefined => machines.find((m) => m.notCaughtUp)?.notCaughtUp
    return untilNone(this.context, 'the brokers have caught up', obstacle, WAIT_MS)
  }
}

/** A reading of a peer's clock is late by at most the longest outage. */
function slackOf({ steps }: CombinedPlan): Slack {
  const errors = steps.flatMap((step) => (step.kind === 'wrong-clock' ? step.byMs : []))
  if (errors.length === 0) return [0, DRIFT_MS]
  return exempt('delay-by-wrong-clock', [errors.some((byMs) => byMs < 0) ? 11_000 : 0, 61_000])
}

function shiftTime({ machines }: Cluster, shiftMs: number): void {
  for (const { internals } of machines) internals.schedules.shiftTime(shiftMs)
}

function arrivalOf(record: ConsumerRecord, calls: readonly Call[]): Arrival {
  return {
    call: calls[Number(String(record.value))] as Call,
    partition: record.partition,
    dueMs: Number(headerValue(record, 'eastguard.scheduled-for')),
  }
}
