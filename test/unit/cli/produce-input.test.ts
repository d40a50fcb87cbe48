// The input formats of produce.

import assert from 'node:assert/strict'
import { getEventListeners } from 'node:events'
import { Readable } from 'node:stream'
import { test } from 'node:test'
import { linesOf } from '../../../src/cli/lines.ts'
import { Rig } from '../../support/cli/rig.ts'
import { fc } from '../../support/fast-check.ts'

type Stored = (string | null)[]

function chunksOf(input: string | Buffer, size: number): Buffer[] {
  const bytes = Buffer.from(input)
  const count = Math.ceil(bytes.length / size)
  return Array.from({ length: count }, (_, i) => bytes.subarray(i * size, (i + 1) * size))
}

async function produce(input: string | Buffer, options: string, chunkBytes = 65_536) {
  const rig = await Rig.withTopic()
  const words = `produce t ${options}`.trim().split(' ')
  const { code, err } = await rig.run(words, Readable.from(chunksOf(input, chunkBytes)))
  const records = (rig.client.records.get('t') ?? []).map(
    ({ key, value }): Stored => [key?.toString() ?? null, value?.toString() ?? null],
  )
  return { code, err, records }
}

function encodingsOf(text: string): Buffer[] {
  const marked = `\ufeff${text}`
  const utf16 = (): Buffer => Buffer.from(marked, 'utf16le')
  return [Buffer.from(text), Buffer.from(marked), utf16(), utf16().swap16()]
}

const BIG = '12345678901234567890'

test('--jsonl reads an array like lines, and keeps numbers as they are written', async () => {
  const items = [
    String.raw`{"key": "a,]\\", "value": "é\"}"}`,
    `{"value": {"id": ${BIG}, "x": [1.10, "a  b"], "key": 0}, "key": ${BIG}}`,
    '{"key": true, "value": null}',
  ]
  const expected = [
    ['a,]\\', 'é"}'],
    [BIG, `{"id":${BIG},"x":[1.10,"a  b"],"key":0}`],
    ['true', null],
  ]
  for (const text of [
    items.join('\n'),
    `[${items.join()}]`,
    `\r\n[\r\n${items.join(',\r\n')}\r\n]\r\n`,
  ]) {
    for (const input of encodingsOf(text)) {
      for (const size of [1, 1000])
        assert.deepEqual((await produce(input, '--jsonl', size)).records, expected)
    }
  }
  assert.equal((await produce(' [ ] ', '--jsonl')).code, 0)
})

test('--values stores any elements whole, wherever the input is cut [long]', () =>
  fc.assert(
    fc.asyncProperty(
      fc.array(fc.jsonValue()),
      fc.integer({ min: 1, max: 50 }),
      async (all, size) => {
        const items = all.map((value, id) => ({ value, id }))
        const input = JSON.stringify(items, null, 2)
        assert.deepEqual(
          (await produce(input, '--jsonl --values --key-field id', size)).records,
          items.map((item) => [`${item.id}`, JSON.stringify(item)]),
        )
      },
    ),
    { numRuns: 40 },
  ))

test('the elements of an array are stored before its end has been read', async () => {
  const { code, err, records } = await produce(
    '[{"value":"a"},{"value":"b"},{"val',
    '--jsonl --json',
  )
  assert.deepEqual([code, records.length], [2, 2])
  const { error } = JSON.parse(err) as { error: { message: string; detail: object } }
  assert.deepEqual(error.detail, { recordsStored: 2, resumeAt: 3, resumeMayRepeat: false })
  assert.match(error.message, /ends before the JSON array is closed/)
})

