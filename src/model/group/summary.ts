// Groups as the SDK describes them. The schemas are in offsets.ts, so that the published types do
// not depend on them.

/** A `cursor` group has no members and never expires; the broker reads on its behalf. */
export const GROUP_KINDS = ['native', 'kafka', 'cursor'] as const
export type GroupKind = (typeof GROUP_KINDS)[number]

export interface GroupSummary {
  readonly group: string
  readonly kind: GroupKind
}

export interface GroupMember {
  readonly memberId: string
  /** The client's name or static instance id; may be empty. */
  readonly clientId: string
  readonly assignment: readonly { readonly topic: string; readonly partitions: readonly number[] }[]
}
