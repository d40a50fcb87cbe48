// The exit codes of the backup commands.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EastGuardError } from '../../../src/base/errors.ts'
import { Rig } from '../../support/cli/rig.ts'

for (const command of ['backup', 'verify-backup', 'restore']) {
  test(`${command} fails for an inconsistent backup`, async (t) => {
    const run = (isConsistent: boolean, ...flags: string[]) => {
      const rig = new Rig()
      const counts = { topicsDone: 1, groups: 0, users: 0, bytesDone: 0 }
      const job = { backupId: 'b1', ...counts, warnings: [], isConsistent }
      const restore = async () => job
      const backup = async () => {
        if (isConsistent) return job
        throw new EastGuardError('BACKUP_INCONSISTENT', 'inconsistent', { detail: { job } })
      }
      const admin = { ...rig.client.admin(), backup, verifyBackup: backup, restore }
      t.mock.method(rig.client, 'admin', () => admin)
      return rig.run([command, ...flags])
    }
    assert.equal((await run(true)).code, 0)
    if (command !== 'restore') assert.equal((await run(true, '--require-consistent')).code, 0)
    const refused = await run(false)
    assert.equal(refused.code, 1)
    assert.match(refused.err, /the backup b1 is inconsistent/)
    const json = await run(false, '--json')
    assert.deepEqual([json.code, JSON.parse(json.out).consistent], [1, false])
  })
}

test('verify-backup refuses to require that uploads are consistent', async () => {
  const { code, err } = await new Rig().run(['verify-backup', '--uploads', '--require-consistent'])
  assert.equal(code, 2)
  assert.match(err, /uploads are never consistent/)
})

for (const command of ['verify-backup', 'restore']) {
  test(`${command} takes uploads only if they were asked for, by flag or by id`, async (t) => {
    const codeOf = async (...words: string[]) => {
      const rig = new Rig()
      const counts = { topicsDone: 1, groups: 0, users: 0, bytesDone: 0 }
      const job = async () => ({
        backupId: 'uploads',
        ...counts,
        warnings: [],
        isConsistent: false,
      })
      const admin = { ...rig.client.admin(), verifyBackup: job, restore: job }
      t.mock.method(rig.client, 'admin', () => admin)
      return (await rig.run([command, ...words])).code
    }
    assert.deepEqual(
      [await codeOf('--uploads'), await codeOf('uploads'), await codeOf()],
      [0, 0, 1],
    )
  })
}
