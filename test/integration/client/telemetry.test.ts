// Spans and metrics, as OpenTelemetry's SDK receives them.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as api from '@opentelemetry/api'
import type { ReadableSpan } from '@opentelemetry/sdk-trace-node'
import type { Client, ConsumerRecord } from '../../../src/client/api.ts'
import { EastGuardClient } from '../../../src/client/client.ts'
import { headerValue } from '../../../src/client/headers.ts'
import { jsonSerde, stringSerde } from '../../../src/client/serialization.ts'
import type { Cluster } from '../../../src/sim/cluster.ts'
import { resetOffsets } from '../../../src/wire/native/groups.ts'
import { connectionOf } from '../../support/access.ts'
import { readText } from '../../support/groups/records.ts'
import { simulate } from '../../support/simulate.ts'
import { CollectedTelemetry } from '../../support/telemetry.ts'
import { crashBroker, createFilled, ONE_BROKER } from '../groups/support.ts'

const collected = new CollectedTelemetry()
const GROUP = { group: 'g', topic: 't', stopAtEnd: true }
const FOREIGN = `00-${'a'.repeat(32)}-${'b'.repeat(16)}-01`

function withTraced(body: (client: Client, c: Cluster) => Promise<void>): Promise<void> {
  return simulate(ONE_BROKER, async (c) => {
    await collected.reset()
    for (const topic of ['t', 'out', 'dead']) await createFilled(c, topic, 1)
    const { ports } = c.world.process('traced')
    await body(c.connect({ openTelemetry: api }, ports), c)
  })
}

function inSpan<T>(name: string, work: () => Promise<T>): Promise<T> {
  return api.trace
    .getTracer('test')
    .startActiveSpan(name, (span) => work().finally(() => span.end()))
}

function headerOf(span: ReadableSpan): string {
  const { traceId, spanId } = span.spanContext()
  return `00-${traceId}-${spanId}-01`
}

async function contextsIn(client: Client, topic: string): Promise<(string | undefined)[]> {
  return (await readText(client, topic)).map((each) => headerValue(each, 'traceparent')?.toString())
}

function linksOf({ links }: ReadableSpan): string[] {
  return links.map(({ context }) => `00-${context.traceId}-${context.spanId}-01`)
}

async function sendEach(client: Client, values: readonly string[]): Promise<void> {
  await using producer = client.producer()
  for (const value of values) await inSpan(value, () => producer.send({ topic: 't', value }))
}

function failing(record: Pick<ConsumerRecord, 'value'>): void {
  if (String(record.value).includes('bad')) throw new RangeError('it is bad')
}

test('a handler continues the trace and the baggage of the send, by the conventions', () =>
  withTraced(async (client, c) => {
    const baggage = api.propagation.createBaggage({ tenant: { value: 'a' } })
    await api.context.with(api.propagation.setBaggage(api.ROOT_CONTEXT, baggage), () =>
      sendEach(client, ['request']),
    )
    await inSpan('start-up', () =>
      client.consumer(GROUP).run({
        eachRecord: async () => {
          assert.equal(api.propagation.getActiveBaggage()?.getEntry('tenant')?.value, 'a')
          await inSpan('query', () => c.sleep(250))
        },
      }),
    )
    assert.equal(collected.pathOf(collected.only('query')), 'request > send t > process t > query')
    const [send, process] = [collected.only('send t'), collected.only('process t')]
    const of = (operation: string) => ({
      'messaging.system': 'eastguard',
      'server.address': 'broker',
      'server.port': 2921,
      'messaging.operation.name': operation,
      'messaging.operation.type': operation,
      'messaging.destination.name': 't',
    })
    const partition = { 'messaging.destination.partition.id': '0' }
    const consumed = { ...of('process'), ...partition, 'messaging.consumer.group.name': 'g' }
    const details = { 'messaging.client.id': 'eastguard-sdk', 'messaging.eastguard.offset': 0 }
    assert.deepEqual([send.kind, process.kind], [api.SpanKind.PRODUCER, api.SpanKind.CONSUMER])
    assert.deepEqual(send.attributes, { ...of('send'), ...partition, ...details })
    assert.deepEqual(process.attributes, {
      ...consumed,
      ...details,
      'messaging.eastguard.attempt': 1,
    })
    const points = await collected.points()
    const point = (name: string) => points.get(`messaging.${name}`)?.[0] ?? assert.fail(name)
    const { attributes, value } = point('process.duration')
    assert.deepEqual(attributes, consumed)
    assert.equal((value as { sum: number }).sum.toFixed(3), '0.250')
    assert.deepEqual(point('client.operation.duration').attributes, of('send'))
    assert.equal(point('client.sent.messages').value, 1)
    assert.equal(point('client.consumed.messages').value, 1)
  }))

