// How a read to the end waits for open transactions.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Client, ConsumerOptions } from '../../../src/client/api.ts'
import type { ApiRecordPage } from '../../../src/model/http-api.ts'
import type { Cluster } from '../../../src/sim/cluster.ts'
import { addUser, groupGrant, REQUIRED, topicGrant } from '../../support/access.ts'
import { type OpenTransaction, openTransaction } from '../../support/client/open-transactions.ts'
import { simulate, timed } from '../../support/simulate.ts'
import { createFilled, ONE_BROKER, withTopic, writeEach } from '../groups/support.ts'
import { HttpClient } from '../listeners/http/client.ts'
import { createTiered, withListeners } from '../object-storage/read-support.ts'
import { History, linesOf } from './history.ts'
import { consumeCommand, viaCli, viaRecords, viaTable } from './readers.ts'

const ALL = { topic: 't', stopAtEnd: true } as const
const BEHIND_OWN = { code: 'INVALID_ARGUMENT', hint: /onOpenTransaction: 'stop'/ }
const LOCAL = { remoteStorage: 'disabled', localRetentionMs: -1 } as const

function connect(c: Cluster, name: string, warnings: string[] = []): Client {
  return c.connect(
    {},
    c.world.process(name, undefined, ({ level, message }) => {
      if (level === 'warn') warnings.push(message)
    }).ports,
  )
}

async function count(client: Client, options: Partial<ConsumerOptions> = {}): Promise<number> {
  return (await viaRecords(client.consumer({ ...ALL, ...options }))).length
}

/** Three records, one of an open transaction, and then 1,000. */
async function holdBack(c: Cluster): Promise<OpenTransaction> {
  await createFilled(c, 't', 1, 3)
  const open = await openTransaction(connect(c, 'writer'), [{ topic: 't', value: 'open' }])
  await writeEach(c, 't', 1, 1000)
  return open
}

test('a read to the end says once what it waits for, and then gets every record', () =>
  simulate(ONE_BROKER, async (c) => {
    const open = await holdBack(c)
    const warnings: string[] = []
    const read = count(connect(c, 'reader', warnings))
    await c.sleep(30_000)
    assert.deepEqual(warnings, [
      "waiting for the open transaction at offset 3 of 't', partition 0, to read up to offset 1004",
    ])
    // A transaction that begins during the read does not delay it.
    await openTransaction(connect(c, 'later'), [{ topic: 't', value: 'later' }], 'later')
    await open.commit()
    assert.equal(await read, 1004)
  }))

test('the wait ends with TIMEOUT, which names the transaction', () =>
  simulate(ONE_BROKER, async (c) => {
    await holdBack(c)
    const detail = {
      topic: 't',
      partition: 0,
      offset: 3,
      highWatermark: 1004,
      openTransaction: true,
    }
    const error = { code: 'TIMEOUT', detail }
    const limited = { openTransactionTimeoutMs: 5000 }
    await assert.rejects(count(c.client, limited), error)
    await assert.rejects(count(c.client, { openTransactionTimeoutMs: 0 }), error)
    await assert.rejects(count(c.client, { idleTimeoutMs: 3000 }), error)
    await assert.rejects(viaRecords(c.client.consumer({ ...ALL, ...limited, group: 'g' })), error)
    await assert.rejects(viaTable(c.client, limited), error)
    const startMs = c.now
    await assert.rejects(count(c.client), error)
    assert.equal(Math.floor((c.now - startMs) / 10_000), 12)
    for (const flags of ['--raw', '--last 5', '--until @now']) {
      const { code, err } = await consumeCommand(
        connect(c, `cli${flags.length}`),
        `${flags} --open-transaction-timeout-ms 2s`,
      )
      assert.equal(code, 1)
      assert.match(err, /open transaction at offset 3.*--on-open-transaction stop/s)
    }
  }))

