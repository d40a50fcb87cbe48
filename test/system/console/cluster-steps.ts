// Brokers, draining, and what the pages show when brokers fail.

import assert from 'node:assert/strict'
import type { TestContext } from 'node:test'
import { packageVersion } from '../../../src/app/version.ts'
import { produce, type Scene } from './scene.ts'

export async function clusterSteps(t: TestContext, { ui, cluster, client }: Scene): Promise<void> {
  const { page } = ui
  const admin = client.admin()

  await t.test(
    'the cluster page plots traffic, and the users page says that there are none',
    async () => {
      await ui.follow('Cluster')
      await ui.stat('Brokers alive3 of 3')
      await page.getByText('The cluster can lose').waitFor()
      const plotted = page.locator('.plots', { hasText: /Written[1-9].*p99[\d.]+ m?s/ })
      for (let i = 0; !(await plotted.isVisible()); i++) {
        assert.ok(i < 600, 'the plots show no traffic')
        await Promise.all([produce(client, 'orders', 10), page.waitForTimeout(100)])
      }
      await ui.screenshot('cluster')
      await ui.follow('Users')
      await ui.see('Authentication is off')
      await ui.screenshot('users-off')
    },
  )

  await t.test(
    'brokers have the numbers of their names, and one is drained and reinstated',
    async () => {
      const roles = async (): Promise<string[]> =>
        (await admin.describeCluster()).brokers.map(({ role }) => role)
      await ui.follow('Brokers')
      for (const n of [1, 2, 3])
        await ui.row(
          `${n} broker-${n} alive ${packageVersion()} [\\d.,]+ \\w+ of [\\d.,]+ \\w+ [\\d.]+ MiB of`,
        )
      await ui.screenshot('brokers')
      await ui.follow('broker-2')
      await ui.row('events-0 0 0 (leader|follower)')
      await ui.screenshot('broker')
      await ui.press('Drain broker')
      await ui.see('Only 2 other brokers can take them')
      await ui.screenshot('drain')
      await ui.confirm('Start draining', 'Broker 2 is draining')
      assert.deepEqual(await roles(), ['member', 'draining', 'member'])
      await ui.press('Stop draining')
      await ui.confirm('Confirm', 'Broker 2 is a member again')
      assert.deepEqual(await roles(), ['member', 'member', 'member'])
    },
  )

  await t.test(
    'a killed broker, its alert, a cut list and a lost connection are displayed',
    async () => {
      await ui.follow('Cluster')
      await cluster.broker(2).kill()
      await ui.row('3 broker-3 dead')
      await ui.see(/^(Degraded|Data unavailable)$/)
      await page.getByRole('region', { name: 'Alerts' }).getByText('UnderReplicated').waitFor()
      await ui.see(/Only 20 of \d+ problems are listed/)
      await ui.screenshot('cluster-degraded')
      await ui.follow('Brokers')
      await ui.row('3 broker-3 dead – – –')
      await ui.screenshot('brokers-degraded')
      await ui.press('Use dark theme')
      await ui.see('Use light theme')
      assert.equal(await page.evaluate('document.documentElement.style.colorScheme'), 'dark')
      await cluster.broker(0).kill()
      await ui.see('The data below is out of date')
    },
  )
}
