// Restores the users of a backup.

import type { AccessChange } from '../../model/access/codec.ts'
import type { User } from '../../model/access/types.ts'
import type { WallClocks } from '../common/wall-clocks.ts'
import { refused } from '../metadata/refused.ts'
import type { MetadataLog } from '../metadata/types.ts'
import type { Job } from './job.ts'

/** A user that exists stays as it is, so that revoked grants do not return. */
export async function restoreUsers(
  { metadata, wallClocks }: { readonly metadata: MetadataLog; readonly wallClocks: WallClocks },
  job: Job,
  users: readonly User[],
): Promise<void> {
  const alter = (change: AccessChange): Promise<void> =>
    job.retry(async () => {
      const result = await metadata.propose({
        kind: 'AlterAccess',
        change,
        timeMs: wallClocks.latest(),
      })
      if (!result.ok) throw refused(result)
    })
  for (const { name: user, credentials, grants, quota } of users) {
    const existing = metadata.state.access.users.get(user)
    if (existing !== undefined) {
      const lacksGrants =
        existing.grants.length < grants.length ? ', with fewer grants than in the backup' : ''
      job.warn(`the user '${user}' exists, and was left as it is${lacksGrants}`)
      continue
    }
    await alter({ kind: 'createUser', user, credentials })
    await alter({ kind: 'setQuota', user, quota })
    if (grants.length > 0) await alter({ kind: 'grant', user, grants })
    job.users++
  }
}
