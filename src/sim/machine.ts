// A simulated machine that supervises one broker and injects process and disk faults.
//
//   start ──> running ──kill, power cut, failed disk, stop──> down ──after downMs──> start
//               │ ^
//          pause│ │resume
//               v │
//              paused
//
// A failed start is retried, and is a violation unless a fault was injected during it. A broker
// that is refused because its disk is a stale copy stays down.

import { assert } from '../base/assert.ts'
import type { EastGuardError } from '../base/errors.ts'
import type { Broker } from '../broker/broker.ts'
import type { NodeId } from '../model/ids.ts'
import type { Clock } from '../ports/clock.ts'
import type { Disk } from '../ports/disk.ts'
import type { Metrics } from '../ports/metrics.ts'
import type { ObjectStore } from '../ports/object-store.ts'
import { startServer } from '../server/server.ts'
import type {
  MetadataPart,
  RunningBroker,
  ServerOptions,
  ServerPorts,
  ServerSettings,
} from '../server/types.ts'
import type { Crash, DiskImage, SimDisk } from './ports/disk.ts'
import type { FaultPlan } from './ports/disk-faults.ts'
import type { Stall } from './ports/gate.ts'
import type { LogLine } from './ports/log.ts'
import { type MachineClock, trueClock } from './ports/machine-clock.ts'
import { subDisk } from './ports/sub-disk.ts'
import type { SimProcess } from './process.ts'
import type { DiskTiming, World } from './world.ts'

const CALM_LATENCY_MS = 1
/** Delay before restarting a broker that exited. */
const RESTART_MS = 50
const START_MS_MAX = 20_000
const STOP_MS_MAX = 20_000
const FOREVER_MS = Number.POSITIVE_INFINITY
const KEEP_UNSYNCED: Crash = { keepUnsynced: true }

/** Acceptable start-up errors when files are corrupt. */
const DAMAGE: ReadonlySet<string> = new Set([
  'DAMAGED',
  'DATA_DIR_MISMATCH',
  'DATA_DIR_NEWER',
  'DATA_DIR_UNUSABLE',
])

export interface Watcher {
  trace(line: string): void
  violation(what: string): void
}

export interface MachineOptions {
  /** Host name, also used in the trace. */
  readonly host: string
  /** Called on each start. */
  readonly settings: () => ServerSettings
  readonly auth?: ServerOptions['auth']
  /** Connects a process, whose clock it gets, to an object store. */
  readonly openObjectStore?: ((url: string, clock: Clock) => ObjectStore) | undefined
  /** Replaces some ports of each new process. */
  readonly ports?: (ports: ServerPorts) => Partial<ServerPorts>
  /** Maximum latency of the disk while it is healthy. Default: 1. */
  readonly diskLatencyMs?: number
  /** Defaults to a clock without skew. */
  readonly clock?: MachineClock
  /** A start that takes longer is reported as a violation. */
  readonly startMsMax?: number
  /** How long the process keeps running after a fatal error or a failed start. Default: one turn. */
  readonly exitMs?: number
  /** Called before each start. */
  readonly onStart?: () => void
  /** Called with a broker's components before it serves anything. */
  readonly onRecovered?: (broker: Broker) => void
  /** Return false to keep the broker down. */
  readonly mayStart?: () => boolean
  /** Called on a fatal broker error, before the restart. */
  readonly onFatal?: (error: Error) => void
  /** Called when a removed broker holds nothing any more. It keeps running. */
  readonly onRemoved?: () => void
  readonly onLog?: (line: LogLine) => void
}

export class Machine {
  readonly host: string
  readonly clock: MachineClock
  /** A change applies from the next start. */
  options: MachineOptions
  disk: SimDisk
  /** Undefined until the broker reports its id, and again after a wipe. */
  nodeId: NodeId | undefined
  clusterId: string | undefined
  private readonly timing: DiskTiming
  private readonly world: World
  private readonly watcher: Watcher
  private process: SimProcess | undefined
  private running: RunningBroker | undefined
  private readonly latest: { process?: SimProcess; broker?: RunningBroker; internals?: Broker } = {}
  private opened: { readonly life: SimProcess; readonly part: MetadataPart } | undefined
  /** Boot counter, used to ignore callbacks from earlier boots. */
  private starts = 0
  private pausedUntilMs = Number.NEGATIVE_INFINITY
  private flipped = false
  private restored = false
  private refused = false
  /** Functions that cancel pending disk faults. */
  private planned: (() => void)[] = []
  /** Operations left until the planned crash. */
  private plannedCrash: { operations: number; readonly run: () => void } | undefined

