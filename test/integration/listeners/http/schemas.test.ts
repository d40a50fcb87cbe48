// Decoding and searching through the HTTP API, with real brokers and the real decoder.

import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { EastGuard } from '../../../../src/index.ts'
import { RECORD_PAGE } from '../../../../src/listeners/http/schemas.ts'
import type { ApiRecord, ApiRecordPage } from '../../../../src/model/http-api.ts'
import { startBroker, startCluster } from '../../../../src/testing.ts'
import { PASSWORD, topicGrant } from '../../../support/access.ts'
import { numbers } from '../../../support/groups/records.ts'
import { framed, orderJson, orderWriter } from '../../../support/schema-records.ts'
import { startSchemaRegistry } from '../../../support/schema-registry.ts'
import { tempDir } from '../../../support/temp-dir.ts'
import { within } from '../../../support/time.ts'

const registry = await startSchemaRegistry({ login: 'ann:hunter2' })
after(() => registry.stop())
const order = orderWriter(registry)
const config = { http_api: true, schema_registry_url: registry.url.replace('//', '//ann:hunter2@') }

async function readAll(
  port: number,
  topic: string,
  query: string,
  from?: string,
): Promise<ApiRecordPage[]> {
  const pages: ApiRecordPage[] = []
  while (pages.at(-1)?.atEnd !== true) {
    const last = pages.at(-1)?.cursor ?? from
    const cursor = last === undefined ? '' : `&cursor=${last}`
    const response = await fetch(
      `http://127.0.0.1:${port}/v1/topics/${topic}/records?onOpenTransaction=stop&${query}${cursor}`,
    )
    const page = (await response.json()) as ApiRecordPage
    assert.equal(response.status, 200, JSON.stringify(page))
    assert.deepEqual(RECORD_PAGE.parse(page), page)
    pages.push(page)
  }
  return pages
}

const shown = ({ value, decodedValue }: ApiRecord): unknown =>
  decodedValue === undefined
    ? value
    : 'json' in decodedValue
      ? decodedValue.json
      : decodedValue.error

async function values(port: number, topic: string, query: string): Promise<unknown[]> {
  return (await readAll(port, topic, query)).flatMap(({ records }) => records.map(shown))
}

