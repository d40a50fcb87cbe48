import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { defaultPolicy, loadConfig } from '../../../../src/app/config/load.ts'
import { CAPABILITIES } from '../../../../src/broker/capabilities.ts'
import {
  MIB,
  POLICY_DEFAULTS,
  POLICY_ROWS,
  type TopicPolicy,
} from '../../../../src/model/topic/policy.ts'
import { checkPolicy } from '../../../../src/model/topic/policy-check.ts'
import {
  isCompletePolicy,
  POLICY_KEYS,
  parsePolicy,
  policyRequirement,
  policyTexts,
} from '../../../../src/model/topic/policy-keys.ts'
import { allowedValues, policyWith, refusedValues } from '../../../support/policy-samples.ts'

const GOOD: TopicPolicy = {
  ...POLICY_DEFAULTS,
  replicationFactor: 3,
  minInsyncReplicas: 2,
  producerIdExpiryMs: 60_000,
  splitBytesPerSecond: 2048,
  splitWindowMs: 2048,
  mergeWindowMs: 2048,
  maxRanges: 2048,
  timestampType: 'log_append',
  idempotence: 'required',
  leaderRotation: 'round-robin',
  segmentRecords: 2048,
  replicationMode: 'auto',
  cleanupPolicy: 'compact,delete',
  deleteRetentionMs: 0,
  minCompactionLagMs: 1000,
  maxCompactionLagMs: 2000,
  minCleanableRatio: 0.25,
}

describe('a topic policy', () => {
  it('with default values is valid', () => {
    checkPolicy(GOOD)
  })

  const refused: readonly Partial<TopicPolicy>[] = [
    { partitions: 0 },
    { partitions: 100_001 },
    { partitions: 1.5 },
    { partitions: 2, rangeMode: 'fixed', ranges: 3 },
    { ranges: 2 },
    { retentionScope: 'range' },
    { replicationFactor: 0 },
    { replicationFactor: 8 },
    { minInsyncReplicas: 4 },
    { retentionMs: 999 },
    { retentionMs: -2 },
    { retentionBytes: 0 },
    { segmentBytes: 64 * 1024 - 1 },
    { segmentEntries: 0 },
    { segmentMs: 999 },
    { maxMessageBytes: 1023 },
    { maxMessageBytes: 64 * MIB + 1 },
    { maxMessageBytes: -1 },
    { acksDefault: 'most' as 'all' },
    { tier: 'gold' as 'low' },
    { rangeMode: 'some' as 'auto' },
  ]
  for (const change of refused) {
    const [key = ''] = policyTexts(change).map(([name]) => name)
    it(`with ${JSON.stringify(change)} is refused, and the message names ${key}`, () => {
      assert.throws(
        () => {
          checkPolicy({ ...GOOD, ...change })
        },
        { code: 'INVALID_POLICY', message: new RegExp(`(^| )${key}[ ,]`) },
      )
    })
  }

  it('accepts -1 as unlimited for retention_ms and retention_bytes', () => {
    checkPolicy({ ...GOOD, retentionMs: -1, retentionBytes: -1 })
  })

  it('is unchanged by encoding as text and parsing', () => {
    assert.deepEqual(parsePolicy(policyTexts(GOOD)), GOOD)
  })

  it('is encoded in the order of the table, whatever the order of its properties', () => {
    const all = Object.fromEntries(POLICY_ROWS.map(({ property }) => [property, 1]).reverse())
    assert.deepEqual(
      policyTexts(all).map(([key]) => key),
      POLICY_KEYS,
    )
  })

  it("has the table's defaults on a broker that configures none", () => {
    const expected = { ...POLICY_DEFAULTS, replicationFactor: 3, minInsyncReplicas: 2 }
    const { config } = loadConfig({ given: {} })
    assert.deepEqual(defaultPolicy(config, 3), {
      ...expected,
      segmentMsMode: 'adaptive',
      transactions: 'enabled',
    })
  })

  it('is refused when parsed from text with an invalid key, number or choice, and names the valid ones', () => {
    const cases: readonly (readonly [string, string, RegExp])[] = [
      ['colour', 'red', /'colour'/],
      ['partitions', 'many', /partitions is 'many'/],
      ['partitions', '', /partitions/],
      ['partitions', '1.5', /partitions/],
      ['tier', 'gold', /low, standard, critical/],
    ]
    for (const [key, text, message] of cases) {
      assert.throws(() => parsePolicy([[key, text]]), { code: 'INVALID_POLICY', message })
    }
    assert.throws(() => parsePolicy([['colour', 'red']]), { hint: /partitions, .*retention_ms/ })
  })
})

describe('a row of the policy table', () => {
  for (const row of POLICY_ROWS) {
    const { name, property } = row

    it(`${name} accepts its default and its bounds, and keeps them as text`, () => {
      for (const value of [
        ...allowedValues(row),
        ...(row.default === undefined ? [] : [row.default]),
      ]) {
        const policy = policyWith(row, value)
        checkPolicy(policy)
        assert.deepEqual(parsePolicy(policyTexts(policy)), policy)
      }
    })

    it(`${name} refuses the values next to its bounds`, () => {
      const error = { code: 'INVALID_POLICY', message: new RegExp(`^${name} is `) }
      for (const value of refusedValues(row))
        assert.throws(() => checkPolicy(policyWith(row, value)), error)
      assert.throws(() => parsePolicy([[name, 'other']]), error)
    })

    it(`${name} is ${row.required ? 'required' : 'optional'}, and this release has its level`, () => {
      assert.equal(isCompletePolicy({ ...GOOD, [property]: undefined }), !row.required)
      assert.ok(policyRequirement({ [property]: 1 }).level <= CAPABILITIES.featureLevel)
    })
  }
})
