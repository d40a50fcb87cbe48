// In-memory disk that models crashes, loss of unsynced data and IO errors.
//
//   const sim = simDisk({ seed })
//   const disk = sim.mount()                    the running process's view
//   sim.crash({ keepUnsynced: false })          calls through `disk` never complete
//   const again = sim.mount()                   what the next process finds
//
// `keepUnsynced` selects the crash: true kills the process but keeps the page cache, false is a
// power cut that loses everything unsynced, and 'some' keeps random pages and directory entries.
// In-flight operations may be partly applied. Operations are numbered so that tests can crash at
// each.
//
// See sim-file.ts (contents), sim-tree.ts (directories), disk-faults.ts (errors) and disk-mount.ts
// (the port).

import { assert } from '../../base/assert.ts'
import { type Prng, prng } from '../../base/prng.ts'
import { type Disk, DiskError, type DiskSpace } from '../../ports/disk.ts'
import { type FaultPlan, type FaultRates, Faults, type Operation } from './disk-faults.ts'
import { type DiskWork, MountedDisk } from './disk-mount.ts'
import { SimFile, type SurvivalOdds } from './sim-file.ts'
import { SimTree } from './sim-tree.ts'

export interface SimDiskOptions {
  readonly seed?: number
  readonly capacityBytes?: number
  readonly faults?: FaultRates
  /** Initial contents, from `snapshot`. */
  readonly image?: DiskImage
  /** Whether to record operations in `trace`. */
  readonly trace?: boolean
  /**
   * Schedules an operation's completion, with an extra delay of `slowMs`. Defaults to a microtask.
   * Concurrent operations may complete in any order.
   */
  readonly later?: (run: () => void, slowMs: number) => void
}

export interface Crash {
  readonly keepUnsynced: boolean | 'some'
}

export interface DiskImage {
  /** Internal to `simDisk` and `restore`. */
  readonly tree: SimTree
}

export interface SimDisk {
  mount(): Disk
  /** Operations begun since the disk was made. */
  readonly operations: number
  /** Number of operations failed by an injected fault or a full disk. */
  readonly failures: number
  /** Number of crashes. Each invalidates all earlier mounts. */
  readonly crashes: number
  crash(crash: Crash): void
  /** Crashes when operation number `operation` (the first is 1) has begun; resolves then. */
  crashAt(operation: number, crash: Crash): Promise<void>

  capacityBytes: number
  /** Total size of all files. */
  usedBytes(): number
  faults: FaultRates
  /** Schedules a fault. Returns a function that cancels it. */
  fail(plan: FaultPlan): () => void
  /** Runs before each operation, which waits for it, and fails when it throws. */
  before: ((operation: Operation) => Promise<void> | void) | undefined
  /** Delivers a completion to the process. Replaced to defer delivery during a pause. */
  answer: (run: () => void) => void
  /** Operations since `forgetTrace`, if tracing is enabled. */
  readonly trace: readonly Operation[]
  forgetTrace(): void

  /** Captures the disk and its page cache. Cheap, because pages are shared. */
  snapshot(): DiskImage
  /** Crashes the disk and rolls it back to `image`. */
  restore(image: DiskImage): void
  /** The files, sorted. */
  paths(): readonly string[]
  bytesOf(path: string): Uint8Array
  /** The synced contents of files under `prefixes`, as after a worst-case power cut. */
  durable(prefixes: readonly string[]): Iterable<readonly [path: string, bytes: Uint8Array]>
  flipBit(path: string, byte: number, bit: number): void
  /** Durably overwrites a file from outside the process. Undefined removes a file or directory. */
  replace(path: string, bytes: Uint8Array | undefined): void
}

export function simDisk(options: SimDiskOptions = {}): SimDisk {
  return new DiskDevice(options)
}

/** Size reported for a disk of unlimited capacity. */
const TOTAL_BYTES = 2 ** 40

class DiskDevice implements SimDisk {
  tree: SimTree
  readonly locks: Set<string> = new Set<string>()
  operations = 0
  failures = 0
  crashes = 0
  capacityBytes: number
  before: ((operation: Operation) => Promise<void> | void) | undefined
  answer: (run: () => void) => void = (run) => run()
  trace: Operation[] = []
  /** Decides the partial effects of failed operations. */
  readonly failing: Prng
  private readonly crashing: Prng
  private readonly faultPlans: Faults
  private readonly traced: boolean
  private readonly later: (run: () => void, slowMs: number) => void
  private readonly unfinished: Set<DiskWork<unknown>> = new Set<DiskWork<unknown>>()
  private planned: { readonly at: number; readonly crash: Crash; readonly notify: () => void }[] =
    []

  constructor(options: SimDiskOptions) {
    const rng = prng(options.seed ?? 1)
    this.crashing = prng(rng.u32())
    this.failing = prng(rng.u32())
    this.faultPlans = new Faults(options.faults ?? {}, prng(rng.u32()))
    this.tree = options.image?.tree.copy() ?? new SimTree()
    this.capacityBytes = options.capacityBytes ?? Number.POSITIVE_INFINITY
    this.traced = options.trace ?? false
    this.later = options.later ?? queueMicrotask
  }

  mount(): Disk {
    return new MountedDisk(this)
  }