test("onOpenTransaction 'stop' ends before the transaction, with a warning", () =>
  simulate(ONE_BROKER, async (c) => {
    await holdBack(c)
    const warnings: string[] = []
    assert.equal(await count(connect(c, 'reader', warnings), { onOpenTransaction: 'stop' }), 3)
    assert.match(warnings.join(), /^the read ends at the open transaction at offset 3 of 't'/)
  }))

test('endOffsets ends a read early, without waiting for a later transaction', () =>
  simulate(ONE_BROKER, async (c) => {
    await holdBack(c)
    assert.equal(await count(c.client, { endOffsets: { 0: 2 } }), 2)
    assert.equal(await count(c.client, { endOffsets: { 0: 3 } }), 3)
    assert.equal(await count(c.client, { endOffsets: { 0: 1 }, from: { offset: 2 } }), 0)
    assert.equal(
      await count(c.client, { endOffsets: { 0: 5000 }, isolation: 'read-uncommitted' }),
      1004,
    )
  }))

test('invalid options for transactions are refused', () =>
  simulate(ONE_BROKER, async ({ client }) => {
    const invalid = [
      { isolation: 'dirty' },
      { onOpenTransaction: 'skip' },
      { openTransactionTimeoutMs: -1 },
    ] as never[]
    const code = { code: 'INVALID_ARGUMENT' }
    for (const options of invalid) {
      assert.throws(
        () => client.consumer(Object.assign({ topic: 't' }, options) as ConsumerOptions),
        code,
      )
      assert.throws(() => client.table('t', options), code)
    }
    assert.throws(() => client.consumer({ topic: 't', endOffsets: { 0: 1 } }), code)
    assert.throws(() => client.consumer({ ...ALL, endOffsets: { 0: -1 } }), code)
  }))

test("a read inside a transaction's function does not wait for it, and fails if it would miss records", () =>
  withTopic({ partitions: 2, records: 3 }, async (c) => {
    const { client } = c
    const record = { topic: 't', partition: 0, key: 'k', value: 'own' }
    await client.producer({ transactionalId: 'own' }).transaction(async (tx) => {
      // The read starts while this send is in flight.
      void tx.send(record)
      assert.equal(await count(client), 6)
      await tx.sendBatch([record, { ...record, partition: 1 }])
      await writeEach(c, 't', 2, 1)
      await assert.rejects(count(client), BEHIND_OWN)
      await assert.rejects(viaRecords(client.consumer({ ...ALL, group: 'g' })), BEHIND_OWN)
      await assert.rejects(viaTable(client), BEHIND_OWN)
      const stop = { onOpenTransaction: 'stop' } as const
      assert.equal(await count(client, stop), 6)
      assert.equal(await count(client, { endOffsets: { 0: 3, 1: 3 } }), 6)
      assert.equal((await viaRecords(client.consumer({ ...ALL, ...stop, group: 'g' }))).length, 6)
      assert.deepEqual(await viaTable(client, stop), [])
    })
    // The commit is answered before its markers are written.
    assert.equal(await count(client), 11)
  }))

test("a read waits for other producers' records behind a transaction of its own client", () =>
  withTopic({ records: 3 }, async (c) => {
    const open = await openTransaction(c.client, [{ topic: 't', value: 'open' }])
    await writeEach(c, 't', 1, 2)
    await assert.rejects(count(c.client, { openTransactionTimeoutMs: 20_000 }), {
      code: 'TIMEOUT',
      message: /open transaction at offset 3/,
    })
    const reads = Promise.all([
      count(c.client),
      viaRecords(c.client.consumer({ ...ALL, group: 'g' })).then(({ length }) => length),
    ])
    await c.sleep(30_000)
    await open.commit()
    assert.deepEqual(await reads, [6, 6])
  }))

test("a read does not wait for its own client's transactions if they hold back nothing else", () =>
  withTopic({ partitions: 2, records: 3 }, async (c) => {
    const warnings: string[] = []
    const client = connect(c, 'app', warnings)
    const records = [0, 1].map((partition) => ({ topic: 't', partition, value: 'open' }))
    const other = await openTransaction(connect(c, 'other'), records, 'other')
    const first = await openTransaction(client, records, 'first')
    await openTransaction(client, records, 'second')
    await first.sendBatch(records)
    await other.commit()
    await c.sleep(200)
    assert.ok((await timed(c, async () => assert.equal(await count(client), 8))) < 1000)
    assert.deepEqual(warnings, [])
  }))

