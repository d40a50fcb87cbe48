// The jobs that `make soak` and `make release-check` share.

import { randomInt } from 'node:crypto'
import { SCENARIOS } from '../sim/scenarios.ts'
import { compiled, filesEndingIn } from '../support/test-files.ts'

/** Arguments for `node`. */
export type Job = readonly string[]

/** Each scenario is a job of its own. */
function jobsOf(name: string): Job[] {
  const filters =
    name === 'sim/scenarios.test.ts'
      ? Object.keys(SCENARIOS).map((each) => [`--scenario=${each}`])
      : [[]]
  return filters.map((filter) => ['--test-reporter=spec', compiled(name), ...filter])
}

export const SOAK_FILES: readonly Job[] = filesEndingIn('.soak.ts').flatMap(jobsOf)

export function testFiles(holds: (name: string) => boolean): Job[] {
  return filesEndingIn('.test.ts').filter(holds).flatMap(jobsOf)
}

/** These take `--seed`. */
export const TORTURE: readonly Job[] = Object.entries({
  records: 10,
  metadata: 5,
  grow: 1,
  replicated: 1,
  workers: 6,
}).map(([name, rounds]) => [
  compiled('system/torture/main.ts'),
  `--scenario=${name}`,
  `--rounds=${rounds}`,
])
export const PARTITIONS: Job = [compiled('system/torture/netns/main.ts'), '--brief']

/** These take `--seed` and `--count`, and those of whole brokers also `--seconds`. */
export const WHOLE_SIMULATORS: readonly Job[] = Object.keys(SCENARIOS).map((name) => [
  compiled('sim/main.ts'),
  `--scenario=${name}`,
])
export const PART_SIMULATORS: readonly Job[] = filesEndingIn('/main.ts')
  .filter((name) => name.startsWith('unit/'))
  .map((name) => [compiled(name)])

export function freshSeed(): number {
  return randomInt(10_000, 1_000_000_000)
}

/** The command that runs a job with its full seed counts, and with that seed for property tests. */
export function soakCommand(job: Job, seed: number): string[] {
  return [
    'env',
    'EASTGUARD_SOAK=1',
    `PROPERTY_SEED=${seed}`,
    'node',
    '--enable-source-maps',
    ...job,
  ]
}
