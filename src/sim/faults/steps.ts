// The faults that plans can name. Durations use the global clock. Faults that can affect clients name
// hosts; the others use broker indexes.

import type { FileLoss } from './lost-files.ts'

interface Stalled {
  readonly broker: number
  readonly forMs: number
  readonly timersFirst: boolean
}

export type Fault =
  /** Isolates `side` from all other hosts, in one or both directions. */
  | {
      readonly kind: 'partition'
      readonly side: readonly string[]
      readonly way: 'both' | 'out' | 'in'
      readonly forMs: number
    }
  /** Cuts a single link, in one or both directions. */
  | {
      readonly kind: 'cut'
      readonly from: string
      readonly to: string
      readonly way: 'both' | 'one'
      readonly forMs: number
    }
  | {
      readonly kind: 'slow-link'
      readonly from: string
      readonly to: string
      readonly latencyMs: number
      readonly bytesPerMs: number
      readonly forMs: number
    }
  /** Loses, duplicates or delays the given fractions of a link's traffic. */
  | {
      readonly kind: 'lossy-link'
      readonly from: string
      readonly to: string
      readonly lost: number
      readonly doubled: number
      readonly late: number
      readonly lateMs: number
      readonly forMs: number
    }
  /** Ends and refuses the peers' connections to these ports of `host`, and with `both` also its own to theirs. */
  | {
      readonly kind: 'closed-port'
      readonly host: string
      readonly peers: readonly string[]
      readonly way: 'both' | 'in'
      readonly ports: readonly number[]
      /** Whether the firewall drops the packets instead of refusing them. */
      readonly isSilent: boolean
      readonly forMs: number
    }
  /** Resets all connections of a host. */
  | { readonly kind: 'reset'; readonly host: string }
  /** Resets a connection to `to` after `bytes` bytes. `peer` (0 to 1) selects the sender. */
  | {
      readonly kind: 'reset-after'
      readonly to: string
      readonly peer: number
      readonly bytes: number
    }
  /** Closes connections at `gone` without notifying the host selected by `peer` (0 to 1). */
  | { readonly kind: 'half-open'; readonly gone: string; readonly peer: number }
  | (Stalled & { readonly kind: 'pause' })
  /** Stops only the event loop, so the broker still answers pings. */
  | (Stalled & { readonly kind: 'block' })
  /** The brokers `by` hold `broker` to be down, although nothing has happened to it. */
  | {
      readonly kind: 'declare-down'
      readonly broker: number
      readonly by: readonly number[]
      readonly forMs: number
    }
  | { readonly kind: 'kill'; readonly broker: number; readonly downMs: number }
  /** Powers off several brokers at once, each with its own downtime. */
  | {
      readonly kind: 'power-cut'
      readonly brokers: readonly number[]
      readonly keep: 'some' | 'none'
      readonly downMs: readonly number[]
    }
  | {
      readonly kind: 'crash-at-operation'
      readonly broker: number
      readonly operations: number
      readonly keep: 'all' | 'some' | 'none'
      readonly downMs: number
    }
  | { readonly kind: 'stop'; readonly broker: number; readonly downMs: number }
  | { readonly kind: 'wall'; readonly broker: number; readonly byMs: number }
  | {
      readonly kind: 'slow-disk'
      readonly broker: number
      readonly latencyMs: number
      readonly forMs: number
    }
  | {
      readonly kind: 'fail-disk'
      readonly broker: number
      readonly operation: 'sync' | 'write'
      readonly prefix: string
    }
  | { readonly kind: 'wipe'; readonly broker: number; readonly downMs: number }
  /** Takes the disk snapshot that the next `restore` uses. */
  | { readonly kind: 'copy'; readonly broker: number }
  | { readonly kind: 'restore'; readonly broker: number; readonly downMs: number }
  /** Reassigns a shard to consecutive brokers starting at `broker`. */
  | { readonly kind: 'move'; readonly shard: number; readonly broker: number }
  | { readonly kind: 'hand-over'; readonly shard: number; readonly broker: number }

/** `atMs` counts from when the brokers are up. */
export type Timed<Step> = Step & { readonly atMs: number }

/** Number of metadata shards. */
export const SHARDS = 4

export interface Hosts {
  readonly brokers: number
  readonly clients: readonly string[]
}

export type DataFault =
  /** The disk is full for `forMs`, except for reserved space. */
  | { readonly kind: 'full'; readonly broker: number; readonly forMs: number }
  /** Flips a bit in a sealed segment. `file` and `byte` are fractions from 0 to 1. */
  | {
      readonly kind: 'flip'
      readonly broker: number
      readonly file: number
      readonly byte: number
      readonly bit: number
    }
  /** Its newest segment files are deleted or shortened while it is down. */
  | { readonly kind: 'lose-files'; readonly broker: number; readonly loss: FileLoss }
  /** Drains the broker for `forMs`. */
  | { readonly kind: 'drain'; readonly broker: number; readonly forMs: number }
  /** Flips a bit in the WAL. `byte` is a fraction from 0 to 1. */
  | {
      readonly kind: 'flip-log'
      readonly broker: number
      readonly byte: number
      readonly bit: number
    }
