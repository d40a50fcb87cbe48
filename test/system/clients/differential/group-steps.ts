// Requests about groups and their offsets. Members exist only within one step.

import { KAFKA_ERROR } from '../../../../src/wire/kafka/errors.ts'
import { DELETE_GROUPS } from '../../../../src/wire/kafka/messages/delete-groups.ts'
import { DESCRIBE_GROUPS } from '../../../../src/wire/kafka/messages/describe-groups.ts'
import { FIND_COORDINATOR } from '../../../../src/wire/kafka/messages/find-coordinator.ts'
import { HEARTBEAT } from '../../../../src/wire/kafka/messages/heartbeat.ts'
import { JOIN_GROUP } from '../../../../src/wire/kafka/messages/join-group.ts'
import { LEAVE_GROUP } from '../../../../src/wire/kafka/messages/leave-group.ts'
import { LIST_GROUPS } from '../../../../src/wire/kafka/messages/list-groups.ts'
import { OFFSET_COMMIT } from '../../../../src/wire/kafka/messages/offset-commit.ts'
import { OFFSET_DELETE } from '../../../../src/wire/kafka/messages/offset-delete.ts'
import { OFFSET_FETCH } from '../../../../src/wire/kafka/messages/offset-fetch.ts'
import { SYNC_GROUP } from '../../../../src/wire/kafka/messages/sync-group.ts'
import { KafkaWriter } from '../../../../src/wire/kafka/primitives.ts'
import type { Encodable } from '../../../../src/wire/kafka/schema.ts'
import type { Sequence } from './sequence.ts'
import { type Step, topicPartitions } from './topic-steps.ts'

export interface Member {
  readonly groupId: string
  readonly memberId: string
  readonly groupInstanceId: string | null
  readonly generationId: number
}

type Join = Encodable<typeof JOIN_GROUP.request>

/** The first version of JoinGroup, and of LeaveGroup, with static members. */
const STATIC_FROM = { join: 5, leave: 3 }
export const PROTOCOL = { protocolType: 'consumer', protocolName: 'range' }

function groupsOf(run: Sequence): string[] {
  return ['g', 'h', 'i'].map((name) => `s${run.seed}-${name}`)
}

function anyGroup(run: Sequence): string {
  return run.mostly(run.pick(groupsOf(run)), ...groupsOf(run), '')
}

function stranger(run: Sequence): Member {
  return {
    groupId: anyGroup(run),
    memberId: run.mostly('', 'stranger'),
    groupInstanceId: run.mostly(null, 'nobody'),
    generationId: run.mostly(-1, 0, 1),
  }
}

/** Mostly the member itself, and sometimes with one field wrong. */
function claimed(run: Sequence, member: Member): Member {
  const { generationId } = member
  const wrong = [
    { memberId: 'stranger' },
    { memberId: '' },
    { generationId: generationId + 1 },
    { generationId: generationId - 1 },
    { generationId: -1 },
    { groupInstanceId: 'nobody' },
  ]
  return run.chance(0.7) ? member : { ...member, ...run.pick(wrong) }
}

/** A subscription to one topic, or an assignment of its partition 0, in the consumer protocol. */
function consumerBytes(topic: string, isAssignment: boolean): Uint8Array {
  const w = new KafkaWriter().u16(0).i32(1).string(topic)
  return (isAssignment ? w.i32(1).i32(0) : w).i32(-1).finish()
}

async function commit(run: Sequence, member: Member): Promise<void> {
  const topics = topicPartitions(run).map(({ name, partitionIndexes }) => ({
    name,
    partitions: partitionIndexes.map((partitionIndex) => ({
      partitionIndex,
      committedOffset: run.mostly(run.random.below(100), -1, -2, 2 ** 50),
      committedLeaderEpoch: run.mostly(run.pick([-1, 0, 7]), -5),
      committedMetadata: run.mostly(
        run.pick([null, '', 'note']),
        'x'.repeat(4096),
        'x'.repeat(4097),
      ),
    })),
  }))
  const sender = { ...member, generationIdOrMemberEpoch: member.generationId }
  const response = await run.ask(OFFSET_COMMIT, { ...sender, topics })
  const codes = response?.topics.flatMap(({ partitions }) =>
    partitions.map(({ errorCode }) => errorCode),
  )
  if (codes?.includes(KAFKA_ERROR.OFFSET_METADATA_TOO_LARGE) !== true) return
  // Only Kafka has created the group if nothing was stored; see `lastGroupStep`.
  const [name = ''] = run.topics.keys()
  await run.ask(OFFSET_COMMIT, { ...sender, topics: [{ name, partitions: [{}] }] })
}

