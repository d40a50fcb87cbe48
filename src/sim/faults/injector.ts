// Fault injection. Link faults can overlap, so network conditions are recomputed from all active
// faults whenever one starts or ends.

import type { SegmentKey } from '../../model/segment/key.ts'
import { keyText, parseKeyText } from '../../model/segment/key.ts'
import type { Copy } from '../checkers/segment-files.ts'
import { currentCopies } from '../checkers/segment-files.ts'
import type { Context } from '../context.ts'
import type { Machine } from '../machine.ts'
import type { DiskImage } from '../ports/disk.ts'
import type { Operator } from '../workloads/operator.ts'
import { ForcedVerdicts } from './forced-verdicts.ts'
import { loseFiles } from './lost-files.ts'
import type { ScriptedPlacement } from './placement.ts'
import type { DataFault, Fault } from './steps.ts'

type LinkStep = Extract<
  Fault,
  { kind: 'partition' | 'cut' | 'slow-link' | 'lossy-link' | 'closed-port' }
>
type ConnectionStep = Extract<Fault, { kind: 'reset' | 'reset-after' | 'half-open' }>
type MemberStep = Extract<Fault, { kind: 'move' | 'hand-over' }>
type MachineStep = Exclude<Fault, LinkStep | ConnectionStep | MemberStep | { kind: 'declare-down' }>

/** Free space on a "full" disk: just below the brokers' `reserveBytes`. */
const LEFT_BYTES = 200 * 1024

export interface FaultInjectorOptions {
  /** The hosts besides the brokers that partitions affect. */
  readonly clients?: readonly string[]
  /** Needed for `move` and `hand-over`. */
  readonly placement?: ScriptedPlacement
  /** Needed for `drain`. */
  readonly operator?: Operator
  /** Called when a broker's disk is wiped or rolled back. */
  readonly onDiskLost?: () => void
}

export class FaultInjector {
  /** The brokers that may lack data, and those among them whose files may also be corrupt. */
  readonly lacking: Set<number> = new Set()
  readonly corrupted: Set<number> = new Set()
  private readonly context: Context
  private readonly options: FaultInjectorOptions
  private readonly active = new Set<LinkStep>()
  private readonly copies = new Map<number, { readonly image: DiskImage; readonly atMs: number }>()
  private readonly verdicts: ForcedVerdicts
  private isDraining = false
  private hasEnded = false

  constructor(context: Context, options: FaultInjectorOptions = {}) {
    this.context = context
    this.options = options
    this.verdicts = new ForcedVerdicts(context)
  }

  /** The brokers' hosts, then the clients'. */
  get hosts(): readonly string[] {
    return [
      ...this.context.cluster.machines.map(({ host }) => host),
      ...(this.options.clients ?? []),
    ]
  }

  /** Whether any link fault is active. */
  get linksAreBad(): boolean {
    return this.active.size > 0
  }

  take(step: Fault | DataFault): void {
    if (!this.hasEnded && this.inject(step)) this.context.count(step.kind)
  }

  /** Ends all faults. */
  clearFaults(): void {
    const { world, machines } = this.context.cluster
    this.context.trace('the faults end')
    this.hasEnded = true
    this.active.clear()
    this.verdicts.clear()
    world.network.disarm()
    this.applyLinkFaults()
    for (const machine of machines) machine.clearFaults()
  }

  /** Permanently cuts the link between two hosts. */
  cutForEver(from: string, to: string): void {
    this.begin({ kind: 'cut', from, to, way: 'both', forMs: Number.POSITIVE_INFINITY })
    this.context.count('lasting cut')
  }

  private inject(step: Fault | DataFault): boolean {
    switch (step.kind) {
      case 'partition':
      case 'cut':
      case 'slow-link':
      case 'lossy-link':
      case 'closed-port':
        this.begin(step)
        return true
      case 'reset':
      case 'reset-after':
      case 'half-open':
        return this.injectConnectionFault(step)
      case 'move':
        this.options.placement?.move(step.shard, step.broker)
        return true
      case 'hand-over':
        return this.options.placement?.transferLeadership(step.shard, step.broker) ?? false
      case 'declare-down':
        return this.verdicts.force(step)
      case 'power-cut':
        return this.cutPower(step)
      case 'pause':
      case 'block':
      case 'kill':
      case 'crash-at-operation':
      case 'stop':
      case 'wall':
      case 'slow-disk':
      case 'fail-disk':
      case 'wipe':
      case 'copy':
      case 'restore':
        return this.injectMachineFault(step, this.context.cluster.machine(step.broker))
      case 'full':
      case 'flip':
      case 'flip-log':
      case 'lose-files':
      case 'drain':
        return this.injectDataFault(step, this.context.cluster.machine(step.broker))
    }
  }

