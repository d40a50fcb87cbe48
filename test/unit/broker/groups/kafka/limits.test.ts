import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EMPTY } from '../../../../../src/base/bytes.ts'
import { Scope } from '../../../../../src/base/scope.ts'
import { requestContext } from '../../../../../src/broker/api.ts'
import {
  type GroupStore,
  KafkaGroupCoordinator,
} from '../../../../../src/broker/groups/kafka/coordinator.ts'
import { compileCost } from '../../../../../src/broker/groups/kafka/pattern-cost.ts'
import { toStored } from '../../../../../src/broker/groups/kafka/record.ts'
import { GroupState } from '../../../../../src/core/kafka-group/consumer/group-state.ts'
import { heartbeat } from '../../../../../src/core/kafka-group/consumer/heartbeat.ts'
import { checkFetch } from '../../../../../src/core/kafka-group/consumer/offset-checks.ts'
import { encodeCommand } from '../../../../../src/core/offsets/commands.ts'
import { OffsetStore } from '../../../../../src/core/offsets/offset-store.ts'
import { BatchBuilder, NOT_IDEMPOTENT } from '../../../../../src/model/batch/encode.ts'
import { NEW_CONSUMER_GROUP } from '../../../../../src/model/group/consumer-group.ts'
import { topicId } from '../../../../../src/model/ids.ts'
import type { Entry } from '../../../../../src/model/segment/entry.ts'
import { simWorld } from '../../../../../src/sim/world.ts'
import { MemoryMetadata } from '../../../../support/broker/memory-metadata.ts'
import { joinRequest } from '../../../core/kafka-group/requests.ts'

function setUp(topicCount: number, partitions: number) {
  const topics = new Map(
    Array.from({ length: topicCount }, (_, i) => [
      `${i}`.padEnd(30, 'x'),
      { topicId: topicId(`${i}`.padStart(32, '0')), partitions },
    ]),
  )
  const names = [...topics.keys()]
  const host = { lookUp: (name: string) => topics.get(name), onRemoved: () => {} }
  let now = 0
  const send = (group: GroupState, memberId: string, memberEpoch: number = 0) =>
    heartbeat(
      group,
      {
        group: 'g',
        memberId,
        memberEpoch,
        groupInstanceId: null,
        rackId: null,
        assignor: null,
        clientId: 'client',
        clientHost: 'host',
        sessionTimeoutMs: 1,
        rebalanceTimeoutMs: 1,
        topics: [],
        pattern: '.*',
        owned: [],
        user: '',
        matchesOf: () => names,
      },
      (now += 100),
    )
  return { topics, host, send, group: new GroupState(NEW_CONSUMER_GROUP, 0, host) }
}

for (const [topicCount, partitions, admitted] of [
  [8800, 1, 20],
  [9000, 1, 0],
  [500, 40, 19],
] as const)
  test(`of 20 members for ${topicCount} topics with ${partitions} partitions, ${admitted} are admitted and fit the store [long]`, () => {
    const { topics, send, group } = setUp(topicCount, partitions)
    const ids = Array.from({ length: 20 }, (_, i) => `member-${i}`).filter(
      (id) => send(group, id).status === 'NONE',
    )
    assert.equal(ids.length, admitted)
    for (const id of [...ids, ...ids]) send(group, id)
    const offsets = [...topics.values()].flatMap((topic) =>
      Array.from({ length: partitions }, (_, partition) => ({
        ...topic,
        partition,
        offset: 1,
        metadata: '',
        leaderEpoch: 1,
        epoch: 99,
      })),
    )
    const store = new OffsetStore()
    for (const command of [
      { type: 'save', group: 'g', version: 0, ...toStored(group.snapshot()) },
      { type: 'commit', group: 'g', incarnation: 1, rewind: true, offsets },
    ] as const) {
      const builder = new BatchBuilder()
      builder.append(null, encodeCommand(command, 0))
      assert.equal(
        store.apply({ batch: builder.finish(NOT_IDEMPOTENT), baseOffset: 0 } as Entry),
        undefined,
      )
    }
  })

test("an offset fetch after a fail-over does not change a member's epoch", () => {
  const { host, send, group } = setUp(0, 0)
  for (const id of ['a', 'b']) send(group, id)
  const restored = new GroupState(group.snapshot(), 0, host)
  assert.equal(checkFetch(restored, 'a', 3), 'NONE')
  assert.equal(send(restored, 'a', 2).status, 'NONE')
})

test("a pattern's cost multiplies nested repeats, wherever their count stands, and adds the others", () => {
  const group = `(${'a'.repeat(98)})`
  for (const between of ['', '\\Q\\E', '(?i)', '?\\Q\\E'])
    assert.ok(compileCost(`${group}${between}{1000}`) >= 100_000, between)
  for (const open of ['[(]', '\\(', '\\Q(\\E', '[[:alpha:](]', '[](]'])
    assert.ok(compileCost(`(${group}${open}){1000}`) >= 100_000, open)
  assert.ok(compileCost(`(${group}{10}){${'9'.repeat(400)}}`) > 100_000)
  assert.ok(compileCost('([a-z0-9-]+\\.){1,10}events(\\.[a-z0-9-]+){0,10}(\\.v[0-9]+){0,2}') < 200)
})

test("one user's unfinished joins leave room for the groups of others", async () => {
  const world = simWorld(1)
  const store = { load: async () => undefined, groupsIn: async () => [] } as unknown as GroupStore
  const { api } = new KafkaGroupCoordinator(
    new Scope(world.clock),
    world.process('broker').ports,
    store,
    {
      leads: () => true,
    },
    new MemoryMetadata(),
    { isAllLocal: () => true, read: async () => [] },
  )
  const join = async (name: string, group: string): Promise<string> => {
    const principal = { name, method: 'test', tokenId: undefined, usedPassword: false }
    const request = joinRequest({
      group,
      clientId: 'c',
      sessionTimeoutMs: 10_000,
      protocols: [{ name: 'p', metadata: EMPTY }],
      requiresMemberId: true,
    })
    return (await api.join({ ...requestContext(), principal }, request)).status
  }
  for (let i = 0; i < 10_000; i++) await join('greedy', `g${i}`)
  await assert.rejects(join('greedy', 'more'), /user 'greedy' already has 10000 active groups/)
  assert.equal(await join('modest', 'other'), 'MEMBER_ID_REQUIRED')
  await world.clock.advance(11_000, async () => {})
  assert.equal(await join('greedy', 'more'), 'MEMBER_ID_REQUIRED')
})
