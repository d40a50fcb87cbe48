// Implements GroupConfigsApi.

import { type GroupConfig } from '../../model/group/config.ts'
import { checkGroupName } from '../../model/group/name.ts'
import type { GroupConfigsApi } from '../api/group-configs.ts'
import { refused } from '../metadata/refused.ts'
import { IN_CLUSTER_SHARD } from '../metadata/topic-lookup.ts'
import type { MetadataLog } from '../metadata/types.ts'

export function groupConfigsApi(metadata: MetadataLog): GroupConfigsApi {
  const local = (group: string): GroupConfig => metadata.state.groupConfigs.get(group) ?? {}
  return {
    local,
    async describe(_context, group) {
      checkGroupName(group)
      await metadata.readBarrier(IN_CLUSTER_SHARD)
      return local(group)
    },
    async list() {
      await metadata.readBarrier(IN_CLUSTER_SHARD)
      return [...metadata.state.groupConfigs.keys()]
    },
    async alter(_context, { group, changes, validateOnly }) {
      checkGroupName(group)
      if (validateOnly || changes.length === 0) return
      const result = await metadata.propose({ kind: 'AlterGroupConfig', group, changes })
      if (!result.ok) throw refused(result)
    },
  }
}