test('the handler of a scheduled record continues the trace of its scheduling', () =>
  withTraced(async (client, c) => {
    await inSpan('request', () => client.producer().schedule({ topic: 't', value: '', delayMs: 5 }))
    await c.sleep(2000)
    await client.consumer(GROUP).run({ eachRecord: () => {} })
    const path = collected.pathOf(collected.only('process t'))
    assert.equal(path, 'request > send __eastguard_schedule.t > process t')
  }))

test('a client without the option makes no span and adds no header', () =>
  withTraced(async (_traced, { client }) => {
    await sendEach(client, ['request'])
    await client.consumer(GROUP).run({ eachRecord: () => {} })
    assert.deepEqual(collected.paths(), ['request'])
    assert.deepEqual((await readText(client, 't'))[0]?.headers, [])
  }))

test('an option that is not the whole module is refused with the import to write', () =>
  simulate(ONE_BROKER, async ({ world }) => {
    for (const openTelemetry of [true, api.trace, { trace: api.trace }, Promise.resolve(api)])
      assert.throws(
        () => new EastGuardClient({ openTelemetry } as never, world.process('p').ports),
        { code: 'INVALID_ARGUMENT', message: /import \* as openTelemetry from/ },
      )
  }))

test('headers of every form are kept, and the caller’s record is not changed', () =>
  withTraced(async (client) => {
    const forms = [
      { a: '1' },
      new Map([['a', '1']]),
      [{ key: 'a', value: '1' }],
      new Map([['a', '1']]).entries(),
    ]
    const records = forms.map((headers) => Object.freeze({ topic: 't', value: 'v', headers }))
    await client.producer().sendBatch(records as never)
    const span = collected.only('send t')
    assert.equal(span.attributes['messaging.batch.message_count'], 4)
    for (const { headers } of await readText(client, 't'))
      assert.deepEqual(
        headers.map(({ key, value }) => `${key}=${String(value)}`),
        ['a=1', `traceparent=${headerOf(span)}`],
      )
    assert.deepEqual(forms[0], { a: '1' })
  }))

test('invalid records fail as they do without tracing, and are counted by topic and error', () =>
  withTraced(async (client, c) => {
    const good = { topic: 't', value: 'v' }
    const bad = [null, { ...good, headers: { a: 1 } }, { ...good, valeu: 1 }, { ...good, topic: 7 }]
    for (const record of bad) {
      const [traced, plain] = await Promise.all(
        [client, c.client].map((each) =>
          each
            .producer()
            .send(record as never)
            .catch(String),
        ),
      )
      assert.equal(traced, plain)
    }
    await collected.reset()
    const sent = client.producer().sendBatch([good, good, { topic: 'none', value: 'v' }])
    await assert.rejects(sent, { code: 'UNKNOWN_TOPIC' })
    assert.deepEqual(collected.paths(), ['send (UNKNOWN_TOPIC)'])
    assert.equal(collected.only('send').status.code, api.SpanStatusCode.ERROR)
    const points = (await collected.points()).get('messaging.client.sent.messages') ?? []
    assert.deepEqual(
      points.map(({ attributes, value }) => [Object.values(attributes).slice(5).join(), value]),
      [
        ['t', 2],
        ['none,UNKNOWN_TOPIC', 1],
      ],
    )
  }))

