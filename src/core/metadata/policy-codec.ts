// Topic policy in metadata commands and snapshots. Keys are stored by name, so adding a key to
// model/topic/policy-keys.ts needs only a feature level.
//
//   policy, changes   u32 count, count x { text key, text value }
//
// The keys are followed by the Kafka configs: the key `set NAME` holds the
// text of one, and in changes the key `delete NAME` removes one.
//
// The positional encoding of snapshot versions up to 4 and of command version 1 is still read:
//
//   policy    the 13 POSITIONAL_FIELDS in order; a choice is one byte, a number is an i64
//   changes   u16 mask with bit i for field i, then the fields whose bit is set

import { equalBytes } from '../../base/bytes.ts'
import { type ByteReader, Truncated } from '../../base/cursor.ts'
import { EastGuardError } from '../../base/errors.ts'
import * as s from '../../base/schema.ts'
import { ACKS, RANGE_MODES, TIERS, type TopicPolicy } from '../../model/topic/policy.ts'
import { isCompletePolicy, parsePolicy, policyTexts } from '../../model/topic/policy-keys.ts'
import type { StoredChanges, StoredPolicy } from '../../model/topic/stored-policy.ts'

/** The keys that AlterTopic may change. */
export type PolicyChanges = Omit<StoredChanges, 'partitions' | 'rangeMode' | 'ranges'>

const SET = 'set '
const DELETE = 'delete '
const TEXTS = s.list(s.pair(s.text))
export const CHANGES = s.convert(TEXTS, {
  decode: (texts): PolicyChanges => parse(texts),
  encode: format,
})
export const POLICY: s.Schema<StoredPolicy> = { ...CHANGES, read: readPolicy }

function format(changes: StoredChanges): s.ValueOf<typeof TEXTS> {
  const { kafkaConfigs = {}, deletedKafkaConfigs = [] } = changes
  return [
    ...policyTexts(changes),
    ...Object.entries(kafkaConfigs).map(([name, text]) => [SET + name, text] as const),
    ...deletedKafkaConfigs.map((name) => [DELETE + name, ''] as const),
  ]
}

/** An unknown key is an error: a broker must not apply half of what a newer broker wrote. */
function parse(texts: s.ValueOf<typeof TEXTS>): StoredChanges {
  const under = (prefix: string): (readonly [string, string])[] =>
    texts.flatMap(([key, text]) =>
      key.startsWith(prefix) ? [[key.slice(prefix.length), text] as const] : [],
    )
  const [set, deleted] = [under(SET), under(DELETE)]
  try {
    return {
      ...parsePolicy(texts.filter(([key]) => !key.startsWith(SET) && !key.startsWith(DELETE))),
      ...(set.length > 0 && { kafkaConfigs: Object.fromEntries(set) }),
      ...(deleted.length > 0 && { deletedKafkaConfigs: deleted.map(([name]) => name) }),
    }
  } catch (error) {
    throw error instanceof EastGuardError ? new Truncated(error.message) : error
  }
}

/** Consecutive topics usually have the same policy, which is then parsed once and shared. */
let lastRead: { readonly bytes: Uint8Array; readonly policy: TopicPolicy } | undefined

function readPolicy(r: ByteReader): TopicPolicy {
  const start = r.at
  const end = start + (lastRead?.bytes.length ?? 0)
  if (lastRead && end <= r.end && equalBytes(r.bytes.subarray(start, end), lastRead.bytes)) {
    r.at = end
    return lastRead.policy
  }
  const policy = Object.freeze(complete(parse(TEXTS.read(r))))
  lastRead = { bytes: new Uint8Array(r.bytes.subarray(start, r.at)), policy }
  return policy
}

function complete(policy: Partial<TopicPolicy>): TopicPolicy {
  if (!isCompletePolicy(policy)) throw new Truncated('a topic policy lacks a required key')
  return policy
}

/** Each field, with its values if it is a choice. */
const POSITIONAL_FIELDS: readonly (readonly [keyof TopicPolicy, (readonly string[])?])[] = [
  ['partitions'],
  ['rangeMode', RANGE_MODES],
  ['ranges'],
  ['replicationFactor'],
  ['minInsyncReplicas'],
  ['acksDefault', ACKS],
  ['retentionMs'],
  ['retentionBytes'],
  ['segmentBytes'],
  ['segmentEntries'],
  ['segmentMs'],
  ['maxMessageBytes'],
  ['tier', TIERS],
]
const ALL_FIELDS = (1 << POSITIONAL_FIELDS.length) - 1

export function readPositionalPolicy(r: ByteReader): TopicPolicy {
  return complete(readFields(r, ALL_FIELDS))
}

export function readPositionalChanges(r: ByteReader): Partial<TopicPolicy> {
  const mask = r.u16()
  if (mask > ALL_FIELDS) throw new Truncated(`unknown policy fields in mask 0x${mask.toString(16)}`)
  return readFields(r, mask)
}

function readFields(r: ByteReader, mask: number): Partial<TopicPolicy> {
  const policy: Record<string, string | number> = {}
  for (const [i, [field, choices]] of POSITIONAL_FIELDS.entries()) {
    if ((mask & (1 << i)) === 0) continue
    const value = choices === undefined ? r.i64() : choices[r.u8()]
    if (value === undefined) throw new Truncated(`unknown value of the policy field ${field}`)
    policy[field] = value
  }
  return policy
}
