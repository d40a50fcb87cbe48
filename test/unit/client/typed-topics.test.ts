import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as z from 'zod'
import { type Client } from '../../../src/client/api.ts'
import {
  type Bytes,
  defineTopic,
  jsonSerde,
  type Producer,
  type ProducerRecord,
  type StandardSchema,
  stringSerde,
  type TopicSerde,
} from '../../../src/index.ts'
import { fc } from '../../support/fast-check.ts'

const Payment = z.object({
  cents: z.int().positive(),
  at: z.iso.datetime().transform((text) => new Date(text)),
})
const payments = defineTopic('payments', { value: Payment })
const counts = defineTopic('counts', { key: z.int(), value: z.number() })
const AT = '2027-01-01T00:00:00.000Z'

async function roundTrip<Input, Output>(
  serde: TopicSerde<Input, Output>,
  value: Input,
): Promise<[string, Output]> {
  const bytes = Buffer.from(await serde.serialize(value))
  return [bytes.toString(), await serde.deserialize(bytes)]
}

test('a value that its schema forbids is not written', () => {
  const serde = jsonSerde(z.object({ cents: z.int().positive() }))
  assert.throws(() => serde.serialize({ cents: -5 }), z.ZodError)
  assert.equal(serde.serialize({ cents: 5 }), '{"cents":5}')
})

test('what JSON would lose is refused with its path, with or without a schema', () => {
  const cases: [unknown, RegExp][] = [
    [Number.NaN, /: the value is NaN/],
    [{ lines: [{ cents: -Infinity }] }, /: lines\.0\.cents is -Infinity/],
    [{ ids: [1, undefined] }, /: ids\.1 is undefined/],
    [[() => {}], /: 0 is a function/],
    [() => {}, /: the value is a function/],
    [{ at: new Date(Number.NaN) }, /: at is an invalid Date/],
    [{ id: 1n }, /: id is a bigint.*as a string/],
    [{ tags: new Set([1]) }, /: tags is of the class Set/],
    [new Map([[1, 2]]), /: the value is of the class Map/],
    [{ user: Promise.resolve() }, /: user is a promise/],
    [Promise.resolve(), /: the value is a promise/],
  ]
  for (const serde of [jsonSerde(), jsonSerde(z.unknown())])
    for (const [value, message] of cases) assert.throws(() => serde.serialize(value), message)
  const loop: Record<string, unknown> = {}
  loop['self'] = { loop }
  assert.throws(() => jsonSerde().serialize(loop), /circular/)
})

test('null, empty objects, omitted properties and dates are written as before', () => {
  const value = {
    a: null,
    b: {},
    c: undefined,
    d: new Date(AT),
    e: 'null',
    f: { toJSON: () => null },
  }
  assert.equal(jsonSerde().serialize(value), JSON.stringify(value))
  fc.assert(
    fc.property(fc.jsonValue(), (json) => jsonSerde().serialize(json) === JSON.stringify(json)),
  )
})

test('the schema checks the JSON, and not the value', async () => {
  const at = new Date(AT)
  assert.throws(() => jsonSerde(z.date()).serialize(at), /expected date, received string/)
  assert.deepEqual(await roundTrip(jsonSerde(z.coerce.date()), at), [`"${AT}"`, at])
  assert.throws(() => jsonSerde(z.string().transform(Number)).serialize(7), /expected string/)
})

test('whatever is written can be read', () => {
  const serde = jsonSerde<unknown>(
    z.union([z.date(), z.array(z.number().nullable()), z.record(z.string(), z.int())]),
  )
  const anything = fc.anything({
    withBigInt: true,
    withDate: true,
    withMap: true,
    withSparseArray: true,
  })
  let written = 0
  fc.assert(
    fc.property(anything, (value) => {
      let text: string | Uint8Array
      try {
        text = serde.serialize(value)
      } catch {
        return
      }
      written++
      serde.deserialize(Buffer.from(text))
    }),
    { numRuns: 500 },
  )
  assert.ok(written > 0)
})

test("a definition stores the schema's input, so a transform runs once", async () => {
  const topic = defineTopic('t', { value: z.number().transform((euros) => euros * 100) })
  assert.deepEqual(await roundTrip(topic.value, 2), ['2', 200])
})

test('an asynchronous schema refuses a write by its promise', async () => {
  const schema = z.number().refine(async (value) => value > 0, 'must be positive')
  const standard: StandardSchema<number> = { '~standard': schema['~standard'] }
  for (const each of [schema, standard]) {
    const topic = defineTopic('t', { key: each, value: each })
    for (const serde of [topic.key, topic.value]) {
      assert.deepEqual(await roundTrip(serde, 1), ['1', 1])
      await assert.rejects(roundTrip(serde, 0), /must be positive/)
    }
  }
})

