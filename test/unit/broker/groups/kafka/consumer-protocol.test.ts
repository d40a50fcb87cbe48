// Rare orders of events that the simulation in mixed/ needs hundreds of seeds to reach, or more.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { positionOf } from '../../../../../src/core/offsets/rules.ts'
import type {
  ConsumerHeartbeat,
  HeartbeatAccepted,
} from '../../../../../src/model/group/consumer-group.ts'
import type {
  GroupStatus,
  JoinRequest,
  MemberRequest,
} from '../../../../../src/model/group/kafka-group.ts'
import type { TopicId } from '../../../../../src/model/ids.ts'
import {
  encodeAssignment,
  encodeSubscription,
} from '../../../../../src/wire/kafka/consumer-protocol.ts'
import { driven } from '../../../../support/virtual-time.ts'
import { joinRequest } from '../../../core/kafka-group/requests.ts'
import { subscriptionOf } from './mixed/classic-member.ts'
import { CONTEXT } from './mixed/member.ts'
import { Run } from './mixed/run.ts'

const TOPIC_ID = '1'.padStart(32, '0') as TopicId

/** Topic 'a' has `partitions`, and every broker knows it. */
function scripted(name: string, partitions: number, script: (run: Run) => Promise<void>): void {
  test(name, () => {
    const run = new Run(1)
    return driven(run.world.clock, async () => {
      if (partitions > 0) run.topics.grow('a', partitions)
      run.brokers.spreadTopics(0)
      await run.sleep(10)
      await script(run)
    })
  })
}

async function beat(
  { brokers }: Run,
  memberId: string,
  memberEpoch: number,
  owned: number[],
  fields: Partial<ConsumerHeartbeat> = {},
): Promise<HeartbeatAccepted & { readonly partitions: number[] }> {
  const result = await brokers.api.consumerHeartbeat(CONTEXT, {
    ...joinRequest({ memberId }),
    memberEpoch,
    rackId: null,
    topics: ['a'],
    pattern: null,
    assignor: null,
    owned: [{ topicId: TOPIC_ID, partitions: owned }],
    ...fields,
  })
  assert.equal(result.status, 'NONE')
  return { ...result, partitions: result.assignment?.flatMap((each) => each.partitions) ?? [] }
}

async function joinClassic(
  { brokers }: Run,
  fields: Partial<JoinRequest> = {},
): Promise<MemberRequest> {
  const protocols = [{ name: 'range', metadata: encodeSubscription(['a']) }]
  const request = joinRequest({ protocols, ...fields })
  const joined = await brokers.api.join(CONTEXT, request)
  assert.equal(joined.status, 'NONE')
  const { memberId, generationId } = joined
  return { group: 'g', memberId, generationId, groupInstanceId: request.groupInstanceId }
}

/** Only the leader of a classic group decides its `partitions`. */
async function sync(run: Run, member: MemberRequest, partitions: number[] = []): Promise<void> {
  const assignment = encodeAssignment([{ topic: 'a', partitions }])
  const assignments = [{ memberId: member.memberId, assignment }]
  const request = { ...member, protocolType: null, protocolName: null, assignments }
  assert.equal((await run.brokers.api.sync(CONTEXT, request)).status, 'NONE')
}

async function startClassic(
  run: Run,
  partitions: number[],
  fields: Partial<JoinRequest> = {},
): Promise<MemberRequest> {
  const member = await joinClassic(run, fields)
  await sync(run, member, partitions)
  return member
}

function commit({ brokers }: Run, member: MemberRequest, offset: number): Promise<GroupStatus> {
  const offsets = [{ topicId: TOPIC_ID, partition: 0, offset, metadata: '' }]
  return brokers.api.commit(CONTEXT, { ...member, offsets, mayHaveMemberEpoch: true })
}

/** Holds a commit after its first check. The returned function lets it go on. */
async function delayCommit(
  run: Run,
  member: MemberRequest,
  offset: number,
): Promise<() => Promise<GroupStatus>> {
  let open = (): void => {}
  run.brokers.commitGate = new Promise((resolve) => (open = resolve))
  const status = commit(run, member, offset)
  await run.sleep(1)
  run.brokers.commitGate = undefined
  return () => {
    open()
    return status
  }
}

