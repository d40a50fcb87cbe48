// Undo scenario: an operator deletes topics and changes their policies by mistake. After an undo,
// every acknowledged record and committed offset must be there. After a purge, no segment file is.

import type { ErrorCode } from '../../../base/errors.ts'
import { inconsistentJob } from '../../../client/admin/backups.ts'
import type { Admin, PolicyChanges } from '../../../client/api.ts'
import type { NodeId, TopicId } from '../../../model/ids.ts'
import { CHANGE_MS_MAX } from '../../../model/limits.ts'
import { currentCopies } from '../../checkers/segment-files.ts'
import type { Settings } from '../../cluster.ts'
import { addBroker, METADATA_TIMING } from '../../context.ts'
import type { Machine } from '../../machine.ts'
import { membershipOf, SMALL_FILES } from '../../settings.ts'
import type { Loop } from '../../simulation.ts'
import { OBJECT_STORE } from '../../workloads/brokers.ts'
import { connectClient, expected, retry } from '../../workloads/client.ts'
import { KeptTopic } from '../../workloads/kept-topic.ts'
import { ScenarioRun } from '../run.ts'
import type { Step, UndoPlan } from './plan.ts'

const BROKERS = [0, 1, 2, 3]
const SETTINGS: Settings = {
  ...SMALL_FILES,
  metadataShards: 2,
  metadataTiming: METADATA_TIMING,
  leaseSyncMs: 500,
  retentionCheckMs: 1000,
  defaultReplicationFactor: 3,
  membership: membershipOf(BROKERS, 60_000),
  objectStore: OBJECT_STORE,
}
const POLICY = { partitions: 4, segmentEntries: 4, retentionMs: -1 }
const POLICIES = {
  plain: POLICY,
  compacted: { ...POLICY, cleanupPolicy: 'compact', retentionMs: 1000, minCleanableRatio: 0 },
  tiered: { ...POLICY, remoteStorage: 'enabled', localRetentionMs: 0 },
} as const
/** For a step that waits for its deadline. The others get the whole run. */
const SHORT_WINDOW_MS = 20_000
/** Long enough for retention and compaction to act, if they wrongly could. */
const MISTAKE_LASTS_MS = 6000
const POLL_MS = 500
const WAIT_MS = 180_000
const RUN_MS_MAX = 3_600_000

export class UndoRun extends ScenarioRun<UndoPlan> {
  private readonly admin: Admin
  private readonly topics = new Map<string, KeptTopic>()
  private names = 0

  constructor(plan: UndoPlan, loop: Loop) {
    super(plan, loop)
    for (const broker of BROKERS)
      addBroker(this, { settings: { ...SETTINGS, displayName: `broker-${broker}` } })
    this.admin = this.cluster.connect({ requestTimeoutMs: 4 * CHANGE_MS_MAX }).admin()
  }

  protected async execute(): Promise<void> {
    for (const machine of this.cluster.machines) machine.start()
    await this.untilAll('the operator', [this.operate()], RUN_MS_MAX)
  }

  private async operate(): Promise<void> {
    await this.settle()
    for (const step of this.plan.steps) {
      this.trace(`step: ${JSON.stringify(step)}`)
      await this.take(step, this.topics.get(step.topic) ?? (await this.create(step.topic)))
      this.count(`${step.mistake} and ${step.ending}`)
    }
    for (const topic of this.topics.values()) await topic.stop().then(() => topic.check())
  }

  private async create(name: Step['topic']): Promise<KeptTopic> {
    await this.admin.createTopic(name, { policy: POLICIES[name] })
    const client = connectClient(this, `writer-${this.names++}`)
    const topic = new KeptTopic(this, client, name, name === 'compacted')
    this.topics.set(name, topic)
    await this.untilWritten(topic, 12)
    return topic
  }

  private async take(step: Step, topic: KeptTopic): Promise<void> {
    const { admin } = this
    const { name } = topic
    const windowMs = step.ending === 'deadline' ? SHORT_WINDOW_MS : RUN_MS_MAX
    await admin.alterConfig({ undo_window_ms: windowMs })
    const { topicId } = await admin.describeTopic(name)
    const committed = await admin.resetOffsets(name, 'latest', { topic: name })
    const beganMs = this.nowMs()
    const err = async (): Promise<void> => {
      const events = step.beside.map((event) => this.cause(event, step))
      await Promise.all([this.makeMistake(step), ...events])
    }
    await (step.transaction === 'none'
      ? err()
      : topic.inTransaction(step.transaction === 'commit', err))
    await this.sleep(MISTAKE_LASTS_MS)
    await this.settle()
    for (const event of step.during) {
      const count = topic.acknowledged.length
      await this.cause(event, step)
      if (event === 'backup' && step.mistake !== 'deletion' && step.ending !== 'deadline')
        await this.checkBackup(topic, count)
    }
    await this.end(step)
    if (step.ending === 'deadline' && this.nowMs() < beganMs + windowMs)
      this.violation('a removal ended before its deadline')
    if (step.ending !== 'undo') return await this.checkRemoved(step, topic, topicId)
    await this.untilWritten(topic, 3)
    await topic.check()
    const { partitions } = await admin.describeGroup(name)
    const found = partitions
      .filter((each) => each.topic === name)
      .map((each) => each.committed)
      .join()
    const stored = committed.map(({ offset }) => offset).join()
    if (found !== stored)
      this.violation(`the group of ${name} has the offsets ${found}, not ${stored}`)
  }

