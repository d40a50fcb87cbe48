// The configs of groups, which shard 0 holds.

import {
  alteredGroupConfig,
  CONFIGURED_GROUPS_MAX,
  type NamedGroupConfig,
} from '../../model/group/config.ts'
import type { CommandOf, ResultOf } from './commands.ts'
import { refuse } from './topic.ts'
import type { ClusterView, MetadataState } from './types.ts'

export function alterGroupConfig(
  { groupConfigs }: MetadataState,
  { group, changes }: CommandOf<'AlterGroupConfig'>,
): ResultOf<'AlterGroupConfig'> {
  const config = alteredGroupConfig(groupConfigs.get(group) ?? {}, changes)
  if (Object.keys(config).length === 0) groupConfigs.delete(group)
  else if (groupConfigs.has(group) || groupConfigs.size < CONFIGURED_GROUPS_MAX)
    groupConfigs.set(group, config)
  else {
    const message = `at most ${CONFIGURED_GROUPS_MAX} groups can have configs; delete those of unused groups`
    return refuse('INVALID_CONFIG', message)
  }
  return { ok: true, answer: {} }
}

export function listGroupConfigs({ groupConfigs }: ClusterView): NamedGroupConfig[] {
  return Array.from(groupConfigs, ([group, config]) => ({ group, config }))
}
