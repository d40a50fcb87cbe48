import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { SETS } from '../../mutations/sets.ts'
import { tempDir } from '../../support/temp-dir.ts'
import { compiled, filesEndingIn } from '../../support/test-files.ts'
import { ReleaseCheck, type ReleaseJob, selectJobs, titleOf } from './check.ts'
import { releaseJobs } from './plan.ts'

function job(name: string, body: string): ReleaseJob {
  const program = `require('node:test').test('a', (t) => { ${body} })`
  return {
    group: 'g',
    name,
    command: () => [process.execPath, '--test-reporter=spec', '-e', program],
  }
}

test('a release check continues with the jobs that have not passed on its commit', async () => {
  const dir = tempDir('release')
  const jobs = [job('good', ''), job('bad', 'throw 1'), job('skips', 't.skip()'), job('new', '')]
  for (const each of jobs.slice(0, 3)) await new ReleaseCheck(dir, 'one').run(each)
  const check = new ReleaseCheck(dir, 'one')
  await assert.rejects(check.run(job('new', ''), () => assert.fail('the code has changed')))
  assert.deepEqual(check.remaining(jobs).map(titleOf), ['g: new', 'g: skips', 'g: bad'])
  assert.match(
    check.report(jobs),
    /│ g +(│ 1 +){2}│ 0 +(│ 1 +){2}[^]*1 of 4 jobs have passed on commit one$/,
  )
  assert.deepEqual(new ReleaseCheck(dir, 'two').remaining(jobs), jobs)
})

test('a failed job keeps its seed until it passes, and is then flaky unless its failure is explained', async () => {
  const dir = tempDir('release')
  const [bad, good] = [job('a', 'throw Error(6 * 7)'), job('a', '')]
  const { seed, log } = await new ReleaseCheck(dir, 'one').run(bad)
  assert.match(readFileSync(log, 'utf8'), /Error: 42/)
  const check = new ReleaseCheck(dir, 'two')
  for (const each of [bad, good]) assert.equal((await check.run(each)).seed, seed)
  assert.equal(check.statusOf(good), 'flaky')
  assert.throws(() => check.explain([good], ' '), /the cause is empty/)
  check.explain([good], 'no Maven')
  assert.throws(() => check.explain([good, job('b', '')], 'no Java'), /none of these jobs/)
  assert.match(
    new ReleaseCheck(dir, 'two').report([good]),
    /failed, and passed later: g: a .* no Maven\n1 of 1 jobs/,
  )
  assert.notEqual((await new ReleaseCheck(dir, 'three').run(good)).seed, seed)
})

test('a pasted title selects only its job, and a filter that matches no job is refused', () => {
  const jobs = ['Node 2', 'Node 26', 'lint'].map((name) => job(name, ''))
  const select = (...words: string[]) => selectJobs(jobs, words).map(({ name }) => name)
  assert.deepEqual(select(), ['Node 2', 'Node 26', 'lint'])
  assert.deepEqual(select('g:', 'Node', '2'), ['Node 2'])
  assert.deepEqual(select('lint', 'Node 26'), ['Node 26', 'lint'])
  assert.throws(() => select('Node', 'lnit'), /no job's title contains 'lnit'/)
  assert.throws(() => select('g:', 'lint', '26'), /no job's title contains 'g: lint 26'/)
})

test('the release check runs every soak file, set of planted bugs and suite of the Makefile', () => {
  const jobs = releaseJobs()
  assert.equal(new Set(jobs.map(titleOf)).size, jobs.length)
  const words = new Set(jobs.flatMap((each) => each.command(1)))
  const suites =
    readFileSync('Makefile', 'utf8').match(/build\/test\/system\/\w+\/main\.js/g) ?? assert.fail()
  for (const word of [...filesEndingIn('.soak.ts').map(compiled), ...Object.keys(SETS), ...suites])
    assert.ok(words.has(word), word)
})
