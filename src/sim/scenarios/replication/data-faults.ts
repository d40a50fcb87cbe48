// Injects data faults: full disks, bit flips, lost files and drains.

import { keyText, parseKeyText, type SegmentKey } from '../../../model/segment/key.ts'
import { type Copy, currentCopies } from '../../checkers/segment-files.ts'
import { loseFiles } from '../../faults/lost-files.ts'
import type { Machine, Watcher } from '../../machine.ts'
import type { World } from '../../world.ts'
import type { Operator } from '../membership/operator.ts'
import type { DataStep } from './step.ts'

/** Free space on a "full" disk: just below `reserveBytes` in storage/machine.ts. */
const LEFT_BYTES = 200 * 1024

export interface DataFaultsOptions {
  readonly world: World
  readonly machines: readonly Machine[]
  readonly operator: Operator
  readonly watcher: Watcher
  readonly onFilesLost: (broker: number) => void
  readonly onFlipped: (broker: number) => void
}

export class DataFaults {
  private readonly options: DataFaultsOptions
  private readonly draining = new Set<string>()
  private over = false

  constructor(options: DataFaultsOptions) {
    this.options = options
  }

  /** Returns false if the step was skipped. */
  take(step: DataStep): boolean {
    if (this.over) return false
    const machine = this.options.machines[step.broker] as Machine
    switch (step.kind) {
      case 'full':
        machine.fill(LEFT_BYTES)
        this.options.world.clock.after(step.forMs, () => machine.setFull(false))
        return true
      case 'flip':
        return this.flip(machine, step)
      case 'flip-log':
        this.options.onFlipped(step.broker)
        machine.flipBit('wal/', 0, step.byte, step.bit)
        return true
      case 'lose-files':
        this.options.onFilesLost(step.broker)
        this.options.watcher.trace(`disk of ${machine.host}: loses segment files (${step.loss})`)
        return loseFiles(machine.disk, step.loss)
      case 'drain':
        return this.drain(machine, step.forMs)
    }
  }

  calm(): void {
    this.over = true
  }

  private flip(machine: Machine, step: Extract<DataStep, { kind: 'flip' }>): boolean {
    const ended = endedCopies(currentCopies(machine.disk))
    const copy = ended[Math.floor(step.file * ended.length)]
    if (copy === undefined) return false
    this.options.onFlipped(step.broker)
    const { path, isPacked, at, blocks } = copy
    if (isPacked) machine.disk.flipBit(path, at + Math.floor(step.byte * blocks.length), step.bit)
    else machine.flipBit(path, 0, step.byte, step.bit)
    return true
  }

  /** Drains a broker temporarily. Only one broker drains at a time. */
  private drain(machine: Machine, forMs: number): boolean {
    const { nodeId } = machine
    const { operator, world } = this.options
    if (nodeId === undefined || this.draining.size > 0) return false
    this.draining.add(nodeId)
    void operator.setRole(nodeId, 'draining')
    world.clock.after(forMs, () => {
      void operator.setRole(nodeId, 'member').then(() => this.draining.delete(nodeId))
    })
    return true
  }
}

/** The copies of all segments except the newest of each range. */
function endedCopies(copies: ReadonlyMap<string, Copy>): readonly Copy[] {
  const keys = Array.from(copies.keys(), parseKeyText)
  const isEnded = ({ topicId, range, segment }: SegmentKey): boolean =>
    keys.some((key) => key.topicId === topicId && key.range === range && key.segment > segment)
  return keys.filter(isEnded).flatMap((key) => copies.get(keyText(key)) ?? [])
}
