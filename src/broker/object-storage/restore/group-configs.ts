// Restores the group configs of a backup.

import { forEachConcurrently } from '../../../base/concurrently.ts'
import { GROUP_CONFIG_KEYS, type NamedGroupConfig } from '../../../model/group/config.ts'
import { IN_CLUSTER_SHARD } from '../../metadata/topic-lookup.ts'
import type { MetadataLog } from '../../metadata/types.ts'
import { GROUPS_AT_ONCE } from '../backup/groups.ts'
import type { Job } from '../jobs/job.ts'

/** A group that has a config keeps it. */
export async function restoreGroupConfigs(
  metadata: MetadataLog,
  job: Job,
  saved: readonly NamedGroupConfig[],
): Promise<void> {
  if (saved.length === 0) return
  await job.retry(() => metadata.readBarrier(IN_CLUSTER_SHARD))
  await forEachConcurrently(saved, GROUPS_AT_ONCE, async ({ group, config }) => {
    if (metadata.state.groupConfigs.has(group)) return
    const changes = GROUP_CONFIG_KEYS.map((key) => ({ key, value: config[key] }))
    const result = await job.retry(() =>
      metadata.propose({ kind: 'AlterGroupConfig', group, changes }),
    )
    if (!result.ok) job.warn(`the config of group '${group}' was not restored: ${result.message}`)
  })
}
