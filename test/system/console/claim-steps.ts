// What the console says when it cannot know, and where the obvious action would do harm.

import assert from 'node:assert/strict'
import type { TestContext } from 'node:test'
import type { GroupConsumer } from '../../../src/index.ts'
import { lossyProxy } from './lossy-proxy.ts'
import { produce, type Scene } from './scene.ts'

export async function claimSteps(t: TestContext, scene: Scene): Promise<void> {
  await batchSteps(t, scene)
  await lostAnswerSteps(t, scene)
  await topicSteps(t, scene)
  await brokerSteps(t, scene)
}

async function valuesOf({ client }: Scene, topic: string): Promise<string[]> {
  const values = []
  for await (const { value } of client.consumer({ topic, stopAtEnd: true }))
    values.push(String(value))
  return values
}

async function batchSteps(t: TestContext, scene: Scene): Promise<void> {
  const { ui, client } = scene
  for (const topic of ['jobs', 'dead'])
    await client.admin().createTopic(topic, { policy: { partitions: 1 } })

  await t.test(
    'the user chooses the record of a batch to give up, and cannot retry it',
    async () => {
      await client
        .producer()
        .sendBatch(['good', 'bad', 'fine'].map((value) => ({ topic: 'jobs', value })))
      const done: string[] = []
      const run = (consumer: GroupConsumer): Promise<void> =>
        consumer.run({
          retry: { attempts: Infinity, backoffMs: 3_600_000, backoffMaxMs: 3_600_000 },
          deadLetterTopic: 'dead',
          eachBatch({ records }) {
            const values = records.map(({ value }) => String(value))
            if (values.includes('bad')) throw new Error('cannot parse')
            done.push(...values)
          },
        })
      await client.admin().resetOffsets('batcher', 'earliest', { topic: 'jobs' })
      await using first = client.consumer({ group: 'batcher', topic: 'jobs' })
      const running = run(first)
      await ui.open('groups/batcher')
      await ui.see('cannot parse')
      await first.close()
      await running
      await ui.press('Give up one of offsets 0–2')
      assert.equal(await ui.dialog.getByLabel('Offset to give up').inputValue(), '')
      await ui.dialog.getByRole('row', { name: /bad/ }).getByRole('radio').check()
      await ui.screenshot('give-up-batch')
      await ui.press('Review')
      await ui.see('Give up offset 1 in partition 0')
      await ui.confirm('Give up', 'The request was stored')
      await ui.see('give-up requested')
      await ui.isBlocked('Retry offsets 0–2', /was given up/)
      await run(client.consumer({ group: 'batcher', topic: 'jobs', stopAtEnd: true }))
      assert.deepEqual([done, await valuesOf(scene, 'dead')], [['good', 'fine'], ['bad']])
    },
  )

  await t.test('the groups . and .. are sorted by lag, opened and deleted', async () => {
    await client.admin().resetOffsets('.', { offset: 2 }, { topic: 'jobs' })
    await client.admin().resetOffsets('..', { offset: 0 }, { topic: 'jobs' })
    await ui.follow('Groups')
    await ui.press('Lag')
    await ui.page.locator('tbody tr:first-child', { hasText: /^\.\.empty/ }).waitFor()
    assert.deepEqual(await ui.page.locator('tbody a').allTextContents(), ['..', '.', 'batcher'])
    await ui.follow('.')
    await ui.stat('Total lag1')
    await ui.open('groups/..')
    await ui.stat('Total lag3')
    await ui.press('Delete group')
    await ui.confirm('Delete group', 'Deleted ..', '..')
    assert.deepEqual(
      (await client.admin().listGroups()).map(({ group }) => group),
      ['.', 'batcher'],
    )
  })
}

