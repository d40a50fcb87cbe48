import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { chmodSync, readdirSync, writeFileSync } from 'node:fs'
import module from 'node:module'
import { delimiter, dirname, join } from 'node:path'
import { test } from 'node:test'
import { tempDir } from '../../support/temp-dir.ts'

for (const name of ['eastguard', 'walrus-node']) {
  test(`${name} starts Node without the memory reducer, and passes its arguments on`, () => {
    const report = 'console.log(JSON.stringify([process.execArgv,process.argv.slice(2)]))'
    const env = {
      PATH: [dirname(process.execPath), process.env['PATH']].join(delimiter),
      NODE_OPTIONS: `--import=data:text/javascript,${report};process.exit()`,
    }
    const output = execFileSync(`build/bin/${name}.js`, ['a b', '*'], { env, encoding: 'utf8' })
    assert.deepEqual(JSON.parse(output), [['--no-memory-reducer'], ['a b', '*']])
  })
}

test('eastguard starts on a Node that refuses the flag', () => {
  const dir = tempDir('launcher')
  const script = `#!/bin/sh\n[ "$1" = --no-memory-reducer ] && exit 9\nexec '${process.execPath}' "$@"\n`
  writeFileSync(join(dir, 'node'), script, { mode: 0o755 })
  const env = { PATH: [dir, process.env['PATH']].join(delimiter) }
  assert.match(
    execFileSync('build/bin/eastguard.js', ['--version'], { env, encoding: 'utf8' }),
    /\d+\.\d+\.\d+/,
  )
})

test('eg-cli keeps compiled code only in a home that others cannot write to', () => {
  const filesAfterRun = (mode: number): string[] => {
    const HOME = tempDir('launcher')
    chmodSync(HOME, mode)
    execFileSync(process.execPath, ['build/bin/eg-cli.js', '--version'], { env: { HOME } })
    return readdirSync(HOME)
  }
  assert.deepEqual(filesAfterRun(0o700), 'enableCompileCache' in module ? ['.cache'] : [])
  assert.deepEqual(filesAfterRun(0o1777), [])
})
