// The deterministic simulation environment: virtual time, a network, disks and processes. The same
// seed and calls produce an identical run.

import { type Prng, prng } from '../base/prng.ts'
import { SimClock } from './ports/clock.ts'
import { type SimDisk, simDisk } from './ports/disk.ts'
import type { LogLine } from './ports/log.ts'
import { type MachineClock, trueClock } from './ports/machine-clock.ts'
import { type NetworkOptions, type SimNetwork, simNetwork } from './ports/network.ts'
import { SimProcess } from './process.ts'

export interface DiskTiming {
  /** Maximum latency of an operation, uniformly distributed. */
  latencyMs: number
  /** Called before each operation. May kill the calling process. */
  onOperation: () => void
}

export interface World {
  readonly clock: SimClock
  readonly network: SimNetwork
  readonly seed: number
  /** Creates a disk with its own seed. `timing` may be modified later. */
  disk(timing?: Partial<DiskTiming>): SimDisk
  /** A process that starts now on `host`, on `disk` if it has one. A restart is a new process. */
  process(
    host: string,
    disk?: SimDisk,
    onLog?: (line: LogLine) => void,
    machineClock?: MachineClock,
  ): SimProcess
}

/** Baseline conditions of every link. */
export type NetworkConditions = Omit<NetworkOptions, 'clock' | 'seed'>

const DISK_LATENCY_MS = 2

export function simWorld(seed: number, conditions: NetworkConditions = {}): World {
  const rng: Prng = prng(seed)
  const clock = new SimClock()
  const network = simNetwork({ ...conditions, clock, seed: rng.u32() })
  return {
    seed,
    clock,
    network,
    disk: (timing = {}) => {
      const source = prng(rng.u32())
      return simDisk({
        seed: rng.u32(),
        later: (run, slowMs) => {
          timing.onOperation?.()
          clock.after(slowMs + source.float() * (timing.latencyMs ?? DISK_LATENCY_MS), run)
        },
      })
    },
    process: (host, disk, onLog, machineClock = trueClock()) =>
      new SimProcess({ host, clock, machineClock, network, disk, onLog, seed: rng.u32() }),
  }
}