test("a transaction's function can wait for a read that began before its first send", () =>
  withTopic({ records: 3 }, async (c) => {
    const { client } = c
    const producer = client.producer({ transactionalId: 'own' })
    await producer.transaction((tx) => tx.send({ topic: 't', key: 'a', value: '1' }))
    // Keeps both reads from ending until they look for the end again.
    const other = await openTransaction(connect(c, 'other'), [{ topic: 't', value: 'other' }])
    const member = client.consumer({ ...ALL, group: 'g' })
    const shared = Promise.all([viaTable(client), viaRecords(member)])
    await c.sleep(2000)
    const [table, records] = await producer.transaction(async (tx) => {
      await tx.send({ topic: 't', key: 'b', value: '2' })
      await writeEach(c, 't', 1, 1)
      member.pause()
      member.resume()
      await other.abort()
      return await shared
    })
    assert.deepEqual([table, records.length], [['a=1'], 4])
  }))

for (const group of [undefined, 'g']) {
  const who = group === undefined ? 'a consumer' : 'a group consumer'
  const untilIdle = async (client: Client, options = {}): Promise<number> => {
    const idle = { topic: 't', idleTimeoutMs: 3000, ...options }
    const consumer =
      group === undefined
        ? client.consumer(idle)
        : client.consumer({ ...idle, group, autoCommit: false })
    return (await viaRecords(consumer)).length
  }

  test(`${who} is not idle while an open transaction holds back committed records`, () =>
    simulate(ONE_BROKER, async (c) => {
      const open = await holdBack(c)
      const warnings: string[] = []
      const client = connect(c, 'reader', warnings)
      assert.equal(await untilIdle(client, { onOpenTransaction: 'stop' }), 3)
      assert.match(warnings.splice(0).join(), /^the read ends at the open transaction at offset 3/)
      await assert.rejects(untilIdle(client, { openTransactionTimeoutMs: 5000 }), {
        code: 'TIMEOUT',
        detail: { topic: 't', partition: 0, offset: 3, highWatermark: 1004, openTransaction: true },
      })
      assert.equal(warnings.length, 1)
      const read = untilIdle(client)
      await c.sleep(30_000)
      await open.abort()
      assert.equal(await read, 1003)
    }))

  test(`${who} is idle at open transactions until one behind them commits`, () =>
    withTopic({ records: 3 }, async (c) => {
      const writer = connect(c, 'writer')
      const first = await openTransaction(writer, [{ topic: 't', value: 'first' }], 'first')
      const second = await openTransaction(writer, [{ topic: 't', value: 'second' }], 'second')
      assert.ok((await timed(c, async () => assert.equal(await untilIdle(c.client), 3))) < 5000)
      await second.commit()
      const read = untilIdle(c.client)
      await c.sleep(10_000)
      await first.commit()
      assert.equal(await read, 5)
    }))

  test(`${who} waits behind an open transaction through the crash of any broker`, async () => {
    for (const broker of [0, 1, 2]) {
      await simulate({ warmUpMs: 20_000, settings: { defaultReplicationFactor: 3 } }, async (c) => {
        await c.admin.createTopic('t', { policy: { partitions: 1, replicationFactor: 3 } })
        await writeEach(c, 't', 1, 3)
        const open = await openTransaction(c.connect(), [{ topic: 't', value: 'open' }])
        await writeEach(c, 't', 1, 1)
        const read = untilIdle(c.connect())
        await c.sleep(6000)
        c.machines[broker]?.kill()
        await Promise.race([read, c.sleep(15_000)])
        await open.commit()
        assert.equal(await read, 5)
      })
    }
  })

  test(`${who} with only its grants is not idle through a split, a trim and compaction`, () =>
    simulate(withListeners(5, {}, REQUIRED), async (c) => {
      const policy = {
        partitions: 2,
        replicationFactor: 3,
        cleanupPolicy: 'compact,delete',
        segmentEntries: 1,
        minCompactionLagMs: 3_600_000,
      } as const
      await c.admin.createTopic('t', { policy })
      const record = (key: string) => ({ topic: 't', partition: 0, key, value: 'v' })
      await c.client.producer().sendBatch(['trimmed', 'twice', 'twice'].map(record))
      const transact = { ...topicGrant('produce', 'open'), resource: 'transactional-id' } as const
      const writer = await addUser(c, 'writer', topicGrant('produce', 't'), transact)
      const open = await openTransaction(writer, [record('open')])
      await c.client.producer().send(record('behind'))
      const reader = await addUser(
        c,
        'reader',
        topicGrant('consume', 't'),
        groupGrant('consume', 'g'),
      )
      const read = untilIdle(reader)
      await Promise.race([read, c.sleep(8000)])
      await c.admin.splitRange('t', 0)
      await c.admin.deleteRecords('t', 1, { partitions: [0] })
      await c.admin.alterTopic('t', { minCompactionLagMs: 0 })
      await assert.rejects(c.admin.compactTopic('t'), {
        code: 'TIMEOUT',
        message: /open transaction/,
      })
      const left = c.client.consumer({ ...ALL, onOpenTransaction: 'stop' })
      assert.equal((await viaRecords(left)).length, 1)
      await open.commit()
      assert.equal(await read, 5)
    }))

  test(`${who} is not idle when retention removes the records before an open transaction`, () =>
    simulate(withListeners(1), async (c) => {
      await c.admin.createTopic('t', {
        policy: { partitions: 1, segmentMs: 1000, retentionMs: 40_000 },
      })
      await writeEach(c, 't', 1, 3)
      await c.sleep(30_000)
      const open = await openTransaction(c.connect(), [{ topic: 't', value: 'open' }])
      await writeEach(c, 't', 1, 1)
      const read = untilIdle(c.client)
      await Promise.race([read, c.sleep(20_000)])
      assert.deepEqual((await c.admin.describeTopic('t')).logStartOffsets, [3])
      await open.commit()
      assert.equal(await read, 5)
    }))

  test(`${who} is not idle while a later transaction of its own client holds back records`, () =>
    withTopic({ records: 3 }, async (c) => {
      const read = untilIdle(c.client)
      await c.sleep(500)
      const open = await openTransaction(c.client, [{ topic: 't', value: 'own' }])
      await writeEach(c, 't', 1, 2)
      await c.sleep(20_000)
      await open.commit()
      assert.equal(await read, 6)
    }))

  test(`${who} inside a transaction's function is idle at it only if no records follow`, () =>
    withTopic({ records: 3 }, (c) =>
      c.client.producer({ transactionalId: 'own' }).transaction(async (tx) => {
        await tx.send({ topic: 't', value: 'own' })
        assert.equal(await untilIdle(c.client), 3)
        await writeEach(c, 't', 1, 1)
        await assert.rejects(untilIdle(c.client), BEHIND_OWN)
        assert.equal(await untilIdle(c.client, { onOpenTransaction: 'stop' }), 3)
      }),
    ))
}

