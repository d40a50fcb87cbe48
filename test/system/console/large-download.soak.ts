// The limit of the record browser's download.

import assert from 'node:assert/strict'
import { statSync } from 'node:fs'
import { test } from 'node:test'
import { EastGuard } from '../../../src/index.ts'
import { startCluster } from '../../../src/testing.ts'
import { NEEDS_CHROMIUM, Operator, openPage } from './browser.ts'

const VALUE = 'x'.repeat(100_000)

test('190 MB of matches are downloaded, and 210 MB are refused', NEEDS_CHROMIUM, async (t) => {
  const ui = new Operator(await openPage(t))
  const { page } = ui
  page.setDefaultTimeout(60_000)
  await using cluster = await startCluster({ brokers: 1, config: { http_api: true } })
  await using client = new EastGuard({ seeds: cluster.seeds })
  await client.admin().createTopic('large')
  const producer = client.producer()
  const write = (length: number) =>
    producer.sendBatch(Array.from({ length }, () => ({ topic: 'large', key: 'ada', value: VALUE })))
  const save = (count: string) =>
    page.getByRole('button', { name: `Download all ${count}` }).click()
  await write(1900)
  await page.goto(`http://127.0.0.1:${cluster.broker(0).httpPort}/#/topics/large`)
  await page.getByLabel('Start at').selectOption('earliest')
  await page.getByLabel('Exact key').fill('ada')
  await ui.press('Search')
  const [download] = await Promise.all([page.waitForEvent('download'), save('1,900')])
  assert.ok(statSync(await download.path()).size > 1900 * VALUE.length)
  await write(200)
  await ui.press('Search')
  await save('2,100')
  await ui.see('the matches exceed 200 MB')
})
