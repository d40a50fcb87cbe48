import assert from 'node:assert/strict'
import { test } from 'node:test'
import { CODECS } from '../../../../src/base/compression/codecs.ts'
import { EastGuardError } from '../../../../src/base/errors.ts'
import { type Prng, prng } from '../../../../src/base/prng.ts'
import { nodeCompute } from '../../../../src/io/compute/node-compute.ts'
import { RecordReader, type StoredRecord } from '../../../../src/model/batch/decode.ts'
import { BatchBuilder, NOT_IDEMPOTENT } from '../../../../src/model/batch/encode.ts'
import { validateRecords } from '../../../../src/model/batch/validate.ts'
import { damaged } from '../../../support/damage.ts'
import { seedCount } from '../../../support/seed-count.ts'

const OUTPUT_BYTES_MAX = 10_000

function randomRecords(rng: Prng): BatchBuilder {
  const field = (): Uint8Array | null => (rng.below(4) === 0 ? null : rng.bytes(rng.below(6)))
  const builder = new BatchBuilder()
  for (let left = 1 + rng.below(5); left > 0; left--) {
    const headers = Array.from({ length: rng.below(3) }, () => ({ key: 'é', value: field() }))
    builder.append(field(), field(), headers, rng.u32())
  }
  return builder
}

function refusal(error: unknown): undefined {
  assert.ok(error instanceof EastGuardError && error.code === 'DECODE_FAILED', String(error))
  return undefined
}

/** Undefined if the records are refused. What is decoded never exceeds the input. */
function readAll(
  batch: Uint8Array,
  section: Uint8Array,
  next: (reader: RecordReader) => StoredRecord | undefined,
): StoredRecord[] | undefined {
  const records: StoredRecord[] = []
  let bytes = 0
  try {
    const reader = new RecordReader(batch, section)
    for (let record = next(reader); record !== undefined; record = next(reader)) {
      bytes += 7 + (record.key?.length ?? 0) + (record.value?.length ?? 0) + 2 * reader.headerCount
      assert.ok(bytes <= section.length)
      records.push(record)
    }
    return records
  } catch (error) {
    return refusal(error)
  }
}

/** Returns whether validation accepts the records. */
function checkDecoders(batch: Uint8Array, section: Uint8Array): boolean {
  const whole = readAll(batch, section, (reader) => reader.next())
  const inTwoSteps = readAll(batch, section, (reader) => {
    const record = reader.skim()
    return record && { ...record, headers: reader.headers() }
  })
  assert.deepEqual(inTwoSteps, whole)
  const skimmed = readAll(batch, section, (reader) => reader.skim())
  if (whole !== undefined) assert.equal(skimmed?.length, whole.length)
  const { done, value: fault } = validateRecords(batch, section, 't').next()
  assert.ok(done)
  if (!fault) assert.ok(whole !== undefined, 'a batch that was accepted cannot be read')
  else if (!fault.message.includes('offset delta')) assert.equal(whole, undefined, fault.message)
  return !fault
}

for (const codec of CODECS) {
  test(`damaged ${codec} records are refused or read alike by all decoders`, async (t) => {
    const seeds = codec === 'none' ? seedCount(200_000, 4000) : seedCount(10_000, 200)
    let accepted = 0
    for (let seed = 1; seed <= seeds; seed++) {
      const rng = prng(seed)
      const builder = randomRecords(rng)
      const isInside = rng.below(2) === 0
      const records = builder.records().slice()
      const compressed = await nodeCompute.compress(
        codec,
        isInside ? damaged(rng, records) : records,
      )
      const stored = isInside ? compressed : damaged(rng, compressed)
      const section = await nodeCompute.decompress(codec, stored, OUTPUT_BYTES_MAX).catch(refusal)
      if (section === undefined) continue
      try {
        assert.ok(section.length <= OUTPUT_BYTES_MAX)
        accepted += Number(checkDecoders(builder.finish(NOT_IDEMPOTENT), section))
      } catch (error) {
        t.diagnostic(`seed ${seed}`)
        throw error
      }
    }
    assert.ok(accepted > 0 && accepted < seeds / 2)
  })
}