  constructor(world: World, options: MachineOptions, watcher: Watcher) {
    this.world = world
    this.host = options.host
    this.options = options
    this.clock = options.clock ?? trueClock()
    this.watcher = watcher
    this.timing = { latencyMs: this.calmLatencyMs, onOperation: () => this.onDiskOperation() }
    this.disk = world.disk(this.timing)
  }

  /** Undefined while the broker is down or paused. */
  get metadata(): MetadataPart | undefined {
    const { opened } = this
    return opened?.life.alive === true && !opened.life.paused ? opened.part : undefined
  }

  get shards(): RunningBroker['shards'] | undefined {
    return this.metadata?.shards
  }

  /** The broker that became ready last. It may have ended since. */
  get broker(): RunningBroker {
    assert(this.latest.broker !== undefined, `a broker has started on ${this.host}`)
    return this.latest.broker
  }

  /** The components of the broker that recovered last, for tests of what no client can see. */
  get internals(): Broker {
    assert(this.latest.internals !== undefined, `a broker has recovered on ${this.host}`)
    return this.latest.internals
  }

  /** The process that started last. It may have ended since. */
  get lastProcess(): SimProcess {
    assert(this.latest.process !== undefined, `a process has started on ${this.host}`)
    return this.latest.process
  }

  get metrics(): Metrics {
    return this.lastProcess.ports.metrics
  }

  get memory(): RunningBroker['memory'] | undefined {
    return this.running?.memory
  }

  get ready(): boolean {
    return this.running !== undefined
  }

  get isDegraded(): boolean {
    return this.process?.ports.metrics.readGauge('eastguard_degraded') === 1
  }

  /** What /readyz/caught-up says; undefined for 200. */
  get notCaughtUp(): string | undefined {
    return this.running === undefined ? 'the broker is not ready' : this.running.notCaughtUp()
  }

  /** Starts the broker unless it runs, and again after each start that fails. */
  start(): void {
    if (this.process !== undefined || this.options.mayStart?.() === false) return
    const faultsBefore = this.disk.failures
    void this.launch((life, { code, message }) => {
      const isCopy = this.restored && code === 'DATA_DIR_MISMATCH'
      if (isCopy || (this.flipped && DAMAGE.has(code))) {
        this.refused = true
        this.trace(`refuses to start: ${code} ${message}`)
        return
      }
      if (this.disk.failures === faultsBefore) {
        this.watcher.violation(`${this.host} failed to start: ${code ?? ''} ${message}`)
      }
      this.onExit(life, `the start failed: ${code ?? ''} ${message}`)
    })
  }

  /** Resolves when the broker is ready. If the start fails, it rejects and the broker stays down. */
  startOnce(): Promise<void> {
    assert(this.process === undefined, `the broker on ${this.host} is down`)
    return this.launch((_, error) => {
      this.kill(KEEP_UNSYNCED, FOREVER_MS, `exits, the start failed: ${error.message}`)
      throw error
    })
  }

  private launch(onFailed: (life: SimProcess, error: EastGuardError) => void): Promise<void> {
    const start = ++this.starts
    this.refused = false
    const { settings, onStart, onRemoved, startMsMax = START_MS_MAX } = this.options
    onStart?.()
    const life = this.world.process(
      this.host,
      this.disk,
      (line) => this.onLogLine(line),
      this.clock,
    )
    this.process = life
    this.latest.process = life
    const startMs = this.world.clock.monotonic()
    this.trace('starts')
    const late = this.world.clock.after(startMsMax, () => {
      if (this.starts === start && this.process === life && this.running === undefined) {
        this.watcher.violation(`start-up timed out after ${startMsMax} ms`)
      }
    })
    const open = this.options.openObjectStore
    const openObjectStore = open && (async (url: string) => open(url, life.ports.clock))
    const openDisk = (dir: string): Disk => subDisk(life.disk, dir)
    const ports = { ...life.ports, disk: life.disk, openDisk, openObjectStore }
    return startServer({
      auth: this.options.auth,
      ports: { ...ports, ...this.options.ports?.(ports) },
      // Simulations have few segments, so half of the seeds pack even a single one.
      settings: { packSegmentsMin: this.world.seed % 2 === 1 ? 1 : undefined, ...settings() },
      version: '0.0.0',
      hooks: {
        onFatal: (error) => {
          if (this.process === life) this.options.onFatal?.(error)
          this.onExit(life, `fatal error: ${error.message}`)
        },
        ...(onRemoved && { onRemoved }),
        onBroker: (broker) => {
          if (life.alive) this.latest.internals = broker
          this.options.onRecovered?.(broker)
        },
        onMetadata: (part) => {
          this.nodeId = part.nodeId
          this.opened = { life, part }
        },
      },
    }).then(
      (running) => {
        late.cancel()
        if (!life.alive) return
        this.running = running
        this.latest.broker = running
        this.clusterId = running.clusterId
        const elapsedMs = Math.round(this.world.clock.monotonic() - startMs)
        this.trace(`ready after ${elapsedMs} ms`)
      },
      (error: unknown) => {
        late.cancel()
        if (life.alive) onFailed(life, error as EastGuardError)
      },
    )
  }

