// History scenario: sizes, rates and delays are scaled down so that copying one broker takes many
// times the repair delay. Each step must end, and may copy and read only so much.

import type { Admin } from '../../../client/api.ts'
import { SEGMENT_TIMING } from '../../../core/segment/types.ts'
import type { Moves } from '../../../model/cluster/moves.ts'
import type { NodeId } from '../../../model/ids.ts'
import type { NodeRole } from '../../../model/topic/metadata.ts'
import { MoveChecker, type Work } from '../../checkers/moves.ts'
import type { Settings } from '../../cluster.ts'
import { addBroker, METADATA_TIMING, untilNone } from '../../context.ts'
import type { Machine } from '../../machine.ts'
import { membershipOf, SMALL_FILES } from '../../settings.ts'
import type { Loop } from '../../simulation.ts'
import { connectClient, retry } from '../../workloads/client.ts'
import { History, KEPT } from '../../workloads/history.ts'
import { ScenarioRun } from '../run.ts'
import type { HistoryPlan, Step } from './plan.ts'

const KIB = 1024
const SEGMENT_BYTES = 70 * KIB
const RESERVE_BYTES = 1024 * KIB
const STOPPED_DELAY_MS = 45_000
const SETTINGS: Settings = {
  ...SMALL_FILES,
  walFileBytes: 128 * KIB,
  walFilesMax: 3,
  journalFileBytes: 128 * KIB,
  reserveBytes: RESERVE_BYTES,
  metadataShards: 2,
  metadataTiming: METADATA_TIMING,
  leaseSyncMs: 500,
  repairBytesPerSecond: 64 * KIB,
  segmentTiming: { ...SEGMENT_TIMING, repairDelayMs: 8000, stoppedRepairDelayMs: STOPPED_DELAY_MS },
  membership: membershipOf([0, 1, 2, 3], 8000),
}
/** Eight copies for each shard's leader, and a few segments that were open or are tiny. */
const MOVING_MAX = 24
/** Allows for those, and for the segments that are written during a step. */
const SLACK_BYTES = 12 * SEGMENT_BYTES
const CHECK_MS = 100
const QUIET_MS = 8000
const WAIT_MS = 400_000
const RUN_MS_MAX = 3_600_000

export class HistoryRun extends ScenarioRun<HistoryPlan> {
  /** The brokers that have not been removed. */
  private members: readonly Machine[] = []
  private readonly history: History
  private readonly checker: MoveChecker
  private readonly admin: Admin

  constructor(plan: HistoryPlan, loop: Loop) {
    super(plan, loop)
    while (this.members.length < 4) this.addMember()
    this.history = new History(this)
    this.checker = new MoveChecker(this, [...KEPT, 'expiring', 'compacted'], MOVING_MAX)
    this.admin = connectClient(this, 'operator').admin()
  }

  protected async execute(): Promise<void> {
    for (const machine of this.members) machine.start()
    this.checkEvery(CHECK_MS, this.checker)
    await this.untilAll('the operator', [this.operate()], RUN_MS_MAX)
  }

  private async operate(): Promise<void> {
    await this.waitFor('the brokers have caught up', () =>
      this.members.every(({ notCaughtUp }) => !notCaughtUp),
    )
    await this.history.start()
    await this.settle()
    for (const step of this.plan.steps) {
      this.trace(`step: ${JSON.stringify(step)}`)
      this.count(step.kind)
      const before = await this.checker.work()
      const allowed = await this.take(step)
      await this.settle()
      const after = await this.checker.work()
      // After a crash, the moves in flight may be repeated.
      const slack = SLACK_BYTES + (step.crash ? 16 * SEGMENT_BYTES : 0)
      for (const kind of ['copied', 'digested'] as const) {
        const bytes = after[kind] - before[kind]
        const limit = allowed[kind] + (kind === 'copied' ? slack : 3 * slack)
        this.count(`KiB ${kind}`, Math.round(bytes / KIB))
        this.trace(`step: ${kind} ${bytes} bytes, where ${allowed[kind]} were expected`)
        if (!(bytes <= limit))
          this.violation(`${step.kind}: ${bytes} bytes were ${kind}, more than ${limit}`)
      }
      for (const { disk } of this.members) disk.capacityBytes = Number.POSITIVE_INFINITY
    }
    await this.history.stopAndCheck()
  }