test('a compaction on request waits for an open transaction at the start of a segment', () =>
  simulate(ONE_BROKER, async (c) => {
    await c.admin.createTopic('t', { policy: { partitions: 1, cleanupPolicy: 'compact' } })
    const record = { topic: 't', key: 'k', value: 'v' }
    const open = await openTransaction(c.connect(), [record])
    await c.client.producer().send(record)
    await assert.rejects(c.admin.compactTopic('t'), {
      code: 'TIMEOUT',
      message: /open transaction/,
    })
    await open.commit()
    await c.sleep(1000)
    await c.admin.compactTopic('t')
    assert.equal(await count(c.client), 1)
  }))

test('a group member waits behind an open transaction while another one goes idle and leaves', () =>
  withTopic({ partitions: 2, records: 3 }, async (c) => {
    const open = await openTransaction(c.connect(), [{ topic: 't', partition: 0, value: 'open' }])
    await c.client.producer().send({ topic: 't', partition: 0, value: 'behind' })
    const options = { topic: 't', group: 'g', idleTimeoutMs: 5000, onAssigned: () => c.sleep(1200) }
    const reads = Promise.all([1, 2].map(() => viaRecords(c.connect().consumer(options))))
    await Promise.race([reads, c.sleep(30_000)])
    await open.commit()
    assert.equal((await reads).flat().length, 8)
  }))

