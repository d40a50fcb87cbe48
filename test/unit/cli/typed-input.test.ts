import assert from 'node:assert/strict'
import { Readable } from 'node:stream'
import { test } from 'node:test'
import { setImmediate } from 'node:timers/promises'
import { EastGuardError } from '../../../src/base/errors.ts'
import { policyOf, showPolicyValue } from '../../../src/cli/commands/policy.ts'
import { parseTimestamp } from '../../../src/cli/commands/timestamp.ts'
import {
  quoteWord,
  splitPromptWords,
  splitWords,
  UnfinishedQuote,
} from '../../../src/cli/shell/words.ts'
import { POLICY_ROWS } from '../../../src/model/topic/policy.ts'
import { Rig } from '../../support/cli/rig.ts'
import { fc } from '../../support/fast-check.ts'

const NOW = Date.UTC(2026, 5, 1)

function stored(rig: Rig, part: 'key' | 'value'): string[] {
  return (rig.client.records.get('t') ?? []).map((record) => String(record[part]))
}

function produce(rig: Rig, input: string | Buffer, ...options: string[]): ReturnType<Rig['run']> {
  return rig.run(['produce', 't', ...options], Readable.from([Buffer.from(input)]))
}

test('alter-topic refuses 6M, accepts Kafka names, and prints old and new values', async () => {
  const rig = await Rig.withTopic()
  const refused = await rig.script('alter-topic t --config retention_ms=6M')
  assert.equal(refused.code, 2)
  assert.match(refused.err, /ambiguous: write 6min for minutes or 180d for months/)
  const { out } = await rig.script(
    'alter-topic t --config retention.ms=1h30m --config retentionBytes=1G --config "Tier = STANDARD" --yes',
  )
  assert.deepEqual(out.trimEnd().split('\n').toSorted(), [
    '  retention_bytes: no limit -> 1.0 GiB',
    '  retention_ms: 7 d -> 90 min',
    '  tier: standard (unchanged)',
    'altered t',
  ])
  const json = await rig.script('alter-topic t --config retention-ms=1d --json')
  assert.match(json.out, /"previous_policy":\{[^}]*"retention_ms":5400000/)
})

test('unambiguous CLI timestamps parse without a warning', () => {
  for (const [text, timestampMs] of [
    ['0', 0],
    ['1893456000000', 1_893_456_000_000],
    ['now', NOW],
    ['-1h', NOW - 3_600_000],
    ['now-1h30m', NOW - 5_400_000],
    ['2028-02-29', Date.UTC(2028, 1, 29)],
    ['2026-01-31T23:30:00-05:30', Date.UTC(2026, 1, 1, 5)],
    ['2030-02-01 00:30:31.30Z', Date.UTC(2030, 1, 1, 0, 30, 31, 300)],
    ['1960-01-01', 0],
  ] as const)
    assert.deepEqual(parseTimestamp(text, NOW), { timestampMs }, text)
})

