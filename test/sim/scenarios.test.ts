// Runs every scenario: a few plans in one warm worker, or the kept seeds in the soak and the release check.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SOAK } from '../support/seed-count.ts'
import { keptSeeds } from './kept-seeds.ts'
import { counterOf, runAll } from './run-plans.ts'
import type { ScenarioName } from './scenarios.ts'
import { SEARCHES, type Search, seedsUpTo } from './searches.ts'

/** The soak passes `--scenario=NAME`, to make each scenario a job. */
function testOf(name: ScenarioName, title: string, body: () => Promise<void>): void {
  const only = process.argv.find((word) => word.startsWith('--scenario='))
  if (only === undefined || only === `--scenario=${name}`) test(`${name}: ${title}`, body)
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
}
