import assert from 'node:assert/strict'
import { test } from 'node:test'
import { fullRangeRemedy } from '../../../src/broker/range/deduplication.ts'
import type { RecordPlace } from '../../../src/client/api.ts'
import type { Range, Topic } from '../../../src/core/metadata/types.ts'
import { RANGE_IDS_MAX } from '../../../src/model/batch/deduplication.ts'
import type { Cluster } from '../../../src/sim/cluster.ts'
import { numbers } from '../../support/groups/records.ts'
import { alertOf, simulate, warningsIn } from '../../support/simulate.ts'
import { crashBroker, ONE_BROKER } from '../groups/support.ts'

const POLICY = { partitions: 2, deduplicationWindowMs: 3_600_000 }
const QUICK_MERGES = { splitWindowMs: 1000, mergeWindowMs: 1000, splitBytesPerSecond: 2 ** 40 }
const PER_CENT = RANGE_IDS_MAX / 100

async function send(c: Cluster, from: number, count: number): Promise<readonly RecordPlace[]> {
  await using producer = c.client.producer()
  return await producer.sendBatch(
    numbers(count).map((n) => ({
      topic: 't',
      partition: (from + n) % 2,
      value: '',
      deduplicationId: `${from + n}`,
    })),
  )
}

async function activeRanges(c: Cluster): Promise<number> {
  return (await c.admin.describeTopic('t')).ranges.filter(({ state }) => state === 'active').length
}

function fillRatio(c: Cluster): number | undefined {
  return c.machine().metrics.readGauge('eastguard_deduplication_fill_ratio')
}

test('cold ranges merge by themselves only without a window', () =>
  simulate(ONE_BROKER, async (c) => {
    await c.admin.createTopic('t', { policy: { ...POLICY, ...QUICK_MERGES } })
    await c.admin.splitRange('t', 0)
    await c.sleep(20_000)
    assert.equal(await activeRanges(c), 2)
    await c.admin.alterTopic('t', { deduplicationWindowMs: 0 })
    await c.sleep(20_000)
    assert.equal(await activeRanges(c), 1)
  }))

test('ids age under a new leader that gets no request', () =>
  simulate(ONE_BROKER, async (c) => {
    await c.admin.createTopic('t', { policy: { ...POLICY, deduplicationWindowMs: 10_000 } })
    await send(c, 0, 1)
    for (const change of [() => c.admin.splitRange('t', 0), () => crashBroker(c)]) {
      await change()
      await c.sleep(20_000)
      assert.equal((await send(c, 0, 1))[0]?.duplicate, undefined)
    }
  }))

test('the fill ratio of an idle range follows a restart, a split and the deletion of its topic', () =>
  simulate(ONE_BROKER, async (c) => {
    await c.admin.createTopic('t', { policy: POLICY })
    const ratios: (number | undefined)[] = []
    for (const change of [
      () => send(c, 0, 2 * PER_CENT),
      () => crashBroker(c),
      () => c.admin.splitRange('t', 0),
      () => c.admin.deleteTopic('t'),
    ]) {
      await change()
      await c.sleep(10_000)
      ratios.push(fillRatio(c))
    }
    assert.deepEqual(ratios, [0.02, 0.02, 0.01, 0])
  }))

for (const [policy, remedy, splits] of [
  [{}, /^run: eg-cli split-range t 0$/, true],
  [{ maxRanges: 1 }, /^raise max_ranges, and run/, false],
  [{ partitions: 1 }, /one partition cannot split/, false],
  [{ rangeMode: 'fixed', partitions: 4, ranges: 2 }, /ranges cannot split/, false],
] as const)
  test(`the remedy for a full range agrees with the outcome of a split, with ${JSON.stringify(policy)}`, () =>
    simulate(ONE_BROKER, async (c) => {
      await c.admin.createTopic('t', { policy: { ...POLICY, ...policy } })
      const described = await c.admin.describeTopic('t')
      const topic = { active: described.ranges, ...described } as unknown as Topic
      assert.match(fullRangeRemedy(topic, topic.active[0] as Range), remedy)
      const split = c.admin.splitRange('t', 0)
      await (splits ? split : assert.rejects(split, { code: 'RANGE_FIXED' }))
    }))

test('a range that cannot split by itself raises an alert, a split makes room, and its halves cannot merge [long]', () =>
  simulate(ONE_BROKER, async (c) => {
    await c.admin.createTopic('t', { policy: { ...POLICY, splitBytesPerSecond: -1 } })
    const alert = () => alertOf(c, 'DeduplicationFilling')
    for (const filled of numbers(100)) {
      if (filled === 69) assert.equal(await alert(), undefined)
      if (filled === 75) assert.match(String(await alert()), /uses 75% of its room/)
      await send(c, filled * PER_CENT, PER_CENT)
    }
    await assert.rejects(send(c, RANGE_IDS_MAX, 1), {
      code: 'DEDUPLICATION_FULL',
      message: /range 0 of topic t .* run: eg-cli split-range t 0/,
    })
    await c.admin.splitRange('t', 0)
    await send(c, RANGE_IDS_MAX, 1)
    await assert.rejects(c.admin.mergeRanges('t', 1, 2), {
      code: 'DEDUPLICATION_FULL',
      retriable: false,
      message: /ranges 1 and 2 of topic t cannot merge: .* 1100001 /,
      hint: /keep both ranges/,
    })
    const places = await send(c, RANGE_IDS_MAX - 1, 4)
    assert.deepEqual(
      places.map(({ duplicate = false }) => duplicate),
      [true, true, false, false],
    )
    await c.admin.alterTopic('t', { ...QUICK_MERGES, deduplicationWindowMs: 0 })
    await c.sleep(120_000)
    assert.equal(await alert(), undefined)
    assert.equal(c.logs.filter(({ message }) => message === 'merging two cold ranges').length, 1)
    assert.deepEqual(warningsIn(c), ['a range is filling with deduplication ids', 'an alert fired'])
  }))

test('a segment rolls once it has taken more ids than a range holds [long]', () =>
  simulate(ONE_BROKER, async (c) => {
    await c.admin.createTopic('t', { policy: { ...POLICY, deduplicationWindowMs: 1000 } })
    for (const round of numbers(103)) {
      await send(c, round * PER_CENT, PER_CENT)
      await c.sleep(500)
      const { ranges } = await c.admin.describeTopic('t')
      assert.equal(ranges[0]?.segments.length, round < 100 ? 1 : 2)
    }
  }))

test("the guide's topic takes more ids than a range holds, without a warning [long]", () =>
  simulate(ONE_BROKER, async (c) => {
    await c.admin.createTopic('t', {
      policy: { deduplicationWindowMs: 86_400_000, deduplicationMode: 'strict' },
    })
    const producer = c.client.producer()
    const sendRound = (round: number) =>
      producer.sendBatch(
        numbers(PER_CENT).map((n) => ({
          topic: 't',
          key: `${n}`,
          value: '',
          deduplicationId: `${round}`,
        })),
      )
    for (const round of numbers(102)) {
      await sendRound(round)
      await c.sleep(500)
    }
    assert.ok((await sendRound(0)).every(({ duplicate }) => duplicate))
    assert.deepEqual([await activeRanges(c), warningsIn(c)], [2, []])
  }))
