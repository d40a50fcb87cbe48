import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { ProducerRecord, RecordPlace } from '../../../src/client/api.ts'
import { headerValue } from '../../../src/client/headers.ts'
import { ID_HEADER, RANGE_IDS_MAX } from '../../../src/model/batch/deduplication.ts'
import type { Cluster } from '../../../src/sim/cluster.ts'
import { numbers } from '../../support/groups/records.ts'
import { simulate } from '../../support/simulate.ts'
import { crashBroker, ONE_BROKER, values } from '../groups/support.ts'

const POLICY = { partitions: 1, deduplicationWindowMs: 3_600_000 }
const REPLICATED = { ...POLICY, replicationFactor: 3 }

/** A value that starts with '-' has no id. Any other is its own id. */
function recordOf(value: string): ProducerRecord {
  return { topic: 't', value, deduplicationId: value.startsWith('-') ? undefined : value }
}

function shown(places: readonly RecordPlace[]): string {
  return places.map(({ offset, duplicate }) => `${offset}${duplicate ? 'd' : ''}`).join(' ')
}

async function send(c: Cluster, ids: string, options: object = {}): Promise<string> {
  await using client = c.connect()
  return shown(await client.producer(options).sendBatch(ids.split(' ').map(recordOf)))
}

function withWindow(policy: object, body: (c: Cluster) => Promise<void>): Promise<void> {
  return simulate(ONE_BROKER, async (c) => {
    await c.admin.createTopic('t', { policy: { ...POLICY, ...policy } })
    await body(c)
  })
}

for (const options of [
  {},
  { maxBatchRecords: 2 },
  { codec: 'gzip' },
  { idempotent: false },
  { name: 'n' },
])
  test(`duplicates get the first offset, and the other records keep their order, with ${JSON.stringify(options)}`, () =>
    withWindow({}, async (c) => {
      assert.equal(await send(c, 'a b', options), '0 1')
      assert.equal(await send(c, '-x -y b c c a -z -z c d', options), '2 3 1d 4 4d 0d 5 6 4d 7')
      assert.equal((await values(c, 't')).join(' '), 'a b -x -y c -z -z d')
    }))

test('the rest of a full batch still fits when its first record has a distant timestamp', () =>
  withWindow({ maxMessageBytes: 1024 }, async (c) => {
    await send(c, 'a')
    const old = { ...recordOf('-'), timestamp: 0 }
    await c.client
      .producer()
      .sendBatch([recordOf('a'), old, ...numbers(90).map(() => recordOf('-'))])
    assert.equal((await values(c, 't')).length, 92)
  }))

test('80 racing clients store each id once, and all learn its place', () =>
  simulate({ warmUpMs: 5000 }, async (c) => {
    await c.admin.createTopic('t', { policy: { ...REPLICATED, partitions: 4 } })
    const results = await Promise.all(
      numbers(80).map((from) =>
        c
          .connect()
          .producer()
          .sendBatch(numbers(21).map((n) => recordOf(`${from + n}`))),
      ),
    )
    const stored = new Map<string, string>()
    for await (const { partition, offset, value } of c.client.consumer({
      topic: 't',
      stopAtEnd: true,
    }))
      stored.set(`${partition} ${offset}`, String(value))
    assert.deepEqual(
      [stored.size, results.flat().filter((each) => !each.duplicate).length],
      [100, 100],
    )
    for (const [from, places] of results.entries())
      for (const [n, { partition, offset }] of places.entries())
        assert.equal(stored.get(`${partition} ${offset}`), `${from + n}`)
  }))

test('a duplicate is answered only once the first record is committed', () =>
  simulate({ warmUpMs: 5000 }, async (c) => {
    await c.admin.createTopic('t', { policy: REPLICATED })
    const producers = numbers(2).map(() => c.connect().producer())
    for (const each of producers) await each.send(recordOf('-'))
    const { ranges } = await c.admin.describeTopic('t')
    const follower = c.machine(c.indexOf(ranges[0]?.segments.at(-1)?.replicas[1])).lastProcess
    follower.pause()
    const sends = producers.map((each) => each.send(recordOf('a')))
    assert.equal(await Promise.race([...sends, c.sleep(100)]), undefined)
    follower.resume()
    assert.match(shown(await Promise.all(sends)), /^(2 2d|2d 2)$/)
  }))

test('ids outlast a fail-over, a split, a merge, compaction, deletion and a restart of all brokers', () =>
  simulate({ warmUpMs: 5000 }, async (c) => {
    await c.admin.createTopic('t', {
      policy: { ...REPLICATED, partitions: 4, cleanupPolicy: 'compact,delete' },
    })
    const producer = c.client.producer()
    const ranges = async () =>
      (await c.admin.describeTopic('t')).ranges.filter(({ state }) => state === 'active')
    let known: string[] = []
    const check = async (): Promise<void> => {
      const places = await producer.sendBatch(
        numbers(known.length + 30).map((n) => ({ ...recordOf(`${n}`), key: `k${n % 9}` })),
      )
      const all = places.map(({ partition, offset }) => `${partition} ${offset}`)
      assert.deepEqual(
        all.filter((_, n) => places[n]?.duplicate),
        known,
      )
      known = all
    }
    await check()
    const leader = c.indexOf((await ranges())[0]?.segments.at(-1)?.replicas[0])
    c.kill(leader)
    await check()
    await c.start(leader)
    await c.admin.splitRange('t', 0)
    await check()
    await c.admin.mergeRanges('t', 1, 2)
    await check()
    await c.admin.compactTopic('t')
    await c.admin.deleteRecords('t', 'latest')
    for (const broker of numbers(3)) c.kill(broker)
    await c.startAll()
    await check()
  }))

