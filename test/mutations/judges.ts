// Runs the simulator or test that must detect a mutation. A failure counts only if the unchanged
// code passes the same seed or test.

import { spawn } from 'node:child_process'
import { join } from 'node:path'
import { NODE_FLAGS } from '../support/run-node.ts'

interface Simulator {
  readonly name: string
  /** Below build/. Takes --seed and --count, says `seed <n>: ...` of the first that it finds wrong and then exits with 1. */
  readonly main: string
  /** One of those that `main` knows, if it knows several. */
  readonly scenario?: string
  /** How many are tried unless --seeds says otherwise. */
  readonly seeds: number
}

interface Test {
  /** Below build/. */
  readonly file: string
  /** A pattern for the names of the tests in it that are run. */
  readonly test: string
}

export type Judge = Simulator | Test

function wholeBrokers(scenario: string, seeds: number): Simulator {
  return { name: `${scenario} simulator`, main: 'test/sim/main.js', scenario, seeds }
}

function part(name: string, folder: string): Simulator {
  return { name: `${name} simulator`, main: `test/unit/${folder}/main.js`, seeds: 5000 }
}

export const STORAGE: Judge = wholeBrokers('storage', 2000)
export const CLUSTER: Judge = wholeBrokers('cluster', 2000)
export const MEMBERSHIP: Judge = wholeBrokers('membership', 2000)
export const REPLICATION: Judge = wholeBrokers('replication', 150)
export const ELASTIC: Judge = wholeBrokers('elastic', 60)
export const COMPACTION: Judge = wholeBrokers('compaction', 30)
export const COMBINED: Judge = wholeBrokers('combined', 60)
export const WIDE: Judge = wholeBrokers('wide', 20)
export const HISTORY: Judge = wholeBrokers('history', 12)
export const UNDO: Judge = wholeBrokers('undo', 20)
export const ZONES: Judge = wholeBrokers('zones', 45)
export const HALF_FAILURES: Judge = wholeBrokers('half-failures', 60)
export const RECOVERY: Judge = wholeBrokers('recovery', 42)
export const GROUPS: Judge = wholeBrokers('groups', 100)
export const JOBS: Judge = wholeBrokers('jobs', 60)
export const WEBHOOKS: Judge = wholeBrokers('webhooks', 60)
export const SCHEDULES: Judge = wholeBrokers('schedules', 60)
export const SHARDS: Judge = part('shards', 'broker/metadata/shards')
export const MIXED_GROUPS: Judge = part('mixed groups', 'broker/groups/kafka/mixed')
export const RAFT: Judge = part('raft', 'core/raft')
export const SEGMENT: Judge = part('segment', 'core/segment')
export const SWIM: Judge = part('swim', 'core/swim')

const UNCHANGED = 'build'
const FAILED_SEED = /^seed (\d+): (?!0 violations).*\n/m
const FAILED_TEST = /^ *not ok \d+ - (.*)\n/m

export interface Finding {
  readonly by: string
  /** What the judge said. */
  readonly what: string
  readonly seed?: number
  /** The arguments for `node` with which the unchanged code must pass. */
  readonly control: readonly string[]
}

/** Undefined: the judge finds nothing wrong with the code in `dir`. */
export async function findIn(
  dir: string,
  judge: Judge,
  seeds: number | undefined,
  recordedSeed: number | undefined,
): Promise<Finding | undefined> {
  if ('file' in judge) {
    const flags = ['--test-reporter=tap', `--test-name-pattern=${judge.test}`]
    const failed = await firstFailure([...flags, join(dir, judge.file)], FAILED_TEST)
    const control = [...flags, join(UNCHANGED, judge.file)]
    return failed && { by: judge.file, what: failed[0].trim(), control }
  }
  const search = (first: number, count: number): Promise<RegExpExecArray | undefined> =>
    firstFailure(seedsOf(dir, judge, first, count), FAILED_SEED)
  const recorded = recordedSeed === undefined ? undefined : await search(recordedSeed, 1)
  // A high seed means that the bug is rare.
  const failed =
    recorded ?? (await search(1, seeds ?? Math.max(judge.seeds, 4 * (recordedSeed ?? 0))))
  if (failed === undefined) return undefined
  const seed = Number(failed[1])
  const control = seedsOf(UNCHANGED, judge, seed, 1)
  return { by: `${judge.name}, seed ${seed}`, what: failed[0].trim(), seed, control }
}

/** What the judge says about the unchanged code, if that fails too. */
export async function failureOfControl({ seed, control }: Finding): Promise<string | undefined> {
  return (await firstFailure(control, seed === undefined ? FAILED_TEST : FAILED_SEED))?.[0].trim()
}

function seedsOf(
  dir: string,
  { main, scenario }: Simulator,
  first: number,
  count: number,
): readonly string[] {
  const which = scenario === undefined ? [] : ['--scenario', scenario, '--workers', '1']
  return [join(dir, main), ...which, '--seed', String(first), '--count', String(count)]
}

/** Rejects when it fails without naming a seed or a test, as code does that cannot be loaded. */
function firstFailure(
  words: readonly string[],
  failure: RegExp,
): Promise<RegExpExecArray | undefined> {
  return new Promise((resolve, reject) => {
    const child = spawn(process.execPath, [...NODE_FLAGS, ...words], {
      stdio: ['ignore', 'pipe', 'inherit'],
      env: { ...process.env, EASTGUARD_SOAK: undefined, NODE_EXTRA_CA_CERTS: undefined },
    })
    let text = ''
    child.stdout.on('data', (chunk: Buffer) => {
      text += chunk.toString()
      // What follows is only for people.
      if (failure.test(text)) child.kill('SIGKILL')
    })
    child.on('error', reject)
    child.on('close', (code) => {
      const found = failure.exec(text)
      if (code === 0) resolve(undefined)
      else if (found === null) reject(new Error(`${words.join(' ')} ended with ${code}:\n${text}`))
      else resolve(found)
    })
  })
}
