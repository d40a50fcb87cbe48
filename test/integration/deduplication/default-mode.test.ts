import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { PolicyChanges } from '../../../src/client/api.ts'
import { topicId as asTopicId } from '../../../src/model/ids.ts'
import type { Cluster } from '../../../src/sim/cluster.ts'
import { numbers } from '../../support/groups/records.ts'
import { atLevel } from '../../support/setups.ts'
import { simulate } from '../../support/simulate.ts'
import { ONE_BROKER, values } from '../groups/support.ts'

const WINDOW = { deduplicationWindowMs: 3_600_000 }

async function modeOf(c: Cluster, topic: string): Promise<string | undefined> {
  return (await c.admin.describeTopic(topic)).policy.deduplicationMode
}

test('with only a window, 200 keys with the same ten ids store 2,000 records', () =>
  simulate(ONE_BROKER, async (c) => {
    await c.admin.createTopic('created', { policy: WINDOW })
    await c.admin.createTopic('altered')
    await c.admin.alterTopic('altered', WINDOW)
    for (const topic of ['created', 'altered']) {
      const records = numbers(2000).map((n) => ({
        topic,
        key: `customer-${Math.floor(n / 10)}`,
        value: 'due',
        deduplicationId: `invoice-${n % 10}`,
      }))
      await c.client.producer().sendBatch(records)
      assert.equal((await values(c, topic)).length, 2000)
    }
  }))

test('the mode id is stored, whether it is set before, with or after the window', () =>
  simulate(ONE_BROKER, async (c) => {
    const id = { deduplicationMode: 'id' } as const
    const orders: PolicyChanges[][] = [[id, WINDOW], [{ ...id, ...WINDOW }], [WINDOW, id, WINDOW]]
    for (const [i, [policy = {}, ...later]] of orders.entries()) {
      await c.admin.createTopic(`t${i}`, { policy })
      for (const changes of later) await c.admin.alterTopic(`t${i}`, changes)
      await c.sleep(10_000)
      assert.equal(await modeOf(c, `t${i}`), 'id')
    }
  }))

test('a topic without a stored mode becomes strict at level 6, and its ids still count', () => {
  let level = 5
  return simulate({ brokers: 3, settings: () => atLevel(level) }, async (c) => {
    const upgrade = async (): Promise<void> => {
      level++
      for (const machine of c.machines) {
        await machine.stop()
        machine.start()
        await c.sleep(5000)
      }
      await c.sleep(20_000)
    }
    const send = async (key: string, deduplicationId: string): Promise<boolean> =>
      (await c.client.producer().send({ topic: 'old', key, value: 'v', deduplicationId }))
        .duplicate === true
    // As release 0.4.0 stored a window.
    for (const topic of ['old', 'chosen']) {
      const { topicId } = await c.admin.createTopic(topic, { policy: { partitions: 1 } })
      const { metadata } = c.machine(0).internals.parts
      await metadata.propose({ kind: 'AlterTopic', topicId: asTopicId(topicId), changes: WINDOW })
    }
    await c.admin.createTopic('plain')
    await c.admin.alterTopic('chosen', { deduplicationMode: 'id' })
    await c.admin.alterTopic('old', { deduplicationWindowMs: 7_200_000 })
    await c.admin.createTopic('new', { policy: WINDOW })
    const modes = () => Promise.all(['old', 'chosen', 'new', 'plain'].map((t) => modeOf(c, t)))
    assert.deepEqual(await modes(), [undefined, 'id', 'strict', undefined])
    assert.deepEqual([await send('a', '1'), await send('b', '1')], [false, true])
    await assert.rejects(
      c.admin.createTopic('old', { ifNotExists: true, policy: { deduplicationMode: 'strict' } }),
      /deduplication_mode is id, not strict/,
    )

    await upgrade()
    assert.deepEqual(await modes(), ['strict', 'id', 'strict', undefined])
    assert.equal(await send('a', '1'), true)
    assert.deepEqual([await send('a', '2'), await send('b', '2')], [false, false])
  })
})