test('an invalid JSON array is refused with the place and the cause', async () => {
  for (const [input, cause] of [
    ['[{"value":"a"},\n{"id":1}]', /line 2, element 2: .*no field 'id'.*add --values/],
    ['[{"value":"a"} {"value":"b"}]', /line 1, element 1: /],
    ['[{"value":"a"},]', /extra comma/],
    ['[{"value":"a"}]\n[]', /line 2: text follows the end/],
    ['[{"value":"a}\n]', /line 1: a JSON string is not closed/],
    ['[{"value":"a"}}]', /a \} has no \{/],
    [Buffer.from('[{"value":"é"}]', 'latin1'), /save the file as UTF-8/],
  ] as const) {
    const { code, err } = await produce(input, '--jsonl')
    assert.equal(code, 2)
    assert.match(err, cause)
  }
})

test('--csv reads the same rows whatever the delimiter, line ends and encoding', async () => {
  const expected = [
    ['007', String.raw`{"id":"007","name":"Müller,; \"A\"\r\nB","2":"1"}`],
    [BIG, `{"id":"${BIG}","name":"","2":"x"}`],
  ]
  for (const [delimiter, end, first] of [
    [',', '\n', ''],
    [';', '\r\n', ''],
    ['\t', '\r', '\r'],
    [', ', '\n', ''],
    [':', '\r\n', 'sep=:\r\n'],
  ] as const) {
    const header = ['"id"', 'name', '2']
    const rows = [
      header,
      ['007', '"Müller,; ""A""\r\nB"', '1'],
      [],
      ['', '', ''],
      header,
      [BIG, '', 'x', ''],
    ]
    for (const input of encodingsOf(first + rows.map((row) => row.join(delimiter)).join(end))) {
      for (const size of [1, 1000]) {
        const { err, records } = await produce(input, '--csv --key-field id', size)
        assert.deepEqual(records, expected, err)
      }
    }
  }
})

test('--csv takes its key by position, writes tombstones, and leaves an empty key out', async () => {
  const input = 'a,b\n1,x\n2,\n'
  const { records, err } = await produce(input, '--csv --key-field 2')
  assert.deepEqual(
    records.map(([key]) => key),
    ['x', null],
  )
  assert.match(err, /warning: line 3 has an empty key/)
  assert.deepEqual((await produce(input, '--csv --key-field a --tombstone')).records, [
    ['1', null],
    ['2', null],
  ])
  assert.match((await produce(input, '--csv --key-field b --tombstone')).err, /line 3 has no key/)
})

test('--csv refuses a file that it could misread, and names the line', async () => {
  for (const [input, cause] of [
    ['id;price, net\n1;2', /both ',' and ';'; choose one with --delimiter/],
    ['id\nabc;', /line 2 has 2 fields, but the header has 1.*--delimiter/],
    ['id\n1;2', /line 2 has a value in column 2.*no title/],
    ['id,a\n"x\r\ny",1\n\n2', /line 5 has 1 field, but the header has 2/],
    ['id,a,a\n1,2,3', /two columns are named 'a'/],
    ['id,a\n1,2\n3,"4\n5,6', /line 3: a quote is not closed/],
    ['id,a\n1,5" pipe\n', /line 2: a field with a quote/],
    ['ID,Id\n1,2', /'id' could be 'ID' or 'Id'/],
    ['ids,a\n1,2', /no column 'id' \(did you mean 'ids'\?\); the first line names ids, a/],
    ['no,a\n1,2', /no column 'id'; the first line names no, a/],
    [Buffer.from('id,a\n1,2\n3,é\n', 'latin1'), /line 3 is not UTF-8.*iconv/],
    [Buffer.from('id,a\n1,2', 'utf16le'), /not text in UTF-8/],
  ] as const) {
    const { code, err } = await produce(input, '--csv --key-field id')
    assert.equal(code, 2, err)
    assert.match(err, cause)
  }
  assert.deepEqual((await produce('id;a, b\n1;\ufffd', '--csv --delimiter ;')).records, [
    [null, '{"id":"1","a, b":"\ufffd"}'],
  ])
})