  /** Returns the work that the step needs. */
  private take(step: Step): Promise<Work> {
    const holders = this.members.filter(
      (machine) => this.bytesOn(machine) > 2 * MOVING_MAX * SEGMENT_BYTES,
    )
    const machine = holders[Math.floor(step.broker * holders.length)] as Machine
    switch (step.kind) {
      case 'reboot':
        return this.reboot(machine)
      case 'outage':
        return this.outage(machine)
      case 'replace':
      case 'drain':
        return this.decommission(machine, step)
      case 'full-disks':
        return this.fullDisks(step)
      case 'tight-disks':
        return this.tightDisks(machine)
    }
  }

  /** The broker that joins has not seen the stop, and may come to lead a shard. */
  private async reboot(machine: Machine): Promise<Work> {
    const { added } = this.checker
    await machine.stop()
    await this.sleep(3000)
    this.addMember().start()
    await this.sleep(STOPPED_DELAY_MS - 10_000)
    if (this.checker.added > added) this.violation('segments moved during a reboot')
    machine.start()
    return movesOf(0)
  }

  private async outage(machine: Machine): Promise<Work> {
    const before = this.checker.added
    machine.powerOff()
    await this.waitFor('the repair begins', () => this.checker.added > before, 25_000)
    machine.start()
    await this.waitFor('the broker is back', () => machine.ready)
    await this.sleep(3000)
    const { added } = this.checker
    await this.settle()
    if (this.checker.added > added)
      this.violation('the repair went on after the broker had returned')
    return movesOf((added - before) * SEGMENT_BYTES)
  }

  private async decommission(machine: Machine, step: Step): Promise<Work> {
    const bytes = this.bytesOn(machine)
    const isLost = step.kind === 'replace'
    if (isLost) machine.powerOff()
    this.members = this.members.filter((other) => other !== machine)
    this.addMember().start()
    await this.setRole(machine, isLost ? 'removed' : 'draining')
    const { bytesLeft } = await this.movesWhen(
      'a rate is reported',
      (moves) => moves.bytesPerSecond > 0,
    )
    if (bytesLeft > bytes + SLACK_BYTES)
      this.violation(`${bytesLeft} of ${bytes} bytes are said to be left`)
    await this.crash(step)
    await this.waitFor('the broker holds nothing', () => this.bytesOn(machine) === 0)
    await this.setRole(machine, 'removed')
    await this.settle()
    await machine.stop()
    return isLost ? { copied: bytes, digested: bytes } : movesOf(bytes)
  }

  private async fullDisks(step: Step): Promise<Work> {
    const full = this.members
    const usedBytes = full.reduce((sum, { disk }) => sum + disk.usedBytes(), 0)
    for (const machine of full) machine.fill(RESERVE_BYTES / 2)
    const written = this.sleep(2000).then(() => this.history.writeToAll())
    await this.cluster.until(
      'a critical alert asks for a broker',
      async () => {
        await this.sleep(1000)
        const alerts = await retry(this, () => this.admin.listAlerts())
        return alerts.some(
          ({ severity, message }) => severity === 'critical' && message.includes('add one'),
        )
      },
      30_000,
    )
    const added = this.addMember()
    added.disk.capacityBytes = Math.ceil(usedBytes / 2)
    added.start()
    await this.movesWhen('segments move', ({ bytesLeft }) => bytesLeft > 0)
    await this.crash(step)
    await this.waitFor('the full disks have room', () =>
      full.every((machine) => usedShare(machine) < 0.9),
    )
    await written
    return movesOf(0.3 * usedBytes)
  }