function fetchOffsets(run: Sequence, groupId: string = anyGroup(run)): Promise<unknown> {
  const topics = run.chance(0.4) ? null : topicPartitions(run)
  const groups = [...new Set([groupId, anyGroup(run)])].map((each) => ({ groupId: each, topics }))
  return run.ask(OFFSET_FETCH, { groupId, topics, groups, requireStable: run.chance(0.5) })
}

function deleteOffsets(run: Sequence, groupId: string = anyGroup(run)): Promise<unknown> {
  const topics = topicPartitions(run).map(({ name, partitionIndexes }) => ({
    name,
    partitions: partitionIndexes.map((partitionIndex) => ({ partitionIndex })),
  }))
  return run.ask(OFFSET_DELETE, { groupId, topics })
}

function describe(run: Sequence, groupId: string = anyGroup(run)): Promise<unknown> {
  return run.ask(DESCRIBE_GROUPS, {
    groups: [...new Set([groupId, anyGroup(run)])],
    includeAuthorizedOperations: run.chance(0.5),
  })
}

function list(run: Sequence): Promise<unknown> {
  return run.ask(LIST_GROUPS, {
    statesFilter: run.mostly([], ['Stable'], ['empty', 'Dead'], ['nonsense']),
    typesFilter: run.mostly([], ['Classic'], ['consumer'], ['nonsense']),
  })
}

function leave(run: Sequence, member: Member, version?: number): Promise<unknown> {
  return run.ask(LEAVE_GROUP, { ...member, members: [member] }, version)
}

/** Requests that leave the membership as it is. */
async function meanwhile(run: Sequence, member: Member): Promise<void> {
  const { groupId } = member
  const requests = [
    () => run.ask(HEARTBEAT, claimed(run, member)),
    () => commit(run, claimed(run, member)),
    () => commit(run, claimed(run, member)),
    () => fetchOffsets(run, groupId),
    () => deleteOffsets(run, groupId),
    () => describe(run, groupId),
    () => list(run),
    () => run.ask(DELETE_GROUPS, { groupsNames: [groupId] }),
    () => leave(run, { ...member, memberId: 'stranger' }),
    () =>
      run.ask(JOIN_GROUP, {
        ...joinOf(groupId, null, 't'),
        ...run.pick([
          { protocolType: 'other' },
          { protocols: [{ name: 'other' }] },
          { memberId: 'stranger' },
        ]),
      }),
  ]
  for (const request of run.some(3, () => run.pick(requests))) await request()
}

export function joinOf(groupId: string, groupInstanceId: string | null, topic: string): Join {
  const protocols = [{ name: 'range', metadata: consumerBytes(topic, false) }]
  return {
    groupId,
    groupInstanceId,
    protocols,
    protocolType: 'consumer',
    sessionTimeoutMs: 300_000,
    rebalanceTimeoutMs: 300_000,
  }
}

export async function join(run: Sequence, request: Join): Promise<Member> {
  const { groupId = '', groupInstanceId = null } = request
  const version = run.version(JOIN_GROUP, groupInstanceId === null ? 0 : STATIC_FROM.join)
  let response = await run.ask(JOIN_GROUP, request, version)
  if (response?.errorCode === KAFKA_ERROR.MEMBER_ID_REQUIRED)
    response = await run.ask(JOIN_GROUP, { ...request, memberId: response.memberId }, version)
  return {
    groupId,
    groupInstanceId,
    memberId: response?.memberId ?? '',
    generationId: response?.generationId ?? -1,
  }
}

function sync(
  run: Sequence,
  member: Member,
  topic: string,
  all: readonly Member[],
): Promise<unknown> {
  const assignments = all.map(({ memberId }) => ({
    memberId,
    assignment: consumerBytes(topic, true),
  }))
  return run.ask(SYNC_GROUP, { ...member, ...PROTOCOL, assignments })
}