test('--key-field finds a name in another case, and prefers the exact one', async () => {
  for (const [input, flags] of [
    ['a,ID\n1,2', '--csv'],
    ['ID,id\n1,2', '--csv'],
    ['{"a":1,"ID":2}', '--jsonl --values'],
    ['{"ID":1,"id":2}', '--jsonl --values'],
  ] as const) {
    const { records, err } = await produce(input, `${flags} --key-field id`)
    assert.equal(records[0]?.[0], '2', err)
  }
  for (const [input, flags, cause] of [
    ['{"order_id":1}', '--values --key-field orderId', /did you mean 'order_id'/],
    ['{"ID":1,"Id":2}', '--values --key-field id', /could be 'ID' or 'Id'/],
    ['{"Value":"a"}', '--repartition', /no field 'Value' \(did you mean 'value'\?\)/],
  ] as const)
    assert.match((await produce(input, `--jsonl ${flags}`)).err, cause)
})

test('blank lines make no records where lines have keys', async () => {
  for (const options of ['--key-field 1', '--key-field 2', '-K :']) {
    const { code, records } = await produce('\ufeff\na\t:b\n\r\n  \n\t\nc\t:d\n\n', options)
    assert.deepEqual([code, records.length], [0, 2], options)
  }
  assert.match((await produce('a\n\n', '--key-field 1 --json')).err, /"warning".*skipped 1 blank/)
})

test('a line of only separators, and a tombstone for a key of spaces, are records', async () => {
  assert.deepEqual((await produce(';;\n', '--key-field 1 --delimiter ;')).records, [['', ';;']])
  assert.deepEqual((await produce('\t\n', '-K \\t')).records, [[null, '']])
  assert.deepEqual((await produce('\n \n', '--tombstone')).records, [[' ', null]])
})

test('lines that are JSON arrays are refused before the first is taken for the whole input', async () => {
  const { code, err, records } = await produce('[1,2]\n[3,4]\n', '--jsonl --values', 6)
  assert.deepEqual([code, records], [2, []])
  assert.match(err, /leave out --jsonl/)
})

test('plain input is stored byte for byte, with a warning if it looks like another format', async () => {
  for (const [input, warning] of [
    ['[{"a":1},{"a":2}]', /JSON array.*--jsonl/],
    ['[\n {"a":1}\n]', /JSON array/],
    ['["a","b"]', /JSON array/],
    ['id;name\r\n1;Anna', /CSV.*--csv/],
    ['name,city\nAnna,Bonn', /CSV/],
    ['{"topic":"t","partition":0,"offset":0}', /consume --json.*--jsonl/],
    ['Hello, world\nBye, world\n\n[1]', undefined],
    ['[2026-01-31, 12:00] started [ok]', undefined],
    ['[1,2]\n[3,4]', undefined],
    ['{"a":1,"b":2}\n{"a":1,"b":2}', undefined],
  ] as const) {
    const { err, records } = await produce(input, '')
    assert.equal(records.map(([, value]) => value).join('\n'), input)
    if (warning === undefined) assert.doesNotMatch(err, /warning/)
    else assert.match(err, warning)
  }
})

test('produce leaves no listener on the signal that the commands of a script share', async () => {
  const rig = await Rig.withTopic()
  for (const topic of ['t', 'missing']) {
    const input = Readable.from([Buffer.from('a\n')])
    await rig.run(['produce', topic], input)
    assert.equal(input.destroyed, true)
  }
  assert.deepEqual(getEventListeners(rig.signal, 'abort'), [])
})

async function collect(chunks: readonly Uint8Array[], most: number): Promise<Buffer[]> {
  async function* input(): AsyncGenerator<Uint8Array> {
    yield* chunks
  }
  const lines: Buffer[] = []
  for await (const some of linesOf(input(), most)) {
    for (const line of some) lines.push(Buffer.from(line))
  }
  return lines
}

