// The deduplication mode of a topic whose creator chose none. Leaders of every release read an absent
// mode as `id`, so `strict` is stored in the policy and never only implied.

import { FEATURE_LEVEL_6 } from '../cluster/versions.ts'
import type { TopicPolicy } from './policy.ts'

type Deduplication = Pick<TopicPolicy, 'deduplicationWindowMs' | 'deduplicationMode'>

/** True only for a window that was set before feature level 6. */
export function lacksMode({
  deduplicationWindowMs = 0,
  deduplicationMode,
}: Deduplication): boolean {
  return deduplicationWindowMs > 0 && deduplicationMode === undefined
}

/** The change that gives the policy `after` its default mode at this feature level, if it needs one. */
export function defaultMode(
  before: Deduplication,
  after: Deduplication,
  level: number,
): Deduplication | undefined {
  const isDue = lacksMode(after) && (!lacksMode(before) || level >= FEATURE_LEVEL_6)
  return isDue ? { deduplicationMode: 'strict' } : undefined
}