for (const [assignMs, outcome] of [
  [4000, 'ends normally'],
  [200_000, 'fails if that does not finish'],
] as const)
  test(`a group member that goes idle while it takes over from an idle peer ${outcome}`, () =>
    withTopic({ partitions: 2 }, async (c) => {
      const group = { topic: 't', group: 'g' }
      const idleAtMs = c.now + 5000
      const onAssigned = () => c.sleep(c.now >= idleAtMs ? assignMs : 0)
      const peer = viaRecords(c.connect().consumer({ ...group, idleTimeoutMs: 5000 }))
      const read = viaRecords(c.connect().consumer({ ...group, idleTimeoutMs: 7000, onAssigned }))
      await peer
      if (outcome === 'ends normally') assert.deepEqual(await read, [])
      else await assert.rejects(read, { code: 'TIMEOUT' })
    }))

test('a table waits for the half of a transfer that an open transaction holds back', () =>
  withTopic({ partitions: 2 }, async (c) => {
    const writer = connect(c, 'writer')
    const open = await openTransaction(writer, [{ topic: 't', partition: 1, key: 'x', value: '0' }])
    await writer
      .producer({ transactionalId: 'bank' })
      .transaction((tx) =>
        tx.sendBatch(
          [0, 1].map((partition) => ({ topic: 't', partition, key: `a${partition}`, value: '1' })),
        ),
      )
    const read = viaTable(c.client)
    await c.sleep(3000)
    await open.abort()
    assert.deepEqual(await read, ['a0=1', 'a1=1'])
  }))

test('a table is ready with whole transactions, although its start divides one', () =>
  withTopic({ partitions: 2 }, async (c) => {
    const writer = connect(c, 'writer')
    const record = (partition: number, key: string) => ({ topic: 't', partition, key, value: '1' })
    const first = await openTransaction(writer, [record(0, 'a0')], 'a')
    const read = viaTable(c.client)
    await c.sleep(500)
    // The rest of the first transaction follows a part of a second one.
    const second = await openTransaction(writer, [record(1, 'b1')], 'b')
    await first.send(record(1, 'a1'))
    await first.commit()
    await c.sleep(500)
    await second.send(record(0, 'b0'))
    await second.commit()
    assert.deepEqual(await read, ['a0=1', 'a1=1', 'b0=1', 'b1=1'])
  }))

test('a table that loads while transfers keep committing has a constant total [long]', () =>
  withTopic({ partitions: 3 }, async (c) => {
    let isRunning = true
    const teller = async (id: number): Promise<void> => {
      const producer = connect(c, `teller${id}`).producer({ transactionalId: `teller${id}` })
      for (let n = 1; isRunning; n++) {
        await producer.transaction(async (tx) => {
          await tx.send({ topic: 't', partition: id, key: `from${id}`, value: `${-n}` })
          await c.sleep(7 + 6 * id)
          await tx.send({ topic: 't', partition: (id + 1) % 3, key: `to${id}`, value: `${n}` })
        })
      }
    }
    const tellers = Promise.all([0, 1, 2].map(teller))
    for (let load = 0; load < 10; load++) {
      await c.sleep(17)
      const amounts = (await viaTable(c.client)).map((line) => Number(line.split('=')[1]))
      assert.equal(
        amounts.reduce((sum, amount) => sum + amount, 0),
        0,
      )
    }
    isRunning = false
    await tellers
  }))

