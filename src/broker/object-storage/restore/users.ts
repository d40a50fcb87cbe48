// Restores the users of a backup.

import { equalBytes } from '../../../base/bytes.ts'
import * as s from '../../../base/schema.ts'
import { type AccessChange, CREDENTIAL } from '../../../model/access/codec.ts'
import { isRole } from '../../../model/access/oidc.ts'
import type { User } from '../../../model/access/types.ts'
import type { WallClocks } from '../../common/wall-clocks.ts'
import { refused } from '../../metadata/refused.ts'
import type { MetadataLog } from '../../metadata/types.ts'
import { encodeBody } from '../../rpc/method.ts'
import type { Job } from '../jobs/job.ts'

const CREDENTIALS = s.list(CREDENTIAL)

/**
 * A user that exists stays as it is, so that revoked grants do not return. The exception is one that
 * an interrupted attempt has created, but not given its grants.
 */
export async function restoreUsers(
  { metadata, wallClocks }: { readonly metadata: MetadataLog; readonly wallClocks: WallClocks },
  job: Job,
  users: readonly User[],
  isResumed: boolean,
): Promise<void> {
  // Roles come last, so that they never admit a user whose lock is still to be restored.
  const ordered = [...users].sort((a, b) => Number(isRole(a.name)) - Number(isRole(b.name)))
  for (const saved of ordered) {
    const { name: user, credentials, grants, quota, isLocked } = saved
    const isBare = (): boolean => {
      const found = metadata.state.access.users.get(user)
      return (
        found?.grants.length === 0 &&
        equalBytes(encodeBody(CREDENTIALS, found.credentials), encodeBody(CREDENTIALS, credentials))
      )
    }
    const alter = (change: AccessChange): Promise<void> =>
      job.retry(async () => {
        const result = await metadata.propose({
          kind: 'AlterAccess',
          change,
          timeMs: wallClocks.latest(),
        })
        // An attempt that seemed to fail may have created the user.
        if (!result.ok && !(change.kind === 'createUser' && isBare())) throw refused(result)
      })
    const existing = metadata.state.access.users.get(user)
    if (existing !== undefined && !(isResumed && isBare())) {
      const lacksGrants =
        existing.grants.length < grants.length ? ', with fewer grants than in the backup' : ''
      const lacksLock = isLocked && !existing.isLocked ? '; it is locked only in the backup' : ''
      job.warn(`the user '${user}' exists, and was left as it is${lacksGrants}${lacksLock}`)
      continue
    }
    await alter({ kind: 'createUser', user, credentials })
    if (isLocked) await alter({ kind: 'lockUser', user })
    await alter({ kind: 'setQuota', user, quota })
    if (grants.length > 0) await alter({ kind: 'grant', user, grants })
    job.users++
  }
}
