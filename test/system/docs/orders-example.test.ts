// `make test-install` also installs and bundles the example.

import assert from 'node:assert/strict'
import { cpSync, mkdirSync, readFileSync, symlinkSync } from 'node:fs'
import { dirname, join, resolve } from 'node:path'
import { test } from 'node:test'
import { runNode } from '../../support/run-node.ts'
import { tempDir } from '../../support/temp-dir.ts'

test('a copy of examples/orders compiles, and passes its own test', async () => {
  const copy = tempDir('orders')
  cpSync('examples/orders', copy, { recursive: true })
  const { dependencies } = JSON.parse(readFileSync(join(copy, 'package.json'), 'utf8'))
  for (const name of ['eastguard', '@types/node', ...Object.keys(dependencies)]) {
    const link = join(copy, 'node_modules', name)
    mkdirSync(dirname(link), { recursive: true })
    symlinkSync(resolve(name === 'eastguard' ? '.' : join('node_modules', name)), link)
  }
  const compiled = await runNode(['node_modules/typescript/bin/tsc', '-p', copy], 120_000)
  assert.equal(compiled.failure, undefined, compiled.output)
  const { failure, output } = await runNode([join(copy, 'build/service.test.js')], 180_000)
  assert.equal(failure, undefined, output)
  assert.match(output, / pass 5\n/)
})
