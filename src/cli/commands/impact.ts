// Shows how many records a command would remove, and which groups have not read them.

import type { Impact } from '../../client/admin/preview-api.ts'
import { type Json, plural } from '../output.ts'

const GROUPS_SHOWN = 10
const PREFIXES = { exact: '', estimate: 'about ', 'upper-bound': 'up to ' } as const

/** `headline` gets a text such as `3 records`. */
export function impactLines(
  impact: Impact | null,
  headline: (records: string) => string,
): string[] {
  if (impact === null) return ['the records that this would remove could not be counted']
  const { records, precision, groups, hasAllGroups } = impact
  if (records === 0) return [headline('no records')]
  const lines = groups
    .slice(0, GROUPS_SHOWN)
    .map(
      ({ group, kind, state, unread }) =>
        `  group ${group} (${kind}, ${state}) has not read ${unread} of them`,
    )
  if (groups.length > GROUPS_SHOWN)
    lines.push(`  and ${plural(groups.length - GROUPS_SHOWN, 'more group')}`)
  if (!hasAllGroups) lines.push('  some groups could not be checked')
  if (lines.length === 0) lines.push('  none of the groups that you may describe would miss any')
  return [headline(`${PREFIXES[precision]}${plural(records, 'record')}`), ...lines]
}

export function impactJson(impact: Impact | null): Json {
  if (impact === null) return null
  const groups = impact.groups.map((each) => ({ ...each }))
  return { records: impact.records, groups, groups_complete: impact.hasAllGroups }
}
