// Reads the topics of a cluster file, and checks all that does not depend on the cluster.

import { checkTopicName, isInternalTopic } from '../../model/topic/name.ts'
import {
  POLICY_DEFAULTS,
  POLICY_ROWS,
  POLICY_TABLE,
  type PolicyKey,
  RANGES_MAX,
  type TopicPolicy,
} from '../../model/topic/policy.ts'
import { checkPolicy, checkPolicyValue } from '../../model/topic/policy-check.ts'
import { checkTypedRetention, checkTypedWindow } from '../../model/topic/typed-window.ts'
import { advice, valueOf } from '../commands/policy.ts'
import { UsageError } from '../failure.ts'
import type { Faults } from './faults.ts'
import { mayName, type Owned } from './ownership.ts'
import { entriesOf, fieldsOf, textsOf, type Value } from './yaml-tree.ts'

export interface TopicEntry {
  readonly name: string
  readonly line: number
  /** Only the keys that the file sets. */
  readonly policy: Partial<TopicPolicy>
}

/** The brokers keep `lowered_defaults` up to date, so a file could not hold it. */
export const FILE_ROWS: readonly PolicyKey[] = POLICY_ROWS.filter(
  ({ property }) => property !== 'loweredDefaults',
)
const NAMES = FILE_ROWS.map(({ name }) => name)

export function readTopics(
  topics: Value | undefined,
  defaults: Value | undefined,
  owned: Owned,
  faults: Faults,
): TopicEntry[] {
  const shared = readPolicy(defaults, 'topic_defaults', faults)
  return Array.from(entriesOf(topics, 'topics', faults), ([name, value]) => {
    const { line } = value
    const policy = { ...shared, ...readPolicy(value, 'a topic', faults) }
    faults.attempt(line, () => checkName(name, owned))
    faults.attempt(line, () => checkCombination(policy), `${name}: `)
    return { name, line, policy }
  })
}

function checkName(name: string, owned: Owned): void {
  checkTopicName(name)
  if (isInternalTopic(name))
    throw new UsageError(`'${name}' is the name of a system topic; leave it out`)
  if (!mayName(owned, name)) throw new UsageError(`the topic '${name}' matches nothing in owns`)
}

function readPolicy(value: Value | undefined, what: string, faults: Faults): Partial<TopicPolicy> {
  const fields = fieldsOf(value, what, NAMES, faults, adviceForKey)
  const policy: Record<string, unknown> = {}
  for (const row of FILE_ROWS) {
    const field = fields.get(row.name)
    const texts = textsOf(field, row.name, faults)
    if (field === undefined || texts.length === 0) continue
    const parsed = faults.attempt(field.line, () => readValue(row, texts.join().trim()))
    if (parsed !== undefined) policy[row.property] = parsed
  }
  return policy
}

function adviceForKey(key: string): string | undefined {
  if (key === 'lowered_defaults') return 'the brokers set it if you leave replication_factor out'
  if (/^(policy|configs?)$/.test(key)) return "write the policy's keys directly below the topic"
  if (key === 'replicas') return 'did you mean replication_factor?'
  const row = POLICY_ROWS.find(({ kafka }) => kafka === key)
  if (row === undefined) return undefined
  const isPerPartition = 'kafkaValue' in row && row.kafkaValue === 'per partition'
  return `use ${row.name}${isPerPartition ? ', which limits the whole topic and not each partition' : ''}`
}

function readValue(row: PolicyKey, text: string): unknown {
  checkTypedRetention(row.name, text)
  checkTypedWindow(row.name, text)
  const value = valueOf(row, text) as number | string | undefined
  if (value === undefined)
    throw new UsageError(`'${text}' is not a value of ${row.name}; ${advice(row, text)}`)
  checkPolicyValue(row, value)
  return value
}

/** The brokers' defaults are unknown here, so each omitted key gets a value that fits any other. */
function checkCombination(policy: Partial<TopicPolicy>): void {
  checkPolicy({
    ...POLICY_DEFAULTS,
    partitions: POLICY_TABLE.partitions.max,
    rangeMode: 'fixed',
    replicationFactor: POLICY_TABLE.replicationFactor.max,
    minInsyncReplicas: 1,
    ...policy,
  })
  if ((policy.ranges ?? 1) > RANGES_MAX)
    throw new UsageError(`at most ${RANGES_MAX} ranges are allowed`)
  if (
    policy.replicationMode === 'auto' &&
    (policy.replicationFactor ?? policy.minInsyncReplicas) !== undefined
  )
    throw new UsageError(
      'with replication_mode auto, the brokers set replication_factor and min_insync_replicas; leave them out',
    )
}
