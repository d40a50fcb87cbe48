// Turns topics and users into a cluster file. It has every key that a broker's defaults could
// otherwise fill in differently.

import { Document, isCollection, isMap, isScalar, visit } from 'yaml'
import { showPattern } from '../../model/access/pattern.ts'
import { ACCESS_OPERATIONS, type Grant, type UserInfo } from '../../model/access/types.ts'
import { lacksMode } from '../../model/topic/deduplication-mode.ts'
import type { TopicView } from '../../model/topic/metadata.ts'
import type { PolicyKey, TopicPolicy } from '../../model/topic/policy.ts'
import { effectiveValue } from '../../model/topic/policy-keys.ts'
import { showPolicyValue, valueOf } from '../commands/policy.ts'
import { QUOTA_LIMITS } from '../commands/quota-limits.ts'
import type { Json } from '../output.ts'
import { mayGrant, mayName, type Owned } from './ownership.ts'
import { FILE_ROWS } from './topic-entries.ts'

type Fields = Readonly<Record<string, Json>>
type Scalars = Readonly<Record<string, string | number>>

export function exportedFile(
  owned: Owned,
  topics: readonly TopicView[],
  users: readonly UserInfo[] | undefined,
): Fields {
  const policies = topics.map(({ name, policy }) => [name, policyFields(policy)] as const)
  const defaults = commonValues(policies.map(([, fields]) => fields))
  const withoutDefaults = (fields: Scalars): Scalars =>
    Object.fromEntries(Object.entries(fields).filter(([key, value]) => defaults[key] !== value))
  const variables = new Set<string>()
  const userEntries = users
    ?.map((user) => [user.name, userFields(owned, user, variables)] as const)
    .filter(([name, fields]) => mayName(owned, name) || 'grants' in fields)
  return {
    ...(owned && { owns: owned.map(showPattern) }),
    ...(Object.keys(defaults).length > 0 && { topic_defaults: defaults }),
    topics: Object.fromEntries(policies.map(([name, fields]) => [name, withoutDefaults(fields)])),
    ...(userEntries && { users: Object.fromEntries(userEntries) }),
  }
}

/** Each grant, quota and password takes one line. */
export function asYaml(file: Fields): string {
  const document = new Document(file, { aliasDuplicateObjects: false })
  visit(document, {
    Pair(_key, { key, value }, path) {
      const isOfUser = path.filter(isMap).length === 3
      if (!isOfUser || !isScalar(key) || !isCollection(value)) return
      for (const node of key.value === 'grants' ? value.items : [value])
        if (isMap(node)) node.flow = true
    },
  })
  return document.toString({ lineWidth: 0, singleQuote: true })
}

function policyFields(policy: TopicPolicy): Scalars {
  return Object.fromEntries(
    FILE_ROWS.filter((row) => isExported(policy, row)).map((row) => {
      const value = effectiveValue(policy, row) as string | number
      const read = (text: string): unknown => valueOf(row, text)
      return [row.name, exactly(value, showPolicyValue(row.property, value), read)]
    }),
  )
}

/** Leaves out the replica counts that brokers adjust, which a later `apply` would set back. */
function isExported(policy: TopicPolicy, { property }: PolicyKey): boolean {
  const adjusted = policy.replicationMode === 'auto' ? 'all' : (policy.loweredDefaults ?? 'none')
  if (property === 'replicationFactor') return adjusted === 'none'
  if (property === 'minInsyncReplicas') return adjusted !== 'all'
  if (property === 'ranges') return policy.rangeMode === 'fixed'
  if (property === 'deduplicationMode' && lacksMode(policy)) return true
  return property === 'transactions' || policy[property] !== undefined
}

/** The shown form without its space, or else the number if that form would be read as another. */
function exactly(
  value: string | number,
  shown: string | number,
  read: (text: string) => unknown,
): string | number {
  const text = String(shown).replace(/^(\d+)(?:\.0|(\.\d))? /, '$1$2')
  return text === String(value) || read(text) !== value ? value : text
}

/** For each key that all topics have, the value of more than half of them. */
function commonValues(policies: readonly Scalars[]): Scalars {
  if (policies.length < 2) return {}
  return Object.fromEntries(
    Object.keys(policies[0] ?? {}).flatMap((key) => {
      const counts = new Map<string | number | undefined, number>()
      for (const { [key]: value } of policies) counts.set(value, (counts.get(value) ?? 0) + 1)
      const [value] = [...counts].find(([, count]) => count > policies.length / 2) ?? []
      return value === undefined || counts.has(undefined) ? [] : [[key, value]]
    }),
  )
}

function userFields(owned: Owned, user: UserInfo, variables: Set<string>): Fields {
  const grants = grantItems(user.grants.filter((grant) => mayGrant(owned, user.name, grant)))
  const limits = Object.entries(QUOTA_LIMITS)
    .filter(([, { property }]) => user.quota[property] > 0)
    .map(([name, { property, show, read }]) => [
      name,
      exactly(user.quota[property], show(user.quota[property]), read),
    ])
  return {
    ...(mayName(owned, user.name) && {
      ...(user.mechanisms.length > 0 && {
        initial_password: { env: newVariable(user.name, variables) },
      }),
      ...(limits.length > 0 && { quota: Object.fromEntries(limits) as Scalars }),
      ...(user.isLocked === true && { locked: true }),
    }),
    ...(grants.length > 0 && { grants }),
  }
}

/** Users such as `a-b` and `a.b` must not share a password. */
function newVariable(user: string, taken: Set<string>): string {
  const base = `PASSWORD_${user.toUpperCase().replace(/[^A-Z\d]+/g, '_')}`
  let name = base
  for (let count = 2; taken.has(name); count++) name = `${base}_${count}`
  taken.add(name)
  return name
}

/** One item for each resource, in an order that does not depend on when the grants were given. */
function grantItems(grants: readonly Grant[]): Fields[] {
  const byTarget = new Map<string, Grant[]>()
  for (const grant of grants) {
    const key = `${grant.resource} ${showPattern(grant)}`
    byTarget.set(key, [...(byTarget.get(key) ?? []), grant])
  }
  return [...byTarget]
    .sort(([a], [b]) => (a < b ? -1 : 1))
    .map(([, same]) => {
      const first = same[0] as Grant
      const operations = ACCESS_OPERATIONS.filter((each) =>
        same.some(({ operation }) => operation === each),
      )
      return {
        allow: operations.length === 1 ? first.operation : operations,
        ...(first.resource !== 'cluster' && {
          [first.resource.replace('-', '_')]: showPattern(first),
        }),
      }
    })
}
