// Rare orders of events that the simulation in mixed/ needs hundreds of seeds to reach, or more.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import type {
  ConsumerHeartbeat,
  HeartbeatAccepted,
} from '../../../../../src/model/group/consumer-group.ts'
import type { TopicId } from '../../../../../src/model/ids.ts'
import {
  encodeAssignment,
  encodeSubscription,
} from '../../../../../src/wire/kafka/consumer-protocol.ts'
import { joinRequest } from '../../../core/kafka-group/requests.ts'
import { driven } from '../../../ports/support.ts'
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

async function startClassic({ brokers: { api } }: Run, partitions: number[]): Promise<void> {
  const protocols = [{ name: 'range', metadata: encodeSubscription(['a']) }]
  const joined = await api.join(CONTEXT, joinRequest({ protocols }))
  assert.equal(joined.status, 'NONE')
  const assignment = encodeAssignment([{ topic: 'a', partitions }])
  const assignments = [{ memberId: joined.memberId, assignment }]
  await api.sync(CONTEXT, { ...joined, group: 'g', groupInstanceId: null, assignments })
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
  const overtaken = assert.rejects(beat(run, 'first', memberEpoch, []), { code: 'NOT_READY' })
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