test('a record keeps a context of another trace, and continues it if no span is active', () =>
  withTraced(async (client) => {
    const record = { topic: 't', value: 'v', headers: { traceparent: FOREIGN } }
    const producer = client.producer()
    await inSpan('relay', () => producer.send(record))
    await producer.send(record)
    const [relayed = assert.fail(), continued = assert.fail()] = collected.named('send t')
    assert.deepEqual(linksOf(relayed), [FOREIGN])
    assert.equal(continued.spanContext().traceId, 'a'.repeat(32))
    assert.deepEqual(await contextsIn(client, 't'), [FOREIGN, headerOf(continued)])
  }))

test('with and without tracing, every send has settled when flush or close resolves', () =>
  withTraced(async (traced, c) => {
    await traced.admin().alterTopic('out', { cleanupPolicy: 'compact' })
    for (const client of [c.client, traced]) {
      for (const end of ['flush', 'close', 'close the client'] as const) {
        const producer = client.producer()
        const outcomes: string[] = []
        for (const topic of ['t', 'out'])
          void producer.send({ topic, value: 'v' }).then(
            () => outcomes.push('stored'),
            ({ code }) => outcomes.push(code),
          )
        await (end === 'close the client' ? client.close() : producer[end]())
        assert.deepEqual(outcomes.sort(), ['KEY_REQUIRED', 'stored'], end)
      }
    }
    assert.equal(collected.spans.length, 6)
  }))

test('with and without tracing, the fields that a record inherits are sent', () =>
  withTraced(async (traced, c) => {
    const inherited = { topic: 't', key: 'k', value: '1', timestamp: 5, headers: { a: 'b' } }
    for (const client of [c.client, traced])
      await client.producer({ valueSerializer: stringSerde() }).send(Object.create(inherited))
    for (const [i, client] of [c.client, traced].entries()) {
      const transform = () => Object.create({ ...inherited, topic: undefined })
      await client
        .pipeline({ input: { ...GROUP, group: `g${i}` }, output: { topic: 'out' }, transform })
        .run()
    }
    const stored = [...(await readText(traced, 't')), ...(await readText(traced, 'out'))]
    assert.deepEqual(
      stored.map((each) => [each.key, each.value, each.timestamp, headerValue(each, 'a')].join()),
      Array(6).fill('k,1,5,b'),
    )
  }))

test('each attempt has a span, and the dead letter continues the last one', () =>
  withTraced(async (client) => {
    await sendEach(client, ['bad'])
    await client
      .consumer(GROUP)
      .run({ eachRecord: failing, retry: { attempts: 2 }, deadLetterTopic: 'dead' })
    const failed = 'bad > send t > process t (RangeError)'
    assert.deepEqual(collected.paths().slice(2), [failed, failed, `${failed} > send dead`])
    const last = collected.named('process t')[1]
    assert.equal(last?.events[0]?.attributes?.['exception.message'], 'it is bad')
    const letter = collected.only('send dead')
    assert.equal(letter.parentSpanContext?.spanId, last.spanContext().spanId)
    assert.deepEqual(await contextsIn(client, 'dead'), [headerOf(letter)])
    const consumed = (await collected.points()).get('messaging.client.consumed.messages')
    assert.equal(consumed?.[0]?.value, 1)
  }))

test('a batch links to its records, and its dead letters stay in their own traces', () =>
  withTraced(async (client) => {
    await sendEach(client, ['1', '"bad"', '{', '2'])
    await client.consumer({ ...GROUP, valueDeserializer: jsonSerde<never>() }).run({
      eachBatch: ({ records }) => records.forEach(failing),
      deadLetterTopic: 'dead',
    })
    const [first = assert.fail()] = collected.named('process t')
    assert.equal(collected.pathOf(first), 'process t (RangeError)')
    assert.deepEqual(linksOf(first), collected.named('send t').slice(0, 2).map(headerOf))
    assert.deepEqual(
      collected.named('send dead').map((span) => collected.pathOf(span)),
      [
        '"bad" > send t > process t (RangeError) > send dead',
        '{ > send t > process t (DECODE_FAILED) > send dead',
      ],
    )
  }))

