// Creating, changing and listing topics.

import assert from 'node:assert/strict'
import type { TestContext } from 'node:test'
import { produce, type Scene } from './scene.ts'

export async function topicSteps(t: TestContext, { ui, client }: Scene): Promise<void> {
  const { page } = ui
  const admin = client.admin()

  await t.test('a topic is created only after confirmation, and opens on its records', async () => {
    await ui.see(/^No topics$/)
    await ui.review(
      'Create topic',
      { name: 'not valid', partitions: '8', retention_ms: '3' },
      'create-topic',
    )
    await ui.see('3 has no unit')
    await page.getByLabel('Retention').fill('3 days')
    await ui.press('Review')
    await ui.confirm('Confirm', '249 characters')
    await ui.press('Back')
    await page.getByLabel('Name').fill('orders')
    await ui.press('Review')
    await ui.see('Create orders with partitions = 8, retention_ms = 3 days?')
    assert.deepEqual(await admin.listTopics(), [])
    await ui.confirm('Confirm', 'No records found')
    await ui.stat('Retention3 d')
  })

  await t.test('ranges are split and merged, and displayed over their partitions', async () => {
    const box = async (range: number): Promise<Record<'x' | 'y' | 'width' | 'height', number>> =>
      (await page.locator(`.segment[title^="Range ${range},"]`).last().boundingBox()) ??
      assert.fail()
    await ui.follow('Ranges')
    await ui.review('Split range 0', {}, 'split')
    await ui.see('into partitions 0–3 and 4–7')
    await ui.screenshot('split-review')
    await ui.confirm('Confirm', 'Split range 0 into ranges 1 and 2')
    await admin.splitRange('orders', 2)
    await ui.press('Merge ranges 1 and 3')
    await ui.see('one with partitions 0–5')
    await ui.screenshot('merge')
    await ui.confirm('Confirm', 'Merged from 1 and 3')
    const [root, lower, merged] = await Promise.all([box(0), box(2), box(5)])
    assert.deepEqual(
      [lower.y - root.y, lower.height, merged.height].map((px) =>
        Math.round((8 * px) / root.height),
      ),
      [4, 4, 6],
    )
    assert.ok(root.x < lower.x && lower.x < merged.x)
    await page.reload()
    await ui.see('3 broker-3')
    await ui.screenshot('ranges')
  })

  await t.test(
    'the policy is edited in human units, and a shorter retention needs the name',
    async () => {
      const retention = async (): Promise<number> =>
        (await admin.describeTopic('orders')).policy.retentionMs
      await ui.follow('Policy')
      await ui.see('The fewest copies of an acknowledged record')
      await ui.review('Edit retention_ms', { value: '2 weeks' }, 'edit-policy')
      await ui.row('retention_ms 3 d 14 d')
      await ui.confirm('Confirm', 'retention_ms is now 14 d')
      await ui.review('Edit retention_ms', { value: '36h' })
      await ui.see('Retention becomes shorter')
      await ui.screenshot('edit-policy-review')
      await page.getByLabel('to confirm').fill('order')
      await page.keyboard.press('Enter')
      assert.equal(await retention(), 14 * 86_400_000)
      await ui.confirm('Change policy', 'retention_ms is now 1 d 12 h', 'orders')
      assert.equal(await retention(), 36 * 3_600_000)
      await ui.screenshot('policy')
    },
  )

  await t.test('a deduplication window is set without a warning', async () => {
    await ui.review('Edit deduplication_window_ms', { value: '1d' })
    await ui.confirm('Confirm', 'deduplication_window_ms is now 1 d')
    await admin.alterTopic('orders', { deduplicationWindowMs: 0 })
  })

  await t.test('partitions are added, and a trim deletes only what it previewed', async () => {
    await admin.createTopic('audit', { policy: { partitions: 2 } })
    await produce(client, 'audit', 10, 2)
    await ui.open('topics/audit/partitions')
    await ui.review('Add partitions', { total: '3' }, 'add-partitions')
    await ui.see('Most keys will map to another partition')
    await ui.screenshot('add-partitions-review')
    await ui.confirm('Add partitions', 'audit has 3 partitions')
    await ui.review('Trim records', { start: 'latest' }, 'trim')
    await ui.see('Delete 10 records from 2 partitions of audit')
    await ui.screenshot('trim-review')
    await produce(client, 'audit', 3)
    await ui.confirm('Delete records', 'Deleted 10 records', 'audit')
    await ui.row('0 5 8 3 0 0 \\d \\d \\d')
    await ui.row('2 0 0 0 0 1 \\d \\d \\d')
    await ui.stat('Records3')
    await ui.screenshot('partitions')
    await ui.isBlocked('Compact', /cleanup_policy includes compact/)
  })

  await t.test('a compacted topic shows no retention, and is compacted on request', async () => {
    await admin.createTopic('prices', {
      policy: { partitions: 1, cleanupPolicy: 'compact', tier: 'critical' },
    })
    for (const _round of [1, 2]) await produce(client, 'prices', 2)
    await ui.open('topics/prices/policy')
    await ui.stat('RetentionCompacted')
    await ui.row('retention_ms .* 7 d no effect')
    await ui.follow('Partitions')
    await ui.press('Compact')
    await ui.see('All but the newest record of each key')
    await ui.screenshot('compact')
    await ui.confirm('Compact now', 'Compacted prices', 'prices')
    await ui.stat('Records≤ 4')
    await ui.follow('Records')
    await ui.see('2 shown')
  })

  await t.test(
    'the topic list is paged, searched and sorted by the broker, as its URL says',
    async () => {
      await Promise.all(
        Array.from({ length: 24 }, (_, i) =>
          admin.createTopic(`events-${i}`, { policy: { partitions: 1 } }),
        ),
      )
      await produce(client, 'events-9', 500)
      await ui.follow('Topics')
      await ui.see('1–25 of 27')
      await ui.press('Next')
      await ui.row('prices critical \\S+ B ≤ 4 \\S+ 1 3 compact Compacted')
      await ui.press('Records')
      await ui.see('1–25 of 27')
      await page.reload()
      await ui.row('events-9 [\\d.]+ KiB 500 0/s 1 3 delete 7 d')
      assert.deepEqual((await page.locator('tbody a').allTextContents()).slice(0, 3), [
        'events-9',
        'prices',
        'audit',
      ])
      await produce(client, 'events-9', 500)
      await ui.row('events-9 [\\d.]+ KiB 1,000 [1-9][\\d.]*/s')
      await ui.screenshot('topics')
      await page.getByLabel('Search topics').fill('missing')
      await ui.see('No matching topics')
    },
  )

  await t.test('deleting a topic needs its name, and names its readers', async () => {
    await admin.resetOffsets('archiver', 'earliest', { topic: 'audit' })
    await ui.open('topics/audit')
    await ui.press('Delete topic')
    await ui.see('It is read by archiver')
    await ui.see('? This cannot be undone.')
    await ui.screenshot('delete-topic')
    await ui.press('Delete topic')
    assert.equal((await admin.listTopics()).length, 27)
    await ui.confirm('Delete topic', '1–25 of 26', 'audit')
  })
}
