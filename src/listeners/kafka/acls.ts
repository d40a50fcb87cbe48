// Maps Kafka ACLs to grants and back. An ACL that grants cannot express is refused.

import { EastGuardError } from '../../base/errors.ts'
import { needsJwt } from '../../model/access/oidc.ts'
import {
  type AccessOperation,
  type Grant,
  OPERATIONS_OF,
  RESOURCE_TYPES,
  type ResourceType,
} from '../../model/access/types.ts'
import type { CREATE_ACLS } from '../../wire/kafka/messages/create-acls.ts'
import type { DESCRIBE_ACLS } from '../../wire/kafka/messages/describe-acls.ts'
import type { Item, RequestOf } from '../../wire/kafka/schema.ts'

type Creation = Item<RequestOf<typeof CREATE_ACLS>['creations']>
export type Acl = Omit<Creation, 'resourcePatternType'> & { readonly patternType: number }
export type AclFilter = RequestOf<typeof DESCRIBE_ACLS>

/** Matches everything in each enum field of a filter. */
const ANY = 1
const ALLOW = 3
const PATTERN = { MATCH: 2, LITERAL: 3, PREFIXED: 4 } as const
const RESOURCE: Readonly<Record<ResourceType, number>> = {
  topic: 2,
  group: 3,
  cluster: 4,
  'transactional-id': 5,
}
export const OPERATION = {
  ALL: 2,
  READ: 3,
  WRITE: 4,
  CREATE: 5,
  DELETE: 6,
  ALTER: 7,
  DESCRIBE: 8,
  CLUSTER_ACTION: 9,
  DESCRIBE_CONFIGS: 10,
  ALTER_CONFIGS: 11,
  IDEMPOTENT_WRITE: 12,
} as const
const USER_PREFIX = 'User:'
const CLUSTER_NAME = 'kafka-cluster'
const WILDCARD = '*'

/** A grant is listed with the first of its Kafka operations. */
const KAFKA_OPERATIONS: Readonly<Record<AccessOperation, readonly [number, ...number[]]>> = {
  describe: [OPERATION.DESCRIBE, OPERATION.DESCRIBE_CONFIGS],
  consume: [OPERATION.READ],
  produce: [OPERATION.WRITE],
  create: [OPERATION.CREATE],
  reshape: [OPERATION.ALTER, OPERATION.ALTER_CONFIGS],
  delete: [OPERATION.DELETE],
  admin: [OPERATION.ALTER],
}

/** Cluster operations that need only a login. Their ACLs are accepted and not stored. */
const IMPLICIT: ReadonlySet<number> = new Set([
  OPERATION.DESCRIBE,
  OPERATION.DESCRIBE_CONFIGS,
  OPERATION.IDEMPOTENT_WRITE,
])

function covers(kafkaOperation: number, operation: AccessOperation): boolean {
  return kafkaOperation === OPERATION.ALL || KAFKA_OPERATIONS[operation].includes(kafkaOperation)
}

function refuse(message: string): never {
  throw new EastGuardError('INVALID_ARGUMENT', message)
}

/** Throws INVALID_ARGUMENT. */
export function grantsOf(acl: Creation): { readonly user: string; readonly grants: Grant[] } {
  const user = acl.principal.slice(USER_PREFIX.length)
  const isDistinguishedName = user.includes('=') && !needsJwt(user)
  if (!acl.principal.startsWith(USER_PREFIX) || user === WILDCARD || isDistinguishedName) {
    refuse(
      'the principal must be User:NAME for one user; for a certificate, use its common name without CN=',
    )
  }
  if (acl.permissionType !== ALLOW) refuse('only ALLOW is supported; all else is denied by default')
  if (acl.host !== WILDCARD) refuse("an ACL cannot be limited to a host; use '*'")
  const resource =
    RESOURCE_TYPES.find((each) => RESOURCE[each] === acl.resourceType) ??
    refuse('only topics, groups, transactional ids and the cluster have ACLs')
  const pattern = patternOf(resource, acl)
  const operations = OPERATIONS_OF[resource].filter((each) => covers(acl.operation, each))
  if (operations.length === 0 && !(resource === 'cluster' && IMPLICIT.has(acl.operation))) {
    refuse(`this operation is not supported on a ${resource}${alternativeTo(acl)}`)
  }
  return { user, grants: operations.map((operation) => ({ operation, resource, ...pattern })) }
}

function alternativeTo({ operation, resourceType }: Creation): string {
  if (operation === OPERATION.ALTER_CONFIGS && resourceType === RESOURCE.group)
    return '; allow Delete, which also allows altering its configs'
  return operation === OPERATION.CREATE ? "; allow Create on the topic '*' instead" : ''
}

function patternOf(
  resource: ResourceType,
  { resourceName: name, resourcePatternType }: Creation,
): Pick<Grant, 'name' | 'prefix'> {
  const prefix = resourcePatternType === PATTERN.PREFIXED
  if (!prefix && resourcePatternType !== PATTERN.LITERAL)
    refuse('the pattern type must be LITERAL or PREFIXED')
  // As a grant, an empty prefix would match everything.
  if (name === '') refuse('the resource name is empty')
  if (resource === 'cluster') {
    return name === CLUSTER_NAME
      ? { name: '', prefix: false }
      : refuse(`the cluster's resource name is ${CLUSTER_NAME}`)
  }
  return name === WILDCARD && !prefix ? { name: '', prefix: true } : { name, prefix }
}

export function aclOf(user: string, { operation, resource, name, prefix }: Grant): Acl {
  return {
    resourceType: RESOURCE[resource],
    resourceName: resource === 'cluster' ? CLUSTER_NAME : name || WILDCARD,
    patternType: prefix && name !== '' ? PATTERN.PREFIXED : PATTERN.LITERAL,
    principal: USER_PREFIX + user,
    host: WILDCARD,
    operation: KAFKA_OPERATIONS[operation][0],
    permissionType: ALLOW,
  }
}

/** A filter that equals a created ACL matches all the grants that the ACL became. */
export function matchesFilter(filter: AclFilter, user: string, grant: Grant): boolean {
  const acl = aclOf(user, grant)
  return (
    (filter.principalFilter ?? acl.principal) === acl.principal &&
    (filter.hostFilter ?? WILDCARD) === WILDCARD &&
    [ANY, ALLOW].includes(filter.permissionType) &&
    [ANY, acl.resourceType].includes(filter.resourceTypeFilter) &&
    (filter.operation === ANY || covers(filter.operation, grant.operation)) &&
    matchesName(filter, acl, grant)
  )
}

function matchesName(
  { patternTypeFilter: type, resourceNameFilter: name }: AclFilter,
  acl: Acl,
  grant: Grant,
): boolean {
  if (![ANY, PATTERN.MATCH, acl.patternType].includes(type)) return false
  if (name === null || name === acl.resourceName) return true
  return type === PATTERN.MATCH && grant.prefix && name.startsWith(grant.name)
}
