// The picture of a topic with a long history of splits and merges.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EastGuard } from '../../../src/index.ts'
import { startCluster } from '../../../src/testing.ts'
import { NEEDS_CHROMIUM, Operator, openPage } from './browser.ts'

/** Runs in the page. For each open segment, the partitions and replicas that lie within its block. */
const LABELS_IN_SIGHT = `[...document.querySelectorAll('.segment.open')].map((block) => {
  const box = block.getBoundingClientRect()
  return [...block.querySelectorAll('.span, .replicas > span')]
    .filter((each) => {
      const { width, right, bottom } = each.getBoundingClientRect()
      return width > 0 && right <= box.right && bottom <= box.bottom
    })
    .map((each) => each.innerText)
    .join(' ')
})`

test(
  'after many splits, each open range shows its partitions and brokers',
  NEEDS_CHROMIUM,
  async (t) => {
    const ui = new Operator(await openPage(t))
    await using cluster = await startCluster({ config: { http_api: true } })
    await using client = new EastGuard({ seeds: cluster.seeds })
    const admin = client.admin()
    await admin.createTopic('wide', { policy: { partitions: 64, ranges: 1 } })
    let range = 0
    for (let splits = 0; splits < 6; splits++)
      range = (await admin.splitRange('wide', range))[0].range
    for (let rounds = 0; rounds < 4; rounds++) {
      const merged = await admin.mergeRanges('wide', range, range + 1)
      range = (await admin.splitRange('wide', merged.range))[0].range
    }
    await ui.page.goto(`http://127.0.0.1:${cluster.broker(0).httpPort}/#/topics/wide/ranges`)
    await ui.page.locator('.segment.open .alive').first().waitFor()
    assert.ok((await ui.page.locator('.segment').count()) >= 24)
    await ui.screenshot('many-ranges')
    const wide = ui.page.viewportSize() ?? assert.fail()
    for (const width of [390, wide.width]) {
      await ui.page.setViewportSize({ ...wide, width })
      const labels = await ui.page.evaluate<string[]>(LABELS_IN_SIGHT)
      assert.deepEqual(labels.map((label) => /(\S+) \d \d \d$/.exec(label)?.[1] ?? label).sort(), [
        '0',
        '1',
        '16–31',
        '2–3',
        '32–63',
        '4–7',
        '8–15',
      ])
    }
  },
)
