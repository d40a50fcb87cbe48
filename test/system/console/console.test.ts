// The console in Chromium against real brokers. The steps of a test share one browser and their
// brokers.

import { type TestContext, test } from 'node:test'
import { EastGuard } from '../../../src/index.ts'
import { startCluster } from '../../../src/testing.ts'
import { accessSteps } from './access-steps.ts'
import { NEEDS_CHROMIUM, Operator, openPage } from './browser.ts'
import { claimSteps } from './claim-steps.ts'
import { clusterSteps } from './cluster-steps.ts'
import { focusSteps } from './focus-steps.ts'
import { groupSteps } from './group-steps.ts'
import { recordSteps } from './record-steps.ts'
import { removalSteps } from './removal-steps.ts'
import { scheduleSteps } from './schedule-steps.ts'
import { schemaSteps } from './schema-steps.ts'
import { topicSteps } from './topic-steps.ts'
import { transactionSteps } from './transaction-steps.ts'
import { workerSteps } from './worker-steps.ts'

async function onCluster(
  t: TestContext,
  ui: Operator,
  all: readonly (typeof topicSteps)[],
): Promise<void> {
  await using cluster = await startCluster({ config: { http_api: true } })
  await using client = new EastGuard({ seeds: cluster.seeds })
  await ui.page.goto(`http://127.0.0.1:${cluster.broker(0).httpPort}/#/topics`)
  for (const steps of all) await steps(t, { ui, cluster, client })
}

test("the console's pages for topics", NEEDS_CHROMIUM, async (t) =>
  onCluster(t, new Operator(await openPage(t)), [focusSteps, topicSteps, removalSteps]),
)

test("the console's other pages [long]", NEEDS_CHROMIUM, async (t) => {
  const ui = new Operator(await openPage(t))
  // The later steps need the topics that the first ones leave behind.
  await onCluster(t, ui, [topicSteps, recordSteps, groupSteps, clusterSteps])
  await schemaSteps(t, ui)
  await transactionSteps(t, ui)
  await accessSteps(t, ui)
})

test("the console's pages for workers [long]", NEEDS_CHROMIUM, async (t) =>
  onCluster(t, new Operator(await openPage(t)), [workerSteps]),
)

test("the console's page for scheduled records [long]", NEEDS_CHROMIUM, async (t) =>
  onCluster(t, new Operator(await openPage(t)), [scheduleSteps]),
)

test('the console claims only what is so [long]', NEEDS_CHROMIUM, async (t) =>
  onCluster(t, new Operator(await openPage(t)), [claimSteps]),
)
