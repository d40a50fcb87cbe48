import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  concatBytes,
  fromHex,
  getI32,
  getU32,
  toHex,
  totalLength,
} from '../../../../src/base/bytes.ts'
import { Truncated } from '../../../../src/base/cursor.ts'
import { messageOf } from '../../../../src/base/errors.ts'
import { prng } from '../../../../src/base/prng.ts'
import { HANDLERS } from '../../../../src/listeners/kafka/requests.ts'
import {
  attributes,
  baseOffset,
  batchCrcMatches,
  recordCount,
} from '../../../../src/model/batch/header.ts'
import { emptyBatch } from '../../../../src/model/batch/sparse.ts'
import { requestFrame } from '../../../../src/sim/workloads/kafka-client.ts'
import { decode, encode } from '../../../../src/wire/kafka/codec.ts'
import {
  decodeHeader,
  decodeRequest,
  encodeResponse,
  isFlexible,
  measureRequest,
} from '../../../../src/wire/kafka/frame.ts'
import { FETCH } from '../../../../src/wire/kafka/messages/fetch.ts'
import { ELEMENTS_MAX, KafkaReader, KafkaWriter } from '../../../../src/wire/kafka/primitives.ts'
import type { Encodable, StructSchema } from '../../../../src/wire/kafka/schema.ts'
import { damaged, unlessTruncated } from '../../../support/damage.ts'
import { seedCount } from '../../../support/seed-count.ts'
import { randomMessage, versionsOf } from '../../../support/wire/kafka-message.ts'

function encoded(
  schema: StructSchema,
  version: number,
  flexible: boolean,
  value: object,
): Uint8Array {
  const w = new KafkaWriter()
  w.flexible = flexible
  encode(w, schema, version, value as Encodable<StructSchema>)
  return concatBytes(w.parts())
}

function decoded(
  schema: StructSchema,
  version: number,
  flexible: boolean,
  bytes: Uint8Array,
): object {
  const r = new KafkaReader(bytes)
  r.flexible = flexible
  return decode(r, schema, version)
}

test('the Kafka codec writes the specified bytes for classic and flexible versions', () => {
  const schema = {
    name: 'string? nullFrom=1',
    ids: 'int16[]',
    epoch: 'int32 1+ default=-1',
    hint: 'int8 1+ tag=3',
  }
  const value = { name: null, ids: [-2], hint: 5 }
  assert.equal(toHex(encoded(schema, 0, false, value)), '000000000001fffe')
  assert.equal(toHex(encoded(schema, 1, true, value)), '0002fffeffffffff01030105')
  const withUnknownTag = fromHex('0002fffeffffffff020102aaaa030105')
  assert.deepEqual(decoded(schema, 1, true, withUnknownTag), { ...value, epoch: -1 })
})

test('the Kafka decoder accepts every encoded message and throws only Truncated on damage [long]', () => {
  for (let seed = 1; seed <= seedCount(200, 5); seed++) {
    const random = prng(seed)
    for (const { api } of HANDLERS.values()) {
      for (const version of versionsOf(api)) {
        for (const schema of [api.request, api.response]) {
          const where = `seed ${seed}, ${api.name} v${version}`
          const flexible = isFlexible(api, version)
          const bytes = encoded(schema, version, flexible, randomMessage(schema, random))
          decoded(schema, version, flexible, bytes)
          if (bytes.length === 0) continue
          assert.throws(
            () => decoded(schema, version, flexible, bytes.subarray(0, random.below(bytes.length))),
            Truncated,
            where,
          )
          for (let damage = 0; damage < 4; damage++) {
            bytes[random.below(bytes.length)] = random.below(256)
            try {
              decoded(schema, version, flexible, bytes)
            } catch (error) {
              assert.ok(error instanceof Truncated, `${where}: ${messageOf(error)}`)
            }
          }
        }
      }
    }
  }
})

test('the Kafka decoder checks array counts before allocating', () => {
  const schema = { items: 'int8[]' }
  assert.throws(
    () => decoded(schema, 0, false, fromHex('7fffffff00')),
    /2147483647 elements declared/,
  )
  const tooMany = encoded(schema, 0, false, { items: Array<number>(ELEMENTS_MAX + 1).fill(0) })
  assert.throws(() => decoded(schema, 0, false, tooMany), /more than 250000 elements/)
})

test('a Kafka Fetch response references large batches instead of copying them', () => {
  const batch = new Uint8Array(4096)
  const parts = encodeResponse(
    FETCH,
    { version: 12, correlationId: 1 },
    { responses: [{ partitions: [{ records: [batch] }] }] },
  )
  assert.ok(parts.includes(batch))
  assert.equal(getU32(concatBytes(parts), 0), totalLength(parts) - 4)
})

test('an empty Kafka batch covers its offsets without being a control batch', () => {
  const batch = emptyBatch(10, 15)
  assert.deepEqual(
    [baseOffset(batch), getI32(batch, 23), recordCount(batch), attributes(batch)],
    [10, 4, 0, 0],
  )
  assert.ok(batchCrcMatches(batch))
})

function elementsIn(value: unknown): number {
  if (typeof value !== 'object' || value === null || value instanceof Uint8Array) return 0
  const own = Array.isArray(value) ? value.length : 0
  return Object.values(value).reduce<number>((sum, each) => sum + elementsIn(each), own)
}

test('measuring a valid or damaged Kafka request counts all that decoding allocates', () => {
  for (let seed = 1; seed <= seedCount(1000, 20); seed++) {
    const rng = prng(seed)
    for (const { api } of HANDLERS.values()) {
      for (const version of versionsOf(api)) {
        const what = `seed ${seed}, ${api.name} version ${version}`
        const valid = requestFrame(api, version, randomMessage(api.request, rng)).subarray(4)
        const bodyAt = decodeHeader(valid).rest.at
        const body = damaged(rng, valid.subarray(bodyAt))
        for (const frame of [valid, Buffer.concat([valid.subarray(0, bodyAt), body])]) {
          const header = decodeHeader(frame)
          const measured = unlessTruncated(() => measureRequest(api, header))
          const request = unlessTruncated(() => decodeRequest(api, header))
          if (measured !== undefined)
            assert.ok(measured.elements + measured.textBytes <= 2 * frame.length, what)
          if (request === undefined) continue
          assert.ok(measured !== undefined, what)
          assert.ok(measured.elements >= elementsIn(request), what)
          assert.ok(
            measured.textBytes >= header.rest.textBytes - decodeHeader(frame).rest.textBytes,
            what,
          )
        }
      }
    }
  }
})