test('string keys are plain text, and other keys are JSON', async () => {
  const keyOf = <T>(key: z.ZodType<T, T>): TopicSerde<T, T> =>
    defineTopic('t', { key, value: z.null() }).key as TopicSerde<T, T>
  assert.deepEqual(await roundTrip(keyOf(z.string()), '17'), ['17', '17'])
  assert.deepEqual(await roundTrip(keyOf(z.int()), 17), ['17', 17])
  assert.deepEqual(await roundTrip(keyOf(z.object({ a: z.int() })), { a: 1 }), [
    '{"a":1}',
    { a: 1 },
  ])
  await assert.rejects(roundTrip(keyOf(z.uuid()), 'x'), z.ZodError)
  await assert.rejects(roundTrip(keyOf<unknown>(z.int()), '17'), z.ZodError)
  await assert.rejects(roundTrip(keyOf(z.string()), '\ud800'), /unpaired surrogate/)
  await assert.rejects(
    roundTrip(keyOf(z.union([z.string(), z.int()])), 17),
    /would be read as a string/,
  )
})

test('a definition needs a valid name, and schemas or serializers', () => {
  const value = z.string()
  assert.throws(() => defineTopic('a b', { value }), { code: 'INVALID_TOPIC_NAME' })
  for (const formats of [
    undefined,
    {},
    { value: {} },
    { value, key: undefined },
    { value, vaule: value },
    value,
  ])
    assert.throws(() => defineTopic('t', formats as never), { code: 'INVALID_ARGUMENT' })
})

type Same<A, B> = (<T>() => T extends A ? 1 : 2) extends <T>() => T extends B ? 1 : 2 ? true : false

/** Compiles only if the argument has exactly the type `Expected`. */
function typeIs<Expected>() {
  return <Actual>(
    _actual: Actual,
    ..._proof: Same<Actual, Expected> extends true ? [] : [never]
  ): void => {}
}

/** The compiler checks this function, which never runs. */
export async function checkTypes(client: Client): Promise<void> {
  type Read = { cents: number; at: Date }
  const value = { cents: 1, at: AT }
  const producer = client.producer()
  await producer.send({ topic: payments, key: 'a', value })
  await producer.send({ topic: payments, key: 'a', value: null })
  // @ts-expect-error A write takes the input type.
  await producer.send({ topic: payments, value: { cents: 1, at: new Date() } })
  // @ts-expect-error Bytes do not bypass the schema.
  await producer.send({ topic: payments, value: 'text' })
  // @ts-expect-error The key is a number.
  await producer.send({ topic: counts, key: 'a', value: 1 })
  // @ts-expect-error A name has the producer's types.
  await producer.send({ topic: 'payments', value })
  await producer.sendBatch([
    { topic: payments, value },
    { topic: counts, key: 1, value: 2 },
    { topic: 'plain', value: 'text' },
  ])
  await producer.sendBatch([1, 2].map((key) => ({ topic: counts, key, value: key })))
  await producer.sendBatch([
    // @ts-expect-error Each record has the types of its own topic.
    { topic: payments, value: 2 },
    { topic: counts, value: 2 },
  ])
  await producer.schedule({ topic: payments, value, delayMs: 1 })
  // @ts-expect-error The value is an object.
  await producer.schedule({ topic: payments, value: 1, delayMs: 1 })
  await producer.cancel(payments, 'id')
  // @ts-expect-error The value is a number.
  await producer.transaction((tx) => tx.send({ topic: counts, value: '1' }))

  for await (const record of client.consumer({ topic: payments })) {
    typeIs<string | null>()(record.key)
    typeIs<Read | null>()(record.value)
  }
  await client
    .consumer({ group: 'g', topic: counts })
    .run({ eachRecord: ({ key }) => typeIs<number | null>()(key) })
  await client.consumer({ group: 'g', topics: [payments, counts] }).run({
    eachRecord: (record) => typeIs<Read | number | null>()(record.value),
  })
  for await (const record of client.consumer({ group: 'g', topic: 'plain' }))
    typeIs<Bytes | null>()(record.value)
  // @ts-expect-error The definition has the deserializers.
  client.consumer({ topic: payments, valueDeserializer: stringSerde() })

  typeIs<Read | undefined>()(client.table(payments).get('a'))
  client.table(counts, { onChange: (key) => typeIs<number>()(key) })

  const input = { group: 'g', topic: payments }
  client.pipeline({
    input,
    output: { topic: counts },
    transform: (record) => {
      typeIs<Read | null>()(record.value)
      return { key: 1, value: 2 }
    },
  })
  client.pipeline({ input, output: { topic: 'plain' }, transform: () => ({ value: 'text' }) })
  client.pipeline({
    input: { group: 'g', topic: 'plain' },
    output: { topic: payments },
    transform: () => ({ value }),
  })
  client.pipeline({
    input,
    output: { topic: payments },
    // @ts-expect-error The output takes the input type.
    transform: (record) => ({ value: record.value }),
  })

  const own = defineTopic('own', {
    key: stringSerde(),
    value: { serialize: (n: number) => `${n}`, deserialize: async () => true },
  })
  await producer.send({ topic: own, value: 1 })
  for await (const record of client.consumer({ topic: own })) typeIs<boolean | null>()(record.value)

  const fake = {
    send: async (_record: ProducerRecord) => ({ partition: 0, offset: 0, timestamp: 0 }),
  }
  fake satisfies Pick<Producer, 'send'>
}
