// How a read to the end waits for open transactions.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Client, ConsumerOptions } from '../../../src/client/api.ts'
import type { ApiRecordPage } from '../../../src/model/http-api.ts'
import { REQUIRED, topicGrant } from '../../support/access.ts'
import { type OpenTransaction, openTransaction } from '../client/open-transactions.ts'
import { type GroupRig, withGroups } from '../groups/support.ts'
import { HttpClient } from '../listeners/http/client.ts'
import { type ReadCluster, withListeners } from '../tiering/read-support.ts'
import { History, linesOf } from './history.ts'
import { consumeCommand, viaCli, viaRecords, viaTable } from './readers.ts'

const ALL = { topic: 't', stopAtEnd: true } as const
const LOCAL = { remoteStorage: 'disabled', localRetentionMs: -1 } as const

function connect(rig: GroupRig, name: string, warnings: string[] = []): Client {
  return rig.connect(
    rig.world.process(name, undefined, ({ level, message }) => {
      if (level === 'warn') warnings.push(message)
    }),
  )
}

async function count(client: Client, options: Partial<ConsumerOptions> = {}): Promise<number> {
  return (await viaRecords(client.consumer({ ...ALL, ...options }))).length
}

/** Three records, one of an open transaction, and then 1,000. */
async function holdBack(rig: GroupRig): Promise<OpenTransaction> {
  await rig.create('t', 1, 3)
  const open = await openTransaction(connect(rig, 'writer'), [{ topic: 't', value: 'open' }])
  await rig.write('t', 1, 1000)
  return open
}

test('a read to the end says once what it waits for, and then gets every record', () =>
  withGroups(async (rig) => {
    const open = await holdBack(rig)
    const warnings: string[] = []
    const read = count(connect(rig, 'reader', warnings))
    await rig.pause(30_000)
    assert.deepEqual(warnings, [
      "waiting for the open transaction at offset 3 of 't', partition 0, to read up to offset 1004",
    ])
    // A transaction that begins during the read does not delay it.
    await openTransaction(connect(rig, 'later'), [{ topic: 't', value: 'later' }], 'later')
    await open.commit()
    assert.equal(await read, 1004)
  }))

test('the wait ends with TIMEOUT, which names the transaction', () =>
  withGroups(async (rig) => {
    await holdBack(rig)
    const detail = {
      topic: 't',
      partition: 0,
      offset: 3,
      highWatermark: 1004,
      openTransaction: true,
    }
    const error = { code: 'TIMEOUT', detail }
    const limited = { openTransactionTimeoutMs: 5000 }
    await assert.rejects(count(rig.client, limited), error)
    await assert.rejects(count(rig.client, { openTransactionTimeoutMs: 0 }), error)
    await assert.rejects(count(rig.client, { idleTimeoutMs: 3000 }), error)
    await assert.rejects(viaRecords(rig.client.consumer({ ...ALL, ...limited, group: 'g' })), error)
    await assert.rejects(viaTable(rig.client, limited), error)
    const startMs = rig.world.clock.monotonic()
    await assert.rejects(count(rig.client), error)
    assert.equal(Math.floor((rig.world.clock.monotonic() - startMs) / 10_000), 12)
    for (const flags of ['--raw', '--last 5', '--until @now']) {
      const { code, err } = await consumeCommand(
        connect(rig, `cli${flags.length}`),
        `${flags} --open-transaction-timeout-ms 2s`,
      )
      assert.equal(code, 1)
      assert.match(err, /open transaction at offset 3.*--on-open-transaction stop/s)
    }
  }))

test("onOpenTransaction 'stop' ends before the transaction, with a warning", () =>
  withGroups(async (rig) => {
    await holdBack(rig)
    const warnings: string[] = []
    assert.equal(await count(connect(rig, 'reader', warnings), { onOpenTransaction: 'stop' }), 3)
    assert.match(warnings.join(), /^the read ends at the open transaction at offset 3 of 't'/)
  }))

test('endOffsets ends a read early, without waiting for a later transaction', () =>
  withGroups(async (rig) => {
    await holdBack(rig)
    assert.equal(await count(rig.client, { endOffsets: { 0: 2 } }), 2)
    assert.equal(await count(rig.client, { endOffsets: { 0: 3 } }), 3)
    assert.equal(await count(rig.client, { endOffsets: { 0: 1 }, from: { offset: 2 } }), 0)
    assert.equal(
      await count(rig.client, { endOffsets: { 0: 5000 }, isolation: 'read-uncommitted' }),
      1004,
    )
  }))

