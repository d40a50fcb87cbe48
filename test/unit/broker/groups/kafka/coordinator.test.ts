import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EMPTY } from '../../../../../src/base/bytes.ts'
import { requestContext } from '../../../../../src/broker/api.ts'
import {
  type GroupStore,
  KafkaGroupCoordinator,
} from '../../../../../src/broker/groups/kafka/coordinator.ts'
import { simWorld } from '../../../../../src/sim/world.ts'
import { MemoryMetadata } from '../../../../support/broker/harness.ts'

test("one user's unfinished joins leave room for the groups of others", async () => {
  const world = simWorld(1)
  const store = { load: async () => undefined, groupsIn: async () => [] } as unknown as GroupStore
  const { api } = new KafkaGroupCoordinator(
    world.process('broker').ports,
    store,
    {
      leads: () => true,
      requireLevel2: () => {},
    },
    new MemoryMetadata(),
    { isAllLocal: () => true, read: async () => [] },
  )
  const join = async (name: string, group: string): Promise<string> => {
    const principal = { name, method: 'test', tokenId: undefined, usedPassword: false }
    const { status } = await api.join(
      { ...requestContext(), principal },
      {
        group,
        memberId: '',
        groupInstanceId: null,
        clientId: 'c',
        clientHost: 'h',
        sessionTimeoutMs: 10_000,
        rebalanceTimeoutMs: 10_000,
        protocolType: 'consumer',
        protocols: [{ name: 'p', metadata: EMPTY }],
        initialDelayMs: 0,
        requiresMemberId: true,
        canSkipAssignment: false,
      },
    )
    return status
  }
  for (let i = 0; i < 10_000; i++) await join('greedy', `g${i}`)
  await assert.rejects(join('greedy', 'more'), /user 'greedy' already has 10000 active groups/)
  assert.equal(await join('modest', 'other'), 'MEMBER_ID_REQUIRED')
  await world.clock.advance(11_000, async () => {})
  assert.equal(await join('greedy', 'more'), 'MEMBER_ID_REQUIRED')
})
