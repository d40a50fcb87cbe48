// Data fault definitions, in addition to the faults in ../cluster/step.ts.

import type { FileLoss } from '../../faults/lost-files.ts'
import type { Step } from '../cluster/step.ts'

export type DataStep =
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

/** A fault that names brokers by role (aimed.ts), injected `afterMs` after roles are resolved. */
export type RoleStep = Extract<
  Step | DataStep,
  { kind: 'cut' | 'slow-link' | 'power-cut' | 'slow-disk' | 'pause' | 'flip-log' | 'lose-files' }
> & { readonly afterMs: number }

/** Faults that target one range of the first topic, selected by `range` (0 to 1). */
export interface AimedStep {
  readonly kind: 'aimed'
  readonly range: number
  readonly steps: readonly RoleStep[]
}

export type ReplicationStep = Exclude<Step, { kind: 'move' | 'hand-over' }> | DataStep | AimedStep

/** `atMs` counts from when the brokers are up. */
export type TimedStep = ReplicationStep & { readonly atMs: number }
