import assert from 'node:assert/strict'
import { test } from 'node:test'
import { LONG_FILES, NOT_LONG } from './long-tests.ts'
import { runNode } from './run-node.ts'
import { batchesOf, compiled, filesMatching, isQuick } from './test-files.ts'

test('runNode reports a failure if the program exits with an error or hangs', async () => {
  assert.equal((await runNode(['-e', '0'], 60_000)).failure, undefined)
  const thrown = await runNode(['-e', 'throw new Error("broken")'], 60_000)
  assert.equal(thrown.failure, 'exited with 1')
  assert.match(thrown.output, /Error: broken/)
  assert.equal((await runNode(['-e', 'for (;;);'], 100)).failure, 'timed out after 0.1 s')
})

test('test files are selected by prefix, source path or build path', () => {
  for (const path of ['support', './test/support/run', 'build/test/support/runner.test.js']) {
    assert.ok(filesMatching(path).includes('support/runner.test.ts'), path)
  }
  assert.deepEqual(filesMatching('cluster/network-partition.'), [])
  assert.deepEqual(filesMatching('cluster/network-partition.soak'), [
    'system/cluster/network-partition.soak.ts',
  ])
})

test('tests of a folder share a process, unless they start brokers or have hooks at the top level', () => {
  const shared = ['unit/base/bytes.test.ts', 'unit/base/collections.test.ts']
  const apart = [
    'integration/client/seeds.test.ts',
    'system/cli/launcher.test.ts',
    'system/cli/login.test.ts',
  ]
  const names = [...apart, 'integration/client/unreadable.test.ts', ...shared]
  assert.deepEqual(batchesOf(names), [shared, ...names.slice(0, 4).map((name) => [name])])
})

test('a batch fails if one of its files cannot be loaded', async () => {
  const args = [compiled('support/run-files.ts'), 'unit/base/units.test.ts']
  assert.equal((await runNode(args, 60_000)).failure, undefined)
  assert.notEqual((await runNode([...args, 'no-such.test.ts'], 60_000)).failure, undefined)
})

test('the short run leaves out a long test, and runs the others', async () => {
  const tests = `for (const name of ['a', 'b [long]']) require('node:test').test(name, () => console.log('ran', name))`
  const { output } = await runNode([`--test-name-pattern=${NOT_LONG}`, '-e', tests], 60_000)
  assert.deepEqual(output.match(/^ran .*/gm), ['ran a'])
})

test('every long file exists', () => {
  const all = filesMatching('')
  assert.deepEqual(
    LONG_FILES.filter((name) => !all.includes(name)),
    [],
  )
})

test('the quick suite excludes real-process tests and simulations', () => {
  const names = ['unit/base/bytes.test.ts', 'system/cli/end-to-end.test.ts', 'sim/storage.test.ts']
  assert.deepEqual(names.filter(isQuick), ['unit/base/bytes.test.ts'])
})
