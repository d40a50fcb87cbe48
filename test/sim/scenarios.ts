// Scenario registry: how each scenario builds a plan from a seed, runs it and reports the result.
// Seed runs, minimisation and replay use only this interface.

import { createHash } from 'node:crypto'
import { type ClusterPlan, clusterPlan } from '../../src/sim/scenarios/cluster/plan.ts'
import { runCluster } from '../../src/sim/scenarios/cluster/scenario.ts'
import { type CombinedPlan, combinedPlan, widePlan } from '../../src/sim/scenarios/combined/plan.ts'
import { runCombined } from '../../src/sim/scenarios/combined/scenario.ts'
import {
  type CompactionPlan,
  compactionPlan,
  runCompaction,
} from '../../src/sim/scenarios/compaction/scenario.ts'
import { type GroupPlan, groupPlan } from '../../src/sim/scenarios/groups/plan.ts'
import { runGroups } from '../../src/sim/scenarios/groups/scenario.ts'
import { type MembershipPlan, membershipPlan } from '../../src/sim/scenarios/membership/plan.ts'
import { runMembership } from '../../src/sim/scenarios/membership/scenario.ts'
import { type RecoveryPlan, recoveryPlan } from '../../src/sim/scenarios/recovery/plan.ts'
import { runRecovery } from '../../src/sim/scenarios/recovery/scenario.ts'
import {
  elasticPlan,
  type ReplicationPlan,
  replicationPlan,
} from '../../src/sim/scenarios/replication/plan.ts'
import { runReplication } from '../../src/sim/scenarios/replication/scenario.ts'
import { type StoragePlan, storagePlan, walDirPlan } from '../../src/sim/scenarios/storage/plan.ts'
import { runStorage } from '../../src/sim/scenarios/storage/scenario.ts'
import { type ZonesPlan, zonesPlan } from '../../src/sim/scenarios/zones/plan.ts'
import { runZones } from '../../src/sim/scenarios/zones/scenario.ts'
import { hashes } from '../integration/auth/support.ts'
import { watched } from './run.ts'

export interface Plan {
  readonly seed: number
  readonly steps: readonly unknown[]
}

export interface Told {
  readonly violations: readonly string[]
  readonly story: readonly string[]
  /** Added up over seeds. */
  readonly counts: Readonly<Record<string, number>>
}

export interface Scenario {
  readonly planOf: (seed: number) => Plan
  readonly run: (plan: Plan) => Promise<Told>
}

const storage: Scenario = {
  planOf: storagePlan,
  run: async (plan) => {
    const outcome = await watched((loop) => runStorage(plan as StoragePlan, loop))
    const { violations, story, sent, acknowledged, read, operations } = outcome
    const counts = { 'records sent': sent, acknowledged, read, 'disk operations': operations }
    return { violations, story, counts }
  },
}

const cluster: Scenario = {
  planOf: clusterPlan,
  run: async (plan) => {
    const outcome = await watched((loop) => runCluster(plan as ClusterPlan, loop))
    const { violations, story, operations, answered, virtualMs, hits } = outcome
    const seconds = virtualMs / 1000
    const least = { 'seeds below 500 operations': operations < 500 ? 1 : 0 }
    return {
      violations,
      story,
      counts: { operations, answered, 'virtual seconds': seconds, ...least, ...hits },
    }
  },
}

const membership: Scenario = {
  planOf: membershipPlan,
  run: async (plan) => {
    const outcome = await watched((loop) => runMembership(plan as MembershipPlan, loop))
    const { violations, story, operations, answered, virtualMs, moves, hits } = outcome
    const counts = { operations, answered, 'virtual seconds': virtualMs / 1000, moves, ...hits }
    return { violations, story, counts }
  },
}

const replication: Scenario = {
  planOf: replicationPlan,
  run: async (plan) => {
    const outcome = await watched((loop) => runReplication(plan as ReplicationPlan, loop))
    const { violations, story, operations, acknowledged, read, segments, looks } = outcome
    const least = { 'seeds below 500 operations': operations < 500 ? 1 : 0 }
    const seconds = { 'virtual seconds': outcome.virtualMs / 1000, ...least }
    const done = { operations, acknowledged, read, segments, looks }
    return { violations, story, counts: { ...done, ...seconds, ...outcome.hits } }
  },
}

export const SCENARIOS: Readonly<Record<string, Scenario>> = {
  storage,
  'wal-dir': { ...storage, planOf: walDirPlan },
  cluster,
  membership,
  replication,
  groups: {
    planOf: groupPlan,
    run: (plan) => watched((loop) => runGroups(plan as GroupPlan, loop)),
  },
  compaction: {
    planOf: compactionPlan,
    run: (plan) => watched((loop) => runCompaction(plan as CompactionPlan, loop)),
  },
  combined: {
    planOf: combinedPlan,
    run: (plan) => watched((loop) => runCombined(plan as CombinedPlan, loop)),
  },
  wide: {
    planOf: widePlan,
    run: (plan) => watched((loop) => runCombined(plan as CombinedPlan, loop)),
  },
  zones: {
    planOf: zonesPlan,
    run: (plan) => watched((loop) => runZones(plan as ZonesPlan, loop, hashes)),
  },
  recovery: {
    planOf: recoveryPlan,
    run: (plan) => watched((loop) => runRecovery(plan as RecoveryPlan, loop, hashes)),
  },
  elastic: { ...replication, planOf: elasticPlan },
}

/** Digest of the exact trace. */
export function digestOf(story: readonly string[]): string {
  return createHash('sha256').update(story.join('\n')).digest('hex')
}
