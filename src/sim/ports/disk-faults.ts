// Disk error injection, either planned or at seeded random rates. Planned faults take precedence.
//
// An operation that fails may have done a part of its work: see DiskWork.

import { assert } from '../../base/assert.ts'
import type { Prng } from '../../base/prng.ts'
import { DiskError, type DiskFault } from '../../ports/disk.ts'

export type OperationKind =
  | 'open'
  | 'read'
  | 'write'
  | 'sync'
  | 'size'
  | 'truncate'
  | 'allocate'
  | 'close'
  | 'makeDir'
  | 'list'
  | 'rename'
  | 'remove'
  | 'syncDir'
  | 'space'
  | 'lock'

export interface Operation {
  /** Sequence number on this disk, from 1. */
  readonly number: number
  readonly kind: OperationKind
  readonly path: string
  /** Destination of a rename. */
  readonly to?: string | undefined
  /** File position of a read or write. */
  readonly position?: number | undefined
  readonly bytes?: number | undefined
}

export interface FaultPlan {
  readonly operation: OperationKind
  /** Path prefix. Matches all paths when absent. */
  readonly path?: string
  readonly fault: DiskFault
  /** `spared` operations succeed first (default 0), then `times` operations fail (default 1). */
  readonly spared?: number
  readonly times?: number
}

/** Probability of an `io` error by operation, and (`slow`) of an extra delay up to `slowMs`. */
export type FaultRates = { readonly [kind in OperationKind]?: number } & {
  readonly slow?: number
  readonly slowMs?: number
}

export interface FaultDecision {
  readonly error: DiskError | undefined
  readonly slowMs: number
}

const REASONS: Readonly<Record<DiskFault, string>> = {
  'not-found': 'it does not exist',
  exists: 'it exists already',
  full: 'the disk is full',
  'read-only': 'the file system is read-only',
  denied: 'permission denied',
  locked: 'it is held by another process',
  io: 'the device reports an error',
}

export function diskFault(fault: DiskFault, action: string, path: string): DiskError {
  return new DiskError(fault, path, `cannot ${action} ${path}: ${REASONS[fault]}`)
}

interface Plan extends FaultPlan {
  seen: number
}

export class Faults {
  rates: FaultRates
  private readonly rng: Prng
  private plans: readonly Plan[] = []

  constructor(rates: FaultRates, rng: Prng) {
    this.rates = rates
    this.rng = rng
  }

  /** Schedules a fault. Returns a function that cancels it. */
  plan(wanted: FaultPlan): () => void {
    const { operation, fault } = wanted
    const syncs = operation === 'sync' || operation === 'syncDir'
    assert(!syncs || fault !== 'full', 'a sync cannot fail with a full disk')
    const plan = { ...wanted, seen: 0 }
    this.plans = [...this.plans, plan]
    return () => {
      this.plans = this.plans.filter((other) => other !== plan)
    }
  }

  decide({ kind, path }: Operation): FaultDecision {
    const { slow = 0, slowMs = 0 } = this.rates
    const fault =
      this.planned(kind, path) ?? (this.happens(this.rates[kind] ?? 0) ? 'io' : undefined)
    return {
      error: fault === undefined ? undefined : diskFault(fault, kind, path),
      slowMs: this.happens(slow) ? this.rng.float() * slowMs : 0,
    }
  }

  private planned(kind: OperationKind, path: string): DiskFault | undefined {
    for (const plan of this.plans) {
      if (plan.operation !== kind || !path.startsWith(plan.path ?? '')) continue
      const { spared = 0, times = 1 } = plan
      plan.seen++
      if (plan.seen > spared && plan.seen <= spared + times) return plan.fault
    }
    return undefined
  }

  private happens(share: number): boolean {
    return share > 0 && this.rng.float() < share
  }
}
