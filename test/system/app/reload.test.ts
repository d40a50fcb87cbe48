// SIGHUP, `eg-cli alter-config` and the log of a broker process.

import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { spawnBroker } from '../../support/broker-process.ts'
import { within } from '../../support/time.ts'
import { inTempDir } from '../../support/virtual-time.ts'

const EG_CLI = fileURLToPath(new URL('../../../bin/eg-cli.js', import.meta.url))
const FIXED = 'metadata_shards: 8\nwal_file_bytes: 4MiB\ndisplay_name: east\n'

test('SIGHUP reloads the file, a bad file changes nothing, and the cluster overrides it', () =>
  inTempDir(async (dir) => {
    const file = join(dir, 'eastguard.yaml')
    await writeFile(file, FIXED)
    const flags = ['--config', file, '--upgrade-finalization', 'manual']
    const broker = await spawnBroker({ dataDir: join(dir, 'data'), flags })
    const cli = async (...words: string[]): Promise<string> => {
      const seeds = ['--seeds', `127.0.0.1:${broker.port}`]
      const { stdout } = await promisify(execFile)(process.execPath, [EG_CLI, ...seeds, ...words])
      return stdout.replaceAll('│', '')
    }
    const hangUp = async (text: string, expected: RegExp): Promise<void> => {
      const from = broker.log().length
      await writeFile(file, FIXED + text)
      broker.child.kill('SIGHUP')
      await within(30_000, String(expected), () => expected.test(broker.log().slice(from)))
    }
    try {
      await broker.ready(60_000)
      await hangUp(
        'scrub_bytes_per_second: 1MiB\ncatch_up_min_bytes_per_second: 8MiB\ncache_bytes: 300MiB\n',
        /"keys":\["cache_bytes".*only after a restart[^]*reloaded the configuration/,
      )
      assert.match(broker.log(), /"nodeName":"1 \(east\)".*the broker is ready/)
      await hangUp(
        'scrub_bytes_per_second: fast\n',
        /the running one stays: scrub_bytes_per_second/,
      )
      assert.match(
        await cli('describe-config'),
        /scrub_bytes_per_second +1(\.0)? MiB\/s +file +all[^]*catch_up_min_bytes_per_second +8(\.0)? MiB\/s +file/,
      )

      await hangUp('auth: optional\ndefault_quota_connections: 5\n', /stays: .* auth is off until/)
      const altered = await cli('alter-config', 'Log-Level=ERROR', 'scrub_bytes_per_second=2MiB/s')
      assert.match(
        altered,
        /log_level +error +cluster, set at \S+Z +all *\n.*2(\.0)? MiB\/s +cluster/,
      )
      const from = broker.log().length
      await hangUp('log_level: loud\n', /the running one stays/)
      await writeFile(file, `${FIXED}log_level: debug\n`)
      broker.child.kill('SIGHUP')
      const { entries } = JSON.parse(await cli('alter-config', '--reset', 'log_level', '--json'))
      assert.deepEqual([entries[0].value, entries[0].source], ['debug', 'file'])
      assert.doesNotMatch(broker.log().slice(from), /reloaded the configuration/)
      await hangUp('log_level: debug\n', /reloaded the configuration/)

      assert.match(await cli('finalize-upgrade'), /there is nothing to finalize/)
      broker.child.kill('SIGTERM')
      assert.equal(await broker.exited, 0)
    } finally {
      broker.child.kill('SIGKILL')
    }
  }))