  private injectConnectionFault(step: ConnectionStep): boolean {
    const { world } = this.context
    const { network } = world
    switch (step.kind) {
      case 'reset':
        this.context.trace(`network: all connections of ${step.host} are reset`)
        network.resetConnections(step.host)
        return true
      case 'reset-after': {
        const from = this.peerOf(step.to, step.peer)
        if (from === undefined) return false
        this.context.trace(
          `network: byte ${step.bytes} from ${from} to ${step.to} will be the last`,
        )
        network.resetAfter(from, step.to, step.bytes)
        // The network counts this fault if and when the byte is sent.
        return false
      }
      case 'half-open': {
        const other = this.peerOf(step.gone, step.peer)
        if (other === undefined) return false
        this.context.trace(`network: ${step.gone} silently drops its connections to ${other}`)
        return network.halfOpen(step.gone, other) > 0
      }
    }
  }

  private peerOf(host: string, share: number): string | undefined {
    const peers = this.context.world.network.peersOf(host)
    return peers[Math.floor(share * peers.length)]
  }

  private begin(step: LinkStep): void {
    const { world } = this.context
    this.active.add(step)
    this.applyLinkFaults()
    const lasts = step.forMs === Number.POSITIVE_INFINITY
    this.context.trace(`network: ${describeFault(step)}${lasts ? ' (permanent)' : ''}`)
    if (lasts) return
    world.clock.after(step.forMs, () => {
      if (!this.active.delete(step)) return
      this.applyLinkFaults()
      this.context.trace(`network: fault ended: ${describeFault(step)}`)
    })
  }

  private applyLinkFaults(): void {
    const { hosts } = this
    const { world } = this.context
    const { network } = world
    network.calm()
    for (const step of this.active) {
      switch (step.kind) {
        case 'partition': {
          const inside = new Set(step.side)
          for (const from of hosts) {
            for (const to of hosts) {
              if (inside.has(from) === inside.has(to)) continue
              if (step.way === 'both' || inside.has(from) === (step.way === 'out'))
                network.cut(from, to)
            }
          }
          break
        }
        case 'cut':
          network.cut(step.from, step.to)
          if (step.way === 'both') network.cut(step.to, step.from)
          break
        case 'slow-link': {
          const { from, to, latencyMs, bytesPerMs } = step
          network.change(from, to, { latencyMs: [latencyMs / 2, latencyMs], bytesPerMs })
          break
        }
        case 'closed-port': {
          const closed = step.isSilent ? { droppedPorts: step.ports } : { refusedPorts: step.ports }
          for (const peer of step.peers) {
            network.change(peer, step.host, closed)
            if (step.way === 'both') network.change(step.host, peer, closed)
          }
          break
        }
        case 'lossy-link': {
          const { from, to, lost, doubled, late, lateMs } = step
          const delays = { stragglers: late, stragglerMs: lateMs }
          network.change(from, to, { packetLoss: lost, packetDoubling: doubled, ...delays })
        }
      }
    }
  }

  private injectMachineFault(
    step: Exclude<MachineStep, { kind: 'power-cut' }>,
    machine: Machine,
  ): boolean {
    const { world } = this.context
    const { ready } = machine
    switch (step.kind) {
      case 'pause':
        return machine.pause(step.forMs, step.timersFirst)
      case 'block':
        return machine.pause(step.forMs, step.timersFirst, 'event-loop')
      case 'kill':
        machine.kill({ keepUnsynced: true }, step.downMs, 'is killed')
        return ready
      case 'crash-at-operation':
        this.crashLater(machine, step)
        return false
      case 'stop':
        void machine.stop(step.downMs)
        return ready
      case 'wall':
        machine.setWall(step.byMs)
        return true
      case 'slow-disk':
        machine.slowDown(step.latencyMs, step.forMs)
        return true
      case 'fail-disk':
        machine.failNext(step.operation, step.prefix)
        return true
      case 'wipe':
        machine.wipe(step.downMs)
        this.lacking.add(step.broker)
        this.options.onDiskLost?.()
        return true
      case 'copy':
        this.copies.set(step.broker, {
          image: machine.disk.snapshot(),
          atMs: Math.round(world.clock.monotonic()),
        })
        return true
      case 'restore': {
        const copy = this.copies.get(step.broker)
        if (copy === undefined) return false
        machine.restore(copy.image, step.downMs, `at ${copy.atMs} ms`)
        this.lacking.add(step.broker)
        this.options.onDiskLost?.()
        return true
      }
    }
  }

