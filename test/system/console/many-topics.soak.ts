// The console and /metrics with 10,000 topics. Rows and response sizes must stay bounded.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { NAMED_SERIES_MAX } from '../../../src/broker/common/traffic.ts'
import { EastGuard } from '../../../src/index.ts'
import { startCluster } from '../../../src/testing.ts'
import { NEEDS_CHROMIUM, Operator, openPage } from './browser.ts'

const TOPICS = 10_000
/** More than the number of topics that metrics name. */
const WRITTEN_TOPICS = 1200
const PAGE_ROWS = 25
const CALLERS = 100

async function forTopics(count: number, call: (topic: string) => Promise<unknown>): Promise<void> {
  let next = 0
  const caller = async (): Promise<void> => {
    while (next < count) await call(`orders-${String(next++).padStart(4, '0')}`)
  }
  await Promise.all(Array.from({ length: CALLERS }, caller))
}

test('the console with 10,000 topics', NEEDS_CHROMIUM, async (t) => {
  await using cluster = await startCluster({ brokers: 1, config: { http_api: true } })
  await using client = new EastGuard({ seeds: cluster.seeds })
  const admin = client.admin()
  const producer = client.producer()
  await forTopics(TOPICS, (topic) => admin.createTopic(topic))
  await forTopics(WRITTEN_TOPICS, (topic) => producer.send({ topic, value: 'paid' }))

  const origin = `http://127.0.0.1:${cluster.broker(0).httpPort}`
  const page = await openPage(t)
  const requested = new Set<string>()
  page.on('request', (request) => {
    if (request.url().startsWith(`${origin}/v1/`)) requested.add(request.url())
  })
  const ui = new Operator(page)
  const rows = (): Promise<number> => page.locator('.scroll tbody tr').count()

  await t.test('the cluster page counts the topics without listing them', async () => {
    await page.goto(origin)
    await ui.see('10,000')
    assert.equal(await rows(), 1)
    await ui.screenshot('many-cluster')
  })

  await t.test('the topic list shows one page at a time', async () => {
    await page.getByRole('link', { name: 'Topics', exact: true }).click()
    await ui.see(`1–${PAGE_ROWS} of 10,000`)
    assert.equal(await rows(), PAGE_ROWS)
    await ui.screenshot('many-topics')
    await page.getByRole('button', { name: 'Next' }).click()
    await ui.see(`orders-00${PAGE_ROWS}`)
    assert.equal(await rows(), PAGE_ROWS)
  })

  await t.test('sorting by a figure covers all topics', async () => {
    await producer.send({ topic: 'orders-7777', value: 'x'.repeat(5000) })
    await ui.press('Size')
    await ui.row('orders-7777 [\\d.]+ KiB 1 ')
    assert.equal(await rows(), PAGE_ROWS)
    await ui.press('Name')
  })

  await t.test('a search covers all topics', async () => {
    const search = page.getByLabel('Search topics')
    await search.pressSequentially('S-9')
    await ui.see(`1–${PAGE_ROWS} of 1,000`)
    assert.equal(await rows(), PAGE_ROWS)
    await search.pressSequentially('99')
    await ui.see('orders-9999')
    assert.equal(await rows(), 10)
    await ui.screenshot('many-search')
  })

  await t.test("a broker's ranges are shown one page at a time", async () => {
    await ui.open('brokers/1')
    await ui.see(`1–${PAGE_ROWS} of 10,000`)
    assert.equal(await rows(), PAGE_ROWS)
  })

  await t.test('the pages use few URLs, and each response is small', async () => {
    assert.ok(requested.size >= 5 && requested.size <= 20, [...requested].join('\n'))
    for (const url of requested) {
      const response = await fetch(url)
      const { byteLength } = await response.arrayBuffer()
      assert.ok(response.ok && byteLength < 16 * 1024, `${url}: ${byteLength} bytes`)
    }
  })

  await t.test('metrics name a bounded number of topics and still count all records', async () => {
    const text = await (await fetch(`${origin}/metrics`)).text()
    assert.match(text, /^eastguard_topics 10000$/m)
    const series = [...text.matchAll(/^eastguard_topic_produced_records_total\S+ (\d+)$/gm)]
    assert.equal(series.length, NAMED_SERIES_MAX + 1)
    assert.equal(
      series.reduce((sum, [, value]) => sum + Number(value), 0),
      WRITTEN_TOPICS + 1,
    )
    assert.ok(text.length < 256 * 1024, `${text.length} bytes`)
  })
})