async function lostAnswerSteps(t: TestContext, scene: Scene): Promise<void> {
  const { ui, client } = scene
  const direct = ui.page.url()
  using proxy = await lossyProxy(scene.cluster.broker(0).httpPort)
  await ui.page.goto(`http://127.0.0.1:${proxy.port}/`)
  const buttons = (): Promise<string[]> => ui.dialog.getByRole('button').allTextContents()

  await t.test(
    'after a lost answer, an action may have happened and is not offered again',
    async () => {
      await ui.open('topics')
      proxy.loseNextAnswer()
      await ui.review('Create topic', { name: 'plain', partitions: '1' })
      await ui.confirm('Confirm', 'The change may have been made')
      assert.deepEqual(await buttons(), ['Close'])
      await ui.close()
      await ui.follow('plain')
      proxy.loseNextAnswer()
      await ui.review('Publish record', { value: 'once' })
      await ui.confirm('Confirm', 'The record may have been stored')
      await ui.screenshot('lost-answer')
      assert.deepEqual([await buttons(), await valuesOf(scene, 'plain')], [['Close'], ['once']])
      await ui.close()
    },
  )

  await t.test('with a deduplication window, publishing again stores the record once', async () => {
    await client
      .admin()
      .createTopic('unique', { policy: { partitions: 4, deduplicationWindowMs: 600_000 } })
    await ui.open('topics/unique')
    await ui.stat('Partitions4')
    proxy.loseNextAnswer()
    await ui.review('Publish record', { value: 'once' })
    await ui.see('The record also gets a deduplication id in its headers')
    await ui.confirm('Confirm', 'It is safe to confirm again')
    await ui.confirm('Confirm', 'at offset 0 of unique')
    assert.deepEqual(await valuesOf(scene, 'unique'), ['once'])
  })
  await ui.page.goto(direct)
}

async function topicSteps(t: TestContext, { ui, client }: Scene): Promise<void> {
  const admin = client.admin()

  await t.test('a deleted name points to Undo, which warns of the expired records', async () => {
    await admin.alterConfig({ undo_window_ms: '1d' })
    await admin.createTopic('brief', { policy: { partitions: 1, retentionMs: 1000 } })
    await produce(client, 'brief', 1)
    await admin.deleteTopic('brief')
    const expiry = ui.page.waitForTimeout(1100)
    await ui.open('topics')
    await ui.review('Create topic', { name: 'brief' })
    await ui.confirm('Confirm', 'press Undo or Purge under Pending removals')
    assert.doesNotMatch(await ui.dialog.innerText(), /eg-cli/)
    await ui.close()
    await expiry
    await ui.press('Undo brief')
    await ui.see("All its records are past the topic's retention")
    assert.doesNotMatch(await ui.dialog.innerText(), /with its records/)
    await ui.screenshot('undo-expired')
    await ui.confirm('Undo anyway', 'Restored brief')
  })
}

async function brokerSteps(t: TestContext, { ui, cluster }: Scene): Promise<void> {
  await t.test('a draining broker that still votes has the warning of the CLI', async () => {
    await ui.open('brokers/3')
    await ui.see('The cluster keeps working if you stop this broker and no other')
    await ui.press('Drain broker')
    await ui.confirm('Start draining', 'Broker 3 is draining')
    await ui.see(/No member can take their votes in \d+ shards?/)
    await ui.screenshot('still-votes')
    await ui.press('Stop draining')
    await ui.confirm('Confirm', 'Broker 3 is a member again')
  })

  await t.test("when the page's own broker hangs, the figures are marked as old", async () => {
    await ui.follow('Cluster')
    await ui.stat('Brokers alive3 of 3')
    const pid = cluster.broker(0).pid ?? assert.fail()
    process.kill(pid, 'SIGSTOP')
    try {
      // Well before the request itself times out.
      await ui.page.getByText('The data below is out of date').waitFor({ timeout: 25_000 })
      await ui.see('The broker has not answered since')
      await ui.see(/^Unknown$/)
      await ui.stat('Brokers alive– of 3')
      await ui.screenshot('hung-broker')
    } finally {
      process.kill(pid, 'SIGCONT')
    }
    await ui.page.getByText('The data below is out of date').waitFor({ state: 'detached' })
  })
}
