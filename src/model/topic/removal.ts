// The changes of a topic that remove records, and those of them that wait for the end of the undo
// window (docs/reference/undo.md).

import type { TopicId } from '../ids.ts'
import {
  compactionPolicy,
  isCompacted,
  POLICY_TABLE,
  retentionLimits,
  type TopicPolicy,
} from './policy.ts'

export const REMOVAL_KINDS = ['deletion', 'policy'] as const
export const REMOVAL_OUTCOMES = ['undo', 'purge'] as const
export type RemovalOutcome = (typeof REMOVAL_OUTCOMES)[number]

/** The start of the year 9999: the removal waits for an undo or a purge. */
export const NO_DEADLINE_MS = 253_370_764_800_000

/** A deleted topic, or a change of policy, whose records are still kept. */
export interface PendingRemoval {
  readonly topic: string
  readonly topicId: TopicId
  readonly kind: (typeof REMOVAL_KINDS)[number]
  /** From this time on, by the cluster's clock, the records are removed. In the year 9999 if only a purge removes them. */
  readonly deadlineMs: number
  /** One copy of the segments from which a purge could remove records. */
  readonly bytes: number
  /** The values that an undo restores. Empty for a deletion. */
  readonly previous: Partial<TopicPolicy>
}

export interface PendingRemovals {
  /** The cluster's `undo_window_ms`. With 0, further removals do not wait. */
  readonly windowMs: number
  /** Sorted by topic. A topic has at most one. */
  readonly removals: readonly PendingRemoval[]
}

/** The records that the policy after an undo no longer keeps. */
export interface ExpiredRecords {
  /** Those written before this time. */
  readonly beforeMs: number
  readonly isAll: boolean
}

/** Pending removals as a broker describes them. The native protocol does not carry `expired`. */
export interface DescribedRemovals extends PendingRemovals {
  readonly removals: readonly (PendingRemoval & { readonly expired?: ExpiredRecords | undefined })[]
}

/** Tells a removal from earlier and later ones of a topic name. */
export type RemovalRef = Pick<PendingRemoval, 'topicId' | 'kind' | 'deadlineMs'>

/** A higher value keeps more, and -1 is the highest. */
export const LIMIT_KEYS = [
  'retentionMs',
  'retentionBytes',
  'deleteRetentionMs',
  'minCompactionLagMs',
] as const

/** The keys that decide which records a topic keeps. */
export const REMOVAL_KEYS = [
  ...LIMIT_KEYS,
  'cleanupPolicy',
  'retentionMode',
  'retentionScope',
] as const

export function valueOf<Key extends (typeof REMOVAL_KEYS)[number]>(
  policy: TopicPolicy,
  key: Key,
): NonNullable<TopicPolicy[Key]> {
  return policy[key] ?? (POLICY_TABLE[key].default as NonNullable<TopicPolicy[Key]>)
}

export function higherLimit(a: number, b: number): number {
  return a < 0 || b < 0 ? -1 : Math.max(a, b)
}

/** Whether the change lowers a retention limit that is in effect, or changes the cleanup policy. */
export function removesMore(before: TopicPolicy, after: TopicPolicy): boolean {
  if (valueOf(before, 'cleanupPolicy') !== valueOf(after, 'cleanupPolicy')) return true
  const [both, alone] = [keepingBoth(before, after), keepingBoth(after, after)]
  return LIMIT_KEYS.some((key) => both[key] !== alone[key])
}

/** Whether the change starts compaction, or makes it remove records sooner. */
export function compactsMore(before: TopicPolicy, after: TopicPolicy): boolean {
  const [old, next] = [compactionPolicy(before), compactionPolicy(after)]
  const isSooner =
    next.minCompactionLagMs < old.minCompactionLagMs ||
    next.deleteRetentionMs < old.deleteRetentionMs
  return isCompacted(after) && (isSooner || !isCompacted(before))
}

/** `after`, changed so that it removes only what `before` would remove too. */
export function keepingBoth(before: TopicPolicy, after: TopicPolicy): TopicPolicy {
  const [a, b] = [retentionLimits(before), retentionLimits(after)]
  // Either scope can remove a segment that the other keeps.
  const isSameScope = valueOf(before, 'retentionScope') === valueOf(after, 'retentionScope')
  const limited = {
    ...after,
    retentionMs: higherLimit(a.retentionMs, b.retentionMs),
    retentionBytes: isSameScope ? higherLimit(a.retentionBytes, b.retentionBytes) : -1,
  }
  if (!isCompacted(before) || !isCompacted(after)) return { ...limited, cleanupPolicy: 'delete' }
  const [x, y] = [compactionPolicy(before), compactionPolicy(after)]
  return withOrderedLags({
    ...limited,
    deleteRetentionMs: Math.max(x.deleteRetentionMs, y.deleteRetentionMs),
    minCompactionLagMs: Math.max(x.minCompactionLagMs, y.minCompactionLagMs),
  })
}

/** Raises the maximum compaction lag to the minimum one, as a valid policy requires. */
export function withOrderedLags(policy: TopicPolicy): TopicPolicy {
  const { minCompactionLagMs: least, maxCompactionLagMs: most } = compactionPolicy(policy)
  return most < 0 || most >= least ? policy : { ...policy, maxCompactionLagMs: least }
}