test('a broker with a schema registry [long]', async (t) => {
  await using broker = await startBroker({ config })
  await using client = new EastGuard({ seeds: [broker.address] })
  await using producer = client.producer({ codec: 'gzip' })
  const port = broker.httpPort
  const create = (topic: string, policy = {}) =>
    client.admin().createTopic(topic, { policy: { partitions: 1, ...policy } })
  await create('mixed')
  const guid = Buffer.from('0100000000000040008000000000000001', 'hex')
  for (const record of [
    { key: order(0), value: order(1, 'SHIPPED', 'Große "Straße"') },
    { value: 'text', headers: [{ key: 'Trace-Id', value: 'ABC' }] },
    { key: 'gone', value: null },
    { value: order(2).subarray(0, -2) },
    { value: order(3).subarray(5), headers: [{ key: '__value_schema_id', value: guid }] },
  ])
    await producer.send({ topic: 'mixed', ...record })
  const first = orderJson(1, 'SHIPPED', 'Große "Straße"')
  const truncated = 'it does not fit the schema: truncated buffer'

  await t.test('decodes only on request, and keeps the bytes', async () => {
    const [plain] = await readAll(port, 'mixed', '')
    assert.deepEqual(registry.requests, [])
    const all = [first, 'text', null, truncated, orderJson(3)]
    assert.deepEqual(await values(port, 'mixed', 'decode=true'), all)
    const records = (await readAll(port, 'mixed', 'decode=true')).flatMap((page) => page.records)
    assert.deepEqual(records[0]?.decodedKey, { schemaId: 1, format: 'avro', json: orderJson(0) })
    const stored = records.map(({ decodedKey: _key, decodedValue: _value, ...rest }) => rest)
    assert.deepEqual(stored, plain?.records)

    await create('copy')
    await fetch(`http://127.0.0.1:${port}/v1/topics/copy/records`, {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify({ records }),
    })
    assert.deepEqual(await values(port, 'copy', 'decode=true'), all)
  })

  await t.test('searches JSON and headers, and ignores case, each on request', async () => {
    for (const [contains, query, found] of [
      ['SHIPPED', '', []],
      ['SHIPPED', 'decode=true', [first]],
      ['shipped', 'decode=true&ignoreCase=false', []],
      ['shipped', 'decode=true&ignoreCase=true', [first]],
      ['e "STRASSE"', 'decode=true&ignoreCase=true', [first]],
      ['"id": 0', 'decode=true', [first]],
      ['TEXT', 'ignoreCase=true', ['text']],
      ['ABC', '', []],
      ['ABC', 'searchHeaders=true', ['text']],
      ['trace-id', 'searchHeaders=true&ignoreCase=true', ['text']],
    ] as const) {
      const search = `contains=${encodeURIComponent(contains)}&${query}`
      assert.deepEqual(await values(port, 'mixed', search), found, search)
    }
    const pages = await readAll(port, 'mixed', 'decode=true&contains=nowhere')
    assert.deepEqual(
      pages.flatMap(({ undecoded }) => undecoded ?? []),
      [{ count: 1, reason: truncated }],
    )
  })

  await t.test('finds text at any place in a large value', async () => {
    await create('large')
    const value = `${'é'.repeat(128 * 1024 - 2)}xÄÖÜy${'z'.repeat(300_000)}end`
    await producer.send({ topic: 'large', value })
    for (const contains of ['XäöüY', 'zEND'])
      assert.deepEqual(await values(port, 'large', `ignoreCase=true&contains=${contains}`), [value])
  })

  await t.test('pages that end early lose and repeat nothing', async () => {
    await create('many', { partitions: 3 })
    const state = (id: number): string => (id % 7 === 0 ? 'SHIPPED' : 'OPEN')
    const valueOf = (id: number) => (id % 5 === 0 ? orderJson(id, state(id)) : order(id, state(id)))
    await Promise.all(
      numbers(3000).map((id) =>
        producer.send({ topic: 'many', partition: id % 3, value: valueOf(id) }),
      ),
    )
    const pages = await readAll(port, 'many', 'decode=true&contains=SHIPPED&limit=50')
    assert.ok(pages.every(({ records }) => records.length <= 50))
    assert.equal(
      pages.reduce((sum, { scanned }) => sum + scanned, 0),
      3000,
    )
    assert.deepEqual(
      pages.flatMap(({ records }) => records.map((each) => String(shown(each)))).sort(),
      numbers(3000)
        .filter((id) => id % 7 === 0)
        .map((id) => orderJson(id, 'SHIPPED'))
        .sort(),
    )
  })

  await t.test('a page holds a bounded amount of JSON', async () => {
    await create('wide')
    const schema = JSON.stringify({ type: 'enum', name: 'E', symbols: ['A'.repeat(500_000)] })
    const value = framed(registry.add('wide', { schema }), [0])
    await Promise.all(numbers(20).map(() => producer.send({ topic: 'wide', value })))
    const pages = await readAll(port, 'wide', 'decode=true')
    assert.ok(pages.every(({ records }) => records.length <= 9))
    assert.deepEqual(
      pages.flatMap(({ records }) => records.map(({ offset }) => offset)),
      numbers(20),
    )
  })

  await t.test('a compacted topic has gaps and tombstones', async () => {
    await create('table', { cleanupPolicy: 'compact' })
    for (const [key, value] of [
      [1, order(1)],
      [2, order(2)],
      [1, order(3)],
      [2, null],
    ] as const)
      await producer.send({ topic: 'table', key: order(key), value })
    await client.admin().compactTopic('table')
    assert.deepEqual(await values(port, 'table', 'decode=true&contains=OPEN'), [orderJson(3), null])
  })

  await t.test('an open transaction stays hidden from a search until it commits', async () => {
    await create('pay')
    await producer.send({ topic: 'pay', value: order(1) })
    await using writer = client.producer({ transactionalId: 'pay' })
    const search = 'decode=true&contains=OPEN'
    await writer.transaction(async (transaction) => {
      await transaction.send({ topic: 'pay', value: order(2) })
      assert.deepEqual(await values(port, 'pay', search), [orderJson(1)])
      assert.equal((await values(port, 'pay', `${search}&isolation=read-uncommitted`)).length, 2)
    })
    const tail = await fetch(`http://127.0.0.1:${port}/v1/topics/pay/tail?offset=1&${search}`)
    let text = ''
    for await (const chunk of tail.body as AsyncIterable<Uint8Array>) {
      text += Buffer.from(chunk).toString()
      if (text.includes(JSON.stringify(orderJson(2)))) return
    }
    assert.fail(text)
  })
})

