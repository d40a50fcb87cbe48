import assert from 'node:assert/strict'
import { test } from 'node:test'
import { utf8 } from '../../../../src/base/bytes.ts'
import { EastGuardError } from '../../../../src/base/errors.ts'
import { type Prng, prng } from '../../../../src/base/prng.ts'
import { countValues, readJson } from '../../../../src/listeners/http/json-body.ts'
import { PLAIN } from '../../../../src/listeners/http/route.ts'
import type { HttpRequest } from '../../../../src/ports/http.ts'
import { clientMemory } from '../../../support/broker/memory.ts'
import { damaged, pick } from '../../../support/damage.ts'
import { seedCount } from '../../../support/seed-count.ts'

const TEXT = ['"', '\\', '\\"', ',', '[', '{', ']', '}', 'é', '\n', 'a']

function randomValue(rng: Prng, depth: number): unknown {
  const text = (): string => Array.from({ length: rng.below(4) }, () => pick(rng, TEXT)).join('')
  const items = (): unknown[] =>
    Array.from({ length: depth > 4 ? 0 : rng.below(5) }, () => randomValue(rng, depth + 1))
  const fields = (): unknown => Object.fromEntries(items().map((item) => [text(), item]))
  return pick<() => unknown>(rng, [text, items, fields, () => rng.float(), () => null])()
}

function valuesIn(value: unknown): number {
  if (typeof value !== 'object' || value === null) return 1
  return Object.values(value).reduce<number>((sum, each) => sum + valuesIn(each), 1)
}

function parsedValues(json: Uint8Array): number {
  try {
    return valuesIn(JSON.parse(Buffer.from(json).toString()))
  } catch {
    return 0
  }
}

test('the count of JSON values is at least what parsing creates, and at most twice that', () => {
  for (let seed = 1; seed <= seedCount(200_000, 3000); seed++) {
    const rng = prng(seed)
    const json = utf8(JSON.stringify(randomValue(rng, 0), null, rng.below(2)))
    assert.ok(countValues(json) <= 2 * parsedValues(json), `seed ${seed}`)
    for (const input of [json, damaged(rng, json)])
      assert.ok(countValues(input) >= parsedValues(input), `seed ${seed}`)
  }
})

test('a JSON body may have 32 levels and 300,000 values', () => {
  const nested = (levels: number): Uint8Array => utf8('['.repeat(levels) + ']'.repeat(levels))
  const flat = (values: number): Uint8Array => utf8(JSON.stringify(Array(values - 1).fill(0)))
  assert.ok(countValues(nested(32)) >= 32)
  assert.equal(countValues(flat(300_000)), 300_000)
  for (const json of [nested(33), flat(300_001)])
    assert.throws(() => countValues(json), EastGuardError)
})

test('a body without a length is charged for its size once it has been read', async () => {
  const memory = clientMemory()
  const request: Partial<HttpRequest> = {
    headers: { 'content-type': 'application/json' },
    readBody: async () => utf8('[1]'),
  }
  assert.deepEqual(await readJson(request as HttpRequest, PLAIN, memory, []), [1])
  assert.equal(memory.accounts.received.bytes, 3)
})
