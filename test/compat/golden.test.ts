// A round trip cannot see a change that an encoder and its decoder share, so these bytes are
// recorded. Never edit a sample. Add one for a new message or version, with an empty `hex`, and
// copy its bytes from the failure.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { COMMANDS } from '../../src/core/metadata/commands.ts'
import { DATA_HEADERS } from '../../src/wire/data/messages.ts'
import { SEGMENT_MESSAGES } from '../../src/wire/peer/segments.ts'
import { HEARTBEAT_MESSAGES, SHARD_MESSAGES } from '../../src/wire/peer/shards.ts'
import { CODECS, fromJson, readSamples, toJson } from './golden-samples.ts'

const SAMPLES = readSamples()

test('every golden sample is encoded to its recorded bytes', () => {
  for (const { codec, value, hex, readOnly } of SAMPLES) {
    if (readOnly) continue
    const actual = Buffer.from(CODECS[codec]?.encode(fromJson(value)) ?? []).toString('hex')
    assert.equal(actual, hex, `${codec} ${JSON.stringify(value)} is encoded as ${actual}`)
  }
})

test('the recorded bytes of every golden sample are decoded to its value', () => {
  for (const { codec, value, hex } of SAMPLES) {
    assert.deepEqual(toJson(CODECS[codec]?.decode(Buffer.from(hex, 'hex'))), value, codec)
  }
})

test('every operation, peer message and metadata command has a golden sample', () => {
  const kinds = (codec: string, declared: object): string[] =>
    Object.keys(declared).map((kind) => `${codec} ${kind}`)
  const sampled = new Set(
    SAMPLES.flatMap(({ codec, value }) => [codec, `${codec} ${(value as { kind?: string }).kind}`]),
  )
  const required = [
    ...Object.keys(CODECS).filter((codec) => !/^CONSUME_\w+ response$/.test(codec)),
    ...kinds('metadata command', COMMANDS),
    ...kinds('cluster port', { ...SHARD_MESSAGES, ...SEGMENT_MESSAGES, ...HEARTBEAT_MESSAGES }),
    ...kinds('data port', DATA_HEADERS),
  ]
  assert.deepEqual(
    required.filter((name) => !sampled.has(name)),
    [],
  )
})