function committed({ brokers }: Run): number {
  return positionOf(brokers.state, { topicId: TOPIC_ID, partition: 0 }).offset
}

function memberIds({ brokers }: Run): string[] {
  return brokers.state?.header.members.map(({ memberId }) => memberId) ?? []
}

/** The partitions of a new member once the coordinator knows all topics. */
async function grantedAfterCatchUp(run: Run): Promise<number[]> {
  const { memberEpoch } = await beat(run, 'new', 0, [])
  run.brokers.spreadTopics(0)
  await run.sleep(10)
  return (await beat(run, 'new', memberEpoch, [])).partitions
}

scripted(
  'a conversion keeps the owners of partitions that the coordinator does not know yet',
  1,
  async (run) => {
    run.topics.grow('a', 3)
    await startClassic(run, [0, 1, 2, 3])
    assert.deepEqual(await grantedAfterCatchUp(run), [])
  },
)

scripted(
  'a conversion waits until the coordinator has found the assigned topics',
  0,
  async (run) => {
    run.topics.grow('a', 4)
    await startClassic(run, [0, 1, 2, 3])
    run.hasMetadata = false
    await assert.rejects(beat(run, 'new', 0, []), { code: 'NOT_READY' })
    run.hasMetadata = true
    assert.deepEqual(await grantedAfterCatchUp(run), [])
  },
)

scripted('a partition does not pass on while its former owner keeps its epoch', 6, async (run) => {
  const first = await beat(run, 'first', 0, [])
  const second = await beat(run, 'second', 0, [])
  const kept = await beat(run, 'first', first.memberEpoch, first.partitions)
  await beat(run, 'third', 0, [])
  const again = await beat(run, 'first', first.memberEpoch, kept.partitions)
  assert.equal(again.memberEpoch, first.memberEpoch)
  assert.deepEqual((await beat(run, 'second', second.memberEpoch, [])).partitions, [])
})

scripted('a coordinator that returns accepts an epoch from the one in between', 1, async (run) => {
  const { memberEpoch } = await beat(run, 'first', 0, [])
  await beat(run, 'second', 0, [])
  run.brokers.moveTo(1)
  const raised = await beat(run, 'first', memberEpoch, [0])
  assert.ok(raised.memberEpoch > memberEpoch)
  run.brokers.moveTo(0)
  assert.deepEqual((await beat(run, 'first', raised.memberEpoch, [0])).partitions, [0])
})

scripted("a heartbeat that its member's next one has overtaken is refused", 1, async (run) => {
  const { memberEpoch } = await beat(run, 'first', 0, [])
  // Confirming the deletion makes the next heartbeat wait.
  run.topics.delete('a')
  run.brokers.spreadTopics(0)
  await run.sleep(10)
  const overtaken = assert.rejects(beat(run, 'first', memberEpoch, []), { code: 'STALE_EPOCH' })
  await beat(run, 'first', memberEpoch, [0])
  await overtaken
})

scripted(
  'a classic member keeps a dropped topic that the coordinator does not know yet',
  0,
  async (run) => {
    const join = async (
      memberId: string,
      topics: string[],
      partitions: number[],
    ): Promise<void> => {
      const metadata = subscriptionOf(topics, [{ topic: 'a', partitions }])
      const protocols = [{ name: 'sticky', metadata }]
      const { status } = await run.brokers.api.join(CONTEXT, joinRequest({ memberId, protocols }))
      assert.equal(status, 'NONE')
    }
    await beat(run, 'idle', 0, [], { topics: [] })
    run.topics.grow('a', 1)
    run.brokers.views[0]?.applyUpTo(1)
    await join('classic', ['a'], [])
    run.brokers.moveTo(1)
    await join('classic', [], [0])
    assert.deepEqual(await grantedAfterCatchUp(run), [])
  },
)

scripted("a coordinator that returns does not apply a pattern's old matches", 0, async (run) => {
  const joined = await beat(run, 'first', 0, [], { topics: [], pattern: 'a' })
  run.brokers.moveTo(1)
  run.topics.grow('a', 1)
  run.brokers.spreadTopics(0)
  await run.sleep(10)
  const granted = await beat(run, 'first', joined.memberEpoch, [], { topics: [], pattern: 'a' })
  assert.deepEqual(granted.partitions, [0])
  run.brokers.moveTo(0)
  assert.deepEqual(
    (await beat(run, 'first', granted.memberEpoch, [0], { topics: [] })).partitions,
    [0],
  )
})

