// `make check` on the Node.js release of the image.

import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { mkdtempSync, readFileSync, rmSync, symlinkSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { test } from 'node:test'

const major =
  /^FROM node:(\d+)/m.exec(readFileSync('deploy/Dockerfile', 'utf8'))?.[1] ?? assert.fail()

test(`make check passes on Node.js ${major}`, (t) => {
  const dir = mkdtempSync(join(tmpdir(), 'eastguard-lts-'))
  t.after(() => rmSync(dir, { recursive: true }))
  // The soak's variables would make every test run all its seeds.
  const env = { PATH: `${dir}/node/bin:${process.env['PATH']}`, HOME: process.env['HOME'] }
  const options = { env, stdio: 'inherit' } as const
  if (!process.version.startsWith(`v${major}.`)) {
    const args = ['create', '-qy', '-p', `${dir}/node`, '-c', 'conda-forge', `nodejs=${major}`]
    execFileSync('micromamba', args, { stdio: 'inherit' })
  }
  assert.match(execFileSync('node', ['--version'], { env }).toString(), new RegExp(`^v${major}\\.`))
  // In a copy, because other jobs are using this build.
  const copy = join(dir, 'copy')
  const files =
    'git ls-files -co --exclude-standard -z | tar -c --null --ignore-failed-read -T - | tar -x -C "$0"'
  execFileSync('bash', ['-c', `mkdir "$0" && ${files} && git init -q "$0"`, copy], options)
  symlinkSync(resolve('node_modules'), join(copy, 'node_modules'))
  execFileSync('make', ['--old-file=node_modules/.package-lock.json', '-C', copy, 'check'], options)
})
