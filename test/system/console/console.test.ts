// The console in Chromium against real brokers. The steps share one browser, a cluster without
// authentication and a broker with it. `make test` runs only the steps for topics.

import { test } from 'node:test'
import { EastGuard } from '../../../src/index.ts'
import { startCluster } from '../../../src/testing.ts'
import { SHORT } from '../../support/long-tests.ts'
import { accessSteps } from './access-steps.ts'
import { NEEDS_CHROMIUM, Operator, openPage } from './browser.ts'
import { clusterSteps } from './cluster-steps.ts'
import { groupSteps } from './group-steps.ts'
import { recordSteps } from './record-steps.ts'
import { schemaSteps } from './schema-steps.ts'
import { topicSteps } from './topic-steps.ts'
import { transactionSteps } from './transaction-steps.ts'

test('the console', NEEDS_CHROMIUM, async (t) => {
  const ui = new Operator(await openPage(t))
  {
    await using cluster = await startCluster({ config: { http_api: true } })
    await using client = new EastGuard({ seeds: cluster.seeds })
    await ui.page.goto(`http://127.0.0.1:${cluster.broker(0).httpPort}/#/topics`)
    await topicSteps(t, { ui, cluster, client })
    if (SHORT) return
    for (const steps of [recordSteps, groupSteps, clusterSteps])
      await steps(t, { ui, cluster, client })
  }
  await schemaSteps(t, ui)
  await transactionSteps(t, ui)
  await accessSteps(t, ui)
})
