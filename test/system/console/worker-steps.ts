// A group's waiting records, and finding and resending a dead letter.

import assert from 'node:assert/strict'
import type { TestContext } from 'node:test'
import { claimAll, waitingAt } from '../../support/groups/progress.ts'
import { numbers } from '../../support/groups/records.ts'
import { HTML, produce, type Scene } from './scene.ts'

export async function workerSteps(t: TestContext, { ui, client }: Scene): Promise<void> {
  for (const topic of ['mail', 'failed', 'again'])
    await client.admin().createTopic(topic, { policy: { partitions: 1 } })

  await t.test(
    'waiting records are paged, retried and given up, and their errors stay text',
    async () => {
      await produce(client, 'mail', 5)
      const owner = await claimAll(client, 'mail', 'mailer')
      const record = { error: HTML.repeat(4), dueAtMs: Date.now() + 600_000 }
      await owner.commit(
        0,
        waitingAt(numbers(10_000), { isFull: true }, () => record),
      )
      await ui.open('groups/mailer')
      await ui.stat('Waiting records10,000')
      await ui.see('reading has paused in these partitions: mail: 0')
      await ui.press('Retry offset 1')
      await ui.confirm('Confirm', 'The request was stored')
      await ui.see('retry requested')
      assert.equal(await ui.page.locator('main img, main b').count(), 0)
      await ui.screenshot('waiting-records')
      await ui.press('Next')
      await ui.press('Give up offset 30')
      await ui.confirm('Give up', 'The request was stored')
      const requests = (await owner.requests()).map(({ action, offset }) => `${action} ${offset}`)
      assert.deepEqual(requests, ['retry 1', 'give-up 30'])
    },
  )

  await t.test(
    'waiting records show their keys and their number, and are retried together',
    async () => {
      await client.admin().createTopic('invoices', { policy: { partitions: 1 } })
      await client.producer().sendBatch(
        numbers(50).map((i) => ({
          topic: 'invoices',
          key: i === 0 ? HTML : `merchant-${i}`,
          value: 'v',
        })),
      )
      const owner = await claimAll(client, 'invoices', 'billing-run')
      await owner.commit(0, waitingAt([0, 7], { position: 49, claimEpoch: 1 }))
      await ui.open('groups/billing-run')
      await ui.stat('Unfinished records3')
      await ui.see('merchant-7')
      assert.equal(await ui.page.locator('main img, main b').count(), 0)
      await ui.screenshot('waiting-keys')
      await ui.press('Retry all')
      await ui.confirm('Confirm', 'The request was stored')
      await ui.see('retry requested')
      assert.equal((await owner.requests()).length, 1)
    },
  )

  await t.test('a dead letter is resent to a chosen topic as the original record', async () => {
    const value = Uint8Array.of(0xff, 0)
    const headers = { own: 'h', 'eastguard.dead-letter.topic': 'mail' }
    await client.producer().sendBatch([
      { topic: 'failed', key: 'k', value, headers },
      { topic: 'failed', value, headers: { 'eastguard.dead-letter.part': '1/2' } },
    ])
    await ui.open('topics/failed/records?partition=0&offset=0')
    await ui.review('Resend', { topic: 'mail' })
    await ui.see('Every group that reads the topic gets it again')
    await ui.press('Cancel')
    await ui.review('Resend', { topic: 'again' }, 'resend')
    await ui.confirm('Confirm', 'at offset 0 of again')
    const found = []
    for await (const each of client.consumer({ topic: 'again', stopAtEnd: true }))
      found.push([
        [...(each.key ?? [])],
        [...(each.value ?? [])],
        each.headers.map(({ key }) => key),
      ])
    assert.deepEqual(found, [[[0x6b], [0xff, 0], ['own']]])
    await ui.open('topics/failed/records?partition=0&offset=1')
    await ui.page.reload()
    await ui.isBlocked('Resend', /only a part/)
  })

  await t.test('a search with exactly one page of matches does not offer more', async () => {
    await client
      .producer()
      .sendBatch(numbers(150).map((i) => ({ topic: 'mail', value: i < 100 ? 'match' : 'other' })))
    await ui.open('topics/mail/records?from=earliest&contains=match')
    await ui.see(/^100 shown, 155 scanned/)
    assert.equal(await ui.page.getByRole('button', { name: 'Continue reading' }).count(), 0)
  })
}
