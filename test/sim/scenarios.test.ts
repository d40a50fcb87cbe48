// Runs every scenario: a few plans in one warm worker, or the kept seeds in the soak and the release check.

import assert from 'node:assert/strict'
import { existsSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import type { Plan } from '../../src/sim/scenarios/run.ts'
import type { TimedStep } from '../../src/sim/scenarios/storage/plan.ts'
import { SOAK, seedCount } from '../support/seed-count.ts'
import { keptSeeds } from './kept-seeds.ts'
import type { ScenarioName } from './scenarios.ts'
import { SCENARIOS } from './scenarios.ts'
import { SEARCHES, type Search, seedsUpTo } from './searches.ts'
import type { SeedsOptions, SeedsResult } from './seeds.ts'
import { runSeeds } from './seeds.ts'

/** Asserts that no run has a violation. */
async function runAll(
  name: ScenarioName,
  runs: readonly (number | Plan)[],
  options: SeedsOptions = {},
): Promise<SeedsResult> {
  const plans = runs.map((run) => (typeof run === 'number' ? SCENARIOS[name].planOf(run) : run))
  const result = await runSeeds(name, 0, runs.length, {
    planOf: (i) => plans[i],
    workers: 1,
    ...options,
  })
  const failed = runs[result.failed ?? -1]
  if (failed === undefined) return result
  const file = join(tmpdir(), `eastguard-${name}-plan.json`)
  if (typeof failed !== 'number') writeFileSync(file, JSON.stringify(failed))
  const which = typeof failed === 'number' ? `--seed ${failed}` : `--plan ${file}`
  assert.fail(
    `${result.violation}\nto see what happened: npm run sim -- --scenario ${name} ${which}`,
  )
}

/** The soak passes `--scenario=NAME`, to make each scenario a job. */
function testOf(name: ScenarioName, title: string, body: () => Promise<void>): void {
  const only = process.argv.find((word) => word.startsWith('--scenario='))
  if (only === undefined || only === `--scenario=${name}`) test(`${name}: ${title}`, body)
}

function counterOf({ counts }: SeedsResult): (event: string) => number {
  return (event) => counts[event] ?? 0
}

for (const [name, search] of Object.entries(SEARCHES) as [ScenarioName, Search][]) {
  const { promise, seeds, sample, perRun, inSample = [], inSoak = [], check } = search

  testOf(name, promise, async () => {
    const kept = SOAK ? (keptSeeds(name) ?? seedsUpTo(seeds)) : []
    const required = [...new Set([...sample, ...kept])]
    const events = SOAK ? [...inSample, ...inSoak] : inSample
    // After a change of timing, other seeds may be the ones that reach a rare event.
    const runs = [...new Set([...required, ...(SOAK ? seedsUpTo(seeds) : [])])]
    const result = await runAll(name, runs, {
      isEnough: (counts, done) => done >= required.length && events.every((event) => counts[event]),
    })
    const count = counterOf(result)
    for (const [event, least] of Object.entries(perRun))
      assert.ok(count(event) >= least * result.seeds, `only ${count(event)} ${event}`)
    const missing = events.filter((event) => count(event) === 0)
    assert.deepEqual(missing, [], `never reached: ${missing.join(', ')}`)
    check?.(count)

    // A later run shows whether state leaks from one run to the next.
    if (!SOAK && name !== 'storage' && name !== 'cluster') return
    const again = await runAll(name, runs.slice(0, 1))
    assert.equal(again.digests.get(0), result.digests.get(0), 'a seed gives the same trace again')
  })

  const folder = join('test/sim/regressions', name)
  for (const file of existsSync(folder) ? readdirSync(folder) : []) {
    testOf(
      name,
      `the regression plan ${file} causes no violation${name === 'storage' ? '' : ' [long]'}`,
      async () => {
        await runAll(name, [readPlan(join(folder, file))])
      },
    )
  }
}

function readPlan(path: string): Plan {
  return JSON.parse(readFileSync(path, 'utf8')) as Plan
}

testOf(
  'combined',
  'a lone broker that starts with its clock a year ahead deletes nothing early [long]',
  async () => {
    assert.ok(counterOf(await runAll('combined', [176]))('lone starts with a wrong clock') > 0)
  },
)

// The workload covers rolls, flushes, journal snapshots, recycling, deletion, creation and restarts.
testOf(
  'storage',
  'a broker keeps its guarantees after a crash at any disk operation and again in recovery',
  async () => {
    const plan = readPlan('test/sim/crash-workload.json')
    const total = counterOf(await runAll('storage', [plan]))('disk operations during faults')
    assert.ok(total > 300, `${total} operations`)
    const points = seedCount(total, 12)
    const crashes = seedsUpTo(points).map((point): Plan => {
      const operations = Math.round((point * total) / points)
      const keep = (['all', 'some', 'none'] as const)[point % 3] ?? 'none'
      const startsToo = [1 + ((operations * 7) % 50)]
      const crash: TimedStep = {
        kind: 'crash-at-operation',
        atMs: -1,
        operations,
        keep,
        downMs: 5,
        startsToo,
      }
      return { ...plan, steps: [crash, ...plan.steps] }
    })
    await runAll('storage', crashes)
  },
)
