import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { after, test } from 'node:test'
import { setTimeout } from 'node:timers/promises'
import {
  InMemorySpanExporter,
  NodeTracerProvider,
  SimpleSpanProcessor,
} from '@opentelemetry/sdk-trace-node'
import { type ConsumerRecord, EastGuard, headerValue, jsonSerde } from 'eastguard'
import { startBroker } from 'eastguard/testing'
import { Entry, type Order, TOPICS } from './records.ts'
import { type Service, startService } from './service.ts'

const spans = new InMemorySpanExporter()
new NodeTracerProvider({ spanProcessors: [new SimpleSpanProcessor(spans)] }).register()

const broker = await startBroker()
const client = new EastGuard({ seeds: [broker.address] })
after(() => client.close().then(() => broker.stop()))

function start(notifyUrl?: string): Promise<Service> {
  return startService({
    seeds: [broker.address],
    instance: 'test',
    host: '127.0.0.1',
    port: 0,
    notifyUrl,
  })
}

async function post({ url }: Service, order: Partial<Order>, path = '/orders'): Promise<number> {
  const body = JSON.stringify({ customer: 'customer-1', merchant: 'shop', cents: 250, ...order })
  return (await fetch(url + path, { method: 'POST', body })).status
}

/** Waits for this many records. */
async function read(topic: string, count: number): Promise<ConsumerRecord[]> {
  const records: ConsumerRecord[] = []
  for await (const record of client.consumer({ topic, signal: AbortSignal.timeout(60_000) }))
    if (records.push(record) === count) break
  return records
}

test('each order is billed once, also if it is posted again after a restart, in the trace of its request', async () => {
  const ids = ['1', '2', '3', '4']
  for (const some of [ids.slice(0, 2), ids]) {
    const service = await start()
    try {
      for (const id of some) assert.equal(await post(service, { id }), 202)
      await read(TOPICS.credits, Number(some.at(-1)))
    } finally {
      await service.stop()
    }
  }
  for (const topic of [TOPICS.debits, TOPICS.credits]) {
    const entries = client.consumer({ topic, stopAtEnd: true, valueDeserializer: jsonSerde(Entry) })
    const billed: unknown[] = []
    for await (const { value } of entries) billed.push(value?.order)
    assert.deepEqual(billed, ids)
  }
  const [first] = spans.getFinishedSpans()
  const { traceId } = first?.spanContext() ?? {}
  const trace = spans.getFinishedSpans().filter((span) => span.spanContext().traceId === traceId)
  // The notification is in the trace too, if it was sent before the service stopped.
  const names = trace.map(({ name }) => name).filter((name) => name !== 'process shop.debits')
  assert.deepEqual(names.sort(), ['process shop.orders', 'send', 'send shop.orders', 'transaction'])
})

test('bad orders are refused or become dead letters, and the service stays healthy', async (t) => {
  const service = await start()
  t.after(() => service.stop())
  assert.equal(await post(service, { id: '5', cents: -1 }), 400)
  assert.equal(await post(service, { id: '6', merchant: 'customer-1' }), 202)
  assert.equal(await post(service, { id: '6', cents: 900 }), 422)
  await client.producer().send({ topic: TOPICS.orders, key: 'customer-1', value: '{"id":7}' })
  const errors = (await read(TOPICS.rejected, 2)).map((record) =>
    String(headerValue(record, 'eastguard.dead-letter.error')),
  )
  assert.match(errors.join('\n'), /cannot pay itself\n.*could not deserialize/)
  assert.equal((await fetch(`${service.url}/healthz`)).status, 200)
})

