// Public types of the previews that `dryRun` returns.

import type { GroupKind } from '../../model/group/summary.ts'
import type { TopicPolicy } from '../../model/topic/policy.ts'
import type { CallOptions } from '../types.ts'

export interface DryRunOptions extends CallOptions {
  /** Changes nothing, and resolves with a preview. */
  readonly dryRun: true
}

export interface ChangeOptions extends CallOptions {
  readonly dryRun?: false | undefined
}

/** The records that a change would remove now. */
export interface Impact {
  readonly records: number
  /** Compaction or a loss can leave fewer than `records`, and retention removes whole segments. */
  readonly precision: 'exact' | 'estimate' | 'upper-bound'
  /** The groups that have not read all of them, the most affected first. */
  readonly groups: readonly {
    readonly group: string
    readonly kind: GroupKind
    readonly state: 'active' | 'empty'
    readonly unread: number
  }[]
  /** False if some groups could not be checked. Those that the caller may not describe are left out. */
  readonly hasAllGroups: boolean
}

export interface RemovalPreview {
  /** Null if the records could not be counted within the call's time-out. */
  readonly impact: Impact | null
  /** For how long the change could be undone: 0 if it could not, and null if that is unknown. */
  readonly undoWindowMs: number | null
}

export interface PolicyPreview extends RemovalPreview {
  /** The policy that the topic would have. */
  readonly policy: TopicPolicy
  /** The topic would keep less than it does, even if it would lose no record now. */
  readonly canRemoveRecords: boolean
}
