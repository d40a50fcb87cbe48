// Checks shared by all scenarios: runs are deterministic, many seeds pass, and saved regression
// plans pass.

import assert from 'node:assert/strict'
import { readdirSync, readFileSync } from 'node:fs'
import { test } from 'node:test'
import { digestOf, type Plan, SCENARIOS, type Scenario } from './scenarios.ts'
import { runSeeds, type SeedsResult } from './seeds.ts'

function named(name: string): Scenario {
  return SCENARIOS[name] as Scenario
}

/** Asserts that all seeds pass. Returns the counts and each trace's digest. */
export async function findNothing(name: string, seeds: number): Promise<SeedsResult> {
  const result = await runSeeds(name, 1, seeds)
  const { failed, seeds: done } = result
  const replay = `npm run sim -- --scenario ${name} --seed ${failed} --trace`
  assert.equal(failed, undefined, `to see what happened: ${replay}`)
  assert.equal(done, seeds)
  return result
}

/**
 * Reruns the first `seeds` seeds in this thread, in reverse order to expose state leaking between
 * runs. Each trace must have more than `lines` lines.
 */
export async function sameHere(
  name: string,
  digests: SeedsResult['digests'],
  seeds: number,
  lines: number,
): Promise<void> {
  const { planOf, run } = named(name)
  for (let seed = seeds; seed >= 1; seed--) {
    const { story } = await run(planOf(seed))
    assert.ok(story.length > lines)
    assert.equal(digestOf(story), digests.get(seed), `seed ${seed}`)
  }
}

export function testRegressions(name: string, folder: string): void {
  for (const file of readdirSync(folder).filter((one) => one.endsWith('.json'))) {
    test(`${name} simulation: the regression plan ${file} causes no violation`, async () => {
      const plan = JSON.parse(readFileSync(`${folder}/${file}`, 'utf8')) as Plan
      const { seeds, failed } = await runSeeds(name, plan.seed, 1, { runs: plan })
      const replay = `npm run sim -- --scenario ${name} --plan ${folder}/${file} --trace`
      assert.equal(failed, undefined, `to see what happened: ${replay}`)
      assert.equal(seeds, 1)
    })
  }
}
