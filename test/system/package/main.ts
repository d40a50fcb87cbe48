// `make test-install`: installs the committed HEAD as a user would. Needs git and an npm registry.

import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { pipeline } from 'node:stream/promises'
import { test } from 'node:test'
import { pathToFileURL } from 'node:url'
import type * as Sdk from '../../../src/index.ts'
import type * as Testing from '../../../src/testing.ts'
import { checkBundles } from './bundled-sdk.ts'
import { checkNestGuide } from './nestjs-guide.ts'
import { checkNestRecipe } from './nestjs-recipe.ts'
import { checkNextStandalone } from './nextjs.ts'
import { checkOrdersExample } from './orders-example.ts'
import {
  checkInstalled,
  compile,
  Project,
  REQUIRES,
  ROUND_TRIP,
  ROUND_TRIP_RESULT,
  run,
} from './project.ts'

const LINES = 1_000_000
/** On disk, with the broker and all dependencies. */
const INSTALLED_MIB_MAX = 25
const INSTALL = ['install', '--no-audit', '--no-fund', '--prefer-offline']
const EG_CLI = 'node_modules/.bin/eg-cli'

const JEST_TEST = `${REQUIRES}${ROUND_TRIP}
jest.setTimeout(60000)
test('one broker', async () => expect(await roundTrip()).toBe('${ROUND_TRIP_RESULT}'))
test('advanceTime reaches a client that was loaded again', async () => {
  const broker = await startBroker()
  jest.resetModules()
  const sdk = require('eastguard')
  const client = new sdk.EastGuard({ seeds: [broker.address] })
  await client.admin().createTopic('t')
  await client.producer().send({ topic: 't', value: 'v' })
  let advanced
  await client.consumer({ group: 'g', topic: 't', stopAtEnd: true }).run({
    eachRecord() {
      if (advanced !== undefined) return
      advanced = broker.advanceTime('1h')
      throw new sdk.RetryAfter(3600000)
    },
  })
  await advanced
  await client.close()
  await broker.stop()
})
test('three brokers', async () => {
  const cluster = await startCluster({ brokers: 3 })
  const client = new EastGuard({ seeds: cluster.seeds })
  await client.admin().createTopic('t')
  await cluster.broker(0).kill()
  expect(await client.producer().send({ topic: 't', value: 'v' })).toMatchObject({ offset: 0 })
  await cluster.broker(0).restart()
  await client.close()
  await cluster.stop()
})`

test('the package installed from a git URL', async (t) => {
  using project = new Project()
  const head = (await run('.', 'git', 'rev-parse', 'HEAD')).trim()
  await project.run('npm', ...INSTALL, `git+${pathToFileURL(process.cwd()).href}#${head}`)
  await t.test('the programs, ESM and CommonJS work', () => checkInstalled(project))
  await t.test('a million lines survive kill -9 of their leader', () => millionLines(project))

  // The oldest TypeScript that compiles the current @types/node.
  await project.run('npm', ...INSTALL, 'jest@29.7.0', 'typescript@5.6.3')
  await t.test('Jest 29 works without configuration', async () => {
    project.write('user.test.js', JEST_TEST)
    await project.run('node_modules/.bin/jest')
  })
  await t.test('TypeScript 5 works with module commonjs', async () => {
    await compile(project, 'node_modules/.bin/tsc', 'commonjs')
    assert.equal(await project.run('node', 'typed.js'), ROUND_TRIP_RESULT)
  })
})

test('the package works when installed from `npm pack` in a fresh clone', async (t) => {
  using source = new Project()
  await source.run('git', 'clone', '--quiet', process.cwd(), 'clone')
  const clone = join(source.dir, 'clone')
  const tarball = (await run(clone, 'npm', 'pack', '--silent')).trim()
  using project = new Project()
  await project.run('npm', ...INSTALL, join(clone, tarball))
  await t.test('the programs, ESM and CommonJS work', () => checkInstalled(project))
  await t.test(`it takes at most ${INSTALLED_MIB_MAX} MiB`, async (size) => {
    const mib = Number.parseInt(await project.run('du', '-sk', 'node_modules'), 10) / 1024
    size.diagnostic(`node_modules takes ${mib.toFixed(1)} MiB`)
    assert.ok(mib <= INSTALLED_MIB_MAX)
  })
  await t.test('a bundled program runs alone, and uses addons beside it', () =>
    checkBundles(project),
  )
  await t.test('the NestJS recipe applies each record once', () =>
    checkNestRecipe([...INSTALL, join(clone, tarball)]),
  )
  for (const version of ['11.2.16', '12.9.0'])
    await t.test(`the NestJS guide works with NestJS ${version}, as CommonJS and as ESM`, () =>
      checkNestGuide([...INSTALL, join(clone, tarball)], version),
    )
  await t.test('a standalone build of Next.js with webpack has the addons', () =>
    checkNextStandalone([...INSTALL, join(clone, tarball)]),
  )
  await t.test('a copy of examples/orders passes its test, and its bundle runs alone', () =>
    checkOrdersExample([...INSTALL, join(clone, tarball)]),
  )
})

/** Kills the leader half-way through `eg-cli produce`, and reads from the two other brokers. */
async function millionLines(project: Project): Promise<void> {
  const require = createRequire(join(project.dir, 'package.json'))
  const { EastGuard } = require('eastguard') as typeof Sdk
  const { startCluster } = require('eastguard/testing') as typeof Testing
  await using cluster = await startCluster({ brokers: 3 })
  await using client = new EastGuard({ seeds: cluster.seeds })
  const seeds = `--seeds=${cluster.seeds.join()}`
  await project.run(EG_CLI, seeds, 'create-topic', 'lines', '--partitions', '1')

  const input = sampleFile()
  async function* halves(): AsyncGenerator<Buffer> {
    yield input.subarray(0, input.length >> 1)
    for await (const { offset } of client.consumer({ topic: 'lines' })) {
      if (offset >= LINES / 10) break
    }
    const { brokers } = await client.admin().describeCluster()
    const { ranges } = await client.admin().describeTopic('lines')
    const leader = brokers.find(({ nodeId }) => nodeId === ranges[0]?.segments.at(-1)?.replicas[0])
    const index = cluster.brokers.findIndex(({ name }) => name === leader?.displayName)
    const killed = cluster.broker(index).kill()
    yield input.subarray(input.length >> 1)
    await killed
  }
  const producer = spawn(EG_CLI, [seeds, 'produce', 'lines'], {
    cwd: project.dir,
    stdio: ['pipe', 'ignore', 'inherit'],
  })
  const [exit] = await Promise.all([once(producer, 'exit'), pipeline(halves, producer.stdin)])
  assert.deepEqual(exit, [0, null])
  assert.equal(cluster.brokers.filter(({ pid }) => pid !== undefined).length, 2)

  await project.run('sh', '-c', `${EG_CLI} ${seeds} consume lines --raw > copy.txt`)
  const copy = readFileSync(join(project.dir, 'copy.txt'))
  assert.equal(copy.length, input.length)
  assert.ok(copy.equals(input), 'the copy differs from the input')
}

/** Numbered lines of the README, with empty lines, CRLF endings and bytes that are not UTF-8. */
function sampleFile(): Buffer {
  const text = readFileSync('README.md', 'latin1').split('\n')
  const endings = ['\n', '\r\n', '\t \n', '\xff\x00\n', '\xc3\xa9\n']
  const lines = Array.from({ length: LINES }, (_, i) =>
    i % 1001 === 0 ? '\n' : `${i} ${text[i % text.length]}${endings[i % endings.length]}`,
  )
  return Buffer.from(lines.join(''), 'latin1')
}