scripted(
  "a replaced static member's delayed commit is refused in a classic group",
  1,
  async (run) => {
    const old = await startClassic(run, [0], { groupInstanceId: 'static' })
    const finish = await delayCommit(run, old, 1)
    const successor = await startClassic(run, [0], { groupInstanceId: 'static' })
    assert.equal(successor.generationId, old.generationId)
    assert.equal(await commit(run, successor, 2), 'NONE')
    assert.equal(await finish(), 'FENCED_INSTANCE_ID')
    assert.equal(committed(run), 2)
  },
)

scripted(
  'a coordinator that returns keeps a member that has synced with another',
  1,
  async (run) => {
    await beat(run, 'idle', 0, [], { topics: [] })
    const member = await joinClassic(run, { rebalanceTimeoutMs: 2000 })
    run.brokers.moveTo(1)
    await sync(run, member)
    run.brokers.moveTo(0)
    for (let second = 0; second < 4; second++) {
      assert.equal(await run.brokers.api.heartbeat(CONTEXT, member), 'NONE')
      await run.sleep(1000)
    }
  },
)

scripted('each conversion is logged once, and a new group is not', 1, async (run) => {
  const conversions = (): unknown[] =>
    run.brokers.logged
      .filter(({ message }) => message === 'converted a Kafka group')
      .map(({ level, fields }) => [level, fields?.['group'], fields?.['protocol']])
  await beat(run, 'early', 0, [])
  await beat(run, 'early', -1, [])
  const classic = await startClassic(run, [0])
  assert.deepEqual(conversions(), [])
  await beat(run, 'new', 0, [])
  run.brokers.moveTo(1)
  await beat(run, 'new', -1, [])
  assert.deepEqual(conversions(), [['info', 'g', 'consumer']])
  await joinClassic(run, { memberId: classic.memberId })
  assert.deepEqual(conversions(), [
    ['info', 'g', 'consumer'],
    ['info', 'g', 'classic'],
  ])
})

for (const [name, rolls] of [
  ['having missed the move', 0],
  ['having seen the move', 1],
] as const) {
  scripted(
    `a coordinator that returns ends no session by its old deadline, ${name}`,
    1,
    async (run) => {
      if (rolls > 0) run.brokers.moveTo(0)
      const { memberEpoch } = await beat(run, 'first', 0, [])
      await run.sleep(5000)
      run.brokers.moveTo(1)
      await beat(run, 'first', memberEpoch, [0])
      run.brokers.moveTo(0)
      await run.sleep(3000)
      assert.deepEqual(memberIds(run), ['first'])
    },
  )
}

scripted('rolls that keep the coordinator extend no session', 1, async (run) => {
  await beat(run, 'dead', 0, [])
  const { memberEpoch } = await beat(run, 'live', 0, [])
  for (let second = 0; second < 7; second++) {
    run.brokers.moveTo(0)
    await beat(run, 'live', memberEpoch, [])
    await run.sleep(1000)
  }
  assert.deepEqual(memberIds(run), ['live'])
})

scripted('a coordinator that returns refuses a commit from before it left', 1, async (run) => {
  const join = async (memberId: string): Promise<MemberRequest> => {
    const { memberEpoch } = await beat(run, memberId, 0, [])
    return { group: 'g', memberId, generationId: memberEpoch, groupInstanceId: null }
  }
  const finish = await delayCommit(run, await join('first'), 1)
  run.brokers.moveTo(1)
  await beat(run, 'first', -1, [])
  assert.equal(await commit(run, await join('second'), 2), 'NONE')
  run.brokers.moveTo(0)
  await assert.rejects(finish(), { code: 'NOT_LEADER' })
  assert.equal(committed(run), 2)
})

scripted('sessions start again after the coordinator has been without a lease', 1, async (run) => {
  const { memberEpoch } = await beat(run, 'first', 0, [])
  await run.sleep(5000)
  run.brokers.loseLease(100)
  await assert.rejects(beat(run, 'first', memberEpoch, [0]), { code: 'NOT_LEADER' })
  await run.sleep(3000)
  assert.deepEqual(memberIds(run), ['first'])
})