test('a dead letter stays whole if the context does not fit, and parts have the context', () =>
  withTraced(async (client, c) => {
    await client.admin().alterTopic('dead', { maxMessageBytes: 4096 })
    const sizes = [3950, 10_000]
    const records = sizes.map((size) => ({ topic: 't', value: 'bad'.padEnd(size) }))
    await c.client.producer().sendBatch(records)
    await client.consumer(GROUP).run({ eachRecord: failing, deadLetterTopic: 'dead' })
    const [whole, ...parts] = await readText(client, 'dead')
    assert.equal(whole?.value?.length, sizes[0])
    assert.ok(parts.length > 2)
    const expected = headerOf(collected.named('send dead')[1] ?? assert.fail())
    assert.deepEqual(await contextsIn(client, 'dead'), [undefined, ...parts.map(() => expected)])
  }))

test('a pipeline that repeats its input after a crash stores each output once, in its trace', () =>
  withTraced(async (client, c) => {
    await sendEach(client, ['a', 'bad', 'b'])
    const run = (): Promise<void> =>
      client
        .pipeline({
          input: GROUP,
          output: { topic: 'out' },
          transform: (record) => {
            failing(record)
            return { value: record.value, headers: record.headers }
          },
          onFailure: (record) => client.producer().send({ topic: 'dead', value: record.value }),
        })
        .run()
    await run()
    const transforms = collected.named('process t').filter((_, i) => i !== 1)
    assert.deepEqual(collected.named('send out').flatMap(linksOf), transforms.map(headerOf))
    assert.equal(
      collected.pathOf(collected.only('send dead')),
      'bad > send t > process t (RangeError) > send dead',
    )
    await crashBroker(c)
    // Leaves the group as a crash before its first periodic commit does.
    const { topicId } = await c.admin.describeTopic('t')
    const metadata = (await c.admin.describeGroup('g')).partitions[0]?.metadata ?? ''
    await c.admin.deleteGroup('g')
    const offsets = [{ topicId, partition: 0, offset: 0, metadata }]
    await connectionOf(c, undefined, 0).request(
      resetOffsets,
      { group: 'g', kind: 'native', offsets },
      5000,
    )
    await run()
    assert.equal(collected.named('process t').length, 6)
    assert.deepEqual(await contextsIn(client, 'out'), transforms.map(headerOf))
  }))

test('a transaction holds its sends, continues its input, and shows an abort', () =>
  withTraced(async (client) => {
    await sendEach(client, ['a'])
    const producer = client.producer({ transactionalId: 'tx' })
    const consumer = client.consumer({ ...GROUP, autoCommit: false })
    for await (const record of consumer)
      await producer.transaction((tx) => void tx.send({ topic: 'out', value: 'committed' }), {
        consumer,
        records: [record],
      })
    const aborted = producer.transaction((tx) => {
      void tx.send({ topic: 'out', value: 'aborted' })
      void tx.send({ topic: 'none', value: 'v' })
    })
    await assert.rejects(aborted, { code: 'UNKNOWN_TOPIC' })
    assert.equal(
      collected.pathOf(collected.named('send out')[0]!),
      'a > send t > transaction > send out',
    )
    assert.equal(
      collected.pathOf(collected.only('send none')),
      'transaction (UNKNOWN_TOPIC) > send none (UNKNOWN_TOPIC)',
    )
    assert.deepEqual(
      (await readText(client, 'out')).map(({ value }) => value),
      ['committed'],
    )
  }))

test('a traced transaction still refuses nesting, late sends and kafkajs methods', () =>
  withTraced(async (client) => {
    const producer = client.producer({ transactionalId: 'tx' })
    const nested = producer.transaction(() => producer.transaction(() => {}))
    await assert.rejects(nested, /cannot be nested/)
    const ended = await producer.transaction((tx) => tx)
    await assert.rejects(ended.send({ topic: 't', value: 'v' }), /has ended/)
    assert.throws(() => (ended as unknown as { commit(): void }).commit(), /has no commit/)
  }))