test('a broker without the setting ignores decode', async () => {
  await using broker = await startBroker({ config: { http_api: true } })
  await using client = new EastGuard({ seeds: [broker.address] })
  await using producer = client.producer()
  await client.admin().createTopic('t', { policy: { partitions: 1 } })
  await producer.send({ topic: 't', value: order(1) })
  const { httpPort } = broker
  assert.deepEqual(await readAll(httpPort, 't', 'decode=true'), await readAll(httpPort, 't', ''))
})

test('only a user who may read the topic gets JSON, or causes a lookup', async () => {
  const dir = tempDir('schemas')
  const file = join(dir, 'password')
  writeFileSync(file, PASSWORD)
  await using broker = await startBroker({
    config: { ...config, auth: 'required', admin_password_file: file },
  })
  const credentials = { user: 'admin', password: PASSWORD }
  await using client = new EastGuard({ seeds: [broker.address], credentials })
  await using producer = client.producer()
  await client.admin().createTopic('t', { policy: { partitions: 1 } })
  await producer.send({ topic: 't', value: order(1) })
  const access = client.access()
  await access.createUser('bob')
  await access.grant('bob', [topicGrant('describe', 't')])
  const { token } = await access.createToken('bob')
  const read = (headers: Record<string, string>) =>
    fetch(`http://127.0.0.1:${broker.httpPort}/v1/topics/t/records?decode=true`, { headers })
  const authorization = `Bearer ${token}`
  registry.requests.length = 0
  assert.deepEqual([(await read({})).status, (await read({ authorization })).status], [401, 403])
  assert.deepEqual(registry.requests, [])
  await access.grant('bob', [topicGrant('consume', 't')])
  const { records } = (await (await read({ authorization })).json()) as ApiRecordPage
  assert.deepEqual(records.map(shown), [orderJson(1)])
})

test('every broker decodes records from before and after a split, wherever they are', async () => {
  await using cluster = await startCluster({ config })
  await using client = new EastGuard({ seeds: cluster.seeds })
  await using producer = client.producer()
  await client.admin().createTopic('t', { policy: { partitions: 2, replicationFactor: 1 } })
  for (const id of numbers(4)) {
    if (id === 2) await client.admin().splitRange('t', 0)
    await producer.send({ topic: 't', partition: id % 2, value: order(id) })
  }
  for (const broker of numbers(3).map((i) => cluster.broker(i))) {
    const found = await values(broker.httpPort, 't', 'decode=true&contains=OPEN')
    assert.deepEqual(new Set(found), new Set(numbers(4).map((id) => orderJson(id))))
    assert.doesNotMatch(broker.log(), /hunter2/)
  }
  assert.doesNotMatch(JSON.stringify(await client.admin().describeConfig()), /hunter2/)
})

test('a search continues from its cursor on another broker, after a fail-over and retention [long]', async () => {
  await using cluster = await startCluster({ config: { ...config, retention_check_ms: 1000 } })
  await using client = new EastGuard({ seeds: cluster.seeds })
  await using producer = client.producer()
  const admin = client.admin()
  await admin.createTopic('t', { policy: { partitions: 1, segmentMs: 1000, retentionMs: 1000 } })
  await producer.send({ topic: 't', value: order(0) })
  await within(
    60_000,
    'retention',
    async () => (await admin.listOffsets('t', 'earliest'))[0]?.offset !== 0,
  )
  await admin.alterTopic('t', { segmentMs: 3_600_000, retentionMs: 3_600_000 })
  for (const id of [1, 2]) await producer.send({ topic: 't', value: order(id) })

  const { brokers } = await admin.describeCluster()
  const leaderId = (await admin.describeTopic('t')).ranges[0]?.segments.at(-1)?.replicas[0]
  const leaderName = brokers.find(({ nodeId }) => nodeId === leaderId)?.displayName
  const leader = cluster.brokers.find(({ name }) => name === leaderName) ?? assert.fail()
  const other = cluster.brokers.find((each) => each !== leader) ?? assert.fail()
  const search = 'decode=true&contains=OPEN'
  const pages = await readAll(leader.httpPort, 't', search)
  assert.deepEqual(
    pages.flatMap(({ records }) => records.map(shown)),
    [orderJson(1), orderJson(2)],
  )
  await leader.kill()
  await producer.send({ topic: 't', value: order(3) })
  const rest = await readAll(other.httpPort, 't', search, pages.at(-1)?.cursor)
  assert.deepEqual(
    rest.flatMap(({ records }) => records.map(shown)),
    [orderJson(3)],
  )
})
