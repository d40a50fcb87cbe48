// Tries one operation of a listener with each kind of caller. Each listener has a test that builds
// its cases from its operation table.

import assert from 'node:assert/strict'
import type { Credentials, GrantSpec } from '../../../src/client/admin/access-api.ts'
import {
  type AccessOperation,
  OPERATIONS_OF,
  RESOURCE_TYPES,
  type ResourceType,
} from '../../../src/model/access/types.ts'
import type { NodeId, TopicId } from '../../../src/model/ids.ts'
import type { Cluster } from '../../../src/sim/cluster.ts'
import { addUser, login } from '../../support/access.ts'

/** The name of a critical topic, of a group and of a user. */
export const NAME = 'payments'

export interface Target {
  readonly topicId: TopicId
  readonly nodeId: NodeId
}

export interface MatrixCase<Connection> {
  /** Empty: a login is enough. */
  readonly needs: readonly `${AccessOperation} ${ResourceType}`[]
  /** Resolves with 'ok' or an error code. A list that omits NAME counts as NOT_AUTHORIZED. */
  send(connection: Connection, target: Target): Promise<string>
  /** The outcome with the right grants, if the service itself refuses the request. */
  readonly allowed?: string
}

const EVERY_GRANT: readonly GrantSpec[] = RESOURCE_TYPES.flatMap((resource) =>
  OPERATIONS_OF[resource].map((operation) => ({
    operation,
    resource,
    name: resource === 'cluster' ? '' : NAME,
  })),
)

function renamed(grants: readonly GrantSpec[], name: string, prefix: boolean): GrantSpec[] {
  return grants.map((grant) => (grant.resource === 'cluster' ? grant : { ...grant, name, prefix }))
}

export async function checkOperation<Connection>(
  cluster: Cluster,
  connect: (credentials?: Credentials) => Connection,
  operation: MatrixCase<Connection>,
  prepare?: (target: Target) => Promise<unknown>,
): Promise<void> {
  const { needs, allowed = 'ok' } = operation
  const { topicId } = await cluster.admin.createTopic(NAME, {
    policy: { partitions: 2, tier: 'critical' },
  })
  const target = { topicId, nodeId: cluster.broker().nodeId }
  await addUser(cluster, NAME)
  assert.equal(await operation.send(connect(), target), 'AUTHENTICATION_REQUIRED', 'anonymous')
  const wrong = connect({ user: NAME, password: 'wrong password' })
  assert.equal(await operation.send(wrong, target), 'AUTHENTICATION_FAILED', 'wrong password')

  // One connection throughout, so that every step also tests a change to an open connection.
  const connection = connect(login(NAME))
  const expect = async (
    why: string,
    grants: readonly GrantSpec[],
    outcome: string,
  ): Promise<void> => {
    await prepare?.(target)
    await cluster.access.grant(NAME, grants)
    assert.equal(await operation.send(connection, target), outcome, why)
    await cluster.access.revoke(NAME, grants)
  }
  const right = EVERY_GRANT.filter((grant) =>
    needs.includes(`${grant.operation} ${grant.resource}`),
  )
  const withoutGrants = needs.length === 0 ? allowed : 'NOT_AUTHORIZED'
  await expect('without a grant', [], withoutGrants)
  for (const missing of right) {
    const others = EVERY_GRANT.filter((grant) =>
      missing.operation === 'describe' ? grant.resource !== missing.resource : grant !== missing,
    )
    const elsewhere = missing.resource === 'cluster' ? [] : renamed([missing], 'pay', false)
    await expect(
      `everything but ${missing.operation} ${missing.resource}`,
      [...others, ...elsewhere],
      'NOT_AUTHORIZED',
    )
  }
  const damages = needs.some((need) => /^(produce|reshape|delete) topic$/.test(need))
  await expect(
    'wildcard on a critical topic',
    renamed(right, '', true),
    damages ? 'NOT_AUTHORIZED' : allowed,
  )
  await expect('the right grants', right, allowed)
  await expect('after revocation', [], withoutGrants)
  await cluster.access.deleteUser(NAME)
  assert.equal(await operation.send(connection, target), 'AUTHENTICATION_FAILED', 'deleted user')
}