  /** Kills the process. `crash` determines which unsynced bytes survive. */
  kill(crash: Crash = KEEP_UNSYNCED, downMs: number = FOREVER_MS, how: string = 'is killed'): void {
    this.end(crash, downMs, how, (life) => life.kill(crash))
  }

  /** Cuts the power. Peers receive no resets or responses until the restart. */
  powerOff(
    crash: Crash = { keepUnsynced: false },
    downMs: number = FOREVER_MS,
    how: string = 'loses power',
  ): void {
    this.end(crash, downMs, how, (life) => life.powerOff(crash))
    this.world.network.powerOff(this.host)
  }

  private end(crash: Crash, downMs: number, how: string, kill: (life: SimProcess) => void): void {
    this.trace(how)
    // A power cut may hit a machine whose broker is down.
    if (this.process === undefined) this.disk.crash(crash)
    else kill(this.process)
    this.process = undefined
    this.running = undefined
    if (downMs === FOREVER_MS) return
    const starts = this.starts
    this.world.clock.after(downMs, () => {
      if (this.starts === starts) this.start()
    })
  }

  /** Suspends the process for `forMs` of global time. Returns false if it is down or paused. */
  pause(forMs: number, timersFirst: boolean, stall: Stall = 'process'): boolean {
    const life = this.process
    if (life === undefined || life.paused) return false
    this.trace(
      `${stall === 'process' ? 'is paused' : 'has its event loop blocked'} for ${forMs} ms`,
    )
    this.pausedUntilMs = this.world.clock.monotonic() + forMs
    life.pause(stall)
    this.world.clock.after(forMs, () => {
      if (life.alive && life.paused) this.trace('resumes')
      life.resume({ timersFirst })
    })
    return true
  }

  /** Kills the broker and replaces its disk with an empty one. */
  wipe(downMs: number = FOREVER_MS): void {
    this.kill({ keepUnsynced: false }, downMs, 'loses its disk and gets an empty one')
    this.disk = this.world.disk(this.timing)
    this.nodeId = undefined
    this.planned = []
    this.restored = false
  }

  /** Kills the broker and rolls its disk back to `image`. */
  restore(image: DiskImage, downMs: number, from: string): void {
    this.kill(
      { keepUnsynced: false },
      downMs,
      `has its disk rolled back to the snapshot taken ${from}`,
    )
    this.disk.restore(image)
    this.restored = true
  }

  crashAfter(operations: number, run: () => void): void {
    this.plannedCrash = { operations, run }
  }

  /** Whether a bit was flipped, which makes corruption errors acceptable. */
  get isCorrupted(): boolean {
    return this.flipped
  }

  /** Whether the broker refused to start on a corrupt or stale disk. */
  get refuses(): boolean {
    return this.refused
  }

  /** Flips a bit. `file` and `byte` are fractions (0 to 1) that select the position. */
  flipBit(prefix: string, file: number, byte: number, bit: number): void {
    const paths = this.disk.paths().filter((path) => path.startsWith(prefix) && path !== 'lock')
    const path = paths[Math.floor(file * paths.length)]
    if (path === undefined) return
    // Skip the trailing zeros of preallocated files.
    const used = this.disk.bytesOf(path).findLastIndex((value) => value !== 0) + 1
    if (used === 0) return
    const at = Math.floor(byte * used)
    this.flipped = true
    this.disk.flipBit(path, at, bit)
    this.traceDisk(`bit ${bit} of byte ${at} of ${path} flips`)
  }

