// A topic's scheduled records.

import assert from 'node:assert/strict'
import type { TestContext } from 'node:test'
import { numbers } from '../../support/groups/records.ts'
import { HTML, type Scene } from './scene.ts'

export async function scheduleSteps(t: TestContext, { ui, client }: Scene): Promise<void> {
  const topic = 'reminders'
  await client.admin().createTopic(topic, { policy: { partitions: 1 } })
  await using producer = client.producer()
  const schedule = (scheduleId: string, delayMs: number, value: string = '{"order":42}') =>
    producer.schedule({ topic, key: 'user-1', value, delayMs, scheduleId })

  await t.test(
    'scheduled records are counted and listed, and their contents stay text',
    async () => {
      await ui.open(`topics/${topic}`)
      await ui.follow('Scheduled')
      await ui.see('No scheduled records')
      await Promise.all(numbers(150).map((i) => schedule(`expire/${i}`, 7_200_000 + i * 60_000)))
      await schedule(HTML.repeat(8), 3_600_000, HTML)
      const leapDay = { cron: '0 21 29 2 *', timeZone: 'Asia/Kolkata', scheduleId: 'leap' }
      await producer.schedule({ topic, value: 'report', ...leapDay })
      await ui.page.reload()
      await ui.stat('Waiting151')
      await ui.stat('Recurring1')
      await ui.see('These 100 are due first')
      assert.equal(await ui.page.locator('main img, main b').count(), 0)
      await ui.screenshot('schedules')
    },
  )

  await t.test('a scheduled record is found by its id and cancelled', async () => {
    const search = ui.page.getByLabel('Id starts with')
    await search.fill('le')
    await ui.see('0 21 29 2 * (Asia/Kolkata)')
    await search.fill('expire/149')
    await ui.press('Cancel expire/149')
    await ui.screenshot('cancel-schedule')
    await ui.confirm('Do not deliver', 'The record was cancelled')
    await ui.see('No matching ids')
    await ui.stat('Waiting150')
  })

  await t.test('a cancellation that comes too late says so', async () => {
    await ui.page.getByLabel('Id starts with').fill('expire/148')
    await ui.press('Cancel expire/148')
    await schedule('expire/148', 0)
    for await (const _delivered of client.consumer({ topic, from: 'earliest' })) break
    await ui.confirm('Do not deliver', 'It is too late')
    await ui.close()
  })

  await t.test('deleting a topic says that its scheduled records go too', async () => {
    await ui.press('Delete topic')
    await ui.see('This also deletes its 150 scheduled records')
    await ui.close()
  })
}
