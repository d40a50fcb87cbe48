// Backup and restore through eg-cli, with a real broker and a directory as the object store.

import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { mkdir } from 'node:fs/promises'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { pathToFileURL } from 'node:url'
import { spawnBroker } from '../../support/broker-process.ts'
import { tempDir } from '../../support/temp-dir.ts'

async function start(t: TestContext, hasStore: boolean) {
  const dir = tempDir('backup')
  await mkdir(join(dir, 'store'))
  const flags = hasStore ? ['--object-store-url', pathToFileURL(join(dir, 'store')).href] : []
  const broker = await spawnBroker({ dataDir: join(dir, 'data'), flags })
  t.after(async () => {
    broker.child.kill('SIGKILL')
    await broker.exited
  })
  await broker.ready()
  const env = { ...process.env, EASTGUARD_SEEDS: `127.0.0.1:${broker.port}` }
  return (line: string, code = 0, input = ''): string => {
    const words = ['build/bin/eg-cli.js', ...line.split(' ')]
    const { status, stdout, stderr } = spawnSync(process.execPath, words, {
      env,
      input,
      encoding: 'utf8',
      timeout: 20_000,
    })
    assert.equal(status, code, `${line}: ${stderr}`)
    return code === 0 ? stdout : stderr
  }
}

test('a deleted topic is restored, also under another name', async (t) => {
  const eg = await start(t, true)
  eg('create-topic orders --partitions 1')
  eg('produce orders', 0, 'a\nb\n')
  const { backup_id: id } = JSON.parse(eg('backup --json')) as { backup_id: string }
  assert.ok(eg('list-backups').includes(id))
  assert.match(eg('describe-topic orders'), /upload lag/i)
  assert.match(eg('list-backups'), / consistent/)
  assert.match(eg('verify-backup --topic ord*,orders'), /^verified backup .*1 topic/)
  eg('delete-topic orders --yes')
  assert.match(eg('restore'), /restored backup .*1 topic/)
  assert.equal(eg('consume orders --raw'), 'a\nb\n')
  eg(`restore ${id} --topic orders --as copy`)
  assert.equal(eg('consume copy --raw'), 'a\nb\n')
  assert.doesNotMatch(eg('describe-topic copy'), /0 of 1/)
  assert.match(eg(`delete-backup ${id}`, 2), /add --yes/)
  eg(`delete-backup ${id} --yes`)
  assert.deepEqual(JSON.parse(eg('list-backups --json')), { backups: [] })
})

test('errors name the missing store and repeat no credentials', async (t) => {
  const eg = await start(t, false)
  assert.match(eg('backup', 1), /object_store_url/)
  assert.match(eg('restore --as copy', 2), /--as needs --topic/)
  assert.match(eg('restore --topic ,', 2), /--topic needs a name/)
  assert.doesNotMatch(eg('list-backups --from file://user:hunter2@/store', 2), /hunter2/)
})