test("a duplicate is answered behind another producer's open transaction, and after its abort", () =>
  withWindow({}, async (c) => {
    const aborted = c.client.producer({ transactionalId: 'x' }).transaction(async (tx) => {
      await tx.send(recordOf('-x'))
      assert.deepEqual([await send(c, 'a'), await send(c, 'a')], ['1', '1d'])
      throw new Error('on purpose')
    })
    await assert.rejects(aborted, /on purpose/)
    assert.deepEqual([await send(c, 'a'), await values(c, 't')], ['1d', ['a']])
  }))

test('an id keeps the window with which it was stored', () =>
  withWindow({ deduplicationWindowMs: 10_000 }, async (c) => {
    await send(c, 'a')
    await c.admin.alterTopic('t', { deduplicationWindowMs: 2000 })
    await send(c, 'b')
    await c.sleep(9700)
    // The idle range has stored its time at offsets of its own.
    const [a, b] = (await send(c, 'a b')).split(' ')
    assert.equal(a, '0d')
    await c.sleep(1000)
    assert.match(await send(c, 'a b'), new RegExp(`^\\d+ ${b}d$`))
    assert.deepEqual(await values(c, 't'), ['a', 'b', 'b', 'a'])
  }))

test('readers see the id as a header, and a copy of that header asks for nothing', () =>
  withWindow({ deduplicationMode: 'id' }, async (c) => {
    await send(c, 'a')
    const { value: first } = await c.client.consumer({ topic: 't' })[Symbol.asyncIterator]().next()
    assert.equal(String(headerValue(first, ID_HEADER)), 'a')
    const records = [recordOf('b'), first, recordOf('a'), first, { ...first, deduplicationId: 'b' }]
    assert.equal(shown(await c.client.producer().sendBatch(records)), '1 2 0d 3 1d')
  }))

test('a topic without a window refuses only the records that have ids', () =>
  withWindow({ deduplicationWindowMs: 0 }, async (c) => {
    await assert.rejects(send(c, '-x a -y -z', { maxBatchRecords: 3 }), {
      code: 'DEDUPLICATION_DISABLED',
    })
    assert.deepEqual(await values(c, 't'), ['-x', '-y', '-z'])
  }))

test('ids are refused if they are malformed, or in a transaction or pipeline, or without acks all', () =>
  withWindow({}, async (c) => {
    for (const id of ['', '\ud800', 'x'.repeat(513), 7, {}])
      await assert.rejects(
        c.client.producer().send({ ...recordOf('a'), deduplicationId: id as string }),
        { code: 'INVALID_ARGUMENT' },
      )
    for (const acks of ['0', '1'])
      await assert.rejects(send(c, 'a', { acks }), { code: 'INVALID_ACKS' })
    await assert.rejects(
      c.client.producer({ transactionalId: 'x' }).transaction((tx) => tx.send(recordOf('a'))),
      /a transaction cannot send a deduplicationId/,
    )
    await c.admin.createTopic('in')
    await c.client.producer().send({ topic: 'in', value: 'v' })
    const input = { group: 'g', topic: 'in' }
    await assert.rejects(
      c.client.pipeline({ input, output: { topic: 't' }, transform: () => recordOf('a') }).run(),
      /a pipeline cannot send a deduplicationId/,
    )
    assert.equal(await send(c, `a ${'x'.repeat(512)}`), '0 1')
  }))

test('a full range refuses new ids, forgets none, and expires them although its broker keeps restarting [long]', () =>
  withWindow({ deduplicationWindowMs: 50_000 }, async (c) => {
    const producer = c.client.producer()
    const startMs = c.now
    for (let from = 0; from < RANGE_IDS_MAX; from += 20_000)
      await producer.sendBatch(numbers(20_000).map((n) => recordOf(`${from + n}`)))
    await assert.rejects(send(c, 'new'), {
      code: 'DEDUPLICATION_FULL',
      message: /range 0 of topic t .* one partition cannot split/,
    })
    let restarts = 0
    while (!(await send(c, 'new').catch(() => false))) {
      assert.ok(++restarts <= 4)
      await c.sleep(100)
      await crashBroker(c)
      assert.equal(await send(c, `0 ${RANGE_IDS_MAX - 1}`), `0d ${RANGE_IDS_MAX - 1}d`)
      await c.sleep(20_000)
    }
    assert.ok(restarts > 1 && c.now - startMs > 50_000)
    const rest: string[] = []
    const from = { offset: RANGE_IDS_MAX }
    for await (const { value } of c.client.consumer({ topic: 't', from, stopAtEnd: true }))
      rest.push(String(value))
    assert.deepEqual(rest, ['new'])
  }))
