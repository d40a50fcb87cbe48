// Publishing, searching, viewing and exporting records.

import assert from 'node:assert/strict'
import { Readable } from 'node:stream'
import { buffer } from 'node:stream/consumers'
import type { TestContext } from 'node:test'
import { EastGuard } from '../../../src/index.ts'
import type { ApiRecordPage } from '../../../src/model/http-api.ts'
import { Rig } from '../../support/cli/rig.ts'
import { HTML, produce, type Scene } from './scene.ts'

const DOCUMENT = '{"id":12345678901234567890,"note":"a, {b}","tags":[]}'

export async function recordSteps(t: TestContext, { ui, client, cluster }: Scene): Promise<void> {
  const { page } = ui
  const topic = 'orders'
  const viewer = (name: string) => page.getByRole('region', { name, exact: true })
  const shown = (name: string): Promise<string | null> => viewer(name).locator('pre').textContent()
  const downloaded = async (click: () => Promise<void>): Promise<Buffer> => {
    const [download] = await Promise.all([page.waitForEvent('download'), click()])
    return await buffer(await download.createReadStream())
  }

  await t.test('a published record with HTML arrives in the live tail and stays text', async () => {
    await ui.open('topics/orders')
    await ui.press('Live tail')
    await ui.see(/^Live$/)
    await ui.review('Publish record', { key: HTML, value: HTML, headers: HTML })
    await ui.confirm('Confirm', /Stored in partition \d at offset 0/)
    await page.locator('.expand').press('Enter')
    assert.equal(await shown('Value'), HTML)
    assert.equal(await page.locator('main img, main b').count(), 0)
    await ui.press('Stop tail')
  })

  await t.test(
    'records are paged and filtered, a cut list says so, and the URL holds the search',
    async () => {
      await produce(client, topic, 120, 8)
      const { partition, offset } = await client
        .producer()
        .send({ topic, value: DOCUMENT, headers: { source: 'web' } })
      await page.getByLabel('Start at').selectOption('earliest')
      await ui.press('Search')
      await ui.see('more follow')
      await ui.press('Continue reading')
      await ui.see('122 shown, 122 scanned')
      await page.getByLabel('Start at').selectOption('latest')
      await ui.press('Search')
      await ui.see('The newest 100 of 122 shown, 122 scanned')
      await page.locator('.expand', { hasText: 'tags' }).press('Enter')
      assert.equal(
        await shown('Value'),
        '{\n  "id": 12345678901234567890,\n  "note": "a, {b}",\n  "tags": []\n}',
      )
      await ui.screenshot('records')
      const link = await ui.copied(page.getByRole('button', { name: 'Copy link' }))
      await page.getByLabel('Key, value or header contains').fill('in no record')
      await ui.press('Search')
      await ui.see('No match in the last 100 records of each partition')
      await ui.press('Search from the earliest')
      await ui.see('No records found')
      await page.getByLabel('Start at').selectOption('latest')
      await page.getByLabel('Key, value or header contains').fill('tags')
      await ui.press('Search')
      await ui.see('1 shown, 122 scanned')
      await page.reload()
      await ui.see('1 shown, 122 scanned')
      assert.equal(await page.getByLabel('Key, value or header contains').inputValue(), 'tags')
      const file = await downloaded(() => ui.press('Download for the HTTP API'))
      assert.deepEqual(
        (JSON.parse(file.toString()) as ApiRecordPage).records.map(({ value }) => value),
        [DOCUMENT],
      )
      await page.goto(link)
      await ui.see('1 shown, 1 scanned')
      await ui.see('Header source: web')
      const fields = ['at', 'partition', 'filter'].map((name) =>
        page.locator(`[name=${name}]`).inputValue(),
      )
      assert.deepEqual(await Promise.all(fields), [String(offset), String(partition), ''])
    },
  )

  await t.test('bytes are shown as hex or text, and are copied and downloaded whole', async () => {
    const value = Buffer.concat([
      Buffer.from('\x89PNG\r\n\x1a\n', 'latin1'),
      Buffer.alloc(70_000, 0xfe),
    ])
    await client.producer().send({ topic: 'events-1', key: Buffer.from([0, 0, 0, 42]), value })
    await ui.open('topics/events-1/records?partition=0&offset=0')
    await ui.row('.* int32 42 00 00 00 2a hex 89 50 4e 47')
    await ui.see('Only the start is shown')
    assert.match(
      (await shown('Value')) ?? '',
      /^0000 {2}89 50 4e 47 0d 0a 1a 0a fe .* \.PNG\.{12}\n/,
    )
    await ui.screenshot('record-hex')
    const copy = viewer('Value').getByRole('button', { name: 'Copy' })
    assert.equal(await ui.copied(copy), value.toString('hex'))
    assert.deepEqual(
      await downloaded(() =>
        viewer('Value').getByRole('button', { name: 'Download' }).press('Enter'),
      ),
      value,
    )
    await page.getByLabel('Show as').selectOption('text')
    await ui.row(String.raw`.* \\x00\\x00\\x00\*`)
    assert.match(page.url(), /view=text/)
    await viewer('Key').getByRole('button', { name: 'Hex' }).press('Enter')
    await viewer('Key').getByText('00 00 00 2a').waitFor()
  })

  await t.test(
    "one key's hour is found in 600 partitions, and a download has every match",
    async () => {
      await client.admin().createTopic('wide', { policy: { partitions: 600 } })
      const noonMs = new Date('2026-03-01T12:00:00').getTime()
      await client.producer().sendBatch(
        Array.from({ length: 1200 }, (_, i) => ({
          topic: 'wide',
          partition: (7 * i) % 600,
          key: i % 2 === 0 ? 'ada' : 'adam',
          value: String(i),
          timestamp: noonMs + (i - 200) * 10_000,
        })),
      )
      await ui.open('topics/wide')
      await ui.see('The newest 100 of 1,200 shown')
      await page.getByLabel('Start at').selectOption('timestamp')
      await page.getByLabel('Local time').fill('2026-03-01T12:00')
      await page.getByLabel('End before').fill('2026-03-01T13:00')
      await page.getByLabel('Exact key').fill('ada')
      await ui.press('Search')
      await ui.see('The oldest 100 of 180 shown, 1,000 scanned')
      await ui.screenshot('search')
      const expected = Array.from({ length: 180 }, (_, i) => String(200 + 2 * i))
      const file = await downloaded(() => ui.press('Download all 180'))
      const lines = file.toString().trim().split('\n')
      assert.deepEqual(
        lines.map((line) => (JSON.parse(line) as { value: string }).value),
        expected,
      )
      await ui.press('Continue reading')
      await ui.see(/^180 shown/)
      assert.deepEqual(await page.locator('.expand').allInnerTexts(), expected.slice(0, 25))
    },
  )

  await t.test(
    'the publish confirmation shows the partition and headers that are stored',
    async () => {
      await ui.open('topics/orders')
      await ui.review(
        'Publish record',
        { headers: 'source: web\nurl=http://shop/?a=1\nflag', partition: '3' },
        'publish',
      )
      await ui.see('This cannot be undone')
      assert.match(await ui.dialog.innerText(), /partition 3 of orders.*Header source: web/s)
      await ui.screenshot('publish-review')
      await ui.confirm('Confirm', 'Stored in partition 3')
      await ui.see('of 123 shown')
      const response = await fetch(
        new URL(`/v1/topics/${topic}/records?partition=3&last=1`, page.url()),
      )
      assert.deepEqual(((await response.json()) as ApiRecordPage).records[0]?.headers, [
        { key: 'source', value: 'web' },
        { key: 'url', value: 'http://shop/?a=1' },
        { key: 'flag', value: '' },
      ])
    },
  )

  await t.test('produce --jsonl writes a download back in order, byte for byte', async () => {
    const binary = Uint8Array.of(0xff, 0, 0xfe)
    const headers = [
      { key: 'h', value: binary },
      { key: 'h', value: null },
    ]
    const originals = [
      { key: binary, value: binary, headers, timestamp: 1_700_000_000_002 },
      { key: '', value: null, timestamp: 1_700_000_000_000 },
      { key: null, value: `\ufeff ${DOCUMENT}\r\n\u2028`, timestamp: 1_700_000_000_001 },
    ]
    const read = async (name: string): Promise<unknown[]> => {
      const found = []
      for await (const each of client.consumer({ topic: name, from: 'earliest', stopAtEnd: true }))
        found.push([each.key, each.value, each.headers, each.timestamp])
      return found
    }
    for (const name of ['saved', 'restored'])
      await client.admin().createTopic(name, { policy: { partitions: 1 } })
    await client.producer().sendBatch(originals.map((each) => ({ topic: 'saved', ...each })))
    await ui.open('topics/saved')
    await ui.see('3 shown')
    const file = await downloaded(() => ui.press('Download these'))
    const rig = new Rig()
    rig.connect = () => new EastGuard({ seeds: cluster.seeds })
    const { code, err } = await rig.run(['produce', 'restored', '--jsonl'], Readable.from([file]))
    assert.equal(code, 0, err)
    assert.deepEqual(await read('restored'), await read('saved'))
    for (const name of ['saved', 'restored']) await client.admin().deleteTopic(name)
  })
}
