// Checks of the arguments that only admin calls take. The rules are those of arguments.ts.

import { types } from 'node:util'
import { parseDuration } from '../../base/units.ts'
import { RESTART_CLAIM_LENGTH_MAX } from '../../model/cluster/restart-lock.ts'
import { type NodeId, nodeId } from '../../model/ids.ts'
import { NODE_ROLES, type NodeRole } from '../../model/topic/metadata.ts'
import { POLICY_ROWS, type TopicPolicy } from '../../model/topic/policy.ts'
import { POLICY_PROPERTIES } from '../../model/topic/policy-keys.ts'
import { checkTypedRetention, checkTypedWindow } from '../../model/topic/typed-window.ts'
import type { IsolationLevel, OffsetAt } from '../api.ts'
import { ISOLATION_LEVELS } from '../offsets/isolation.ts'
import {
  hasFields,
  invalidArgument,
  isOmitted,
  objectArgument,
  TEXT_LENGTH_MAX,
  timeArgument,
} from '../validation/arguments.ts'
import { checkNames } from '../validation/names.ts'

/** Returns a copy, so that a retry sends the same. The broker checks the range of each value. */
export function policyArgument(value: unknown): Partial<TopicPolicy> {
  const input = objectArgument('the policy', value)
  checkNames('a policy', input, POLICY_PROPERTIES)
  const policy: Record<string, unknown> = {}
  for (const row of POLICY_ROWS) {
    const name = row.property
    const given = input[name]
    if (given === undefined) continue
    const aliases = 'aliases' in row ? row.aliases : undefined
    const field = (typeof given === 'boolean' && aliases?.[String(given)]) || given
    const isWord = typeof field === 'string' && field.length <= TEXT_LENGTH_MAX
    if (!isWord && typeof field !== 'number' && typeof field !== 'bigint') {
      const isOnOff = aliases?.['true'] !== undefined
      const needed = isOnOff ? "true, false, 'enabled' or 'disabled'" : 'a number or a word'
      throw invalidArgument(name, field, `${needed} is needed`)
    }
    checkTypedWindow(row.name, field)
    checkTypedRetention(row.name, field)
    const isWithUnit = isWord && row.type === 'duration'
    policy[name] = (isWithUnit ? parseDuration(field) : undefined) ?? field
  }
  return policy
}

/** One field of the result of a dry run. */
export function previewedArgument(previewed: unknown, field: string): string | undefined {
  if (previewed === undefined) return undefined
  const value = hasFields(previewed) ? previewed[field] : undefined
  if (typeof value === 'string') return value
  throw invalidArgument('previewed', previewed, "the result of this call's dry run is needed")
}

export function flagArgument(name: string, value: unknown): boolean {
  if (value === true || value === 1 || value === 'true' || value === '1') return true
  if (isOmitted(value) || value === 0 || value === 'false' || value === '0') return false
  throw invalidArgument(name, value, 'true or false is allowed')
}

export function isolationArgument(value: unknown): IsolationLevel {
  if (value === undefined || value === null) return 'read-committed'
  const level = ISOLATION_LEVELS.find((each) => each === value)
  if (level !== undefined) return level
  throw invalidArgument('isolation', value, "'read-committed' or 'read-uncommitted' is allowed")
}

export function nodeIdArgument(value: unknown): NodeId {
  if (typeof value === 'string' && /^[0-9a-f]{32}$/i.test(value)) return nodeId(value.toLowerCase())
  throw invalidArgument('nodeId', value, 'use the 32 hexadecimal digits from describeCluster()')
}

export function claimArgument(name: string, value: unknown): string {
  if (typeof value === 'string' && value.length <= RESTART_CLAIM_LENGTH_MAX) return value
  throw invalidArgument(name, value, `1 to ${RESTART_CLAIM_LENGTH_MAX} characters are needed`)
}

export function checkRole(role: NodeRole): void {
  if (NODE_ROLES.includes(role)) return
  throw invalidArgument('role', role, `one of ${NODE_ROLES.join(', ')} is allowed`)
}

export function offsetAtArgument(value: unknown): OffsetAt {
  if (value === 'earliest' || value === 'latest') return value
  const at = types.isDate(value) ? { timestampMs: value } : value
  if (hasFields(at) && 'timestampMs' in at) {
    return { timestampMs: timeArgument('timestampMs', at['timestampMs'], Number.MAX_SAFE_INTEGER) }
  }
  throw invalidArgument('the position', value, "'earliest', 'latest' or { timestampMs } is allowed")
}

export function checkTopicView(value: unknown): void {
  const isRange = (range: unknown): boolean => hasList(range, 'segments', hasFields)
  if (hasFields(value) && typeof value['name'] === 'string' && hasList(value, 'ranges', isRange))
    return
  throw invalidArgument('the topic', value, 'the result of describeTopic() is needed')
}

function hasList(value: unknown, name: string, isItem: (item: unknown) => boolean): boolean {
  const list = hasFields(value) ? value[name] : undefined
  return Array.isArray(list) && list.every(isItem)
}
