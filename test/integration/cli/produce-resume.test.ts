// What a failed produce has stored, and how it is resumed, against an embedded broker.

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { Readable } from 'node:stream'
import { after, before, test } from 'node:test'
import { EastGuard } from '../../../src/index.ts'
import { RECORD_HEADERS_MAX } from '../../../src/model/batch/decode.ts'
import { startBroker } from '../../../src/testing.ts'
import { Rig } from '../../support/cli/rig.ts'

interface Failure {
  readonly code: string
  readonly message: string
  readonly hint: string
  readonly detail: Readonly<Record<string, unknown>>
}

let broker: Awaited<ReturnType<typeof startBroker>>
const rig = new Rig()
let topics = 0

before(async () => {
  broker = await startBroker()
  rig.connect = () => new EastGuard({ seeds: [broker.address] })
})
after(() => broker[Symbol.asyncDispose]())

async function ok(line: string, input: string = ''): Promise<string> {
  const { code, out, err } = await rig.run(line.split(' '), Readable.from([Buffer.from(input)]))
  assert.equal(code, 0, err)
  return out
}

async function newTopic(config: string): Promise<string> {
  const topic = `t${topics++}`
  await ok(`create-topic ${topic} --partitions 3 --config ${config}`)
  return topic
}

async function failure(line: string, input: Readable): Promise<Failure> {
  const { err } = await rig.run(`${line} --json`.split(' '), input)
  return (JSON.parse(err.trim().split('\n').at(-1) ?? '') as { error: Failure }).error
}

async function values(topic: string): Promise<string[]> {
  return (await ok(`consume ${topic} --raw`)).split('\n').filter(Boolean).toSorted()
}

function record(value: string, fields: object = {}): string {
  return JSON.stringify({ key: value, value, ...fields })
}

const headers = Array.from({ length: RECORD_HEADERS_MAX + 1 }, () => ({ key: '' }))

for (const [cause, config, fields, code] of [
  ['its size', 'max_message_bytes=1MiB', { value: 'é'.repeat(600_000) }, 'RECORD_TOO_LARGE'],
  [
    'the size of a header',
    'max_message_bytes=1MiB',
    { headers: { h: 'x'.repeat(1_100_000) } },
    'RECORD_TOO_LARGE',
  ],
  ['its number of headers', 'max_message_bytes=8MiB', { headers }, 'RECORD_TOO_LARGE'],
  [
    'its decompressed size',
    'max_decompressed_record_bytes=2000',
    { value: 'x'.repeat(3000) },
    'RECORD_TOO_LARGE',
  ],
  ['a missing key', 'cleanup_policy=compact', { key: null }, 'KEY_REQUIRED'],
  ['an old timestamp', 'timestamp_before_max_ms=1h', { timestamp_ms: 5 }, 'INVALID_TIMESTAMP'],
  ['a future timestamp', 'timestamp_after_max_ms=1h', { timestamp_ms: 8e15 }, 'INVALID_TIMESTAMP'],
  ['an impossible timestamp', 'tier=standard', { timestamp_ms: 9e15 }, 'INVALID_ARGUMENT'],
  ['its partition', 'tier=standard', { partition: 3 }, 'USAGE'],
] as const) {
  test(`a record that is refused for ${cause} stops produce at its line`, async () => {
    const topic = await newTopic(config)
    const command = `produce ${topic} --jsonl --codec gzip`
    const input = (fifth: string): string =>
      [record('a'), '', record('b'), '', fifth, record('d'), record('e')].join('\n')
    const error = await failure(command, Readable.from([Buffer.from(input(record('c', fields)))]))
    assert.deepEqual(await values(topic), ['a', 'b'])
    assert.equal(error.code, code)
    assert.match(error.message, /^line 5: /)
    assert.match(error.hint, /before line 5 is stored, and nothing from there on.*--start-at 5$/)
    assert.doesNotMatch(error.hint, /may/)
    await ok(`${command} --start-at 5`, input(record('c')))
    assert.deepEqual(await values(topic), ['a', 'b', 'c', 'd', 'e'])
  })
}

test('a record that only seems to break a rule is stored in its place', async () => {
  const topic = await newTopic('max_decompressed_record_bytes=2000')
  // The limit does not apply, because the batch does not shrink and is sent uncompressed.
  const random = record('', { value: null, value_base64: randomBytes(3000).toString('base64') })
  await ok(
    `produce ${topic} --jsonl --codec gzip -p 0`,
    `${record('a')}\n${random}\n${record('b')}`,
  )
  const lines = (await ok(`consume ${topic} --json`)).trim().split('\n')
  assert.deepEqual(
    lines.map((line) => (JSON.parse(line) as { key: string }).key),
    ['a', '', 'b'],
  )
})

test('an interrupted produce counts the records in flight, and resumes without a repeat', async (t) => {
  const topic = await newTopic('tier=standard')
  const [interrupt, { signal }] = [new AbortController(), rig]
  rig.signal = interrupt.signal
  rig.connect = () => {
    const client = new EastGuard({ seeds: [broker.address] })
    const producer = client.producer()
    const sendBatch = producer.sendBatch.bind(producer)
    t.mock.method(client, 'producer', () => producer)
    t.mock.method(producer, 'sendBatch', (...call: Parameters<typeof sendBatch>) => {
      setImmediate(() => interrupt.abort())
      return sendBatch(...call)
    })
    return client
  }
  const input = new Readable({ read() {} })
  input.push('a\nb\nc\n')
  const { code, err } = await rig.run(['produce', topic], input)
  rig.signal = signal
  rig.connect = () => new EastGuard({ seeds: [broker.address] })
  assert.equal(code, 130)
  assert.match(err, /press Ctrl-C again, and resume with --start-at 1,[^]*3 records stored/)
  assert.match(err, /before line 4 is stored, and nothing from there on/)
  assert.deepEqual(await values(topic), ['a', 'b', 'c'])
})
