// The forms in which people write request bodies, and the errors for those that are wrong.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ROUTES } from '../../../../src/listeners/http/routes.ts'
import { parseBody } from '../../../../src/listeners/http/validation.ts'
import type { ApiRecordPage, ApiTopic } from '../../../../src/model/http-api.ts'
import { HttpClient, withHttp } from './client.ts'

const WRITE = 'POST /v1/topics/t/records'
const CREATE = 'POST /v1/topics'

function withTopic(run: (http: HttpClient) => Promise<void>): Promise<void> {
  return withHttp(async (http) => {
    await http.ok(CREATE, { name: 't', policy: { partitions: 1 } })
    await run(http)
  })
}

test('a JSON document, number or boolean is stored as its source text, with every digit', () =>
  withTopic(async (http) => {
    await http.ok(
      WRITE,
      String.raw`{ "records": 7, "records": [3, {"key": 1, "value": 2}], "records" : [
        {"key": 12345678901234567890, "value": {"id": 9007199254740993, "2": 1.10, "1": [ 1e400, "a, \" }" ]}},
        {"key": "plain", "value": "{ \"kept\": 1 }", "headers": [{"key": 7, "value": {"a": false}}]},
        {"value": "first", "val\u0075e": [ ], "headers": {"b": 9007199254740993, "1": null, "b": {"base64": "/w=="}, "__proto__": "x"}},
        {"key": true, "value": {"base64": "AA==", "name": "not bytes"}, "headers": {}}
      ]}`,
    )
    const { records } = await http.ok<ApiRecordPage>('GET /v1/topics/t/records')
    assert.deepEqual(
      records.map(({ key, value, headers }) => [key, value, headers.flatMap(Object.values)]),
      [
        [
          '12345678901234567890',
          String.raw`{"id":9007199254740993,"2":1.10,"1":[1e400,"a, \" }"]}`,
          [],
        ],
        ['plain', '{ "kept": 1 }', ['7', '{"a":false}']],
        [
          null,
          '[]',
          ['b', '9007199254740993', '1', null, 'b', { base64: '/w==' }, '__proto__', 'x'],
        ],
        ['true', '{"base64":"AA==","name":"not bytes"}', []],
      ],
    )
  }))

test('durations, sizes and rates take units', () =>
  withTopic(async (http) => {
    const cases = [
      ['retention_ms', '7d', 604_800_000],
      ['retention_ms', '1h 30min', 5_400_000],
      ['retention_ms', 'unlimited', -1],
      ['retention_ms', '8.64e7', 86_400_000],
      ['retention_bytes', '10 GiB', 10 * 2 ** 30],
      ['segment_bytes', '1GB', 1e9],
      ['split_bytes_per_second', '2MiB/s', 2 * 2 ** 20],
      ['delete_retention_ms', 1500, 1500],
    ] as const
    for (const [i, [key, given, value]] of cases.entries()) {
      const policy = { [key]: given }
      const created = await http.ok<ApiTopic>(CREATE, { name: `t${i}`, policy })
      const altered = await http.ok<ApiTopic>('PATCH /v1/topics/t', { policy })
      assert.deepEqual([created.policy[key], altered.policy[key]], [`${value}`, `${value}`])
    }
    const { policy } = await http.ok<ApiTopic>('PATCH /v1/topics/t', {
      policy: { retentionMs: '2s' },
    })
    assert.equal(policy['retention_ms'], '2000')
    await http.ok('GET /v1/topics/t/records?waitMs=1s')
  }))

