// A round trip cannot see a change that an encoder and its decoder share, so these bytes are
// recorded. Never edit a sample. Add one for a new message or version, with an empty `hex`, and
// copy its bytes from the failure.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { CODECS, fromJson, readSamples, toJson } from './golden-samples.ts'

const SAMPLES = readSamples()

test('every sample is encoded to its recorded bytes', () => {
  for (const { codec, value, hex, readOnly } of SAMPLES) {
    if (readOnly) continue
    const actual = Buffer.from(CODECS[codec]?.encode(fromJson(value)) ?? []).toString('hex')
    assert.equal(actual, hex, `${codec} ${JSON.stringify(value)} is encoded as ${actual}`)
  }
})

test('the recorded bytes of every sample are decoded to its value', () => {
  for (const { codec, value, hex } of SAMPLES) {
    assert.deepEqual(toJson(CODECS[codec]?.decode(Buffer.from(hex, 'hex'))), value, codec)
  }
})
