// Codec for topic policies as key-value strings (model/topic/policy-keys.ts). Unknown keys are rejected
// in requests but ignored in responses, so that older clients work with newer brokers.
//
//   policy   u32 count │ count x { text key │ text value }        no key twice

import { type ByteReader, type ByteWriter, Truncated, writeList } from '../../base/cursor.ts'
import type { TopicPolicy } from '../../model/topic/policy.ts'
import {
  isCompletePolicy,
  POLICY_KEYS,
  parsePolicy,
  policyTexts,
} from '../../model/topic/policy-keys.ts'
import { readBounded } from './message.ts'

/** Limit on keys per policy, with headroom for future ones. */
const KEYS_MAX = 1000

export function writePolicy(w: ByteWriter, policy: Partial<TopicPolicy>): void {
  writeList(w, policyTexts(policy), (_, [name, text]) => {
    w.text(name).text(text)
  })
}

/** Reads a partial policy from a request. Throws INVALID_POLICY. */
export function readPolicy(r: ByteReader): Partial<TopicPolicy> {
  return parsePolicy(readTexts(r))
}

/** Reads a complete policy from a response. */
export function readWholePolicy(r: ByteReader): TopicPolicy {
  const policy = parsePolicy(readTexts(r).filter(([key]) => POLICY_KEYS.includes(key)))
  if (!isCompletePolicy(policy)) throw new Truncated('a topic policy lacks a required key')
  return policy
}

function readTexts(r: ByteReader): readonly (readonly [string, string])[] {
  const texts = readBounded(r, 4, KEYS_MAX, 'policy keys', () => [r.text(), r.text()] as const)
  const keys = new Set(texts.map(([key]) => key))
  if (keys.size !== texts.length) throw new Truncated('a policy has a key twice')
  return texts
}
