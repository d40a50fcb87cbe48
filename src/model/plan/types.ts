// The public types of plans and previews.

import type { DroppedRecords, GroupKind, GroupOffset } from '../group/summary.ts'
import type { TopicPolicy } from '../topic/policy.ts'

export type ResetPosition =
  | 'earliest'
  | 'latest'
  | { readonly offset: number }
  | { readonly timestampMs: number }
  /** Null removes a commit. An offset whose record has been removed stands for the partition's start. */
  | { readonly offsets: readonly GroupOffset[] }
  /** The offsets of this dry run. PREVIEW_OUTDATED if they would skip a record that it did not show. */
  | { readonly previewed: readonly PreviewedReset[] }

export interface OffsetReset {
  readonly topic: string
  readonly topicId: string
  readonly partition: number
  readonly previous: number | null
  /** -1 if the commit was removed. */
  readonly offset: number
  /** The unfinished records that the group passes over. */
  readonly skipped: number
  /** The finished records that it reads again, including those that `run` finished out of order. */
  readonly repeated: number
  /** The waiting records of `run` that are tried again at once, with their attempts forgotten. */
  readonly restarted: number
  /** Present if an open transaction keeps `offset` before the position: the records in between. */
  readonly heldBack?: number
  /** Present if a group that uses `run` moves forwards. */
  readonly dropped?: DroppedRecords
}

/** The fields of a previewed OffsetReset that its confirmation checks. */
export interface PreviewedReset
  extends Pick<OffsetReset, 'topic' | 'topicId' | 'partition' | 'previous' | 'offset' | 'skipped'> {
  readonly dropped?: { readonly waitingRecords: readonly { readonly offset: number }[] } | undefined
}

/** One partition of a deletion of records. */
export interface Cut {
  readonly partition: number
  /** The first offset before the deletion. */
  readonly start: number
  /** The first offset after it. */
  readonly offset: number
  /** Present if an open transaction stopped a deletion up to a time or 'latest': the records kept. */
  readonly heldBack?: number
  /**
   * Present if the given offset lay behind the start of an open transaction: the offsets deleted from
   * there on. If that transaction commits, readers get only the rest of it.
   */
  readonly deletedUnstable?: number
}

export interface TrimPlan {
  readonly topicId: string
  readonly partitions: readonly Cut[]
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

export interface DeletionPreview extends RemovalPreview {
  readonly topicId: string
}

export interface TrimPreview extends RemovalPreview, TrimPlan {}

export interface PolicyPreview extends RemovalPreview {
  /** The policy that the topic would have. */
  readonly policy: TopicPolicy
  /** The topic would keep less than it does, even if it would lose no record now. */
  readonly canRemoveRecords: boolean
  /** A sentence for each way in which the new policy protects records less. */
  readonly risks: readonly string[]
  /** Identifies the topic, and its policy before and after the change. */
  readonly basis: string
}
