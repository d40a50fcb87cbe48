import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { tempDir } from '../../support/temp-dir.ts'
import { compiled, filesEndingIn } from '../../support/test-files.ts'
import { ReleaseCheck, type ReleaseJob, selectJobs, titleOf } from './check.ts'
import { inputsOf } from './inputs.ts'
import { releaseJobs } from './plan.ts'

function job(name: string, body: string): ReleaseJob {
  const program = `require('node:test').test('a', (t) => { ${body} })`
  return {
    group: 'g',
    name,
    entries: [],
    command: () => [process.execPath, '--test-reporter=spec', '-e', program],
  }
}

function checkOf(dir: string, commit: string, inputs: string = commit): ReleaseCheck {
  return new ReleaseCheck(dir, commit, () => inputs)
}

test('a release check continues with the jobs that have not passed with their inputs', async () => {
  const dir = tempDir('release')
  const jobs = [job('good', ''), job('bad', 'throw 1'), job('skips', 't.skip()'), job('new', '')]
  for (const each of jobs.slice(0, 3)) await checkOf(dir, 'one').run(each)
  const check = checkOf(dir, 'one')
  await assert.rejects(check.run(job('new', ''), () => assert.fail('the code has changed')))
  assert.deepEqual(check.remaining(jobs).map(titleOf), ['g: new', 'g: skips', 'g: bad'])
  assert.match(
    check.report(jobs),
    /│ g +(│ 1 +){2}│ 0 +(│ 1 +){2}[^]*1 of 4 jobs have passed for commit one$/,
  )
  assert.deepEqual(checkOf(dir, 'two').remaining(jobs), jobs)
  assert.match(checkOf(dir, 'two', 'one').report(jobs), /│ one +│[^]*1 of 4 jobs .* commit two$/)
})

test('a job in virtual time runs only on idle cores', {
  skip: process.platform !== 'linux',
}, async () => {
  const policy = `require('node:child_process').execSync('chrt -p ' + process.pid).toString()`
  const idle = job('idle', `require('node:assert').match(${policy}, /SCHED_IDLE/)`)
  const { status } = await checkOf(tempDir('release'), 'one').run({ ...idle, isVirtual: true })
  assert.equal(status, 'passed')
})

test('a change to the manual, the console or one test voids few jobs, and one to the broker all', () => {
  const jobs = releaseJobs().map((each) => ({
    title: titleOf(each),
    isInput: inputsOf(each.entries),
  }))
  const voidedBy = (path: string) =>
    jobs.filter(({ isInput }) => isInput(path)).map(({ title }) => title)
  assert.equal(voidedBy('src/broker/api.ts').length, jobs.length)
  assert.equal(voidedBy('test/support/simulate.ts').length, jobs.length)
  for (const [path, ...needed] of [
    [
      'docs/operate/oidc.md',
      'test-keycloak',
      'test-chart',
      'test-clients: docs',
      'test-clients: mirror',
      'soak files: system/docs/examples.soak',
    ],
    ['bench/peers/install.ts', 'test-clients: differential'],
    [
      'src/console/main.tsx',
      'test-clients: schemas',
      'test-install',
      'soak files: system/console/many-topics.soak',
    ],
    ['test/unit/base/bytes.test.ts', 'lint', 'all tests: unit'],
  ] as const) {
    const voided = voidedBy(path)
    for (const title of needed) assert.ok(voided.includes(title), `${path} is an input of ${title}`)
    assert.ok(voided.length < jobs.length / 5, `${path} voids ${voided.join(', ')}`)
  }
})

test('a failed job keeps its seed until it passes, and is then flaky unless its failure is explained', async () => {
  const dir = tempDir('release')
  const [bad, good] = [job('a', 'throw Error(6 * 7)'), job('a', '')]
  const { seed, log } = await checkOf(dir, 'one').run(bad)
  assert.match(readFileSync(log, 'utf8'), /Error: 42/)
  const check = checkOf(dir, 'two')
  for (const each of [bad, good]) assert.equal((await check.run(each)).seed, seed)
  assert.equal(check.statusOf(good), 'flaky')
  assert.throws(() => check.explain([good], ' '), /the cause is empty/)
  check.explain([good], 'no Maven')
  assert.throws(() => check.explain([good, job('b', '')], 'no Java'), /none of these jobs/)
  assert.match(
    checkOf(dir, 'two').report([good]),
    /failed, and passed later: g: a .* no Maven\n1 of 1 jobs/,
  )
  assert.notEqual((await checkOf(dir, 'three').run(good)).seed, seed)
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

test('the release check runs every test file, soak file and suite of the Makefile', () => {
  const jobs = releaseJobs()
  assert.equal(new Set(jobs.map(titleOf)).size, jobs.length)
  const words = new Set(jobs.flatMap((each) => each.command(1)))
  const suites =
    readFileSync('Makefile', 'utf8').match(/build\/test\/system\/\w+\/main\.js/g) ?? assert.fail()
  for (const word of [
    ...filesEndingIn('.test.ts'),
    ...filesEndingIn('.soak.ts').map(compiled),
    ...suites,
  ])
    assert.ok(words.has(word), word)
})
