// A group's state, owners and lag; resetting and deleting it.

import assert from 'node:assert/strict'
import type { TestContext } from 'node:test'
import { produce, type Scene } from './scene.ts'

const GROUP = '<b>billing</b>'

export async function groupSteps(t: TestContext, { ui, client }: Scene): Promise<void> {
  const { page } = ui
  const admin = client.admin()
  const topic = 'invoices'

  await t.test('a lag of 0 names the partitions without a commit', async () => {
    await admin.createTopic(topic, { policy: { partitions: 4 } })
    await produce(client, topic, 30, 3)
    await admin.resetOffsets(GROUP, 'latest', { topic, partitions: [0] })
    await ui.open(`topics/${topic}/groups`)
    await ui.row(`${GROUP} empty native 0 0 20 in 2 partitions`)
    assert.equal(await page.locator('tbody tr').count(), 1)
    await ui.screenshot('topic-groups')
    await ui.follow(GROUP)
    await ui.stat('Total lag0')
    await ui.see('The lag leaves out 20 records in 2 partitions without a commit')
    await ui.row(`${topic} 1 none 10 up to 10 none`)
    await ui.screenshot('group-uncommitted')
  })

  await t.test(
    "an active group shows each partition's owner, and cannot be reset or deleted",
    async () => {
      await produce(client, topic, 40)
      await ui.stat('Total lag40')
      await page.locator('.u-legend').getByText('40', { exact: true }).waitFor()
      await using consumer = client.consumer({
        group: GROUP,
        topic,
        from: 'earliest',
        instanceId: 'worker-1',
      })
      const records = consumer[Symbol.asyncIterator]()
      for (let left = 60; left > 0; left--) await records.next()
      await consumer.commit()
      await ui.row(`${topic} 1 10 10 0 worker-1`)
      await ui.row(`worker-1 \\d+ ${topic}: 0–3`)
      await ui.screenshot('group')
      await ui.isBlocked('Delete group', /stop its consumers/)
      await ui.review('Reset offsets')
      await ui.row('1 10 0 repeats 10')
      await ui.see('Stop its consumers before you confirm')
      await ui.confirm('Reset offsets', /has active members/)
      await ui.close()
      await ui.follow('Groups')
      await ui.row(`${GROUP} active native 1 0 0`)
      await ui.screenshot('groups')
    },
  )

  await t.test('a reset previews only the partitions that change', async () => {
    await ui.follow(GROUP)
    await ui.stat('Members0')
    await produce(client, topic, 5)
    await ui.review('Reset offsets', { start: 'latest' }, 'reset')
    await ui.row('0 50 55 skips 5')
    assert.equal(await ui.dialog.locator('tbody tr').count(), 1)
    await ui.screenshot('reset-review')
    await produce(client, topic, 2)
    await ui.confirm('Reset offsets', 'The offsets were reset')
    await ui.stat('Total lag2')
    await admin.deleteRecords(topic, 56, { partitions: [0] })
    await ui.see('The lag includes 1 record that retention or a trim deleted')
    assert.equal(await page.locator('main b').count(), 0)
  })

  await t.test('deleting a group needs its name', async () => {
    await ui.press('Delete group')
    await ui.see('will start afresh')
    await ui.screenshot('delete-group')
    await ui.confirm('Delete group', `Deleted ${GROUP}`, GROUP)
    assert.deepEqual(
      (await admin.listGroups()).map(({ group }) => group),
      ['archiver'],
    )
  })
}
