// The hand-written codecs of Produce and Fetch, against the general codec.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { concatBytes, toHex } from '../../../../src/base/bytes.ts'
import { Truncated } from '../../../../src/base/cursor.ts'
import { type Prng, prng } from '../../../../src/base/prng.ts'
import { requestFrame } from '../../../../src/sim/workloads/kafka-client.ts'
import { decodeFetch, encodeFetched } from '../../../../src/wire/kafka/fetch-codec.ts'
import {
  decodeHeader,
  decodeRequest,
  encodeResponse,
  type RequestHeader,
} from '../../../../src/wire/kafka/frame.ts'
import { FETCH } from '../../../../src/wire/kafka/messages/fetch.ts'
import { PRODUCE } from '../../../../src/wire/kafka/messages/produce.ts'
import { decodeProduce, encodeStored } from '../../../../src/wire/kafka/produce-codec.ts'
import type { ApiSchema } from '../../../../src/wire/kafka/schema.ts'
import { seedCount } from '../../../support/seed-count.ts'
import { randomMessage, versionsOf } from '../../../support/wire/kafka-message.ts'

function forEachCase(
  api: ApiSchema,
  check: (version: number, random: Prng, where: string) => void,
) {
  for (let seed = 1; seed <= seedCount(3000, 60); seed++)
    for (const version of versionsOf(api)) check(version, prng(seed), `seed ${seed}, v${version}`)
}

/** The request with what it has counted towards its memory, or the fact that it is malformed. */
function outcome(frame: Uint8Array, decode: (header: RequestHeader) => unknown): unknown {
  const header = decodeHeader(frame)
  try {
    return [decode(header), header.rest.elements, header.rest.textBytes]
  } catch (error) {
    if (error instanceof Truncated) return 'malformed'
    throw error
  }
}

function hex(parts: readonly Uint8Array[]): string {
  return Array.from(concatBytes(parts), (byte) => toHex(Uint8Array.of(byte))).join('')
}

for (const [api, decode] of [
  [PRODUCE, decodeProduce],
  [FETCH, decodeFetch],
] as const) {
  test(`a ${api.name} request decodes as with the general codec, also when it is damaged or cut`, () => {
    forEachCase(api, (version, random, where) => {
      const frame = requestFrame<ApiSchema>(
        api,
        version,
        randomMessage(api.request, random),
      ).subarray(4)
      const general = (header: RequestHeader) => decodeRequest(api, header)
      const bodyAt = decodeHeader(frame).rest.at
      const anywhere = () => bodyAt + random.below(frame.length - bodyAt)
      assert.notEqual(outcome(frame, decode), 'malformed', where)
      assert.equal(outcome(frame.subarray(0, anywhere()), decode), 'malformed', where)
      for (let damage = 0; damage < 5; damage++) {
        assert.deepEqual(outcome(frame, decode), outcome(frame, general), where)
        frame[anywhere()] = [0, 1, 0xff, random.below(256)][random.below(4)] as number
      }
    })
  })
}

test('the response for stored batches has the bytes of the general codec', () => {
  const batch = {
    index: 'int32',
    baseOffset: 'int64',
    logAppendTimeMs: 'int64',
    logStartOffset: 'int64',
  }
  const topic = { name: 'string', partitionResponses: ['[]', batch] } as const
  forEachCase(PRODUCE, (version, random, where) => {
    const response: any = randomMessage(
      { responses: ['[]', topic], throttleTimeMs: 'int32' },
      random,
    )
    const header = { version, correlationId: random.below(2 ** 31) }
    assert.equal(
      hex(encodeStored(header, response.responses, response.throttleTimeMs)),
      hex(encodeResponse(PRODUCE, header, response)),
      where,
    )
  })
})

test('a Fetch response has the bytes of the general codec', () => {
  forEachCase(FETCH, (version, random, where) => {
    const { sessionId, responses }: any = randomMessage(FETCH.response, random)
    for (const partition of responses.flatMap(({ partitions }: any) => partitions)) {
      partition.records ??= []
      if (random.below(4) > 0) partition.divergingEpoch = undefined
      if (random.below(4) > 0) partition.currentLeader = undefined
    }
    const header = { version, correlationId: random.below(2 ** 31) }
    assert.equal(
      hex(encodeFetched(header, sessionId, responses)),
      hex(encodeResponse(FETCH, header, { sessionId, responses })),
      where,
    )
  })
})