const DISTURBANCES: Record<string, (cluster: Cluster) => Promise<unknown>> = {
  async 'a split'({ admin }) {
    const { ranges } = await admin.describeTopic('t')
    await admin.splitRange('t', ranges[0]?.range ?? assert.fail())
  },
  async 'a restart of each broker'(cluster) {
    for (const index of [0, 1, 2]) {
      await cluster.start(index)
      await cluster.sleep(4000)
    }
  },
}

for (const [name, disturb] of Object.entries(DISTURBANCES)) {
  test(`a waiting read gets every record after ${name} [long]`, () =>
    simulate(withListeners(3), async (cluster) => {
      await createTiered(cluster, LOCAL)
      const history = new History(cluster, 2)
      await history.plain(3)
      const end = await history.open(1)
      await history.plain(3)
      const reads = Promise.all([
        viaRecords(cluster.connect().consumer(ALL)),
        viaRecords(cluster.connect().consumer({ ...ALL, group: 'g' })),
      ])
      await cluster.sleep(2000)
      await disturb(cluster)
      await end('committed')
      for (const read of await reads) assert.deepEqual(read, linesOf(history.committed()))
    }))
}

test('a waiting read fails or resets if the records that it waits for are deleted', () =>
  simulate(ONE_BROKER, async (c) => {
    const open = await holdBack(c)
    const failed = assert.rejects(count(c.client), { code: 'OFFSET_OUT_OF_RANGE' })
    const reset = count(c.client, { onOffsetOutOfRange: 'earliest' })
    await c.sleep(2000)
    await c.admin.alterTopic('t', { segmentMs: 1000, retentionMs: 1000 })
    await c.sleep(20_000)
    await open.abort()
    await failed
    assert.equal(await reset, 3)
  }))

test('the consume grant is enough for every isolation, and is needed', () =>
  simulate(withListeners(1, {}, REQUIRED), async (cluster) => {
    await createTiered(cluster, { ...LOCAL, partitions: 1, replicationFactor: 1 })
    await cluster.client.producer().send({ topic: 't', value: 'v' })
    const reader = await addUser(cluster, 'reader', topicGrant('consume', 't'))
    const other = await addUser(cluster, 'other', topicGrant('describe', 't'))
    for (const isolation of ['read-committed', 'read-uncommitted'] as const) {
      assert.equal(await count(reader, { isolation }), 1)
      await assert.rejects(count(other, { isolation }), { code: 'NOT_AUTHORIZED' })
    }
    assert.equal((await viaCli(reader, '--last 1')).length, 1)
  }))

test('an HTTP read names the open transaction, and ends although transactions keep overlapping', () =>
  simulate(withListeners(1), async (cluster) => {
    await createTiered(cluster, { ...LOCAL, partitions: 1, replicationFactor: 1 })
    const history = new History(cluster, 1)
    const http = new HttpClient(cluster)
    const read = (query: string): Promise<ApiRecordPage> =>
      http.ok(`GET /v1/topics/t/records?${query}`)
    await history.plain(3)
    const end = await history.open(1)
    await history.plain(2)
    const openTransactions = [{ partition: 0, offset: 3, highWatermark: 6 }]
    const stopped = await read('onOpenTransaction=stop')
    assert.deepEqual([stopped.atEnd, stopped.openTransactions], [true, openTransactions])
    const first = await read('from=earliest')
    assert.deepEqual(
      [first.records.length, first.atEnd, first.openTransactions],
      [3, false, openTransactions],
    )
    assert.ok(
      (await timed(cluster, () => read(`cursor=${first.cursor}`))) >= 1000,
      'a loop must not spin',
    )
    await history.open(1)
    await end('committed')
    const last = await read(`cursor=${first.cursor}`)
    assert.deepEqual([last.records.length, last.atEnd, last.openTransactions], [3, true, undefined])
  }))
