// Covers every call of BrokerApi, and so every listener, including calls that would be forwarded.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Scope } from '../../../src/base/scope.ts'
import { ACKS_ALL, append, type RequestContext, requestContext } from '../../../src/broker/api.ts'
import { AuditLog } from '../../../src/broker/auth/audit.ts'
import type { BrokerParts } from '../../../src/broker/parts.ts'
import { TopicRuntimes } from '../../../src/broker/range/topic-runtimes.ts'
import { type Services, secureApi } from '../../../src/broker/secure-api.ts'
import { NO_QUOTA } from '../../../src/model/access/types.ts'
import type { TopicId } from '../../../src/model/ids.ts'
import { simWorld } from '../../../src/sim/world.ts'
import { outcomeOf, REQUIRED } from '../../support/access.ts'
import { MemoryMetadata } from '../../support/broker/memory-metadata.ts'

type Call = (context: RequestContext, ...args: unknown[]) => unknown

test('every broker API call that accesses a resource requires a login', async () => {
  const service = new Proxy({}, { get: () => () => [] })
  const parts = {
    auth: REQUIRED,
    metadata: new MemoryMetadata(),
    ports: simWorld(1).process('broker').ports,
  }
  const secure = (services: object) =>
    secureApi(
      new Scope(parts.ports.clock),
      services as Services,
      parts as unknown as BrokerParts,
      new TopicRuntimes(() => assert.fail()),
      new AuditLog(parts.ports.log, new Scope(parts.ports.clock)),
      { defaultQuota: NO_QUOTA },
    )
  // The areas are not listed here, so that new ones are covered.
  const {
    identity: _identity,
    login: _login,
    ...api
  } = secure(new Proxy({}, { get: () => service }))
  const context: RequestContext = { ...requestContext(), routing: 'forward' }
  const batches = [{ topicId: '1'.repeat(32) as TopicId, partition: 0, batch: new Uint8Array() }]
  const produce: Call = () =>
    append(api.records, context, { acks: ACKS_ALL, timeoutMs: 1, batches })
  const attempt = async (call: Call): Promise<void> => {
    const [result] = [await call(context, batches, '')].flat()
    if (result instanceof Error) throw result
  }
  const open: string[] = []
  for (const [area, calls] of Object.entries(api)) {
    for (const [name, call] of Object.entries(calls) as [string, Call][]) {
      const outcome = await outcomeOf(
        attempt(`${area}.${name}` === 'records.produce' ? produce : call),
      )
      if (outcome !== 'AUTHENTICATION_REQUIRED') open.push(`${area}.${name}`)
    }
  }
  assert.equal(
    api.access.allows(context, { operation: 'consume', resource: 'topic', name: 't' }),
    false,
  )
  assert.deepEqual(open, [
    'access.allows',
    // The Kafka listener asks these to decide whether it closes a connection.
    'cluster.isCutOff',
    'cluster.isStale',
    // Kafka's ApiVersions reports them before the login.
    'cluster.featureLevels',
    // It takes no caller, and gives the timing for a heartbeat that is authorised separately.
    'groupConfigs.local',
    'records.keepOrder',
    'records.beginFetch',
    'records.endFetch',
    'records.isCongested',
    'records.chargeQuota',
    'records.commit',
    // They take no caller, and describe the result of a fetch that was already authorised.
    'records.transactionBounds',
    'records.findAborts',
    'records.setReadState',
    'records.newReadPacer',
    'records.observeFetch',
  ])
})
