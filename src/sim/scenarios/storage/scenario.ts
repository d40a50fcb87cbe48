// Storage scenario: one complete broker and the SDK on a faulty disk.
//
//   create topics ─> run the plan ─> end faults ─> read all ─> power cut ─> read all again
//
// Runs are deterministic. The outcome lists `violations` and the event trace (`story`).

import { assert } from '../../../base/assert.ts'
import { RecordChecker } from '../../checkers/records.ts'
import type { Machine } from '../../machine.ts'
import { type DiskImage, simDisk } from '../../ports/disk.ts'
import { type Loop, Simulation } from '../../simulation.ts'
import { forgery, saltsOn } from './forgery.ts'
import { storageMachine } from './machine.ts'
import type { StoragePlan, TimedStep } from './plan.ts'
import { Workload } from './workload.ts'

export interface Outcome {
  readonly violations: readonly string[]
  readonly story: readonly string[]
  readonly sent: number
  readonly acknowledged: number
  readonly read: number
  readonly operations: number
  /** Disk operations up to the end of the faults. */
  readonly operationsDuringFaults: number
}

/** Time allowed for pending operations to finish after the last fault. */
const SETTLE_MS_MAX = 100_000
/** The WAL writes a sync mark after this much idle time. */
const MARKED_AFTER_MS = 20

export async function runStorage(plan: StoragePlan, loop: Loop): Promise<Outcome> {
  const run = new Run(plan, loop)
  await run.whole()
  return run.outcome()
}

async function imageWith(dirs: readonly string[]): Promise<DiskImage> {
  const sim = simDisk()
  const disk = sim.mount()
  for (const dir of dirs) if (dir !== '') await disk.makeDir(dir)
  await disk.syncDir('.')
  return sim.snapshot()
}

class Run extends Simulation {
  protected override readonly eventsMax: number = 2_000_000
  private readonly plan: StoragePlan
  private readonly checker = new RecordChecker()
  private readonly machine: Machine
  private readonly workload: Workload
  private operationsDuringFaults = 0
  /** WAL salts from earlier boots, which the current boot must not reuse. */
  private salts: readonly number[] = []

  constructor(plan: StoragePlan, loop: Loop) {
    super(plan.seed, loop)
    this.plan = plan
    this.machine = storageMachine(this.world, plan, this, () => {
      this.salts = saltsOn(this.machine.disk)
    })
    this.workload = new Workload(this.world, plan, this.checker, {
      trace: (line) => this.trace(line),
      violation: (what) => this.violation(what),
      mayBeDamaged: () => this.machine.isCorrupted,
      diskFailures: () => this.machine.disk.failures,
      forgery: () => forgery(this.salts),
    })
  }

  async whole(): Promise<void> {
    const { machine, workload } = this
    if (this.plan.walDirs !== undefined) machine.disk.restore(await imageWith(this.plan.walDirs))
    for (const step of this.plan.steps) if (step.atMs < 0) this.take(step)
    machine.start()
    for (const [i, { atOnce }] of this.plan.topics.entries()) if (atOnce) workload.create(i)
    await this.until('the first topics are there', () => workload.settled, SETTLE_MS_MAX)
    const begin = this.world.clock.monotonic()
    for (const step of this.plan.steps) {
      if (step.atMs >= 0) this.world.clock.after(step.atMs, () => this.take(step))
    }
    const last = this.plan.steps.at(-1)?.atMs ?? 0
    const end = begin + last + 1
    this.world.clock.after(last + 1, () => {})
    await this.until('the plan is done', () => this.world.clock.monotonic() >= end, SETTLE_MS_MAX)
    this.calm()
    await this.until('all operations have finished', () => workload.settled, SETTLE_MS_MAX)
    await this.readAll('after the faults')
    machine.kill({ keepUnsynced: false }, 1, 'loses its power for the last time')
    await this.until('the last start', () => machine.ready, SETTLE_MS_MAX)
    await this.readAll('after the last power cut')
    await this.checkDeleted()
  }

  /** Also stops the run when the broker refuses to start on corrupt files. */
  protected override get over(): boolean {
    return super.over || this.machine.refuses
  }