test('input is split into the same lines however its bytes are chunked', async () => {
  const byte = fc.oneof(fc.constant(10), fc.constant(13), fc.integer({ min: 0, max: 255 }))
  const bytes = fc.array(byte, { maxLength: 200 }).map((list) => Buffer.from(list))
  await fc.assert(
    fc.asyncProperty(bytes, fc.array(fc.integer({ min: 1, max: 20 })), async (text, cuts) => {
      const chunks: Buffer[] = []
      let at = 0
      for (const cut of cuts) {
        chunks.push(text.subarray(at, at + cut))
        at += cut
      }
      chunks.push(text.subarray(at))
      const lines = await collect(chunks, 1000)
      const ended = text.length === 0 || text.at(-1) === 10
      const joined = lines.map((line) => `${line.toString('latin1')}\n`).join('')
      assert.equal(joined, text.toString('latin1') + (ended ? '' : '\n'))
    }),
  )
})

test('an input line over the size limit is refused, even when it spans chunks', async () => {
  await assert.rejects(collect([Buffer.alloc(6, 'a'), Buffer.alloc(6, 'a')], 10), {
    code: 'RECORD_TOO_LARGE',
  })
  assert.equal((await collect([Buffer.alloc(10, 'a'), Buffer.from('\n')], 10)).length, 1)
})

test('--csv stores nothing of a file with comments or titles above its header', async () => {
  for (const [preamble, chunkBytes] of [
    ['# orders\n# of May', 1],
    ['# orders, all\n# of May, 2024', 1],
    ['#orders\n#May', 100],
    ['Orders\nMay\n\nAll shops', 100],
    ['Orders,\nMay,', 100],
  ] as const) {
    const { code, err, records } = await produce(`${preamble}\nid,a\n1,2\n`, '--csv', chunkBytes)
    assert.deepEqual([code, records], [2, []], preamble)
    assert.match(err, /the first line must name the columns/)
  }
  for (const input of ['#,a\n# 1,2', '# of items,a\n1,2', '#channel\n#general'])
    assert.equal((await produce(input, '--csv')).records.length, 1, input)
})

test('CRLF line ends get a warning however long the first line is', async () => {
  for (const bytes of [1, 65_535, 65_536, 200_000]) {
    const line = 'x'.repeat(bytes)
    assert.match((await produce(`${line}\r\nb\r\n`, '')).err, /keep the CR of CRLF/, `${bytes}`)
    assert.doesNotMatch((await produce(`${line}\nb\n`, '')).err, /warning/)
  }
})

test('a missing key field is a usage error in every format', async () => {
  for (const [input, options] of [
    ['a\tb\nc\n', '--key-field 2'],
    ['a:b\nc\n', '-K :'],
    ['{"id":1}\n{}\n', '--jsonl --values --key-field id'],
    ['a,id\n1,2\n3\n', '--csv --key-field id'],
  ] as const) {
    const { code, err, records } = await produce(input, `${options} --json`)
    assert.deepEqual([code, records.length], [2, 1], options)
    assert.match(err, /"code":"USAGE"/)
  }
})

test('--start-at past the end of the input gets a warning', async () => {
  for (const [input, options, unit, last] of [
    ['a\nb\n', '', 'line', 2],
    ['a\nb', '', 'line', 2],
    ['1\n\n2\n', '--jsonl --values', 'line', 3],
    ['[1,\n\n2]', '--jsonl --values', 'element', 2],
    ['a,b\n1,2\n3,4\n', '--csv', 'line', 3],
  ] as const) {
    const from = (start: number) => produce(input, `--start-at ${start} ${options}`)
    const atEnd = await from(last)
    assert.equal(atEnd.records.length, 1)
    assert.doesNotMatch(atEnd.err, /warning/)
    for (const start of [last + 1, 100]) {
      const { code, err, records } = await from(start)
      assert.deepEqual([code, records], [0, []])
      assert.match(err, new RegExp(`warning: --start-at ${start} is past .* ${unit} ${last}\\b`))
    }
  }
  assert.match((await produce('', '--start-at 2')).err, /warning: --start-at 2 .* is empty/)
  assert.doesNotMatch((await produce('', '--start-at 1')).err, /warning/)
})