test('a customer who cannot be reached holds up no other, and a deploy repeats no notification', async (t) => {
  const notified: string[] = []
  let isReachable = false
  const provider = createServer(({ headers }, response) => {
    const [, order = ''] = String(headers['idempotency-key']).split('/')
    if (order.startsWith('late') && !isReachable) response.writeHead(503, { 'retry-after': '1' })
    else if (/^(late|prompt)/.test(order)) notified.push(order)
    response.end()
  }).listen(0, '127.0.0.1')
  t.after(() => provider.close())
  await once(provider, 'listening')
  const url = `http://127.0.0.1:${(provider.address() as AddressInfo).port}`
  const signal = AbortSignal.timeout(60_000)

  // All are in one partition, where the committed offset stays at the first.
  await client.producer({ valueSerializer: jsonSerde(Entry) }).sendBatch(
    ['late-1', 'prompt-1', 'late-2', 'prompt-2'].map((order) => ({
      topic: TOPICS.debits,
      partition: 0,
      key: order.slice(0, -2),
      value: { order, cents: 1 },
    })),
  )
  for (const count of [2, 4]) {
    const service = await start(url)
    try {
      while (notified.length < count) await setTimeout(20, undefined, { signal })
    } finally {
      await service.stop()
    }
    isReachable = true
  }
  assert.deepEqual(notified, ['prompt-1', 'prompt-2', 'late-1', 'late-2'])
})

/** The ids with this prefix that billing has passed to `topic` so far. */
async function idsIn(topic: string, prefix: string): Promise<string[]> {
  const entries = client.consumer({ topic, stopAtEnd: true, valueDeserializer: jsonSerde(Entry) })
  const ids: string[] = []
  for await (const { value } of entries) if (value?.order.startsWith(prefix)) ids.push(value.order)
  return ids.sort()
}

async function isCaughtUp(group: string): Promise<boolean> {
  const described = client.admin().describeGroup(group)
  // The group is unknown until its worker has joined.
  const { partitions } = await described.catch(() => ({ partitions: [] }))
  return partitions.length > 0 && partitions.every(({ committed, end }) => (committed ?? 0) === end)
}

/** Waits until the workers have nothing left to do. */
async function untilSettled(): Promise<void> {
  const signal = AbortSignal.timeout(60_000)
  for (const group of ['expiry', 'billing'])
    while (!(await isCaughtUp(group))) await setTimeout(50, undefined, { signal })
}

test('an order that stays unpaid for 30 minutes is cancelled, and its payment is then refused', async (t) => {
  const service = await start()
  t.after(() => service.stop())
  for (const id of ['slow-paid', 'slow-unpaid'])
    assert.equal(await post(service, { id }, '/unpaid-orders'), 202)
  await broker.advanceTime('29m')
  assert.equal(await post(service, { id: 'slow-paid' }), 202)
  assert.equal((await client.admin().describeSchedules(TOPICS.expiries)).waiting, 1)
  await broker.advanceTime('1m')
  await untilSettled()
  assert.equal(await post(service, { id: 'slow-unpaid' }), 422)
  assert.deepEqual(await idsIn(TOPICS.credits, 'slow'), ['slow-paid'])
  assert.deepEqual(await idsIn(TOPICS.cancellations, 'slow'), ['slow-unpaid'])
})

test('an order whose payment races with its expiry is either billed or cancelled, as the answer says', async (t) => {
  const service = await start()
  t.after(() => service.stop())
  const ids = Array.from({ length: 20 }, (_, i) => `race-${i}`)
  for (const id of ids) await post(service, { id }, '/unpaid-orders')
  // As after a crash between storing a payment and withdrawing its expiry.
  assert.equal(await post(service, { id: 'race-crashed' }), 202)
  await post(service, { id: 'race-crashed' }, '/unpaid-orders')

  const [paid, refused] = [['race-crashed'], [] as string[]]
  const pay = async (id: string, i: number): Promise<void> => {
    await setTimeout(i * i)
    const answers = (await post(service, { id })) === 202 ? paid : refused
    answers.push(id)
  }
  await untilSettled()
  await Promise.all([broker.advanceTime('30m'), ...ids.reverse().map(pay)])
  t.diagnostic(`${paid.length} paid, ${refused.length} cancelled`)
  await untilSettled()
  assert.deepEqual(await idsIn(TOPICS.credits, 'race'), paid.sort())
  assert.deepEqual(await idsIn(TOPICS.cancellations, 'race'), refused.sort())
})
