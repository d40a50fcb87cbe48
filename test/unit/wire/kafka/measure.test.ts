import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Truncated } from '../../../../src/base/cursor.ts'
import { prng } from '../../../../src/base/prng.ts'
import { HANDLERS } from '../../../../src/listeners/kafka/requests.ts'
import { requestFrame } from '../../../../src/sim/workloads/kafka-client.ts'
import { decodeHeader, decodeRequest, measureRequest } from '../../../../src/wire/kafka/frame.ts'
import { damaged } from '../../../support/damage.ts'
import { seedCount } from '../../../support/seed-count.ts'
import { randomMessage, versionsOf } from '../../../support/wire/kafka-message.ts'

function unlessMalformed<T>(read: () => T): T | undefined {
  try {
    return read()
  } catch (error) {
    if (error instanceof Truncated) return undefined
    throw error
  }
}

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
          const measured = unlessMalformed(() => measureRequest(api, header))
          const request = unlessMalformed(() => decodeRequest(api, header))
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