test('a timestamp that looks like a year, date or seconds is read as milliseconds, with a warning', async () => {
  const rig = await Rig.withTopic()
  for (const [timestampMs, warning] of [
    [2027, /1970-01-01T00:00:02.027Z.*@2027-01-01/],
    [20_260_131, /@2026-01-31\n/],
    [1_893_456_000, /1970-01-22.*seconds write @1893456000000 \(2030-01-01/],
    [1_893_456_000_000_000, /microseconds write @1893456000000 /],
  ] as const) {
    assert.match((await rig.run(['consume', 't', `@${timestampMs}`])).err, warning)
    assert.deepEqual(rig.client.consumed.at(-1)?.from, { timestampMs })
  }
  for (const text of ['01/31/2026', '31 Jan 2026', 'Jan 31 2026', '2026/01/31', '1/31/26'])
    assert.match(parseTimestamp(`${text} UTC`, NOW).warning ?? '', /read as 2026-01-31T00/, text)
  assert.match(parseTimestamp('03.03.2026 UTC', NOW).warning ?? '', /read as 2026-03-03/)
})

test('every command refuses a date whose day and month could be swapped', async () => {
  const rig = await Rig.withTopic()
  for (const date of [
    '12.01.2026',
    '12/1/2026',
    '12-01-2026',
    '12/01/26',
    '12 01 2026',
    '10:30 12.01.2026',
    'Mon 12.01.2026 10:30:15 +0100',
  ]) {
    for (const command of [
      'consume t',
      'consume t -o',
      'consume t --until',
      'reset-offsets g',
      'delete-records t --yes',
    ]) {
      const { code, out, err } = await rig.run(['--json', ...command.split(' '), `@${date}`])
      assert.deepEqual([code, out], [2, ''], `${command} ${date}`)
      assert.match(err, /ambiguous.*write @2026-01-12 or @2026-12-01/)
    }
  }
  assert.throws(() => parseTimestamp('31.01.2026', NOW), /write @2026-01-31$/)
})

test('with --json a warning is a JSON document on standard error', async () => {
  const rig = await Rig.withTopic()
  const { code, out, err } = await rig.run(['--json', 'consume', 't', '@2027'])
  assert.deepEqual([code, out], [0, ''])
  const { warning } = JSON.parse(err) as { warning: { message: string } }
  assert.match(warning.message, /^@2027 is read as milliseconds/)
  rig.connect = (_seeds, log) => {
    log.warn('could not commit offsets')
    return rig.client
  }
  assert.equal(
    (await rig.run(['--json', 'consume', 't'])).err,
    '{"warning":{"message":"could not commit offsets"}}\n',
  )
})

test('--config accepts each policy value as it is printed', () => {
  for (const row of POLICY_ROWS) {
    if (row.option !== undefined || 'choices' in row || row.type === 'ratio') continue
    for (const value of [row.min, ...('unlimited' in row ? [-1] : [])]) {
      const setting: string = `${row.name}=${showPolicyValue(row.property, value)}`
      assert.deepEqual(policyOf([setting]), { [row.property]: value }, setting)
    }
  }
  assert.deepEqual(policyOf(['merge_window_ms=default']), { mergeWindowMs: 600_000 })
  assert.throws(() => policyOf(['segment_ms=never']), /at most 365 d/)
})

test("Kafka's largest value is read and printed as no limit", () => {
  const most = Number.MAX_SAFE_INTEGER
  for (const text of ['9223372036854775807', 'no limit']) {
    assert.deepEqual(policyOf([`retention.ms=${text}`, `delete.retention.ms=${text}`]), {
      retentionMs: -1,
      deleteRetentionMs: most,
    })
  }
  for (const key of ['retentionMs', 'retentionBytes', 'deleteRetentionMs', 'segmentRecords'])
    assert.equal(showPolicyValue(key, most), 'no limit')
})

test('impossible and incomplete CLI timestamps are refused', () => {
  for (const text of [
    '2026-02-30',
    '2026-02-29T01:00Z',
    '2026-4-31',
    'Feb 30 2026',
    '2/30/2026',
    '2026-13-01',
    'May 5',
    'week 2026',
    '-1',
    '-6M',
    '--1h',
    '1h',
    '',
  ]) {
    assert.throws(() => parseTimestamp(text, NOW), { name: 'UsageError' }, text)
  }
})

test('produce strips CRLF and a byte order mark from keys, and keeps values byte-exact', async () => {
  const rig = await Rig.withTopic()
  assert.match((await produce(rig, 'a\tu\r\nb\tu', '--key-field', '2')).err, /values keep the CR/)
  assert.match((await produce(rig, '\ufeffu\ta\nu\n', '--key-field', '1')).err, /order mark stays/)
  assert.deepEqual(stored(rig, 'key'), ['u', 'u', 'u', 'u'])
  assert.deepEqual(stored(rig, 'value'), ['a\tu\r', 'b\tu', '\ufeffu\ta', 'u'])
})

test('produce names the cause when input does not split as intended', async () => {
  const rig = await Rig.withTopic()
  for (const [input, field, message] of [
    ['a,b\nc,d\n', '1', /warning: the delimiter '\\t' never occurs.*--delimiter ','/],
    ['a;b\n', '2', /USAGE: line 1 .*--delimiter ';'/],
    ['a\tb\r\n\r\n\n', '2', /^warning: skipped 2 blank lines\n1 record stored in/m],
    ['a\t\tc\n', '2', /warning: line 1 has an empty key/],
    ['"a\tb"\tc\n', '2', /warning: line 1 has a quoted field/],
    ['a\t b\n', '2', /warning: line 1 has spaces/],
    ['a\tb\rc\td\r', '1', /warning: line 1 contains CR/],
    [Buffer.from('\ufeffa\tb', 'utf16le'), '1', /warning: .*UTF-16/],
  ] as const)
    assert.match((await produce(rig, input, '--key-field', field)).err, message)
})

test('a failed produce reports how many records of the batch were stored', async () => {
  const rig = await Rig.withTopic()
  rig.client.refusal = new EastGuardError('TIMEOUT', 'no answer', { detail: { storedCount: 2 } })
  assert.match((await produce(rig, 'a\nb\nc\n')).err, /2 records stored before the failure/)
})

test('at the prompt, consume with a count stops at the end unless waiting was requested', async () => {
  const rig = await Rig.withTopic()
  await rig.prompt('publish t k {"a":"b"}')
  const { code, out, err } = await rig.prompt('consume t earliest 10 --raw')
  assert.deepEqual([code, out], [0, '{"a":"b"}\n'])
  assert.match(err, /reached the end after 1 of 10/)
  for (const rest of ['latest 1', 'earliest 1 --follow', 'earliest 1 --timeout-ms 5s']) {
    await rig.prompt(`consume t ${rest}`)
    assert.equal(rig.client.consumed.at(-1)?.stopAtEnd, false, rest)
  }
})

test('outside the prompt, consume with a count waits for more records and prints a notice', async (t) => {
  const rig = await Rig.withTopic()
  await rig.prompt('publish t k v')
  t.mock.timers.enable({ apis: ['setTimeout'] })
  const consumers = t.mock.method(rig.client, 'consumer')
  const running = rig.run(['consume', 't', 'earliest', '10'])
  assert.equal(await Promise.race([running, setImmediate('waiting')]), 'waiting')
  t.mock.timers.tick(1000)
  await consumers.mock.calls[0]?.result?.close()
  assert.match((await running).err, /^read 1 of 10 records, waiting for more/)
})

function assertMessage(typed: string, expected: string): void {
  assert.deepEqual(splitPromptWords(`publish --acks 1 t k ${typed} --json # note`), [
    'publish',
    '--acks',
    '1',
    't',
    'k',
    expected,
    '--json',
  ])
}

test('the CLI prompt keeps a published message as typed unless it is enclosed in quotes', () => {
  for (const typed of [
    '{"a": "b }", "c": [1, 2]}',
    "it's",
    'C:\\temp\\',
    '#1',
    'a="b c"',
    '"a","b"',
    '5"',
    ':-[',
  ])
    assertMessage(typed, typed)
  assertMessage('"Hello \\"you\\""', 'Hello "you"')
  fc.assert(
    fc.property(fc.jsonValue(), fc.string(), (value, text) => {
      assertMessage(JSON.stringify([value]), JSON.stringify([value]))
      assertMessage(quoteWord(`x${text}`), `x${text}`)
    }),
  )
})

test('scripts keep shell quoting and warn when it alters JSON', async () => {
  const rig = await Rig.withTopic()
  const { err } = await rig.script(`publish t k '{"a":"b"}'\npublish t k {"a":"b"}`)
  assert.deepEqual(stored(rig, 'value'), ['{"a":"b"}', '{a:b}'])
  assert.match(err, /^warning: line 2: double quotes are removed/)
})

test('CLI scripts run the same in UTF-8 and UTF-16 with any line ending', async () => {
  for (const end of ['\n', '\r\n', '\r']) {
    const text = ['\ufeffpublish t k é😀', '', 'nope'].join(end)
    for (const bytes of [
      Buffer.from(text),
      Buffer.from(text, 'utf16le'),
      Buffer.from(text, 'utf16le').swap16(),
    ]) {
      const rig = await Rig.withTopic()
      const { err } = await rig.script([...bytes].map((byte) => Buffer.of(byte)))
      assert.deepEqual(stored(rig, 'value'), ['é😀'])
      assert.match(err, /^USAGE: line 3: unknown command 'nope'/)
    }
  }
})

test('a script line that is not UTF-8 is refused instead of stored damaged', async () => {
  const rig = await Rig.withTopic()
  const { err } = await rig.script([Buffer.from('publish t k a # é\npublish t k é', 'latin1')])
  assert.match(err, /^USAGE: line 2: .*not UTF-8/)
  assert.deepEqual(stored(rig, 'value'), ['a'])
})

test('an endless script line is refused at the limit, and a long one is not echoed', async () => {
  const chunk = Buffer.alloc(1 << 20, 'x')
  function* endless(): Generator<Buffer> {
    for (;;) yield chunk
  }
  const { code, err } = await new Rig().script(endless())
  assert.equal(code, 2)
  assert.match(err, /^USAGE: line 1: .*limit of 64.0 MiB.*eg-cli produce/)
  assert.ok((await new Rig().script([chunk])).err.length < 10_000)
  assert.match((await new Rig().script('x '.repeat(1001))).err, /at most 1000 words/)
})

test('splitting a line of quoted words returns the original words for any content', () => {
  fc.assert(
    fc.property(fc.array(fc.string({ unit: 'grapheme' })), (words) => {
      assert.deepEqual(splitWords(words.map(quoteWord).join('  ')), words)
    }),
  )
})

test('command lines are split with shell rules for quotes, backslashes and comments', () => {
  assert.deepEqual(splitWords(`publish t user123 "Hello EastGuard!"`), [
    'publish',
    't',
    'user123',
    'Hello EastGuard!',
  ])
  assert.deepEqual(splitWords(`a"b"'c' '' "x\\"y\\z" p\\ q`), ['abc', '', 'x"y\\z', 'p q'])
  assert.deepEqual(splitWords('  list-topics  # all of them'), ['list-topics'])
  assert.deepEqual(splitWords('a#b'), ['a#b'])
})

test('a command line with an unclosed quote is refused', () => {
  for (const line of [`publish t k "open`, `it's`, 'end\\']) {
    assert.throws(() => splitWords(line), UnfinishedQuote)
  }
})