  private async makeMistake({ topic, mistake }: Step): Promise<void> {
    if (mistake === 'deletion') return await this.admin.deleteTopic(topic)
    const isLower = mistake === 'lower retention'
    const changes: PolicyChanges =
      topic === 'compacted'
        ? { cleanupPolicy: isLower ? 'compact,delete' : 'delete' }
        : isLower
          ? { retentionMs: 1000 }
          : { cleanupPolicy: 'compact', minCleanableRatio: 0 }
    await this.admin.alterTopic(topic, changes)
  }

  private async cause(event: Step['during'][number], step: Step): Promise<void> {
    this.count(event)
    const { machines } = this.cluster
    if (event === 'backup') await retry(this, () => this.admin.backup().catch(inconsistentJob))
    else if (event === 'drain') await this.drain(this.machineOf(step))
    else if (event === 'split') await this.unless(['UNKNOWN_TOPIC'], this.split(step.topic))
    else {
      await this.sleep(step.crashAfterMs ?? 0)
      for (const machine of event === 'crash' ? [this.machineOf(step)] : machines)
        machine.powerOff(undefined, 500)
    }
    await this.waitFor('the brokers run', () => this.cluster.ready)
  }

  private async split(topic: string): Promise<void> {
    const { ranges } = await this.admin.describeTopic(topic)
    const wide = ranges.find(
      (each) => each.state === 'active' && each.endPartition - each.firstPartition > 1,
    )
    if (wide !== undefined) await this.admin.splitRange(topic, wide.range)
  }

  private async drain(machine: Machine): Promise<void> {
    await this.admin.setBrokerRole(machine.nodeId as NodeId, 'draining')
    await this.waitFor(
      'the drained broker has no segment file',
      () => currentCopies(machine.disk).size === 0,
    )
    await this.admin.setBrokerRole(machine.nodeId as NodeId, 'member')
  }

  /** A backup from the window must not restore the mistake. */
  private async checkBackup(topic: KeptTopic, count: number): Promise<void> {
    const newName = `restored-${this.names++}`
    // Faults may have made it inconsistent, which is of no concern without transactions.
    const backupId = (await this.admin.listBackups()).at(-1)?.id ?? ''
    await this.admin.restore({ backupId, topic: topic.name, newName })
    await this.sleep(MISTAKE_LASTS_MS)
    await topic.check(newName, count)
    this.count('restores')
  }

  private async end(step: Step): Promise<void> {
    const { topic, ending, crashAfterMs } = step
    const crash = crashAfterMs === undefined ? undefined : this.cause('crash', step)
    if (ending === 'undo') await this.admin.undoRemoval(topic)
    if (ending === 'purge') await this.admin.purgeRemoval(topic)
    await crash
    await this.waitFor(
      'nothing is pending',
      async () => (await this.admin.listRemovals()).removals.length === 0,
    )
    await this.settle()
  }

  private async checkRemoved(step: Step, topic: KeptTopic, topicId: TopicId): Promise<void> {
    const { name, acknowledged } = topic
    await topic.stop()
    this.topics.delete(name)
    if (step.mistake !== 'deletion') {
      const isCompacting = step.mistake === 'other cleanup policy' && name !== 'compacted'
      await this.waitFor('the new policy has removed records', async () => {
        const found = await this.unless(['OFFSET_OUT_OF_RANGE'], topic.readAll())
        return found !== undefined && found.length < (isCompacting ? acknowledged.length : 1)
      })
      await this.admin.deleteTopic(name)
      await this.admin.purgeRemoval(name)
    }
    const hasFile = ({ disk }: Machine): boolean =>
      [...currentCopies(disk).keys()].some((key) => key.startsWith(topicId))
    await this.waitFor(
      'the purged topic has no segment file',
      () => !this.cluster.machines.some(hasFile),
    )
  }

  private unless<T>(codes: readonly ErrorCode[], call: Promise<T>): Promise<T | undefined> {
    return call.catch((error: unknown) => void expected(error, ...codes))
  }

  private machineOf({ broker }: Step): Machine {
    return this.cluster.machine(Math.floor(broker * BROKERS.length))
  }

  private untilWritten({ acknowledged }: KeptTopic, more: number): Promise<void> {
    const count = acknowledged.length + more
    return this.waitFor('records are acknowledged', () => acknowledged.length >= count)
  }

  /** An open transaction would hide later records from the checks. */
  private settle(): Promise<void> {
    return this.waitFor(
      'the brokers have caught up, and transactions have ended',
      async () =>
        this.cluster.machines.every(({ notCaughtUp }) => !notCaughtUp) &&
        (await this.admin.listTransactions()).length === 0,
    )
  }

  private async waitFor(what: string, holds: () => boolean | Promise<boolean>): Promise<void> {
    await this.cluster.until(what, () => this.sleep(POLL_MS).then(holds), WAIT_MS)
  }
}
