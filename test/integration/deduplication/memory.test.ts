import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { ID_ENTRY_BYTES } from '../../../src/core/producers/id-queue.ts'
import { IdTable } from '../../../src/core/producers/id-table.ts'
import type { Cluster } from '../../../src/sim/cluster.ts'
import { numbers } from '../../support/groups/records.ts'
import { simulate } from '../../support/simulate.ts'

const IDS = 24_000
const PIECE_BYTES = 256 * 1024
/** All brokers have become voters, so the cluster can lose one. */
const SETTLED = { warmUpMs: 15_000 }
const POLICY = { partitions: 2, replicationFactor: 3, deduplicationWindowMs: 3_600_000 }

/** Returns the number of duplicates. */
async function sendIds(c: Cluster, every = 1): Promise<number> {
  await using producer = c.client.producer()
  const places = await producer.sendBatch(
    numbers(IDS)
      .filter((n) => n % every === 0)
      .map((n) => ({ topic: 't', partition: n % 2, value: '', deduplicationId: `${n}` })),
  )
  return places.filter(({ duplicate }) => duplicate).length
}

async function roll(c: Cluster): Promise<void> {
  await c.admin.alterTopic('t', { segmentEntries: 1 })
  for (const value of 'ab') await c.client.producer().send({ topic: 't', value })
}

async function killLeader(c: Cluster): Promise<void> {
  const { ranges } = await c.admin.describeTopic('t')
  c.kill(c.indexOf(ranges[0]?.segments.at(-1)?.replicas[0]))
}

async function restartAll(c: Cluster): Promise<void> {
  await c.startAll()
  for (const broker of numbers(3)) c.kill(broker)
  await c.startAll()
}

/** Collects the sizes of the buffers larger than a piece that are allocated for range states. */
function largeBuffers(t: TestContext): readonly number[] {
  const sizes: number[] = []
  const original = Uint8Array
  globalThis.Uint8Array = new Proxy(original, {
    construct(target, args) {
      const [size] = args as unknown[]
      if (typeof size === 'number' && size > PIECE_BYTES) {
        const callers = new Error().stack?.split('\n').slice(2, 6).join() ?? ''
        if (/core\/producers|broker\/staging|range\/load|verifiedContent/.test(callers))
          sizes.push(size)
      }
      return Reflect.construct(target, args) as object
    },
  })
  t.after(() => void (globalThis.Uint8Array = original))
  return sizes
}

test('no broker holds an encoded copy of its ids through a roll, a fail-over, a restart, a split and a merge', (t) =>
  simulate(SETTLED, async (c) => {
    assert.ok((IDS / 2) * ID_ENTRY_BYTES > PIECE_BYTES)
    await c.admin.createTopic('t', { policy: POLICY })
    await sendIds(c)
    const sizes = largeBuffers(t)
    const split = () => c.admin.splitRange('t', 0)
    const merge = () => c.admin.mergeRanges('t', 1, 2)
    for (const change of [roll, killLeader, restartAll, split, merge]) {
      await change(c)
      assert.equal(await sendIds(c, 25), IDS / 25, change.name)
      assert.deepEqual(sizes, [], change.name)
    }
  }))

test('after a split, the tables of each broker hold every id once [long]', (t) =>
  simulate(SETTLED, async (c) => {
    const { mock } = t.mock.method(IdTable.prototype, 'expire')
    await c.admin.createTopic('t', { policy: POLICY })
    await sendIds(c)
    await c.admin.splitRange('t', 0)
    for (const partition of [0, 1])
      await c.client.producer().send({ topic: 't', partition, value: '' })
    await c.sleep(2000)
    const tables = new Set(mock.calls.map((call) => call.this as IdTable))
    assert.equal(
      [...tables].reduce((sum, { size }) => sum + size, 0),
      3 * IDS,
    )
  }))

test('a leader that dies while it sends its ids loses none, and leaves no partial files [long]', () =>
  simulate(SETTLED, async (c) => {
    await c.admin.createTopic('t', { policy: POLICY })
    await sendIds(c)
    const { ranges } = await c.admin.describeTopic('t')
    const leader = c.indexOf(ranges[0]?.segments.at(-1)?.replicas[0])
    for (const broker of numbers(3).filter((each) => each !== leader)) {
      const receiver = c.machine(broker).internals['data']['received']
      const receive = receiver.receive.bind(receiver)
      const sender = c.broker(leader).nodeId
      receiver.receive = (from, part) =>
        from === sender && part.last ? undefined : receive(from, part)
    }
    const drafts = (): string[] =>
      numbers(3).flatMap((broker) =>
        c
          .machine(broker)
          .disk.paths()
          .filter((path) => path.startsWith('trash/')),
      )
    const rolled = roll(c)
    await c.sleep(1000)
    assert.equal(drafts().length, 2)
    c.kill(leader)
    await rolled
    assert.equal(await sendIds(c, 25), IDS / 25)
    await c.sleep(10_000)
    assert.deepEqual(drafts(), [])
  }))
