import assert from 'node:assert/strict'
import { it } from 'node:test'
import { ByteReader, ByteWriter, Truncated } from '../../../../src/base/cursor.ts'
import { POLICY_DEFAULTS, type TopicPolicy } from '../../../../src/model/topic/policy.ts'
import { policyTexts } from '../../../../src/model/topic/policy-keys.ts'
import { PARTIAL_POLICY, POLICY } from '../../../../src/wire/native/policy.ts'

const WHOLE: TopicPolicy = { ...POLICY_DEFAULTS, replicationFactor: 1, minInsyncReplicas: 1 }

function reader(texts: readonly (readonly [string, string])[]): ByteReader {
  const w = new ByteWriter().u32(texts.length)
  for (const [key, value] of texts) w.text(key).text(value)
  return new ByteReader(w.finish())
}

it('an unknown policy key is refused in a request and ignored in a response', () => {
  const texts = [['colour', 'red'] as const, ...policyTexts(WHOLE)]
  assert.throws(() => PARTIAL_POLICY.read(reader(texts)), {
    code: 'INVALID_POLICY',
    message: /colour/,
  })
  assert.deepEqual(POLICY.read(reader(texts)), WHOLE)
})

it('a topic policy in a response is refused if a key is missing', () => {
  assert.throws(() => POLICY.read(reader(policyTexts(WHOLE).slice(1))), Truncated)
})

it('a topic policy with a duplicate key is refused', () => {
  const texts = [['tier', 'low'] as const, ['tier', 'critical'] as const]
  assert.throws(() => PARTIAL_POLICY.read(reader(texts)), Truncated)
})
