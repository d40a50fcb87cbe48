// The records that a change would remove, and the groups that have not read them.

import type { VNode } from 'preact'
import type { Impact } from '../../model/plan/types.ts'
import { count, plural } from '../format.ts'

const GROUPS_SHOWN = 10
const PREFIXES = { exact: '', estimate: 'about ', 'upper-bound': 'up to ' } as const

export function impactText({ records, precision }: Impact): string {
  return records === 0 ? 'no records' : `${PREFIXES[precision]}${plural(records, 'record')}`
}

export function Unread({ impact }: { impact: Impact | null | undefined }): VNode | null {
  const { groups = [], hasAllGroups = false } = impact ?? {}
  if (groups.length === 0 && hasAllGroups) return null
  return (
    <div class="notice warn">
      {groups.slice(0, GROUPS_SHOWN).map(({ group, unread }) => (
        <div key={group}>
          <strong>{group}</strong> has not read {count(unread)} of them.
        </div>
      ))}
      {groups.length > GROUPS_SHOWN &&
        `And ${plural(groups.length - GROUPS_SHOWN, 'more group')}. `}
      {!hasAllGroups && 'Some groups could not be checked.'}
    </div>
  )
}
