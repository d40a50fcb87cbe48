// Fault injection for any Disk, real or simulated. The faults behave as on real disks:
//
//   full          files cannot grow, but allocated blocks can be overwritten
//   read-only     reads succeed and changes fail, as after a remount
//   failed sync   the bytes can be read back but may not survive a power loss
//   hung sync     the call neither returns nor fails, as on a volume that has lost its server
//
// A write to a file opened as `durable` also counts as a sync, for both delays and failures.

import { totalLength } from '../../base/bytes.ts'
import { sleep } from '../../base/timing.ts'
import type { Clock } from '../../ports/clock.ts'
import { type Disk, DiskError, type DiskFault, type DiskFile } from '../../ports/disk.ts'
import { meaningOf } from '../disk/faults.ts'

type DiskOperation = keyof Disk | Exclude<keyof DiskFile, 'path' | 'close'>

interface DiskFaults {
  /** Delays every operation by `ms`; 0 disables the delay. */
  slowDown(ms: number): void
  /** Delays every file or directory sync by `ms`; 0 disables the delay. */
  slowSyncs(ms: number): void
  /** While set, no sync returns. Those that wait go on when it is cleared. */
  setSyncsHung(hung: boolean): void
  /** The next `times` operations of this kind on paths that begin with `prefix` fail. */
  failNext(operation: DiskOperation, fault: DiskFault, times?: number, prefix?: string): void
  /** Cancels the pending failures of `failNext`. */
  clearFailures(): void
  setFull(full: boolean): void
  setReadOnly(readOnly: boolean): void
}

export interface FaultyDisk {
  readonly disk: Disk
  readonly faults: DiskFaults
}

interface Plan {
  readonly operation: DiskOperation
  readonly fault: DiskFault
  readonly prefix: string
  times: number
}

/** Describes one disk call. */
interface DiskCall<T> {
  readonly operation: DiskOperation
  readonly path: string
  /** Whether the call makes data durable. */
  readonly syncs?: boolean
  readonly changes?: boolean
  /** Whether the call needs new disk space. Evaluated only while the disk is full. */
  readonly takesSpace?: () => Promise<boolean>
  run(): Promise<T>
}

export function faultyDisk(inner: Disk, clock: Clock): FaultyDisk {
  const control = new FaultInjector(clock)
  const disk: Disk = {
    open: (path, options) =>
      control.run({
        operation: 'open',
        path,
        changes: options.mode !== 'read',
        run: async () =>
          faultyFile(await inner.open(path, options), control, options.durable === true),
      }),
    makeDir: (path) =>
      control.run({
        operation: 'makeDir',
        path,
        changes: true,
        takesSpace: () =>
          inner.list(path).then(
            () => false,
            () => true,
          ),
        run: () => inner.makeDir(path),
      }),
    list: (path) => control.run({ operation: 'list', path, run: () => inner.list(path) }),
    rename: (from, to) =>
      control.run({
        operation: 'rename',
        path: from,
        changes: true,
        run: () => inner.rename(from, to),
      }),
    remove: (path) =>
      control.run({ operation: 'remove', path, changes: true, run: () => inner.remove(path) }),
    syncDir: (path) =>
      control.run({ operation: 'syncDir', path, syncs: true, run: () => inner.syncDir(path) }),
    space: () =>
      control.run({
        operation: 'space',
        path: '.',
        run: async () => {
          const space = await inner.space()
          return control.full ? { ...space, freeBytes: 0 } : space
        },
      }),
    lock: (path) =>
      control.run({ operation: 'lock', path, changes: true, run: () => inner.lock(path) }),
  }
  return { disk, faults: control }
}

function faultyFile(file: DiskFile, control: FaultInjector, durable: boolean): DiskFile {
  const { path } = file
  return {
    path,
    read: (into, position, access) =>
      control.run({ operation: 'read', path, run: () => file.read(into, position, access) }),
    write: (buffers, position, access) =>
      control.run({
        operation: 'write',
        path,
        syncs: durable,
        changes: true,
        takesSpace: async () => position + totalLength(buffers) > (await file.size()),
        run: () => file.write(buffers, position, access),
      }),
    sync: () => control.run({ operation: 'sync', path, syncs: true, run: () => file.sync() }),
    size: () => control.run({ operation: 'size', path, run: () => file.size() }),
    truncate: (length) =>
      control.run({
        operation: 'truncate',
        path,
        changes: true,
        run: () => file.truncate(length),
      }),
    allocate: (length) =>
      control.run({
        operation: 'allocate',
        path,
        changes: true,
        takesSpace: async () => length > (await file.size()),
        run: () => file.allocate(length),
      }),
    close: () => file.close(),
  }
}

class FaultInjector implements DiskFaults {
  full = false
  private readonly clock: Clock
  private readOnly = false
  private delayMs = 0
  private syncDelayMs = 0
  /** The syncs that wait. Undefined unless syncs are hung. */
  private hungSyncs: (() => void)[] | undefined
  private plans: Plan[] = []

  constructor(clock: Clock) {
    this.clock = clock
  }

  slowDown(ms: number): void {
    this.delayMs = ms
  }

  slowSyncs(ms: number): void {
    this.syncDelayMs = ms
  }

  setSyncsHung(hung: boolean): void {
    const waiting = this.hungSyncs ?? []
    this.hungSyncs = hung ? waiting : undefined
    if (!hung) for (const resume of waiting) resume()
  }

  failNext(
    operation: DiskOperation,
    fault: DiskFault,
    times: number = 1,
    prefix: string = '',
  ): void {
    this.plans.push({ operation, fault, prefix, times })
  }

  clearFailures(): void {
    this.plans = []
  }

  setFull(full: boolean): void {
    this.full = full
  }

  setReadOnly(readOnly: boolean): void {
    this.readOnly = readOnly
  }

  async run<T>(act: DiskCall<T>): Promise<T> {
    const { clock } = this
    const { operation, path } = act
    const delayMs = this.delayMs + (act.syncs === true ? this.syncDelayMs : 0)
    if (delayMs > 0) await sleep(clock, delayMs)
    const { hungSyncs } = this
    if (hungSyncs !== undefined && act.syncs === true)
      await new Promise<void>((resume) => hungSyncs.push(resume))
    const planned = this.planned(operation, path)
    if (planned !== undefined) throw faultOf(planned, operation, path)
    if (this.readOnly && act.changes === true) throw faultOf('read-only', operation, path)
    if (this.full && (await act.takesSpace?.()) === true) throw faultOf('full', operation, path)
    if (operation !== 'write' || act.syncs !== true) return act.run()
    const failedSync = this.planned('sync', path)
    const result = await act.run()
    if (failedSync !== undefined) throw faultOf(failedSync, operation, path)
    return result
  }

  /** Consumes one planned fault for this operation, if there is one. */
  private planned(operation: DiskOperation, path: string): DiskFault | undefined {
    const plan = this.plans.find((p) => p.operation === operation && path.startsWith(p.prefix))
    if (plan === undefined) return undefined
    plan.times--
    this.plans = this.plans.filter((p) => p.times > 0)
    return plan.fault
  }
}

function faultOf(fault: DiskFault, operation: DiskOperation, path: string): DiskError {
  return new DiskError(fault, path, `cannot ${operation} ${path}: ${meaningOf(fault)} (injected)`)
}
