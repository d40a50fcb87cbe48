import assert from 'node:assert/strict'
import { execFile, execFileSync } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { readCredentials } from '../../../src/cli/credentials.ts'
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
