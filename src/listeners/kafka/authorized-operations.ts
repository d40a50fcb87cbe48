// The caller's authorised operations on a resource, as Kafka's ACL bit field.

import { ADMINISTER } from '../../model/access/grants.ts'
import type { AccessOperation, Action, ResourceType } from '../../model/access/types.ts'
import type { Tier } from '../../model/topic/policy.ts'
import { OPERATION } from './acls.ts'
import type { KafkaClientSession } from './handler.ts'

/** `login` needs no grant. No grant allows `unrestricted`, so only a caller without a user has it. */
type Need = AccessOperation | Action | 'login' | 'unrestricted'

type Resource = Exclude<ResourceType, 'transactional-id'>

/** Only a wildcard grant matches the empty name. */
const CREATE_ANY_TOPIC: Action = { operation: 'create', resource: 'topic', name: '' }

/** The operations that Kafka has for each kind of resource. */
const NEEDS: Readonly<Record<Resource, readonly (readonly [number, Need])[]>> = {
  topic: [
    [OPERATION.READ, 'consume'],
    [OPERATION.WRITE, 'produce'],
    [OPERATION.CREATE, 'create'],
    [OPERATION.DELETE, 'delete'],
    [OPERATION.ALTER, 'reshape'],
    [OPERATION.DESCRIBE, 'describe'],
    [OPERATION.DESCRIBE_CONFIGS, 'describe'],
    [OPERATION.ALTER_CONFIGS, 'reshape'],
  ],
  group: [
    [OPERATION.READ, 'consume'],
    [OPERATION.DELETE, 'delete'],
    [OPERATION.DESCRIBE, 'describe'],
    [OPERATION.DESCRIBE_CONFIGS, 'describe'],
    [OPERATION.ALTER_CONFIGS, 'delete'],
  ],
  cluster: [
    [OPERATION.CREATE, CREATE_ANY_TOPIC],
    [OPERATION.ALTER, ADMINISTER],
    [OPERATION.DESCRIBE, 'login'],
    [OPERATION.CLUSTER_ACTION, 'unrestricted'],
    [OPERATION.DESCRIBE_CONFIGS, 'login'],
    [OPERATION.ALTER_CONFIGS, ADMINISTER],
    [OPERATION.IDEMPOTENT_WRITE, 'login'],
  ],
}

export function authorizedOperations(
  { broker, context }: KafkaClientSession,
  resource: Resource,
  name: string = '',
  tier?: Tier,
): number {
  const isAllowed = (need: Need): boolean => {
    if (need === 'login') return true
    if (need === 'unrestricted') return context.principal === undefined
    const action = typeof need === 'string' ? { operation: need, resource, name } : need
    return broker.access.allows(context, action, tier)
  }
  return NEEDS[resource].reduce(
    (bits, [bit, need]) => (isAllowed(need) ? bits | (1 << bit) : bits),
    0,
  )
}
