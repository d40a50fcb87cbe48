// Storage scenario: one complete broker and the SDK on a faulty disk.
//
//   create topics ─> run the plan ─> end faults ─> read all ─> power cut ─> read all again
//
// Runs are deterministic.

import { exempt } from '../../checkers/exemptions.ts'
import { RecordChecker } from '../../checkers/records.ts'
import { addBroker } from '../../context.ts'
import { forgery, saltsOn } from '../../faults/forgery.ts'
import type { Machine } from '../../machine.ts'
import { type DiskImage, simDisk } from '../../ports/disk.ts'
import { BROKER_HOST, NO_SEEDS } from '../../settings.ts'
import { type Loop } from '../../simulation.ts'
import { ScriptedClient } from '../../workloads/records/scripted.ts'
import { ScenarioRun } from '../run.ts'
import type { StoragePlan, TimedStep } from './plan.ts'

/** Time allowed for pending operations to finish after the last fault. */
const SETTLE_MS_MAX = 100_000
const START_MS_MAX = 20_000
/** The WAL writes a sync mark after this much idle time. */
const MARKED_AFTER_MS = exempt('damaged-last-write', 20)

async function imageWith(dirs: readonly string[]): Promise<DiskImage> {
  const sim = simDisk()
  const disk = sim.mount()
  for (const dir of dirs) if (dir !== '') await disk.makeDir(dir)
  await disk.syncDir('.')
  return sim.snapshot()
}

export class StorageRun extends ScenarioRun<StoragePlan> {
  protected override readonly eventsMax: number = 2_000_000

  private readonly checker = new RecordChecker(this)
  private readonly machine: Machine
  private readonly workload: ScriptedClient

  /** WAL salts from earlier boots, which the current boot must not reuse. */
  private salts: readonly number[] = []

  constructor(plan: StoragePlan, loop: Loop) {
    super(plan, loop)
    const { walDirs = [''] } = plan
    let starts = 0
    this.machine = addBroker(this, {
      host: BROKER_HOST,
      startMsMax: START_MS_MAX,
      settings: () => ({
        ...plan.settings,
        membership: NO_SEEDS,
        walDir: walDirs[starts++ % walDirs.length] ?? '',
      }),
      onLog: ({ message }) => {
        if (message.includes('moving the write-ahead log')) this.count('moves of the WAL')
      },
      onStart: () => {
        this.salts = saltsOn(this.machine.disk)
      },
    })
    this.workload = new ScriptedClient(this.cluster, plan, this.checker, {
      trace: (line) => this.trace(line),
      violation: (what) => this.violation(what),
      mayBeDamaged: () => this.machine.isCorrupted,
      diskFailures: () => this.machine.disk.failures,
      forgery: () => forgery(this.salts),
    })
  }

  protected async execute(): Promise<void> {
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
    this.trace('the faults end')
    this.count('disk operations during faults', machine.disk.operations)
    machine.clearFaults()
    await this.until('all operations have finished', () => workload.settled, SETTLE_MS_MAX)
    await this.readAll('after the faults')
    machine.kill({ keepUnsynced: false }, 1, 'loses its power for the last time')
    await this.until('the last start', () => machine.ready, SETTLE_MS_MAX)
    await this.readAll('after the last power cut')
    this.checkDeleted()
    this.count('acknowledged', this.checker.acknowledged)
    this.count('read', this.checker.read)
  }

  /** Also stops the run when the broker refuses to start on corrupt files. */
  protected override get over(): boolean {
    return super.over || (this.machine.refuses && exempt('damaged-only-replica'))
  }

  private async readAll(when: string): Promise<void> {
    if (this.over) return
    this.trace(`all is read ${when}`)
    for (let i = 0; i < this.plan.topics.length; i++) this.workload.read(i)
    this.workload.checkTopics()
    await this.until(`all is read ${when}`, () => this.workload.settled, SETTLE_MS_MAX)
  }

  private checkDeleted(): void {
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
}
