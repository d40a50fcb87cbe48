// What a failed produce has stored, and how it is resumed.

import assert from 'node:assert/strict'
import { Readable } from 'node:stream'
import { test } from 'node:test'
import { EastGuardError } from '../../../src/base/errors.ts'
import { ITEM_BYTES_MAX } from '../../../src/cli/input/types.ts'
import { Rig } from '../../support/cli/rig.ts'

interface Failure {
  readonly message: string
  readonly hint: string
  readonly detail: Readonly<Record<string, unknown>>
}

/** Each character of `input` is one byte. */
async function produce(rig: Rig, input: string, options: string, chunkBytes: number = Infinity) {
  const bytes = Buffer.from(input, 'latin1')
  const chunks: Buffer[] = []
  for (let at = 0; at < bytes.length; at += chunkBytes)
    chunks.push(bytes.subarray(at, at + chunkBytes))
  const words = `produce t --json ${options}`.trim().split(' ')
  const { code, err } = await rig.run(words, Readable.from(chunks))
  const last = code === 0 ? '{}' : (err.trim().split('\n').at(-1) ?? '')
  const { error } = JSON.parse(last) as { error?: Failure }
  return { error, keys: (rig.client.records.get('t') ?? []).map(({ key }) => key).join('') }
}

const json = (key: string): string => `{"key":"${key}","value":1}`
const LINES = '\na:1\n\nb:1\n\n@\nd:1\n'
const JSON_LINES = `\n${json('a')}\n\n${json('b')}\n\n@\n${json('d')}\n`
const ARRAY = `[${json('a')},${json('b')},\n@,${json('d')}]`
const CSV = 'sep=,\nk,v\na,1\nk,v\nb,"1\n2"\n\n@\nd,1\n'

test('invalid input stores exactly the records before it, and the hint resumes there', async () => {
  for (const [options, input, good, place, ...mistakes] of [
    ['-K :', LINES, 'c:1', 'line 6', 'c'],
    ['--key-field 2 --delimiter :', '\n1:a\n\n1:b\n\n@\n1:d', '1:c', 'line 6', 'c'],
    ['--jsonl', JSON_LINES, json('c'), 'line 6', '{', '{"key":"c"}', json('\xe9')],
    ['--jsonl --values --key-field key', JSON_LINES, json('c'), 'line 6', '{}'],
    ['--jsonl', ARRAY, json('c'), 'element 3', '{}', '', ']', '}', '"\n', '['],
    ['--csv --key-field k', CSV, 'c,1', 'line 8', 'c', 'c,1,2', 'c,1"', 'c,"1', 'c,\xe9'],
  ] as const) {
    for (const mistake of mistakes) {
      for (const chunkBytes of [1, 7, Infinity]) {
        const rig = await Rig.withTopic()
        const { error, keys } = await produce(rig, input.replace('@', mistake), options, chunkBytes)
        const about = `${options}, ${mistake}, ${chunkBytes}: ${error?.message}`
        assert.equal(keys, 'ab', about)
        const resumeAt = Number(place.split(' ')[1])
        assert.deepEqual(error?.detail, { recordsStored: 2, resumeAt, resumeMayRepeat: false })
        assert.ok(error.hint.includes(`before ${place} is stored, and nothing from`), about)
        const flag = /--start-at \d+$/.exec(error.hint)?.[0]
        const resumed = await produce(rig, input.replace('@', good), `${options} ${flag}`)
        assert.deepEqual(resumed, { error: undefined, keys: 'abcd' }, about)
      }
    }
  }
})

test('a line that is too long to read is named, and the lines before it are stored', async () => {
  const input = LINES.replace('@', 'x'.repeat(ITEM_BYTES_MAX + 1))
  const { error, keys } = await produce(await Rig.withTopic(), input, '-K :')
  assert.deepEqual([keys, error?.detail['resumeAt']], ['ab', 6])
  assert.match(error?.message ?? '', /^line 6: /)
})

test('a resumed produce that stores nothing is resumed at the same line', async () => {
  const { error, keys } = await produce(await Rig.withTopic(), LINES, '-K : --start-at 5')
  assert.deepEqual([keys, error?.detail['resumeAt']], ['', 5])
  assert.match(error?.hint ?? '', /this run stored nothing/)
})

test('after a failed write, the hint names the first line that may be missing', async () => {
  for (const [statuses, resumeAt, resumeMayRepeat] of [
    [['stored', 'failed', 'stored'], 3, true],
    [['stored', 'unknown', 'failed'], 3, true],
    [['failed', 'stored', 'stored'], 1, true],
    [['stored', 'stored', 'failed'], 5, false],
  ] as const) {
    const rig = await Rig.withTopic()
    const cause = new EastGuardError('TIMEOUT', 'no answer')
    const results = statuses.map((status) => ({ status, error: cause }))
    rig.client.refusal = new EastGuardError('TIMEOUT', 'no answer', { detail: { results } })
    // The invalid line comes later, so it must not decide where to resume.
    const { error } = await produce(rig, 'a:1\n\nb:1\n\nc:1\nd\n', '-K :')
    assert.equal(error?.message, 'no answer')
    assert.deepEqual(
      [error.detail['resumeAt'], error.detail['resumeMayRepeat']],
      [resumeAt, resumeMayRepeat],
    )
    assert.equal(error.hint.includes('may be stored'), resumeMayRepeat)
  }
})

test('with ids, the hint after a failed write says that resuming stores nothing twice', async () => {
  const rig = await Rig.withTopic()
  const results = [{ status: 'unknown' }]
  rig.client.refusal = new EastGuardError('TIMEOUT', 'no answer', { detail: { results } })
  const { error } = await produce(rig, 'id,n\n1,a\n', '--csv --id-field id')
  assert.match(
    error?.hint ?? '',
    /window none is stored twice; once the cause is fixed, repeat .* --start-at 2$/,
  )
})