  crash(crash: Crash): void {
    this.crashes++
    this.locks.clear()
    const { keepUnsynced } = crash
    const odds = randomSurvivalOdds(this.crashing)
    const stopped = [...this.unfinished]
    this.unfinished.clear()
    if (keepUnsynced !== false) for (const work of stopped) work.stopped?.(odds)
    if (keepUnsynced !== true) this.tree.powerCut(keepUnsynced === 'some' ? odds : undefined)
  }

  crashAt(operation: number, crash: Crash): Promise<void> {
    return new Promise((notify) => {
      this.planned.push({ at: operation, crash, notify })
    })
  }

  get faults(): FaultRates {
    return this.faultPlans.rates
  }

  set faults(rates: FaultRates) {
    this.faultPlans.rates = rates
  }

  fail(plan: FaultPlan): () => void {
    return this.faultPlans.plan(plan)
  }

  forgetTrace(): void {
    this.trace = []
  }

  /** Begins an operation of a mount. After a crash it neither happens nor returns. */
  operate<T>(mount: number, work: DiskWork<T>): Promise<T> {
    if (mount !== this.crashes) return never()
    const operation: Operation = { number: ++this.operations, ...work.what }
    if (this.traced) this.trace.push(operation)
    this.unfinished.add(work)
    this.crashAsPlanned()
    if (mount !== this.crashes) return never()
    const { error, slowMs } = this.faultPlans.decide(operation)
    return new Promise((resolve, reject) => {
      const fail = (cause: Error): void => {
        this.failures++
        this.unfinished.delete(work)
        work.failed?.(this.failing)
        reject(cause)
      }
      const end = (): void => {
        if (mount !== this.crashes) return
        if (error !== undefined) return fail(error)
        this.unfinished.delete(work)
        try {
          resolve(work.run())
        } catch (cause) {
          if (cause instanceof DiskError && cause.fault === 'full') this.failures++
          reject(cause as Error)
        }
      }
      const answer = (): void => this.later(() => this.answer(end), slowMs)
      if (this.before === undefined) return answer()
      this.hold(operation).then(answer, (cause: unknown) => {
        if (mount === this.crashes) fail(cause as Error)
      })
    })
  }

  private async hold(operation: Operation): Promise<void> {
    await this.before?.(operation)
  }

  private crashAsPlanned(): void {
    const due = this.planned.filter((plan) => plan.at === this.operations)
    if (due.length === 0) return
    this.planned = this.planned.filter((plan) => plan.at !== this.operations)
    for (const { crash, notify } of due) {
      this.crash(crash)
      notify()
    }
  }

  space(): DiskSpace {
    // Called every second, so avoid summing file sizes when capacity is unlimited.
    if (this.capacityBytes === Number.POSITIVE_INFINITY) {
      return { totalBytes: TOTAL_BYTES, freeBytes: TOTAL_BYTES }
    }
    const totalBytes = this.capacityBytes
    return { totalBytes, freeBytes: Math.max(0, totalBytes - this.usedBytes()) }
  }

  /** How many of the `wanted` bytes fit on the disk. */
  room(wanted: number): number {
    if (wanted <= 0 || this.capacityBytes === Number.POSITIVE_INFINITY) return wanted
    return Math.max(0, Math.min(wanted, this.capacityBytes - this.usedBytes()))
  }

  usedBytes(): number {
    let bytes = 0
    for (const [, node] of this.tree.nodes()) if (node.kind === 'file') bytes += node.size
    return bytes
  }

  snapshot(): DiskImage {
    return { tree: this.tree.copy() }
  }

  restore(image: DiskImage): void {
    this.crash({ keepUnsynced: false })
    this.tree = image.tree.copy()
  }

  paths(): readonly string[] {
    const found: string[] = []
    for (const [path, node] of this.tree.nodes()) if (node.kind === 'file') found.push(path)
    return found.sort()
  }

  bytesOf(path: string): Uint8Array {
    const file = this.file(path)
    const bytes = new Uint8Array(file.size)
    file.read(bytes, 0)
    return bytes
  }

  *durable(prefixes: readonly string[]): Generator<readonly [path: string, bytes: Uint8Array]> {
    for (const [path, node] of this.tree.durableNodes()) {
      if (node.kind !== 'file' || !prefixes.some((prefix) => path.startsWith(prefix))) continue
      yield [path, node.durable()]
    }
  }

  flipBit(path: string, byte: number, bit: number): void {
    this.file(path).flipBit(byte, bit)
  }

  replace(path: string, bytes: Uint8Array | undefined): void {
    const place = this.tree.place(path)
    let node: SimFile | undefined
    if (bytes !== undefined) {
      node = new SimFile()
      node.write(bytes, 0)
      node.endSync(node.beginSync())
    }
    this.tree.take([{ changes: [{ ...place, node }] }])
    this.tree.syncDir(place.dir)
  }

  private file(path: string): SimFile {
    const node = this.tree.find(path)
    assert(node?.kind === 'file', `${path} is a file on the simulated disk`)
    return node
  }
}

function never(): Promise<never> {
  return new Promise(() => undefined)
}

/** Picks a survival rate per crash. A fixed rate would almost never keep or lose nearly all. */
function randomSurvivalOdds(rng: Prng): SurvivalOdds {
  const shares = [0.02, 0.5, 0.98, rng.float()]
  return { rng, share: shares[rng.below(shares.length)] as number }
}
