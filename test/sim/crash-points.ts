// Crashes one workload at each disk operation, then crashes the recovery too. Covers rolls,
// flushes, journal snapshots, log file recycling, deletion, creation and restarts.

import { readFileSync } from 'node:fs'
import type { StoragePlan, TimedStep } from '../../src/sim/scenarios/storage/plan.ts'

export function crashWorkload(): StoragePlan {
  return JSON.parse(readFileSync('test/sim/crash-workload.json', 'utf8')) as StoragePlan
}

/** The workload with a crash at its `operations`-th disk operation. */
export function crashPlan(operations: number): StoragePlan {
  const plan = crashWorkload()
  const crash: TimedStep = {
    kind: 'crash-at-operation',
    atMs: -1,
    operations,
    keep: (['all', 'some', 'none'] as const)[operations % 3] ?? 'none',
    downMs: 5,
    startsToo: [1 + ((operations * 7) % 50)],
  }
  return { ...plan, steps: [crash, ...plan.steps] }
}
