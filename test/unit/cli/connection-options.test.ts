import assert from 'node:assert/strict'
import { execFile, execFileSync } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { readCredentials } from '../../../src/cli/credentials.ts'
import { localityFromEnv } from '../../../src/cli/locality.ts'
import { inTempDir } from '../../support/virtual-time.ts'

test('a JWT is read once from a pipe, and again from a regular file', () =>
  inTempDir(async (dir) => {
    const read = (path: string) => readCredentials({ '--token-file': path }, {}, false)
    const pipe = join(dir, 'pipe')
    execFileSync('mkfifo', [pipe])
    execFile('sh', ['-c', 'echo a.b.c > "$0"', pipe])
    assert.deepEqual(await read(pipe), { token: 'a.b.c' })

    const file = join(dir, 'file')
    writeFileSync(file, 'a.b.c')
    const credentials = await read(file)
    writeFileSync(file, 'd.e.f')
    assert.ok(credentials && 'token' in credentials && typeof credentials.token === 'function')
    assert.equal(await credentials.token(), 'd.e.f')
  }))

test("the CLI reads host and rack labels from the broker's environment variables, and omits unset labels", () => {
  assert.deepEqual(localityFromEnv({ EASTGUARD_RACK_LABEL: 'east', EASTGUARD_HOST_LABEL: 'm1' }), {
    hostLabel: 'm1',
    rackLabel: 'east',
  })
  // Not even as undefined: it would take the default's place.
  assert.deepEqual(Object.keys(localityFromEnv({ PATH: '/bin' })), [])
})