/** A member joins, perhaps restarts or is joined by another, and everyone leaves. */
async function membership(run: Sequence): Promise<void> {
  const groupId = run.pick(groupsOf(run))
  const topic = run.anyTopic()
  const request = joinOf(groupId, run.chance(0.3) ? 'instance' : null, topic)
  let leader = await join(run, request)
  await meanwhile(run, leader)
  await run.ask(
    SYNC_GROUP,
    {
      ...leader,
      ...PROTOCOL,
      ...run.pick([{ generationId: 99 }, { memberId: 'stranger' }, { protocolName: 'other' }]),
    },
    5,
  )
  await sync(run, leader, topic, [leader])
  await meanwhile(run, leader)
  if (leader.groupInstanceId !== null) {
    const fenced = leader
    leader = await join(run, request)
    await sync(run, leader, topic, [leader])
    await run.ask(HEARTBEAT, fenced)
    await commit(run, fenced)
  }
  if (run.chance(0.5)) {
    const second = join(run, joinOf(groupId, null, topic))
    second.catch(() => undefined)
    await run.until(
      DESCRIBE_GROUPS,
      { groups: [groupId] },
      ({ groups }) => groups[0]?.members.length === 2,
    )
    await run.ask(HEARTBEAT, leader)
    await commit(run, leader)
    await sync(run, leader, topic, [])
    leader = await join(run, { ...request, memberId: leader.memberId })
    const follower = await second
    await sync(run, leader, topic, run.mostly([leader, follower], [leader]))
    await sync(run, follower, topic, [])
    await meanwhile(run, follower)
    await leave(run, follower)
    await meanwhile(run, leader)
  }
  const byInstance = leader.groupInstanceId !== null && run.chance(0.5)
  await leave(
    run,
    byInstance ? { ...leader, memberId: '' } : leader,
    run.version(LEAVE_GROUP, byInstance ? STATIC_FROM.leave : 0),
  )
  await run.ask(HEARTBEAT, leader)
}

function invalidJoin(run: Sequence): Promise<unknown> {
  const fault = run.pick([
    { groupId: '' },
    { sessionTimeoutMs: 5999 },
    { sessionTimeoutMs: 1_800_001 },
    { sessionTimeoutMs: 1, protocolType: '' },
    { sessionTimeoutMs: 1, protocolType: 'other', protocols: [] },
    { memberId: 'stranger' },
  ])
  return run.ask(JOIN_GROUP, { ...joinOf(anyGroup(run), null, 't'), ...fault })
}

function findCoordinator(run: Sequence): Promise<unknown> {
  const coordinatorKeys = [...new Set(run.some(2, () => anyGroup(run)))]
  return run.ask(FIND_COORDINATOR, {
    key: coordinatorKeys[0],
    coordinatorKeys,
    keyType: run.mostly(0, 1, 9),
  })
}

/** Only Kafka stores something for these requests, so they come last in a sequence. */
export async function lastGroupStep(run: Sequence): Promise<void> {
  const groupId = 'never-joined'
  await run.ask(JOIN_GROUP, {
    ...joinOf(groupId, null, 't'),
    ...run.pick([{ protocolType: '' }, { protocols: [] }]),
  })
  await run.ask(DESCRIBE_GROUPS, { groups: [groupId] })
  const [name = ''] = run.topics.keys()
  const topics = (committedMetadata: string) => [{ name, partitions: [{ committedMetadata }] }]
  await run.ask(OFFSET_COMMIT, { groupId: 'never-committed', topics: topics('x'.repeat(4097)) })
  await run.ask(OFFSET_COMMIT, { groupId: '', topics: topics('') })
  // Kafka shows the group only after its coordinator's next write.
  await run.ask(DESCRIBE_GROUPS, { groups: ['never-committed'] })
  await run.ask(OFFSET_COMMIT, {
    groupId: run.pick(groupsOf(run)),
    topics: topics('é'.repeat(3000)),
  })
}

export const GROUP_STEPS: readonly Step[] = [
  membership,
  membership,
  invalidJoin,
  findCoordinator,
  fetchOffsets,
  fetchOffsets,
  deleteOffsets,
  describe,
  list,
  (run) => commit(run, { ...stranger(run), groupId: run.pick(groupsOf(run)) }),
  (run) => commit(run, { ...stranger(run), groupId: run.pick(groupsOf(run)) }),
  (run) => run.ask(HEARTBEAT, stranger(run)),
  (run) => run.ask(SYNC_GROUP, { ...stranger(run), ...run.mostly(PROTOCOL, {}) }),
  (run) => leave(run, stranger(run)),
  (run) => run.ask(DELETE_GROUPS, { groupsNames: run.some(2, () => anyGroup(run)) }),
]
