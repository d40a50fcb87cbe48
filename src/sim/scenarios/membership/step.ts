// Membership change steps, in addition to the faults in ../cluster/step.ts. Steps that destroy a
// data directory run only if every shard keeps its quorum.

import type { Step } from '../cluster/step.ts'

export type ChangeStep =
  /** A new broker joins. */
  | { readonly kind: 'join'; readonly broker: number }
  /** The broker stops gracefully and never returns. */
  | { readonly kind: 'retire'; readonly broker: number }
  /** The broker loses its disk and rejoins as a new node. */
  | { readonly kind: 'replace'; readonly broker: number; readonly downMs: number }
  /**
   * Like `replace`, but without seeds: the broker bootstraps a second cluster and must detect it.
   */
  | { readonly kind: 'mistake'; readonly broker: number; readonly downMs: number }
  /** Moves all shards off the broker. `undrain` reverses this. */
  | { readonly kind: 'drain'; readonly broker: number }
  | { readonly kind: 'undrain'; readonly broker: number }
  /** The broker is decommissioned, then wiped, and rejoins as a new node. */
  | { readonly kind: 'remove'; readonly broker: number; readonly downMs: number }
  /** All brokers stop or are killed at once, and restart at different times. */
  | { readonly kind: 'mass-restart'; readonly gently: boolean; readonly downMs: readonly number[] }

export type MembershipStep =
  | Exclude<Step, { kind: 'move' | 'hand-over' | 'wipe' | 'copy' | 'restore' }>
  | ChangeStep

/** `atMs` counts from when the first brokers are up. */
export type TimedStep = MembershipStep & { readonly atMs: number }
