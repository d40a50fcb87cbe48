import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { LONG_FILES } from './long-tests.ts'
import { runNode } from './run-node.ts'
import {
  batchesOf,
  compiled,
  filesEndingIn,
  filesMatching,
  flagsFor,
  hasTestsIn,
  isQuick,
  type Part,
} from './test-files.ts'

test('runNode reports a failure if the program exits with an error or hangs', async () => {
  assert.equal((await runNode(['-e', '0'], 60_000)).failure, undefined)
  const thrown = await runNode(['-e', 'throw new Error("broken")'], 60_000)
  assert.equal(thrown.failure, 'exited with 1')
  assert.match(thrown.output, /Error: broken/)
  assert.equal((await runNode(['-e', 'for (;;);'], 100)).failure, 'timed out after 0.1 s')
})

test('the time-out of runNode starts again at each report of progress [long]', async () => {
  const program = 'setTimeout(() => console.log("next"), 1000); setInterval(() => {}, 1000)'
  const { failure, seconds } = await runNode(['-e', program], 10_000, {}, 'next')
  assert.equal(failure, 'timed out after 10 s')
  assert.ok(seconds > 10.9, `${seconds} s`)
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

test('the short and the long run together run each test once', async () => {
  const mark = ['[', 'long]'].join('')
  const program = `
    const { describe, test } = require('node:test')
    const ran = (name) => () => console.log('ran', name)
    test('a', async (t) => { ran('a')(); await t.test('step', ran('a step')) })
    test('b ${mark}', async (t) => { ran('b')(); await t.test('step', ran('b step')) })
    describe('suite', () => test('c', ran('c')))`
  const ranIn = async (part: Part, file: string = 'unit/a.test.ts'): Promise<string[]> => {
    const { output } = await runNode([...flagsFor(part, file), '-e', program], 60_000)
    return output.match(/(?<=^ran ).*/gm) ?? []
  }
  const all = ['a', 'a step', 'b', 'b step', 'c']
  assert.deepEqual(await ranIn('all'), all)
  assert.deepEqual(await ranIn('short'), ['a', 'a step', 'c'])
  assert.deepEqual(await ranIn('long'), ['b', 'b step'])
  assert.deepEqual(await ranIn('long', LONG_FILES[0]), all)

  for (const name of filesMatching('')) {
    const isLongFile = LONG_FILES.includes(name)
    const hasMark = readFileSync(`test/${name}`, 'utf8').includes(mark)
    assert.equal(hasTestsIn('short', name), !isLongFile, name)
    assert.equal(hasTestsIn('long', name), isLongFile || hasMark, name)
  }
  // The runner gives a whole batch the flags of its first file.
  for (const [first = '', ...rest] of batchesOf(filesMatching(''), 'long'))
    for (const name of rest) assert.deepEqual(flagsFor('long', name), flagsFor('long', first), name)
  // It would not find a title that another file supplies.
  const others = filesEndingIn('.ts').filter(
    (name) => !/\.test\.ts$|^support\/(long-tests|test-files)/.test(name),
  )
  assert.deepEqual(
    others.filter((name) => readFileSync(`test/${name}`, 'utf8').includes(mark)),
    [],
  )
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

test('property tests take fast-check from the module that seeds it', async () => {
  const direct = filesEndingIn('.ts').filter((name) =>
    /^import (?!type).*'fast-check'/m.test(readFileSync(`test/${name}`, 'utf8')),
  )
  assert.deepEqual(direct, ['support/fast-check.ts'])
  const program = `import('./${compiled('support/fast-check.js')}').then(({ fc }) => console.log(fc.sample(fc.nat(), 9)))`
  const draw = async (PROPERTY_SEED?: string): Promise<string> =>
    (await runNode(['-e', program], 60_000, { PROPERTY_SEED })).output
  const fixed = await draw()
  assert.equal(await draw(), fixed)
  assert.notEqual(await draw('2'), fixed)
})
