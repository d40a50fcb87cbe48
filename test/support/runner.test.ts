import assert from 'node:assert/strict'
import { test } from 'node:test'
import { runNode } from './run-node.ts'
import { filesMatching, isQuick } from './test-files.ts'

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

test('the quick suite excludes real-process tests and simulations', () => {
  const names = ['unit/base/bytes.test.ts', 'system/cli/end-to-end.test.ts', 'sim/storage.test.ts']
  assert.deepEqual(names.filter(isQuick), ['unit/base/bytes.test.ts'])
})