  /** Ends the broker as SIGTERM does, runs `down`, then lets it start again. */
  stop(downMs: number = FOREVER_MS, down: () => void = () => {}): Promise<void> {
    const { process: life, running } = this
    if (life === undefined || running === undefined) return Promise.resolve()
    this.trace('is asked to stop')
    const faultsBefore = this.disk.failures
    const { clock } = this.world
    const overdue = (): void => {
      const leftMs = this.pausedUntilMs + STOP_MS_MAX - clock.monotonic()
      if (leftMs > 0) late = clock.after(leftMs, overdue)
      else if (life.alive) this.watcher.violation(`shutdown timed out after ${STOP_MS_MAX} ms`)
    }
    let late = clock.after(STOP_MS_MAX, overdue)
    return running.stop().then(
      () => {
        late.cancel()
        if (!life.alive) return
        this.kill(KEEP_UNSYNCED, downMs, 'has stopped')
        down()
      },
      (error: unknown) => {
        late.cancel()
        if (!life.alive) return
        if (this.disk.failures === faultsBefore)
          this.watcher.violation(`a stop failed: ${String(error)}`)
        this.kill(KEEP_UNSYNCED, downMs, `stopped with ${String(error)}`)
      },
    )
  }

  /** Current maximum latency of a disk operation. */
  get latencyMs(): number {
    return this.timing.latencyMs
  }

  slowDown(latencyMs: number, forMs: number): void {
    this.timing.latencyMs = latencyMs
    this.world.clock.after(forMs, () => {
      this.timing.latencyMs = this.calmLatencyMs
    })
  }

  /** Shifts this machine's wall clock. */
  setWall(byMs: number): void {
    this.trace(`wall clock jumps by ${byMs} ms`)
    this.clock.wallShiftMs += byMs
  }

  failNext(operation: 'sync' | 'write', prefix: string): void {
    this.traceDisk(`the next ${operation} below '${prefix}' will fail`)
    this.planned.push(this.disk.fail({ operation, path: prefix, fault: 'io' }))
  }

  fail(plan: Required<Omit<FaultPlan, 'fault'>>): void {
    const { operation, path, spared, times } = plan
    this.traceDisk(`${times} ${operation} calls under '${path}' will fail after ${spared} succeed`)
    this.planned.push(this.disk.fail({ ...plan, fault: 'io' }))
  }

  setFull(full: boolean): void {
    this.traceDisk(full ? 'is full' : 'has room again')
    this.disk.capacityBytes = full ? 0 : Number.POSITIVE_INFINITY
  }

  /** Limits free disk space to `leftBytes`. */
  fill(leftBytes: number): void {
    this.traceDisk(`has room for ${leftBytes} bytes more`)
    this.disk.capacityBytes = this.disk.usedBytes() + leftBytes
  }

  /** Ends all faults, and resumes or starts the broker. */
  clearFaults(): void {
    this.plannedCrash = undefined
    this.timing.latencyMs = this.calmLatencyMs
    this.disk.capacityBytes = Number.POSITIVE_INFINITY
    for (const takeBack of this.planned) takeBack()
    if (this.process?.paused === true) this.trace('resumes')
    this.process?.resume()
    this.start()
  }

  private get calmLatencyMs(): number {
    return this.options.diskLatencyMs ?? CALM_LATENCY_MS
  }

  private trace(what: string): void {
    this.watcher.trace(`${this.host}: ${what}`)
  }

  private traceDisk(what: string): void {
    this.watcher.trace(`disk of ${this.host}: ${what}`)
  }

  private onLogLine(line: LogLine): void {
    this.options.onLog?.(line)
    const { level, message, fields } = line
    if (level === 'debug') return
    // Its client sees only a closed connection, and retries.
    if (level === 'error' && message.startsWith('a Kafka request failed'))
      this.watcher.violation(`${this.host}: ${message}`)
    const { err, ...rest } = fields
    const reason = err instanceof Error ? `: ${err.message}` : ''
    this.trace(`${level}: ${message}${reason} ${JSON.stringify(rest)}`)
  }

  private onExit(life: SimProcess, reason: string): void {
    if (this.process !== life) return
    // The callbacks of this turn still run, as in a process that is about to exit.
    this.world.clock.after(this.options.exitMs ?? 0, () => {
      if (this.process === life) this.kill(KEEP_UNSYNCED, RESTART_MS, `exits, ${reason}`)
    })
  }

  private onDiskOperation(): void {
    const { plannedCrash } = this
    if (plannedCrash === undefined || --plannedCrash.operations > 0) return
    this.plannedCrash = undefined
    plannedCrash.run()
  }
}
