// The console in Chromium against real brokers. The steps share one browser and one cluster.

import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { EastGuard } from '../../../src/index.ts'
import type { ApiRecordPage } from '../../../src/model/http-api.ts'
import { startBroker, startCluster } from '../../../src/testing.ts'
import { issue, writeCertificate } from '../../support/certificates.ts'
import { inTempDir } from '../../unit/ports/support.ts'
import { NEEDS_CHROMIUM, openPage, screenshot } from './browser.ts'

const HTML = '<img src=x onerror="document.title=1"><b>bold</b>'
const GROUP = '<b>billing</b>'

test('the console', NEEDS_CHROMIUM, async (t) => {
  const page = await openPage(t)
  await using cluster = await startCluster({ config: { http_api: true } })
  await using client = new EastGuard({ seeds: cluster.seeds })
  const admin = client.admin()
  const producer = client.producer()
  const topic = 'orders'
  const see = (text: string | RegExp): Promise<void> => page.getByText(text).first().waitFor()
  const stat = (text: string): Promise<void> =>
    page.locator('.stats > div', { hasText: new RegExp(`^${text}$`) }).waitFor()
  // Buttons and links are operated with the keyboard.
  const press = (name: string): Promise<void> =>
    page.getByRole('button', { name, exact: true }).press('Enter')
  const follow = (name: string): Promise<void> =>
    page.getByRole('link', { name, exact: true }).press('Enter')
  const produce = (length: number): Promise<unknown> =>
    Promise.all(
      Array.from({ length }, (_, i) =>
        producer.send({ topic, key: `user-${i}`, value: `{"order":${i},"currency":"EUR"}` }),
      ),
    )

  await t.test('a topic is created only after confirmation', async () => {
    await page.goto(`http://127.0.0.1:${cluster.broker(0).httpPort}/#/topics`)
    await see('No topics yet')
    await press('Create topic')
    await page.getByLabel('Name').fill('not valid')
    await page.getByLabel('Partitions').fill('8')
    await press('Review')
    await press('Confirm')
    await page.getByRole('alert').getByText('249 characters').waitFor()
    await press('Back')
    await screenshot(page, 'create-topic')
    await page.getByLabel('Name').fill(topic)
    await press('Review')
    await see('Create orders with partitions = 8?')
    assert.deepEqual(await admin.listTopics(), [])
    await press('Confirm')
    await see('Partitions 8 · Active ranges 1')
  })

  await t.test('a range split and a merge are displayed over their partitions', async () => {
    const box = async (range: number): Promise<Record<'x' | 'y' | 'width' | 'height', number>> =>
      (await page.locator(`.segment[title^="Range ${range},"]`).last().boundingBox()) ??
      assert.fail()
    await admin.splitRange(topic, 0)
    await admin.splitRange(topic, 2)
    await admin.mergeRanges(topic, 1, 3)
    await see('Merged from 1 and 3')
    await see('Split from 0')
    const [root, lower, merged] = await Promise.all([box(0), box(2), box(5)])
    assert.deepEqual(
      [lower.y - root.y, lower.height, merged.height].map((px) =>
        Math.round((8 * px) / root.height),
      ),
      [4, 4, 6],
    )
    assert.ok(root.x < lower.x && lower.x < merged.x)
    await screenshot(page, 'ranges')
    await follow('Policy')
    await see('min_insync_replicas')
    await screenshot(page, 'policy')
  })

  await t.test('a published record with HTML arrives in the live tail and stays text', async () => {
    await follow('Records')
    await see('No records found')
    await press('Live tail')
    await see(/^Live$/)
    await press('Publish record')
    for (const field of ['key', 'value', 'headers'])
      await page.locator(`dialog [name=${field}]`).fill(HTML)
    await press('Review')
    await press('Confirm')
    await see(/Stored in partition \d at offset 0/)
    await page.keyboard.press('Escape')
    await page.locator('summary').press('Enter')
    assert.equal(await page.locator('details pre').textContent(), HTML)
    assert.equal(await page.locator('main img, main b').count(), 0)
    await press('Stop tail')
  })

  await t.test('records are paged, filtered and formatted without losing digits', async () => {
    await produce(120)
    const { partition, offset } = await producer.send({
      topic,
      value: '{"id":12345678901234567890,"note":"a, {b}","tags":[]}',
    })
    await page.getByLabel('Start at').selectOption('earliest')
    await press('Search')
    await press('Continue reading')
    await see('22 shown')
    await page.getByLabel('Start at').selectOption('latest')
    await press('Search')
    await see('100 shown, 122 scanned')
    await page.locator('summary', { hasText: 'tags' }).press('Enter')
    assert.equal(
      await page.locator('details pre').textContent(),
      '{\n  "id": 12345678901234567890,\n  "note": "a, {b}",\n  "tags": []\n}',
    )
    await screenshot(page, 'records')
    await page.getByLabel('Key or value contains').fill('tags')
    await press('Search')
    await see('1 shown, 122 scanned')
    await page.getByLabel('Start at').selectOption('offset')
    await page.locator('[name=at]').fill(String(offset))
    await page.getByLabel('Partition').fill(String(partition))
    await press('Search')
    await see('1 shown, 1 scanned')
  })

  await t.test('lag rises, falls when consumed, and rises after a reset', async () => {
    await admin.resetOffsets(GROUP, 'latest', { topic })
    await follow('Consumer groups')
    await see(GROUP)
    await screenshot(page, 'groups')
    await follow(GROUP)
    await stat('Total lag0')
    await produce(40)
    await stat('Total lag40')
    await page.locator('.u-legend').getByText('40', { exact: true }).waitFor()
    const consumer = client.consumer({ group: GROUP, topic })
    let left = 40
    for await (const _record of consumer) {
      if (--left > 0) continue
      await consumer.commit()
      for (const button of ['Reset offsets', 'Review', 'Confirm']) await press(button)
      await page.getByRole('alert').getByText('stop its consumers').waitFor()
      await press('Cancel')
      break
    }
    await consumer.close()
    await stat('Total lag0')
    await stat('Members0')
    await press('Reset offsets')
    await press('Review')
    await see('New offset')
    await screenshot(page, 'reset')
    await press('Confirm')
    await see('The offsets were reset')
    await press('Close')
    await stat('Total lag162')
    assert.equal(await page.locator('main b').count(), 0)
    await screenshot(page, 'group')
  })

  await t.test(
    'the publish confirmation shows the partition and headers that are stored',
    async () => {
      await page.getByRole('link', { name: topic, exact: true }).first().press('Enter')
      await press('Publish record')
      await page.locator('dialog [name=headers]').fill('source: web\nurl=http://shop/?a=1\nflag')
      await page.locator('dialog [name=partition]').fill('3')
      await press('Review')
      await see('This cannot be undone')
      assert.match(
        await page.locator('dialog').innerText(),
        /partition 3 of orders.*Header source: web/s,
      )
      await press('Confirm')
      await see('Stored in partition 3')
      await press('Close')
      const path = `/v1/topics/${topic}/records?partition=3&last=1`
      const response = await fetch(new URL(path, page.url()))
      const { records } = (await response.json()) as ApiRecordPage
      assert.deepEqual(records[0]?.headers, [
        { key: 'source', value: 'web' },
        { key: 'url', value: 'http://shop/?a=1' },
        { key: 'flag', value: '' },
      ])
    },
  )

  await t.test('the topic list is paged and searched', async () => {
    await Promise.all(
      Array.from({ length: 26 }, (_, i) =>
        admin.createTopic(`events-${i}`, { policy: { partitions: 1 } }),
      ),
    )
    await follow('Topics')
    await see('1–25 of 27')
    await screenshot(page, 'topics')
    await press('Next')
    await see(topic)
    await page.getByLabel('Search topics').fill('missing')
    await see('No matching topics')
  })

  await t.test(
    'traffic, a killed broker, its alert and a lost connection are displayed',
    async () => {
      await follow('Cluster')
      await stat('Brokers alive3 of 3')
      const plotted = page.locator('.plots', { hasText: /Written[1-9].*p99[\d.]+ m?s/ })
      for (let i = 0; !(await plotted.isVisible()); i++) {
        assert.ok(i < 600, 'the plots show no traffic')
        await Promise.all([produce(10), page.waitForTimeout(100)])
      }
      await screenshot(page, 'cluster')
      await press('Use dark theme')
      await cluster.broker(2).kill()
      await page.getByRole('row', { name: /broker-3 (suspect|dead)/ }).waitFor()
      await see(/^(Degraded|Data unavailable)$/)
      await page.getByRole('region', { name: 'Alerts' }).getByText('UnderReplicated').waitFor()
      await screenshot(page, 'cluster-dark')
      await cluster.broker(0).kill()
      await see('The data below is out of date')
      await page.setViewportSize({ width: 420, height: 760 })
      await screenshot(page, 'narrow')
    },
  )

  await t.test('passwords and tokens log in, and revocation returns to the login page', () =>
    inTempDir(async (dir) => {
      const credentials = { user: 'admin', password: 'correct: hörse' }
      const ca = await issue({ name: 'authority' })
      const tls = writeCertificate(
        dir,
        await issue({ name: 'broker', issuer: ca, hosts: ['127.0.0.1'] }),
      )
      const file = join(dir, 'password')
      writeFileSync(file, credentials.password, { mode: 0o600 })
      await using broker = await startBroker({
        config: { ...tls, http_api: true, auth: 'required', admin_password_file: file },
      })
      await using root = new EastGuard({
        seeds: [broker.address],
        credentials,
        tls: { ca: ca.cert },
      })
      await page.goto(`https://127.0.0.1:${broker.httpPort}/#/topics`)
      await page.getByLabel('User').fill('admin')
      await page.getByLabel('Password').fill('wrong')
      await press('Log in')
      await see('The user name or password is wrong')
      await screenshot(page, 'login')
      await page.getByLabel('Password').fill(credentials.password)
      await press('Log in')
      await see('No topics yet')
      assert.equal(await page.evaluate('sessionStorage.length + localStorage.length'), 0)
      await press('Log out admin')
      await press('Use a token')
      const { id, token } = await root.access().createToken('admin')
      await page.getByLabel('Access token').fill(token)
      await press('Log in')
      await see('No topics yet')
      await page.reload()
      await see('No topics yet')
      await root.access().revokeToken('admin', id)
      await see('Log in to EastGuard')
    }),
  )
})
