import assert from 'node:assert/strict'
import { test } from 'node:test'
import type {
  ApiGroup,
  ApiList,
  ApiListedGroup,
  ApiPartition,
  ApiTrimmed,
} from '../../../src/model/http-api.ts'
import type { Cluster } from '../../../src/sim/cluster.ts'
import { unsecured, WITH_HTTP } from '../../support/setups.ts'
import { simulate } from '../../support/simulate.ts'
import { HttpClient } from '../listeners/http/client.ts'

/** Gives the distinct values of "lag + held back" that the SDK, the metrics and these brokers report for group g. */
type Figures = (brokers?: readonly number[]) => Promise<string[]>

function withGroup(
  partitions: number,
  run: (cluster: Cluster, figures: Figures) => Promise<void>,
): Promise<void> {
  return simulate(unsecured(3, WITH_HTTP), async (cluster) => {
    const admin = cluster.connect().admin()
    await admin.createTopic('t', { policy: { partitions } })
    await admin.resetOffsets('g', 'earliest', { topic: 't' })
    await run(cluster, async (brokers = [0, 1, 2]) => {
      await cluster.sleep(30_000)
      const texts = await Promise.all(brokers.map((i) => cluster.machine(i).metrics.render()))
      assert.doesNotMatch(texts.join(), /group="producer:/)
      const metric = (name: string) =>
        new RegExp(`group_${name}_records\\{group="g"\\} (\\d+)`).exec(texts.join())?.[1]
      const found: ({ lag: unknown; heldBack: unknown } | null | undefined)[] = [
        await admin.describeGroup('g'),
        { lag: metric('lag'), heldBack: metric('held_back') },
      ]
      for (const broker of brokers) {
        const http = new HttpClient(cluster, {}, broker)
        const groups = await http.ok<ApiList<ApiListedGroup>>('GET /v1/groups?status=true')
        const group = await http.ok<ApiGroup>('GET /v1/groups/g')
        const { items } = await http.ok<ApiList<ApiPartition>>(
          `GET /v1/topics/t/partitions?skip=${partitions - 1}`,
        )
        found.push(groups.items[0]?.status, group, { lag: group.lag, heldBack: items[0]?.heldBack })
      }
      return [...new Set(found.map((each) => [each?.lag, each?.heldBack].join(' + ')))]
    })
  })
}

const LONG = { transactionalId: 'a', transactionTimeoutMs: 600_000 }

test('held-back records are reported by every broker, after a split and a fail-over too [long]', () =>
  withGroup(2, async (cluster, figures) => {
    const client = cluster.connect()
    const record = { topic: 't', partition: 1, value: 'v' }
    const producer = client.producer(LONG)
    await producer.transaction((tx) => tx.send(record))
    assert.deepEqual(await figures(), ['1 + 0'])
    let running = [0, 1, 2]
    await producer.transaction(async (tx) => {
      await tx.send(record)
      await client.producer().sendBatch(Array.from({ length: 1000 }, () => record))
      assert.deepEqual(await figures(), ['1 + 1001'])
      const [, right] = await client.admin().splitRange('t', 0)
      assert.deepEqual(await figures(), ['1 + 1001'])
      const leader = cluster.indexOf(right.segments.at(-1)?.replicas[0])
      await cluster.stop(leader)
      running = running.filter((i) => i !== leader)
      assert.deepEqual(await figures(running), ['1 + 1001'])
    })
    assert.deepEqual(await figures(running), ['1003 + 0'])
  }))

test('held-back records are reported for more partitions than one request takes [long]', () =>
  withGroup(1200, async (cluster, figures) => {
    await cluster
      .connect()
      .producer(LONG)
      .transaction(async (tx) => {
        await tx.send({ topic: 't', partition: 1199, value: 'v' })
        assert.deepEqual(await figures([0, 1, 2]), ['0 + 1'])
        const starts = await cluster.connect().admin().deleteRecords('t', 'latest')
        assert.deepEqual(
          starts.filter(({ heldBack }) => heldBack !== undefined),
          [{ partition: 1199, offset: 0, timestamp: -1, heldBack: 1 }],
        )
      })
  }))

test('an aborted transaction at the end of a partition leaves no lag once the group has read it [long]', () =>
  withGroup(1, async (cluster, figures) => {
    const client = cluster.connect()
    const consumer = client.consumer({ group: 'g', topic: 't' })
    const running = consumer.run({ eachRecord: () => {} })
    const producer = client.producer(LONG)
    await producer.transaction((tx) => tx.send({ topic: 't', value: 'committed' }))
    const aborted = producer.transaction(async (tx) => {
      await tx.send({ topic: 't', value: 'aborted' })
      assert.deepEqual(await figures(), ['0 + 1'])
      throw new Error('abort')
    })
    await assert.rejects(aborted, { message: 'abort' })
    assert.deepEqual(await figures(), ['0 + 0'])
    await consumer.close()
    await running
  }))

test('a deletion says what an open transaction kept, and what it took from one', () =>
  simulate(unsecured(1, WITH_HTTP), async (cluster) => {
    const client = cluster.connect()
    const admin = client.admin()
    const http = new HttpClient(cluster)
    await admin.createTopic('t', { policy: { partitions: 1 } })
    const at = (timestamp: number) => ({ topic: 't', value: 'v', timestamp })
    const trim = async (before: unknown): Promise<unknown> =>
      (await http.ok<ApiTrimmed>('POST /v1/topics/t/trim', { before })).partitions[0]?.heldBack
    await client.producer().send(at(10))
    await client.producer({ transactionalId: 'a' }).transaction(async (tx) => {
      await tx.send(at(20))
      await client.producer().sendBatch([30, 40, 50].map(at))
      const start = { partition: 0, offset: 1, timestamp: -1 }
      for (const [timestamp, heldBack] of [
        [20, undefined],
        [40, 2],
        [60, 4],
      ] as const) {
        const [result] = await admin.deleteRecords('t', { timestampMs: timestamp })
        assert.deepEqual(result, { ...start, ...(heldBack && { heldBack }) })
        assert.equal(await trim({ timestamp }), heldBack)
      }
      assert.deepEqual(await admin.deleteRecords('t', 'latest'), [{ ...start, heldBack: 4 }])
      assert.equal(await trim('latest'), 4)
      const refused = await http.send('POST /v1/topics/t/trim', { before: { offset: 3 } })
      assert.match(refused.body.error?.message ?? '', /a transaction is open at offset 1/)
      assert.deepEqual(await admin.deleteRecords('t', 1), [start])
      assert.deepEqual(await admin.deleteRecords('t', 3), [
        { ...start, offset: 3, deletedUnstable: 2 },
      ])
    })
  }))

test("lag counts removed records everywhere, and a named producer's generation nowhere", () =>
  withGroup(1, async (cluster, figures) => {
    const records = Array.from({ length: 50 }, () => ({ topic: 't', value: 'v' }))
    await cluster.client.producer({ name: 'p' }).sendBatch(records)
    await cluster.admin.deleteRecords('t', 20)
    assert.deepEqual(await figures(), ['50 + 0'])
    const { partitions } = await cluster.admin.describeGroup('producer:p')
    const { lag } = await new HttpClient(cluster).ok<ApiGroup>('GET /v1/groups/producer:p')
    assert.deepEqual([partitions[0]?.lag, lag], [null, null])
  }))