test('a validation error names the field and gives a hint', () =>
  withTopic(async (http) => {
    const record = (fields: object): object => ({ records: [{ value: 'v', ...fields }] })
    const policy = (fields: object): object => ({ name: 'u', policy: fields })
    const manyHeaders = Object.fromEntries(Array.from({ length: 65 }, (_, i) => [i, i]))
    const cases: [string, unknown, string, RegExp?][] = [
      [
        WRITE,
        { value: 'v' },
        "body: there is no 'value'; use records",
        /^a valid body is \{"records":/,
      ],
      [WRITE, [{ value: 'v' }], 'body: expected an object, not a list'],
      [WRITE, {}, 'body.records: this field is required'],
      [WRITE, { records: { value: 'v' } }, 'body.records: expected a list, not an object'],
      [WRITE, { records: ['v'] }, 'body.records.0: expected an object, not a string'],
      [WRITE, { records: [{ key: 1 }] }, 'body.records.0.value: this field is required'],
      [
        WRITE,
        { records: [{ vaule: 1 }] },
        "body.records.0: there is no 'vaule'; did you mean 'value'?",
      ],
      [
        WRITE,
        record({ partition: '0' }),
        'body.records.0.partition: expected a number, not a string',
      ],
      [
        WRITE,
        record({ partition: 0.5 }),
        'body.records.0.partition: expected a whole number, not 0.5',
      ],
      [WRITE, record({ partition: -1 }), 'body.records.0.partition: expected at least 0'],
      [
        WRITE,
        record({ timestamp: '2026-01-01' }),
        'body.records.0.timestamp: expected milliseconds since 1970',
      ],
      [
        WRITE,
        record({ value: { base64: '!' } }),
        'body.records.0.value.base64: the text is not valid base64',
      ],
      [
        WRITE,
        record({ value: { base64: 1 } }),
        'body.records.0.value: expected a string of base64 in {"base64": "..."}',
      ],
      [
        WRITE,
        record({ headers: 'a=b' }),
        'body.records.0.headers: expected an object of names and values, or a list of {"key", "value"}',
      ],
      [
        WRITE,
        record({ headers: manyHeaders }),
        'body.records.0.headers: at most 64 items are allowed',
      ],
      [WRITE, '', 'the body is not valid JSON: it is empty'],
      [WRITE, '{"password": secret}', "the body is not valid JSON: Unexpected token 's'"],
      [
        CREATE,
        { name: 'u', ifNotExists: 'yes' },
        'body.ifNotExists: expected true or false, not a string',
      ],
      [
        CREATE,
        { name: 'u', if_not_exists: true },
        "body: there is no 'if_not_exists'; did you mean 'ifNotExists'?",
      ],
      [
        CREATE,
        policy({ retention_ms: '1M' }),
        "retention_ms is '1M'; M is ambiguous: write 1min for minutes or 30d for months",
      ],
      [
        CREATE,
        policy({ segment_bytes: '1,5GB' }),
        `segment_bytes is '1,5GB'; expected bytes, or a size such as "64KiB" or "10GiB"`,
      ],
      [
        CREATE,
        policy({ 'retention.ms': 1 }),
        "there is no policy key 'retention.ms'",
        /did you mean 'retention_ms'/,
      ],
      [CREATE, policy({ retention_ms: '1d', retentionMs: '2d' }), 'retention_ms is given twice'],
      [
        CREATE,
        policy({ retention_ms: 3600 }),
        'retention_ms: 3600 without a unit means 3600 milliseconds, or 3.6 s. Write 1h (3600 seconds) if you mean that, or 3600ms',
      ],
      [
        'PATCH /v1/topics/t',
        { policy: { partitions: 2 } },
        'partitions cannot be altered',
        /partitions adds/,
      ],
      ['GET /v1/topics/t/records?from=start', '', 'query.from: expected one of earliest, latest'],
      ['GET /v1/topics/t/records?waitMs=1min', '', 'query.waitMs: expected 0 to 30000 ms'],
      ['GET /v1/topics?limt=1', '', "query: there is no 'limt'; did you mean 'limit'?"],
      ['GET /v1/groups?status=1', '', 'query.status: expected true or false'],
    ]
    for (const [line, sent, message, hint = /\w/] of cases) {
      const { status, body } = await http.send(line, sent)
      assert.deepEqual([status, body.error?.message], [400, message])
      assert.match(body.error?.hint ?? '', hint, message)
    }
  }))

test('the example of every body is valid', () => {
  for (const { id, body, example, prepare } of ROUTES) {
    if (body === undefined) continue
    const text = JSON.stringify(example ?? assert.fail(`${id} has no example`))
    const parsed: unknown = JSON.parse(text)
    prepare?.(parsed, text)
    parseBody(body, parsed, example)
  }
})
