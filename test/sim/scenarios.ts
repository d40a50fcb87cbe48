// The scenarios by name: how each draws a plan from a seed, and runs it.

import { createHash } from 'node:crypto'
import type { Hashes } from '../../src/base/hashes.ts'
import { clusterPlan } from '../../src/sim/scenarios/cluster/plan.ts'
import { ClusterRun } from '../../src/sim/scenarios/cluster/scenario.ts'
import { compactionPlan } from '../../src/sim/scenarios/combined/compaction-plan.ts'
import { groupPlan, jobsPlan, webhooksPlan } from '../../src/sim/scenarios/combined/groups-plan.ts'
import { combinedPlan, widePlan } from '../../src/sim/scenarios/combined/plan.ts'
import { CombinedRun } from '../../src/sim/scenarios/combined/scenario.ts'
import { schedulesPlan } from '../../src/sim/scenarios/combined/schedules-plan.ts'
import { halfFailuresPlan } from '../../src/sim/scenarios/half-failures/plan.ts'
import { HalfFailuresRun } from '../../src/sim/scenarios/half-failures/scenario.ts'
import { historyPlan } from '../../src/sim/scenarios/history/plan.ts'
import { HistoryRun } from '../../src/sim/scenarios/history/scenario.ts'
import { membershipPlan } from '../../src/sim/scenarios/membership/plan.ts'
import { MembershipRun } from '../../src/sim/scenarios/membership/scenario.ts'
import { recoveryPlan } from '../../src/sim/scenarios/recovery/plan.ts'
import { RecoveryRun } from '../../src/sim/scenarios/recovery/scenario.ts'
import { elasticPlan, replicationPlan } from '../../src/sim/scenarios/replication/plan.ts'
import { ReplicationRun } from '../../src/sim/scenarios/replication/scenario.ts'
import type { Plan, RunReport, ScenarioRun } from '../../src/sim/scenarios/run.ts'
import { storagePlan, walDirPlan } from '../../src/sim/scenarios/storage/plan.ts'
import { StorageRun } from '../../src/sim/scenarios/storage/scenario.ts'
import { undoPlan } from '../../src/sim/scenarios/undo/plan.ts'
import { UndoRun } from '../../src/sim/scenarios/undo/scenario.ts'
import { serversPlan, zonesPlan } from '../../src/sim/scenarios/zones/plan.ts'
import { ZonesRun } from '../../src/sim/scenarios/zones/scenario.ts'
import type { Loop } from '../../src/sim/simulation.ts'
import { hashes } from '../support/access.ts'
import { watched } from './run.ts'

export type ScenarioName =
  | 'storage'
  | 'wal-dir'
  | 'cluster'
  | 'membership'
  | 'replication'
  | 'elastic'
  | 'zones'
  | 'servers'
  | 'half-failures'
  | 'recovery'
  | 'history'
  | 'undo'
  | 'combined'
  | 'wide'
  | 'groups'
  | 'jobs'
  | 'webhooks'
  | 'schedules'
  | 'compaction'

export interface Scenario {
  readonly planOf: (seed: number) => Plan
  readonly run: (plan: Plan) => Promise<RunReport>
}

function scenario<P extends Plan>(
  planOf: (seed: number) => P,
  Run: new (plan: P, loop: Loop, hashes: Hashes) => ScenarioRun<P>,
): Scenario {
  return { planOf, run: (plan) => watched((loop) => new Run(plan as P, loop, hashes).run()) }
}

export const SCENARIOS: Readonly<Record<ScenarioName, Scenario>> = {
  storage: scenario(storagePlan, StorageRun),
  'wal-dir': scenario(walDirPlan, StorageRun),
  cluster: scenario(clusterPlan, ClusterRun),
  membership: scenario(membershipPlan, MembershipRun),
  replication: scenario(replicationPlan, ReplicationRun),
  elastic: scenario(elasticPlan, ReplicationRun),
  zones: scenario(zonesPlan, ZonesRun),
  servers: scenario(serversPlan, ZonesRun),
  'half-failures': scenario(halfFailuresPlan, HalfFailuresRun),
  recovery: scenario(recoveryPlan, RecoveryRun),
  history: scenario(historyPlan, HistoryRun),
  undo: scenario(undoPlan, UndoRun),
  combined: scenario(combinedPlan, CombinedRun),
  wide: scenario(widePlan, CombinedRun),
  groups: scenario(groupPlan, CombinedRun),
  webhooks: scenario(webhooksPlan, CombinedRun),
  jobs: scenario(jobsPlan, CombinedRun),
  schedules: scenario(schedulesPlan, CombinedRun),
  compaction: scenario(compactionPlan, CombinedRun),
}

export function digestOf(trace: readonly string[]): string {
  return createHash('sha256').update(trace.join('\n')).digest('hex')
}
