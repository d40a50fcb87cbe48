import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { IdTable } from '../../../src/core/producers/id-table.ts'
import { DEFAULT_MEMORY_BYTES, memoryLimits } from '../../../src/model/memory-limits.ts'
import type { Cluster } from '../../../src/sim/cluster.ts'
import { numbers } from '../../support/groups/records.ts'
import { alertOf, simulate } from '../../support/simulate.ts'
import { crashBroker, ONE_BROKER, values } from '../groups/support.ts'

const POLICY = { partitions: 4, deduplicationWindowMs: 3_600_000, deduplicationMode: 'id' } as const
/** Room for 1,000 ids. */
const SMALL = { memory: { ...memoryLimits(DEFAULT_MEMORY_BYTES), idBytes: 40_000 } }
const FULL = { code: 'DEDUPLICATION_FULL', message: /broker \d+ .* raise its memory_bytes/ }

/** Returns the number of duplicates, once the brokers have counted the ids. */
async function send(c: Cluster, topic: string, from: number, count = 1): Promise<number> {
  await using producer = c.client.producer()
  const places = await producer.sendBatch(
    numbers(count).map((n) => ({
      topic,
      partition: (from + n) % 4,
      value: '',
      deduplicationId: `${from + n}`,
    })),
  )
  await c.sleep(2000)
  return places.filter(({ duplicate }) => duplicate).length
}

test('a broker whose ids fill their budget refuses its largest topic first, and evicts nothing', () =>
  simulate(ONE_BROKER, { settings: SMALL }, async (c) => {
    for (const name of ['large', 'small']) await c.admin.createTopic(name, { policy: POLICY })
    await send(c, 'large', 0, 690)
    assert.equal(await alertOf(c, 'DeduplicationFilling'), undefined)
    await send(c, 'small', 0, 309)
    await send(c, 'large', 690)
    await assert.rejects(send(c, 'large', 691), FULL)
    assert.match(String(await alertOf(c, 'DeduplicationFilling')), /100% of its memory/)
    await send(c, 'small', 309, 50)
    await assert.rejects(send(c, 'small', 359), FULL)
    await crashBroker(c)
    await c.sleep(10_000)
    await assert.rejects(send(c, 'small', 359), FULL)
    assert.equal(await send(c, 'large', 0, 691), 691)
    await c.client.producer().send({ topic: 'large', value: 'without an id' })
    await c.admin.deleteTopic('large')
    await c.sleep(10_000)
    await send(c, 'small', 359)
  }))

test('a split does not count ids twice, and strict ids take more of the budget', () =>
  simulate(ONE_BROKER, { settings: SMALL }, async (c) => {
    await c.admin.createTopic('t', { policy: { ...POLICY, deduplicationMode: 'strict' } })
    await send(c, 't', 0, 400)
    await c.admin.splitRange('t', 0)
    await c.sleep(2000)
    assert.equal(c.machine().metrics.readGauge('eastguard_deduplication_memory_ratio'), 0.5)
  }))

for (const small of numbers(3))
  test(`the leader keeps the budget of replica ${small}, and frees the expired ids of an idle topic`, () =>
    simulate({ settings: (broker) => (broker === small ? SMALL : {}) }, async (c) => {
      const policy = { ...POLICY, replicationFactor: 3, deduplicationWindowMs: 20_000 }
      for (const name of ['idle', 't']) await c.admin.createTopic(name, { policy })
      await send(c, 't', 0)
      await send(c, 'idle', 0, 1100)
      await assert.rejects(send(c, 't', 1), FULL)
      await c.sleep(30_000)
      assert.equal(c.machine(small).metrics.readGauge('eastguard_deduplication_memory_ratio'), 0)
      await send(c, 't', 1)
      assert.equal((await values(c, 'idle')).length, 1100)
    }))

/** Each id counts as 1 % of a range. */
function magnifyIds(t: TestContext): void {
  t.mock.method(IdTable.prototype, 'sizeAt', function (this: IdTable) {
    return this.size * 11_000
  })
}

for (const [policy, expected] of [
  [{}, 4],
  [{ maxRanges: 2 }, 2],
  [{ splitBytesPerSecond: -1 }, 1],
  [{ rangeMode: 'fixed' }, 1],
] as const)
  test(`ids split a topic with ${JSON.stringify(policy)} into ${expected}, and are all remembered`, (t) =>
    simulate(async (c) => {
      magnifyIds(t)
      await c.admin.createTopic('t', { policy: { ...POLICY, replicationFactor: 3, ...policy } })
      const activeRanges = async (): Promise<number> =>
        (await c.admin.describeTopic('t')).ranges.filter(({ state }) => state === 'active').length
      await send(c, 't', 0, 59)
      assert.equal(await activeRanges(), 1)
      await send(c, 't', 59, 200)
      await c.sleep(10_000)
      assert.equal(await activeRanges(), expected)
      assert.equal(await send(c, 't', 0, 259), 259)
      assert.ok(!c.logs.some(({ message }) => message === 'postponed a range split'))
    }))