  /** The broker stays away for longer than a reboot, and the others cannot take all that it has. */
  private async tightDisks(machine: Machine): Promise<Work> {
    const roomBytes = this.members.reduce((sum, { disk }) => sum + disk.usedBytes(), 0) / 8
    for (const each of this.members) each.fill(RESERVE_BYTES + Math.ceil(each.disk.usedBytes() / 4))
    await this.movesWhen('the lack of room is predicted', ({ shortfalls }) =>
      shortfalls.some(({ serverId }) => serverId === machine.nodeId),
    )
    await machine.stop()
    await this.movesWhen('the repair waits for space', ({ bytesLeft, bytesWithoutRoom }) => {
      const full = this.members.find((each) => each.ready && usedShare(each) >= 1)
      if (full !== undefined) this.violation(`the repair has filled the disk of ${full.host}`)
      return bytesLeft > 0 && bytesLeft === bytesWithoutRoom
    })
    await this.history.writeToAll()
    const bytes = this.bytesOn(machine)
    for (const { disk } of this.members) disk.capacityBytes *= 3
    await this.waitFor('the repair continues on larger disks', () => this.bytesOn(machine) === 0)
    machine.start()
    return movesOf(roomBytes + bytes)
  }

  private async crash({ crash }: Step): Promise<void> {
    if (crash === undefined) return
    await this.sleep(crash.afterMs)
    if (this.checker.segments.some(({ replicas }) => replicas.length > 3))
      this.count('crashes in mid-copy')
    this.members[Math.floor(crash.broker * this.members.length)]?.powerOff(undefined, 500)
  }

  /** Waits until every verified segment is on three members, and none has moved for a while. */
  private async settle(): Promise<void> {
    const { checker } = this
    const isMember = (node: NodeId): boolean => this.members.some(({ nodeId }) => nodeId === node)
    let quiet = { added: checker.added, sinceMs: this.nowMs() }
    const obstacle = (): string | undefined => {
      if (checker.added !== quiet.added) quiet = { added: checker.added, sinceMs: this.nowMs() }
      if (this.nowMs() - quiet.sinceMs < QUIET_MS) return 'a segment has just moved'
      const misplaced = checker.segments.find(
        ({ replicas }) => replicas.length !== 3 || !replicas.every(isMember),
      )
      if (misplaced !== undefined) return `a segment is on ${misplaced.replicas.join()}`
      return this.members.find(({ notCaughtUp }) => notCaughtUp)?.notCaughtUp
    }
    await untilNone(this, 'the moves have ended', obstacle, WAIT_MS)
    await this.movesWhen('nothing is said to be left', ({ bytesLeft }) => bytesLeft === 0)
  }

  private movesWhen(what: string, holds: (moves: Moves) => boolean): Promise<Moves> {
    const poll = async (): Promise<Moves | undefined> => {
      await this.sleep(1000)
      const moves = await retry(this, () => this.admin.describeMoves())
      return holds(moves) ? moves : undefined
    }
    return this.cluster.until(what, poll, WAIT_MS)
  }

  private async waitFor(
    what: string,
    holds: () => boolean,
    withinMs: number = WAIT_MS,
  ): Promise<void> {
    await this.cluster.until(what, () => this.sleep(500).then(holds), withinMs)
  }

  private addMember(): Machine {
    const displayName = `broker-${this.cluster.machines.length}`
    const machine = addBroker(this, { settings: { ...SETTINGS, displayName } })
    this.members = [...this.members, machine]
    return machine
  }

  private bytesOn({ nodeId }: Machine): number {
    return this.checker.bytesOn(nodeId as NodeId)
  }

  private setRole({ nodeId }: Machine, role: NodeRole): Promise<void> {
    return retry(this, () => this.admin.setBrokerRole(nodeId as NodeId, role))
  }
}

/** Before a drop, each of the three remaining copies is read once. */
function movesOf(bytes: number): Work {
  return { copied: bytes, digested: 3 * bytes }
}

function usedShare({ disk }: Machine): number {
  return disk.usedBytes() / (disk.capacityBytes - RESERVE_BYTES)
}
