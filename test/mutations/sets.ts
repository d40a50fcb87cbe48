// All mutations, each with its judge, by the names that `npm run mutations -- --judge` takes.

import { readFileSync } from 'node:fs'
import { BARRIER_MUTATIONS } from './barriers.ts'
import { CLUSTER_MUTATIONS, SHARDS_MUTATIONS } from './cluster.ts'
import { COMBINED_MUTATIONS } from './combined.ts'
import { COMPACTION_MUTATIONS } from './compaction.ts'
import { CONSUMER_PROTOCOL_MUTATIONS } from './consumer-protocol.ts'
import { ELASTIC_MUTATIONS } from './elastic.ts'
import { EXACTLY_ONCE_MUTATIONS } from './exactly-once.ts'
import { GROUP_MUTATIONS } from './groups.ts'
import { HALF_FAILURE_MUTATIONS } from './half-failures.ts'
import { HISTORY_MUTATIONS } from './history.ts'
import { JOB_MUTATIONS } from './jobs.ts'
import {
  CLUSTER,
  COMBINED,
  GROUPS,
  HISTORY,
  JOBS,
  type Judge,
  MEMBERSHIP,
  MIXED_GROUPS,
  RAFT,
  RECOVERY,
  SCHEDULES,
  SEGMENT,
  SHARDS,
  STORAGE,
  SWIM,
  UNDO,
  WEBHOOKS,
  ZONES,
} from './judges.ts'
import { KAFKA_MUTATIONS } from './kafka.ts'
import { KAFKA_GROUP_MUTATIONS } from './kafka-groups.ts'
import { MEMBERSHIP_MUTATIONS } from './membership.ts'
import type { JudgedMutation, Mutation } from './mutate.ts'
import { OBJECT_STORAGE_MUTATIONS } from './object-storage.ts'
import { OFFSETS_MUTATIONS } from './offsets.ts'
import { RAFT_MUTATIONS } from './raft.ts'
import { RECOVERY_MUTATIONS } from './recovery.ts'
import { REPLICATION_MUTATIONS } from './replication.ts'
import { SCHEDULE_MUTATIONS } from './schedules.ts'
import { SEGMENT_MUTATIONS } from './segment.ts'
import { STORAGE_MUTATIONS } from './storage.ts'
import { SWIM_MUTATIONS } from './swim.ts'
import { UNDO_MUTATIONS } from './undo.ts'
import { VIEW_MUTATIONS } from './views.ts'
import { WEBHOOK_MUTATIONS } from './webhooks.ts'
import { ZONES_MUTATIONS } from './zones.ts'

function judgedBy(judge: Judge, mutations: readonly Mutation[]): readonly JudgedMutation[] {
  return mutations.map((mutation) => ({ judge, ...mutation }))
}

export const SETS: Readonly<Record<string, readonly JudgedMutation[]>> = {
  storage: judgedBy(STORAGE, STORAGE_MUTATIONS),
  cluster: judgedBy(CLUSTER, CLUSTER_MUTATIONS),
  membership: judgedBy(MEMBERSHIP, MEMBERSHIP_MUTATIONS),
  zones: judgedBy(ZONES, ZONES_MUTATIONS),
  'half-failures': HALF_FAILURE_MUTATIONS,
  recovery: judgedBy(RECOVERY, RECOVERY_MUTATIONS),
  undo: judgedBy(UNDO, UNDO_MUTATIONS),
  history: judgedBy(HISTORY, HISTORY_MUTATIONS),
  offsets: OFFSETS_MUTATIONS,
  replication: REPLICATION_MUTATIONS,
  barriers: BARRIER_MUTATIONS,
  'kafka-groups': judgedBy(MIXED_GROUPS, KAFKA_GROUP_MUTATIONS),
  'broker/groups/kafka/mixed': judgedBy(MIXED_GROUPS, CONSUMER_PROTOCOL_MUTATIONS),
  compaction: COMPACTION_MUTATIONS,
  combined: judgedBy(COMBINED, COMBINED_MUTATIONS),
  'object-storage': judgedBy(COMBINED, OBJECT_STORAGE_MUTATIONS),
  views: VIEW_MUTATIONS,
  elastic: ELASTIC_MUTATIONS,
  'exactly-once': EXACTLY_ONCE_MUTATIONS,
  groups: judgedBy(GROUPS, GROUP_MUTATIONS),
  jobs: judgedBy(JOBS, JOB_MUTATIONS),
  webhooks: judgedBy(WEBHOOKS, WEBHOOK_MUTATIONS),
  schedules: judgedBy(SCHEDULES, SCHEDULE_MUTATIONS),
  kafka: KAFKA_MUTATIONS,
  'broker/metadata/shards': judgedBy(SHARDS, SHARDS_MUTATIONS),
  'core/raft': judgedBy(RAFT, RAFT_MUTATIONS),
  'core/segment': judgedBy(SEGMENT, SEGMENT_MUTATIONS),
  'core/swim': judgedBy(SWIM, SWIM_MUTATIONS),
}

export interface PlantedBug extends JudgedMutation {
  readonly set: string
}

export const PLANTED_BUGS: readonly PlantedBug[] = Object.entries(SETS).flatMap(
  ([set, mutations]) => mutations.map((mutation) => ({ set, ...mutation })),
)

/** Ignored by git. It is beside build/, so that a copy of the build finds the same packages. */
export const MUTANTS = 'mutants'

/** By set and name, the seed that last found a bug. */
export type Seeds = Record<string, Record<string, number>>
export const SEEDS_FILE = 'test/mutations/seeds.json'

export function readSeeds(): Seeds {
  return JSON.parse(readFileSync(SEEDS_FILE, 'utf8')) as Seeds
}

/** The arguments of `npm run mutations` that select the bug. */
export function selectorOf({ set, name }: PlantedBug): readonly string[] {
  return ['--judge', set, '--only', name]
}

export function shellWords(words: readonly string[]): string {
  const quoted = (word: string): string => `'${word.replaceAll("'", "'\\''")}'`
  return words.map((word) => (/^[\w/.=-]+$/.test(word) ? word : quoted(word))).join(' ')
}
