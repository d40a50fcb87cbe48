// Readers without a group, while partitions are added to their topic.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Consumer } from '../../../src/client/api.ts'
import type { ApiRecordPage } from '../../../src/model/http-api.ts'
import type { Cluster } from '../../../src/sim/cluster.ts'
import { addUser, topicGrant } from '../../support/access.ts'
import { openTransaction } from '../../support/client/open-transactions.ts'
import { secured, unsecured, WITH_HTTP } from '../../support/setups.ts'
import { simulate } from '../../support/simulate.ts'
import { idGrant } from '../auth/transaction-support.ts'
import { HttpClient, nextEvent } from '../listeners/http/client.ts'

async function write({ client }: Cluster, partition: number, value: string): Promise<void> {
  await client.producer().send({ topic: 't', partition, key: value, value })
}

function follow(consumer: Consumer): string[] {
  const values: string[] = []
  void (async () => {
    for await (const { value } of consumer) values.push(String(value))
  })()
  return values
}

test('consumers of all partitions and tables read added ones through a fail-over [long]', () =>
  simulate(secured(4, { defaultReplicationFactor: 3 }), { warmUpMs: 5000 }, async (c) => {
    await c.admin.createTopic('t', { policy: { partitions: 1, cleanupPolicy: 'compact' } })
    await write(c, 0, 'a')
    const reader = await addUser(c, 'reader', topicGrant('consume', 't'))
    const all = follow(reader.consumer({ topic: 't' }))
    const latest = follow(reader.consumer({ topic: 't', from: 'latest' }))
    const named = follow(reader.consumer({ topic: 't', partitions: [0] }))
    const pausing = reader.consumer({ topic: 't' })
    const paused = follow(pausing)
    const table = reader.table('t')
    await table.ready
    await c.sleep(1000)
    pausing.pause()

    await c.admin.addPartitions('t', 3, { moveKeys: true })
    await write(c, 1, 'b')
    const writer = await addUser(
      c,
      'writer',
      topicGrant('produce', 't'),
      idGrant('produce', 'open'),
    )
    const open = await openTransaction(writer, [{ topic: 't', partition: 2, key: 'x', value: 'x' }])
    await write(c, 2, 'c')
    const { ranges } = await c.admin.describeTopic('t')
    c.kill(c.indexOf(ranges.at(-1)?.segments.at(-1)?.replicas[0]))
    await c.until(() => all.includes('b'))
    await open.abort()
    await write(c, 0, 'd')
    await c.until(() => table.size === 4 && all.length === 4 && latest.length === 3)
    assert.deepEqual(
      [all.sort(), latest.sort(), named, paused].map((each) => each.join('')),
      ['abcd', 'bcd', 'ad', 'a'],
    )
    pausing.resume()
    await c.until(() => paused.length === 4)
  }))

test('an added partition is read from its log start if records were deleted meanwhile', () =>
  simulate(unsecured(1), async (c) => {
    await c.admin.createTopic('t', { policy: { partitions: 1 } })
    const values = follow(c.connect().consumer({ topic: 't' }))
    await c.sleep(100)
    await c.admin.addPartitions('t', 2)
    for (const value of ['deleted', 'kept']) await write(c, 1, value)
    await c.admin.deleteRecords('t', 1, { partitions: [1] })
    await c.until(() => values.length > 0)
    assert.deepEqual(values, ['kept'])
  }))

for (const partitions of [1, 2]) {
  test(`HTTP cursors and tails of ${partitions} partitions gain added ones, unless they name one`, () =>
    simulate(unsecured(1, WITH_HTTP), async (c) => {
      await c.admin.createTopic('t', { policy: { partitions } })
      const http = new HttpClient(c)
      const page = (query: string) => http.ok<ApiRecordPage>(`GET /v1/topics/t/records?${query}`)
      const valuesOf = ({ records }: ApiRecordPage) => records.map(({ value }) => value)
      const [whole, named] = [await page(''), await page('partition=0')]
      const tail = await http.open('GET /v1/topics/t/tail')
      await nextEvent(tail)
      await c.admin.addPartitions('t', 3)
      await write(c, 2, 'a')
      const next = await page(`cursor=${whole.cursor}`)
      assert.deepEqual(valuesOf(next), ['a'])
      assert.deepEqual(valuesOf(await page(`cursor=${next.cursor}`)), [])
      assert.deepEqual(valuesOf(await page(`cursor=${named.cursor}`)), [])
      await c.until(async () => (await nextEvent(tail)).includes('"value":"a"'))
    }))
}
