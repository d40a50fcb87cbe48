// Runs the plans and seeds that have found a fault, and a crash at each disk operation.

import assert from 'node:assert/strict'
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import type { Plan } from '../../src/sim/scenarios/run.ts'
import type { TimedStep } from '../../src/sim/scenarios/storage/plan.ts'
import { seedCount } from '../support/seed-count.ts'
import { counterOf, runAll } from './run-plans.ts'
import { SCENARIOS, type ScenarioName } from './scenarios.ts'
import { seedsUpTo } from './searches.ts'

for (const name of Object.keys(SCENARIOS) as ScenarioName[]) {
  const folder = join('test/sim/regressions', name)
  for (const file of existsSync(folder) ? readdirSync(folder) : []) {
    test(`${name}: the regression plan ${file} causes no violation`, async () => {
      await runAll(name, [readPlan(join(folder, file))])
    })
  }
}

function readPlan(path: string): Plan {
  return JSON.parse(readFileSync(path, 'utf8')) as Plan
}

test('combined: a lone broker that starts with its clock a year ahead deletes nothing early', async () => {
  assert.ok(counterOf(await runAll('combined', [176]))('lone starts with a wrong clock') > 0)
})

// The workload covers rolls, flushes, journal snapshots, recycling, deletion, creation and restarts.
test('storage: a broker keeps its guarantees after a crash at any disk operation and again in recovery', async () => {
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
})
