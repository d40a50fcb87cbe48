// A topic's schedule log holds the records that wait for delivery to it. The topic is the log's
// *target*. docs/internals/schedules.md explains the design.

import { fromHex } from '../../base/bytes.ts'
import { EastGuardError } from '../../base/errors.ts'
import { newTopicId } from '../cluster/shards.ts'
import type { TopicId } from '../ids.ts'
import { isScheduleLog, SCHEDULE_LOG_PREFIX, TOPIC_NAME_MAX } from '../topic/name.ts'
import { MIB, POLICY_ROWS, type TopicPolicy } from '../topic/policy.ts'
import type { NamedTopic } from '../topic/summary.ts'

/** The hexadecimal digits at the end of a log's id that it shares with its target's. */
const SHARED_DIGITS = 16

/** The policy keys that a log takes from its target. */
const FOLLOWED_KEYS = [
  'replicationFactor',
  'minInsyncReplicas',
  'maxMessageBytes',
  'tier',
  'idempotence',
  'deduplicationWindowMs',
  'deduplicationMode',
] as const

/** The policy keys that an operator may change. */
const FREE_KEYS: readonly string[] = ['segmentBytes', 'segmentEntries', 'segmentMs']

/** Throws INVALID_SCHEDULE if the name would be too long. */
export function scheduleLogName(target: string): string {
  const max = TOPIC_NAME_MAX - SCHEDULE_LOG_PREFIX.length
  if (target.length <= max) return SCHEDULE_LOG_PREFIX + target
  const message = `records can be scheduled only for a topic whose name has at most ${max} characters`
  throw new EastGuardError('INVALID_SCHEDULE', message, { hint: 'use a shorter name' })
}

/** Any other name is returned as it is. */
export function targetName(name: string): string {
  return isScheduleLog(name) ? name.slice(SCHEDULE_LOG_PREFIX.length) : name
}

/** The id binds a log to its target, so that it never delivers to a later topic of the same name. */
export function scheduleLogId(target: NamedTopic, random: Uint8Array): TopicId {
  const shared = fromHex(target.topicId.slice(-SHARED_DIGITS))
  const bytes = Uint8Array.from(random)
  bytes.set(shared, bytes.length - shared.length)
  return newTopicId(scheduleLogName(target.name), bytes)
}

export function isLogOf(log: NamedTopic, target: NamedTopic): boolean {
  return (
    log.name === SCHEDULE_LOG_PREFIX + target.name &&
    log.topicId.endsWith(target.topicId.slice(-SHARED_DIGITS))
  )
}

export function scheduleLogPolicy(target: TopicPolicy): Partial<TopicPolicy> {
  return {
    partitions: 1,
    rangeMode: 'fixed',
    acksDefault: 'all',
    retentionMs: -1,
    retentionBytes: -1,
    segmentBytes: 256 * MIB,
    cleanupPolicy: 'compact',
    timestampType: 'create',
    transactions: 'disabled',
    loweredDefaults: 'none',
    ...followedKeys(target),
  }
}

/** The changes that bring a log in line with its target, if any are needed. */
export function scheduleLogChanges(
  log: TopicPolicy,
  target: TopicPolicy,
): Partial<TopicPolicy> | undefined {
  const isCurrent = FOLLOWED_KEYS.every((key) => (target[key] ?? log[key]) === log[key])
  return isCurrent ? undefined : followedKeys(target)
}

function followedKeys(target: TopicPolicy): Partial<TopicPolicy> {
  const keys = FOLLOWED_KEYS.filter((key) => target[key] !== undefined)
  return Object.fromEntries(keys.map((key) => [key, target[key]]))
}

/** Throws TOPIC_PROTECTED if the topic is a schedule log. */
export function checkIsNoScheduleLog(name: string, what: string): void {
  if (!isScheduleLog(name)) return
  const message = `the schedule log '${name}' cannot be ${what}`
  const hint = `it follows the topic '${targetName(name)}'; eg-cli cancel-schedules removes its records`
  throw new EastGuardError('TOPIC_PROTECTED', message, { hint, detail: { name } })
}

/** Throws TOPIC_PROTECTED. */
export function checkScheduleLogChanges(name: string, changes: Partial<TopicPolicy>): void {
  const fixed = POLICY_ROWS.find(
    ({ property }) => changes[property] !== undefined && !FREE_KEYS.includes(property),
  )
  if (fixed !== undefined) checkIsNoScheduleLog(name, `given another ${fixed.name}`)
}
