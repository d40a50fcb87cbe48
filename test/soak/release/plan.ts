// The jobs of the release check, in the order in which they run. It is a gate: the seeds that are
// known to matter, a fresh sample and each suite once. The open-ended search is `make soak`.

import { execFileSync } from 'node:child_process'
import { appendTo } from '../../../src/base/collections/maps.ts'
import { compiled, filesMatching, hasTestsIn } from '../../support/test-files.ts'
import {
  type Job,
  PART_SIMULATORS,
  PARTITIONS,
  SOAK_FILES,
  soakCommand,
  TORTURE,
  testFiles,
  WHOLE_SIMULATORS,
} from '../jobs.ts'
import type { ReleaseJob } from './check.ts'
import { type Entries, readsAnArea } from './inputs.ts'

const SDK_TESTS = [
  'client',
  'workers',
  'groups',
  'deduplication',
  'unit/io',
  'unit/ports',
  'compat/protocol',
]
/** These check the repository's own files. */
const CONVENTIONS = /^(tidy|support|soak|mutations|system\/package)\//
const IN_VIRTUAL_TIME = /^(sim|unit|integration)\//
const MATRIX_EVENTS = { planned: '^(?!restart|kill)', restart: 'restart', kill: 'kill' }
/** The suite's main file imports all parts, but only these use the manual, the console or bench/. */
const CLIENT_PARTS_WITH_AREAS: Readonly<Record<string, string>> = {
  docs: 'main.ts',
  mirror: 'mirror.ts',
  schemas: 'schemas/scenario.ts',
  differential: 'differential/differential.ts',
}
const PLATFORM_MINUTES = 12
/** For each scenario of whole brokers. */
const FRESH_SECONDS = 60
/** For each simulator of one part, whose seeds take milliseconds. */
const FRESH_SEEDS = 200

function seeded(
  group: string,
  jobs: readonly Job[],
  flags: (seed: number) => string[] = () => [],
): ReleaseJob[] {
  return jobs.map((job) => {
    const line = job.join(' ').replace(/^.*build\/test\//, '')
    return {
      group,
      name: line.replace(/(\/main)?\.js/, ''),
      entries: [line.replace(/\.js.*/, '.ts')],
      isVirtual: IN_VIRTUAL_TIME.test(line),
      command: (seed) => soakCommand([...job, ...flags(seed)], seed),
    }
  })
}

function suite(
  folder: string,
  words: readonly string[] = [],
): Pick<ReleaseJob, 'entries' | 'command'> {
  const main = `system/${folder}/main.ts`
  const command = ['node', '--enable-source-maps', '--test-reporter=spec', compiled(main), ...words]
  return { entries: [main], command: () => command }
}

/** Property tests get a fresh seed. */
function tests(
  group: string,
  name: string,
  major: number,
  words: string[],
  entries: Entries,
): ReleaseJob {
  const test = ['bash', 'scripts/with-node.sh', String(major), 'npm', 'run', '-s', 'test', '--']
  return {
    group,
    name,
    entries,
    command: (seed) => ['env', `PROPERTY_SEED=${seed}`, ...test, ...words],
  }
}

/** Divided, so that a change to the manual or to one test repeats few of them. */
function allTests(): ReleaseJob[] {
  const parts = new Map<string, string[]>()
  for (const file of filesMatching('')) {
    const level = readsAnArea(file) ? 'manual, console and deployment' : file.replace(/\/.*/, '')
    appendTo(parts, CONVENTIONS.test(file) ? 'conventions' : level, file)
  }
  return Array.from(parts, ([name, files]) =>
    tests('all tests', name, 26, files, name === 'conventions' ? 'all' : files),
  )
}

/** The broker's newest Node.js runs everything. These differ from it in IO and in the SDK's needs. */
function olderNodes(): ReleaseJob[] {
  const ofProduct = (prefixes: readonly string[]): string[] =>
    prefixes.flatMap(filesMatching).filter((file) => !CONVENTIONS.test(file) && !readsAnArea(file))
  const [all, sdk] = [ofProduct(['']), ofProduct(SDK_TESTS)]
  const short = all.filter((file) => hasTestsIn('short', file))
  return [
    tests('older Node.js', 'make test on 20', 20, ['--short', ...short], short),
    ...[20, 22, 24].map((major) => tests('older Node.js', `SDK on ${major}`, major, sdk, sdk)),
  ]
}

function clientJobs(): ReleaseJob[] {
  const list = [compiled('system/clients/main.ts'), '--list']
  const parts = execFileSync(process.execPath, list, { encoding: 'utf8' }).trim().split('\n')
  const entriesOf = (part: string): Entries =>
    part in CLIENT_PARTS_WITH_AREAS ? [`system/clients/${CLIENT_PARTS_WITH_AREAS[part]}`] : []
  const matrix = suite('clients', ['matrix'])
  return [
    ...parts
      .filter((part) => part !== 'matrix')
      .map((name) => ({
        group: 'test-clients',
        name,
        ...suite('clients', [name]),
        entries: entriesOf(name),
      })),
    ...Object.entries(MATRIX_EVENTS).map(([name, events]) => ({
      group: 'client matrix',
      name,
      entries: [],
      // The runs on Apache Kafka only keep the table up to date, and judge nothing.
      command: (seed: number) => [
        'env',
        `MATRIX_EVENTS=${events}`,
        'MATRIX_CLUSTERS=eastguard',
        ...matrix.command(seed),
      ],
    })),
  ]
}

export function releaseJobs(): ReleaseJob[] {
  const fromSeed = (seed: number): string[] => [`--seed=${seed}`]
  return [
    { group: 'lint', name: '', entries: 'all', command: () => ['make', 'lint'] },
    ...seeded(
      'regression seeds',
      testFiles((name) => /^sim\/(scenarios|regressions)\.test\.ts$/.test(name)),
    ),
    ...seeded('fresh seeds', WHOLE_SIMULATORS, (seed) => [
      ...fromSeed(seed),
      `--seconds=${FRESH_SECONDS}`,
      '--workers=1',
    ]),
    ...seeded('fresh seeds', PART_SIMULATORS, (seed) => [
      ...fromSeed(seed),
      `--count=${FRESH_SEEDS}`,
    ]),
    // These two install Prometheus and Kafka's tools, without which later tests are skipped.
    { group: 'test-chart', name: '', ...suite('chart') },
    ...clientJobs(),
    { group: 'test-keycloak', name: '', ...suite('keycloak') },
    { group: 'test-install', name: '', ...suite('package'), entries: 'all' },
    { group: 'test-platform', name: '', ...suite('platform', [`--minutes=${PLATFORM_MINUTES}`]) },
    ...allTests(),
    ...olderNodes(),
    ...seeded('soak files', SOAK_FILES),
    ...seeded('torture', [...TORTURE, PARTITIONS], fromSeed),
  ]
}
