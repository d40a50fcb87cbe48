import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { delimiter, dirname } from 'node:path'
import { test } from 'node:test'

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
