import assert from 'node:assert/strict'
import { Readable } from 'node:stream'
import { after, before, test } from 'node:test'
import { EastGuard } from '../../../src/index.ts'
import { startBroker } from '../../../src/testing.ts'
import { Rig } from '../../support/cli/rig.ts'

let broker: Awaited<ReturnType<typeof startBroker>>
const rig = new Rig()
let topics = 0

before(async () => {
  broker = await startBroker()
  rig.connect = () => new EastGuard({ seeds: [broker.address] })
})
after(() => broker[Symbol.asyncDispose]())

/** Returns all that the command has printed. */
async function run(line: string, input: string = '', succeeds: boolean = true): Promise<string> {
  const { code, out, err } = await rig.run(line.split(' '), Readable.from([Buffer.from(input)]))
  assert.equal(code === 0, succeeds, err)
  return out + err
}

/** In the mode `id`, equal ids are duplicates whatever the format of their records. */
async function newTopic(options: string = '--partitions 8'): Promise<string> {
  const topic = `t${topics++}`
  await run(
    `create-topic ${topic} --config deduplication_window_ms=1d --config deduplication_mode=id ${options}`,
  )
  return topic
}

test('produce finds the same ids in JSON values, JSON records and CSV, and counts duplicates', async () => {
  const topic = await newTopic()
  const produce = `produce ${topic} --id-field id`
  const json = ['9007199254740992', '9007199254740993', '7', '"7"', '"007"']
    .map((id) => `{"id": ${id}}`)
    .join('\n')
  assert.match(
    await run(`${produce} --jsonl --values`, json),
    /^4 records stored in .* s, 1 duplicate skipped/,
  )
  assert.match(
    await run(`${produce} --csv --json`, 'n;ID\r\na;9007199254740993\r\nb;"007"\r\nc;8\r\n'),
    /"records":1,.*"duplicates":2/,
  )
  const records = `${await run(`consume ${topic} --json`)}{"value": {"id": 9007199254740993}}`
  assert.match(
    await run(`${produce} --jsonl`, records),
    /^0 records stored in .* s, 6 duplicates skipped/,
  )
  assert.match(await run(`produce ${topic} --jsonl`, records), /^6 records stored in \S+ s\n/)
  assert.match(await run(`describe-topic ${topic}`), /deduplication_window_ms\W+(86400000|1 ?d)/)
})

test('produce stops at a line without a usable id, and stores nothing from there on', async () => {
  const topic = await newTopic('--config max_message_bytes=1024')
  const produce = `produce ${topic} --id-field id`
  for (const [line, problem] of [
    ['{}', "no field 'id' for the id"],
    ['5', 'not a JSON object'],
    ['{"id":null}', 'a string or a number'],
    ['{"id":true}', 'a string or a number'],
    ['{"id":""}', 'the id is empty'],
    ['{"id":1.2e+21}', 'a rounded number'],
    [`{"id":"${'é'.repeat(257)}"}`, '514 bytes'],
    [`{"id":"${'x'.repeat(500)}"}`, 'bytes'],
  ])
    assert.match(
      await run(`${produce} --jsonl --values`, `{"id":1}\n${line}\n{"id":3}`, false),
      new RegExp(`line 2: .*${problem}[^]*nothing from there on.*--start-at 2`),
    )
  for (const id of [' ', '1,23457E+17'])
    assert.match(
      await run(`${produce} --csv --json`, `id;n\n1;a\n${id};b\n3;c`, false),
      /line 3: the id .*"recordsStored":0,"resumeAt":3.*"duplicates":1/,
    )
  assert.equal(await run(`consume ${topic} --raw`), '{"id":1}\n')
})

test('produce refuses ids without a format, a column, acks all or a window', async () => {
  await run('create-topic plain')
  for (const [options, problem] of [
    ['id', /--id-field needs --jsonl or --csv/],
    ['order --csv', /--id-field: there is no column 'order'/],
    ['id --csv --acks 1', /need --acks all/],
    ['id --csv', /deduplication_window_ms[^]*this run stored nothing/],
  ] as const)
    assert.match(await run(`produce plain --id-field ${options}`, 'id,n\n1,a', false), problem)
})

test('publish stores an id once, whatever the default acks of the topic', async () => {
  const publish = `publish ${await newTopic('--partitions 1 --config acks_default=1')} k v --id a`
  assert.match(await run(`${publish} --json`), /"offset":0,.*"duplicate":false/)
  assert.equal(await run(publish), 'already stored in partition 0 at offset 0\n')
})

test('produce stops at a missing value or a rounded number, unless --literal-ids accepts it', async () => {
  const produce = `produce ${await newTopic()} --id-field id`
  const missing = String.raw`NULL null \N #N/A #NV #REF! #DIV/0! #NAME? #### NaN None <NA> (null) n/a -`
  const rounded = '1.2345678901234568E17 1,2E17 1E+17 -1.5e-7 12345678901234568.0'
  for (const id of [...`${missing} ${rounded}`.split(' '), ' NULL ']) {
    for (const [format, input] of [
      ['--csv', `id;n\n${id};a`],
      ['--jsonl --values', `\n${JSON.stringify({ id })}`],
    ]) {
      assert.match(await run(`${produce} ${format}`, input, false), /line 2: .*--literal-ids/)
      await run(`${produce} ${format} --literal-ids`, input)
    }
  }
  const valid = 'id\n1e234567\n1E17\n#1001\n#abc\nnull-1\n1.5\n0\n12345678901234568'
  assert.match(await run(`${produce} --csv`, valid), /^8 records stored/)
  assert.match(await run(`${produce} --csv --literal-ids`, 'id,n\n,a', false), /the id is empty/)
  assert.match(await run('produce t --csv --literal-ids', '', false), /needs --id-field/)
})

test('produce names the line of a conflict', async () => {
  await run('create-topic pay --config deduplication_window_ms=1d')
  assert.match(
    await run('produce pay --csv --id-field id', 'id,n\n1,a\n1,a\n1,b\n2,c', false),
    /line 4: .*another value[^]*--start-at 4/,
  )
})