test('invalid options for transactions are refused', () =>
  withGroups(async ({ client }) => {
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

test("a read does not wait for its own client's transaction", () =>
  withGroups(async (rig) => {
    await rig.create('t', 2, 3)
    const { client } = rig
    const record = { topic: 't', partition: 0, key: 'k', value: 'own' }
    await client.producer({ transactionalId: 'own' }).transaction(async (tx) => {
      // The read starts while this send is in flight.
      void tx.send(record)
      assert.equal(await count(client), 6)
      await tx.sendBatch([record, { ...record, partition: 1 }])
      await rig.write('t', 2, 1)
      assert.equal(await count(client), 6)
      assert.equal((await viaRecords(client.consumer({ ...ALL, group: 'g' }))).length, 6)
      assert.deepEqual(await viaTable(client), [])
    })
    // The commit is answered before its markers are written.
    assert.equal(await count(client), 11)
  }))

test('a table waits for the half of a transfer that an open transaction holds back', () =>
  withGroups(async (rig) => {
    await rig.create('t', 2)
    const writer = connect(rig, 'writer')
    const open = await openTransaction(writer, [{ topic: 't', partition: 1, key: 'x', value: '0' }])
    await writer
      .producer({ transactionalId: 'bank' })
      .transaction((tx) =>
        tx.sendBatch(
          [0, 1].map((partition) => ({ topic: 't', partition, key: `a${partition}`, value: '1' })),
        ),
      )
    const read = viaTable(rig.client)
    await rig.pause(3000)
    await open.abort()
    assert.deepEqual(await read, ['a0=1', 'a1=1'])
  }))

test('a table is ready with whole transactions, although its start divides one', () =>
  withGroups(async (rig) => {
    await rig.create('t', 2)
    const writer = connect(rig, 'writer')
    const record = (partition: number, key: string) => ({ topic: 't', partition, key, value: '1' })
    const first = await openTransaction(writer, [record(0, 'a0')], 'a')
    const read = viaTable(rig.client)
    await rig.pause(500)
    // The rest of the first transaction follows a part of a second one.
    const second = await openTransaction(writer, [record(1, 'b1')], 'b')
    await first.send(record(1, 'a1'))
    await first.commit()
    await rig.pause(500)
    await second.send(record(0, 'b0'))
    await second.commit()
    assert.deepEqual(await read, ['a0=1', 'a1=1', 'b0=1', 'b1=1'])
  }))

test('a table that loads while transfers keep committing has a constant total', () =>
  withGroups(async (rig) => {
    await rig.create('t', 3)
    let isRunning = true
    const teller = async (id: number): Promise<void> => {
      const producer = connect(rig, `teller${id}`).producer({ transactionalId: `teller${id}` })
      for (let n = 1; isRunning; n++) {
        await producer.transaction(async (tx) => {
          await tx.send({ topic: 't', partition: id, key: `from${id}`, value: `${-n}` })
          await rig.pause(7 + 6 * id)
          await tx.send({ topic: 't', partition: (id + 1) % 3, key: `to${id}`, value: `${n}` })
        })
      }
    }
    const tellers = Promise.all([0, 1, 2].map(teller))
    for (let load = 0; load < 10; load++) {
      await rig.pause(17)
      const amounts = (await viaTable(rig.client)).map((line) => Number(line.split('=')[1]))
      assert.equal(
        amounts.reduce((sum, amount) => sum + amount, 0),
        0,
      )
    }
    isRunning = false
    await tellers
  }))

const DISTURBANCES: Record<string, (cluster: ReadCluster) => Promise<unknown>> = {
  async 'a split'({ admin }) {
    const { ranges } = await admin.admin().describeTopic('t')
    await admin.admin().splitRange('t', ranges[0]?.range ?? assert.fail())
  },
  async 'a restart of each broker'(cluster) {
    for (const index of [0, 1, 2]) {
      await cluster.startWithListeners(index)
      await cluster.pause(4000)
    }
  },
}

for (const [name, disturb] of Object.entries(DISTURBANCES)) {
  test(`a waiting read gets every record after ${name}`, () =>
    withListeners(3, async (cluster) => {
      await cluster.create(LOCAL)
      const history = new History(cluster, 2)
      await history.plain(3)
      const end = await history.open(1)
      await history.plain(3)
      const reads = Promise.all([
        viaRecords(cluster.client().consumer(ALL)),
        viaRecords(cluster.client().consumer({ ...ALL, group: 'g' })),
      ])
      await cluster.pause(2000)
      await disturb(cluster)
      await end('committed')
      for (const read of await reads) assert.deepEqual(read, linesOf(history.committed()))
    }))
}

test('a waiting read fails or resets if the records that it waits for are deleted', () =>
  withGroups(async (rig) => {
    const open = await holdBack(rig)
    const failed = assert.rejects(count(rig.client), { code: 'OFFSET_OUT_OF_RANGE' })
    const reset = count(rig.client, { onOffsetOutOfRange: 'earliest' })
    await rig.pause(2000)
    await rig.client.admin().alterTopic('t', { segmentMs: 1000, retentionMs: 1000 })
    await rig.pause(20_000)
    await open.abort()
    await failed
    assert.equal(await reset, 3)
  }))

test('the consume grant is enough for every isolation, and is needed', () =>
  withListeners(
    1,
    async (cluster) => {
      await cluster.create({ ...LOCAL, partitions: 1, replicationFactor: 1 })
      await cluster.admin.producer().send({ topic: 't', value: 'v' })
      const reader = await cluster.user('reader', topicGrant('consume', 't'))
      const other = await cluster.user('other', topicGrant('describe', 't'))
      for (const isolation of ['read-committed', 'read-uncommitted'] as const) {
        assert.equal(await count(reader, { isolation }), 1)
        await assert.rejects(count(other, { isolation }), { code: 'NOT_AUTHORIZED' })
      }
      assert.equal((await viaCli(reader, '--last 1')).length, 1)
    },
    {},
    REQUIRED,
  ))

test('an HTTP read names the open transaction, and ends although transactions keep overlapping', () =>
  withListeners(1, async (cluster) => {
    await cluster.create({ ...LOCAL, partitions: 1, replicationFactor: 1 })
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
      (await cluster.timed(() => read(`cursor=${first.cursor}`))) >= 1000,
      'a loop must not spin',
    )
    await history.open(1)
    await end('committed')
    const last = await read(`cursor=${first.cursor}`)
    assert.deepEqual([last.records.length, last.atEnd, last.openTransactions], [3, true, undefined])
  }))