  private injectDataFault(step: DataFault, machine: Machine): boolean {
    switch (step.kind) {
      case 'full':
        machine.fill(LEFT_BYTES)
        this.context.world.clock.after(step.forMs, () => machine.setFull(false))
        return true
      case 'flip':
        return this.flip(machine, step)
      case 'flip-log':
        this.lacking.add(step.broker)
        this.corrupted.add(step.broker)
        machine.flipBit('wal/', 0, step.byte, step.bit)
        return true
      case 'lose-files':
        this.lacking.add(step.broker)
        this.context.trace(`disk of ${machine.host}: loses segment files (${step.loss})`)
        return loseFiles(machine.disk, step.loss)
      case 'drain':
        return this.drain(machine, step.forMs)
    }
  }

  private flip(machine: Machine, step: Extract<DataFault, { kind: 'flip' }>): boolean {
    const ended = endedCopies(currentCopies(machine.disk))
    const copy = ended[Math.floor(step.file * ended.length)]
    if (copy === undefined) return false
    this.lacking.add(step.broker)
    this.corrupted.add(step.broker)
    const { path, isPacked, at, blocks } = copy
    if (isPacked) machine.disk.flipBit(path, at + Math.floor(step.byte * blocks.length), step.bit)
    else machine.flipBit(path, 0, step.byte, step.bit)
    return true
  }

  /** Drains a broker temporarily. Only one broker drains at a time. */
  private drain({ nodeId }: Machine, forMs: number): boolean {
    const { operator } = this.options
    if (operator === undefined || nodeId === undefined || this.isDraining) return false
    this.isDraining = true
    void operator.setRole(nodeId, 'draining')
    this.context.world.clock.after(forMs, () => {
      void operator.setRole(nodeId, 'member').then(() => {
        this.isDraining = false
      })
    })
    return true
  }

  private cutPower({ brokers, keep, downMs }: Extract<Fault, { kind: 'power-cut' }>): boolean {
    for (const [i, broker] of brokers.entries()) {
      const machine = this.context.cluster.machine(broker)
      const crash = { keepUnsynced: keep === 'some' ? keep : false } as const
      machine.powerOff(crash, downMs[i] ?? 1, `loses power (unsynced data kept: ${keep})`)
    }
    if (brokers.length > 1) this.context.count('power cut of several')
    if (brokers.length === this.context.cluster.machines.length)
      this.context.count('power cut of all')
    return true
  }

  private crashLater(machine: Machine, step: Extract<Fault, { kind: 'crash-at-operation' }>): void {
    const { operations, keep, downMs } = step
    const keepUnsynced = keep === 'all' ? true : keep === 'some' ? 'some' : false
    machine.crashAfter(operations, () => {
      this.context.count(step.kind)
      const how = `crashes in a disk operation (unsynced data kept: ${keep})`
      if (keepUnsynced === true) machine.kill({ keepUnsynced }, downMs, how)
      else machine.powerOff({ keepUnsynced }, downMs, how)
    })
  }
}

function describeFault(step: LinkStep): string {
  switch (step.kind) {
    case 'partition': {
      const what = { both: 'is cut off', out: 'cannot send', in: 'cannot receive' }[step.way]
      return `{${step.side.join(' ')}} ${what}`
    }
    case 'cut':
      if (step.way === 'one') return `${step.from} does not reach ${step.to}`
      return `${step.from} and ${step.to} do not reach each other`
    case 'closed-port': {
      const where = step.way === 'both' ? `between ${step.host} and its peers` : `of ${step.host}`
      return `ports ${step.ports.join(' and ')} ${where} ${step.isSilent ? 'drop' : 'refuse'} connections`
    }
    case 'slow-link':
      return `${step.from} to ${step.to} takes ${step.latencyMs} ms, ${step.bytesPerMs} bytes per ms`
    case 'lossy-link': {
      const share = (part: number): string => `${Math.round(part * 100)} %`
      const lost = `loses ${share(step.lost)}, doubles ${share(step.doubled)}`
      return `${step.from} to ${step.to} ${lost}, ${share(step.late)} are up to ${step.lateMs} ms late`
    }
  }
}

/** The copies of all segments except the newest of each range. */
function endedCopies(copies: ReadonlyMap<string, Copy>): readonly Copy[] {
  const keys = Array.from(copies.keys(), parseKeyText)
  const isEnded = ({ topicId, range, segment }: SegmentKey): boolean =>
    keys.some((key) => key.topicId === topicId && key.range === range && key.segment > segment)
  return keys.filter(isEnded).flatMap((key) => copies.get(keyText(key)) ?? [])
}