  private async readAll(when: string): Promise<void> {
    if (this.over) return
    this.trace(`all is read ${when}`)
    for (let i = 0; i < this.plan.topics.length; i++) this.workload.read(i)
    this.workload.checkTopics()
    await this.until(`all is read ${when}`, () => this.workload.settled, SETTLE_MS_MAX)
  }

  private async checkDeleted(): Promise<void> {
    if (this.over) return
    for (const id of this.workload.deleted) {
      const left = this.machine.disk.paths().filter((path) => path.includes(id))
      if (left.length > 0) this.violation(`a deleted topic left ${left.join(', ')}`)
    }
  }

  private take(step: TimedStep): void {
    const { machine, workload } = this
    switch (step.kind) {
      case 'send':
        workload.send(step)
        return
      case 'read':
        workload.read(step.topic)
        return
      case 'create':
        workload.create(step.topic)
        return
      case 'delete':
        workload.delete(step.topic)
        return
      case 'widen':
        workload.widen(step.topic, step.by)
        return
      case 'alter':
        workload.alter(step.topic, step.segmentEntries)
        return
      case 'kill':
        machine.kill({ keepUnsynced: true }, step.downMs, 'is killed')
        return
      case 'power-cut':
        machine.kill(
          { keepUnsynced: step.keep === 'some' ? 'some' : false },
          step.downMs,
          `loses power (unsynced data kept: ${step.keep})`,
        )
        return
      case 'crash-at-operation':
        this.crashAfter(step, [step.operations, ...(step.startsToo ?? [])])
        return
      case 'fail-sync':
      case 'fail-write':
        machine.failNext(step.kind === 'fail-sync' ? 'sync' : 'write', step.prefix)
        return
      case 'fail':
        machine.fail({ ...step, path: step.prefix })
        return
      case 'full':
        machine.setFull(true)
        this.world.clock.after(step.forMs, () => machine.setFull(false))
        return
      case 'slow':
        machine.slowDown(step.latencyMs, step.forMs)
        return
      case 'reset':
        this.trace('network: all connections are reset')
        this.world.network.resetConnections('client')
        return
      case 'wall':
        this.trace(`clock: jumps by ${step.byMs} ms`)
        this.world.clock.shiftWall(step.byMs)
        return
      case 'stop':
        void machine.stop(step.downMs)
        return
      case 'rot':
        this.corrupt(step)
        return
    }
  }

  /** Crashes after each given number of disk operations, counted from the previous crash. */
  private crashAfter(
    step: TimedStep & { kind: 'crash-at-operation' },
    [first, ...others]: readonly number[],
  ): void {
    if (first === undefined) return
    const { keep, downMs } = step
    const keepUnsynced = keep === 'all' ? true : keep === 'some' ? 'some' : false
    this.machine.crashAfter(first, () => {
      this.machine.kill(
        { keepUnsynced },
        downMs,
        `crashes in a disk operation (unsynced data kept: ${keep})`,
      )
      this.crashAfter(step, others)
    })
  }

  private corrupt({ when, prefix, file, byte, bit, downMs }: TimedStep & { kind: 'rot' }): void {
    const { machine, workload } = this
    const corrupt = (): void => machine.flipBit(prefix, file, byte, bit)
    if (when === 'running') corrupt()
    else if (when === 'stopped') void machine.stop(downMs, corrupt)
    else if (workload.settled && machine.ready) {
      this.world.clock.after(MARKED_AFTER_MS + machine.latencyMs + 1, () => {
        if (!workload.settled || !machine.ready) return
        machine.kill({ keepUnsynced: true }, downMs, 'is killed')
        corrupt()
      })
    }
  }

  private calm(): void {
    this.trace('the faults end')
    this.operationsDuringFaults = this.machine.disk.operations
    this.machine.clearFaults()
  }

  outcome(): Outcome {
    const violations = [...this.violations, ...this.checker.violations]
    assert(
      this.checker.acknowledged <= this.checker.sent,
      'acknowledged records do not exceed sent records',
    )
    return {
      violations,
      story: this.story,
      sent: this.checker.sent,
      acknowledged: this.checker.acknowledged,
      read: this.checker.read,
      operations: this.machine.disk.operations,
      operationsDuringFaults: this.operationsDuringFaults,
    }
  }
}
