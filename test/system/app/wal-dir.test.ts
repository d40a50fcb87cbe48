// `wal_dir` with real processes, directories and locks.

import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { realpathSync } from 'node:fs'
import { mkdir, readdir, rename, symlink } from 'node:fs/promises'
import { join } from 'node:path'
import { test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { EastGuard, stringSerde } from '../../../src/index.ts'
import { type BrokerProcess, spawnBroker } from '../../support/broker-process.ts'
import { SMALL_WAL } from '../../support/local-cluster.ts'
import { tempDir } from '../../support/temp-dir.ts'

const PROGRAM = fileURLToPath(new URL('../../../bin/eastguard.js', import.meta.url))

test('a killed broker keeps its records as wal_dir is set, changed and removed, and refuses a wrong one', async (t) => {
  const root = tempDir('wal-dir')
  const [data, a, b] = [join(root, 'data'), join(root, 'a'), join(root, 'b')]
  const started: BrokerProcess[] = []
  t.after(async () => {
    for (const { child } of started) child.kill('SIGKILL')
    await Promise.all(started.map(({ exited }) => exited))
  })
  const spawn = async (walDir: string, dataDir: string = data): Promise<BrokerProcess> => {
    const flags = [SMALL_WAL, '--metadata-shards=4', ...(walDir ? [`--wal-dir=${walDir}`] : [])]
    const broker = await spawnBroker({ dataDir, flags })
    started.push(broker)
    return broker
  }
  const refuses = async (walDir: string, words: RegExp, dataDir?: string): Promise<void> => {
    const broker = await spawn(walDir, dataDir)
    await assert.rejects(broker.ready(60_000), /ended with 3/)
    assert.match(broker.log(), words)
  }
  const written: string[] = []
  const boot = async (walDir: string, meanwhile?: () => Promise<void>): Promise<void> => {
    const broker = await spawn(walDir)
    await broker.ready(60_000)
    const client = new EastGuard({ seeds: [`127.0.0.1:${broker.port}`] })
    await client.admin().createTopic('orders', { ifNotExists: true, policy: { partitions: 1 } })
    const read: unknown[] = []
    const options = { topic: 'orders', valueDeserializer: stringSerde(), stopAtEnd: true }
    for await (const { value } of client.consumer(options)) read.push(value)
    assert.deepEqual(read, written)
    const metrics = await (await fetch(`http://127.0.0.1:${broker.httpPort}/metrics`)).text()
    assert.equal(/^eastguard_wal_disk_free_bytes [1-9]/m.test(metrics), walDir !== '')
    await meanwhile?.()
    const value = `record ${written.length}`
    await client.producer().send({ topic: 'orders', value })
    written.push(value)
    await client.close()
    broker.child.kill('SIGKILL')
    await broker.exited
    const logs = (await readdir(root, { recursive: true })).filter((path) => /wal\/\d/.test(path))
    const dirs = new Set(logs.map((path) => realpathSync(join(root, path, '../..'))))
    assert.deepEqual([...dirs], [realpathSync(walDir || data)])
  }

  await boot('')
  await refuses(a, /wal_dir .* does not exist/)
  for (const dir of [a, b]) await mkdir(dir)
  await boot(a, () => refuses(a, /DATA_DIR_IN_USE/, join(root, 'other')))
  await rename(a, `${a}-unmounted`)
  await refuses('', /mount its device.*is missing/)
  await rename(`${a}-unmounted`, a)

  const repair = (...words: string[]): Promise<{ readonly stdout: string }> =>
    promisify(execFile)(process.execPath, [PROGRAM, 'repair', data, ...words])
  await assert.rejects(repair(), /--wal-dir/)
  assert.match((await repair('--wal-dir', a)).stdout, /nothing is lost/)
  // A second path to the same directory is not a move.
  await symlink(a, join(root, 'link'))
  await boot(join(root, 'link'))
  await boot(b)
  await boot('')
})
