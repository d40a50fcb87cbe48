import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { WallClocks } from '../../../../src/broker/common/wall-clocks.ts'
import type { Job } from '../../../../src/broker/object-storage/jobs/job.ts'
import { restoreUsers } from '../../../../src/broker/object-storage/restore/users.ts'
import { MemoryMetadata } from '../../../support/broker/memory-metadata.ts'

test('a restore skips, with a warning, the users that need a higher feature level', async () => {
  const saved = new MemoryMetadata()
  const grant = {
    operation: 'produce',
    resource: 'transactional-id',
    name: 'x',
    prefix: false,
  } as const
  for (const change of [
    { kind: 'createUser', user: 'oidc:app', credentials: [] },
    { kind: 'createUser', user: 'writer', credentials: [] },
    { kind: 'grant', user: 'writer', grants: [grant] },
    { kind: 'createUser', user: 'plain', credentials: [] },
  ] as const)
    assert.ok((await saved.propose({ kind: 'AlterAccess', change, timeMs: 0 })).ok)

  const metadata = new MemoryMetadata()
  const warnings: string[] = []
  const job = {
    users: 0,
    warn: (text: string) => warnings.push(text),
    retry: (work: () => unknown) => work(),
  } as unknown as Job
  const wallClocks = { latest: () => 0 } as WallClocks
  await restoreUsers({ metadata, wallClocks }, job, [...saved.state.access.users.values()], false)
  assert.deepEqual([...metadata.state.access.users.keys()], ['plain'])
  assert.deepEqual(warnings, [
    "the user 'oidc:app' was not restored, because an OIDC user needs feature level 3",
    "the user 'writer' was not restored, because a grant on a transactional id needs feature level 2",
  ])
})
