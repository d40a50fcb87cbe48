// Groups with the consumer protocol: members come and go, commit, and send invalid requests, and a
// classic group is converted and back. The sequence has topics and groups of its own.

import { CONSUMER_GROUP_DESCRIBE } from '../../../../src/wire/kafka/messages/consumer-group-describe.ts'
import { CONSUMER_GROUP_HEARTBEAT } from '../../../../src/wire/kafka/messages/consumer-group-heartbeat.ts'
import { CREATE_PARTITIONS } from '../../../../src/wire/kafka/messages/create-partitions.ts'
import { CREATE_TOPICS } from '../../../../src/wire/kafka/messages/create-topics.ts'
import { DELETE_GROUPS } from '../../../../src/wire/kafka/messages/delete-groups.ts'
import { DESCRIBE_GROUPS } from '../../../../src/wire/kafka/messages/describe-groups.ts'
import { HEARTBEAT } from '../../../../src/wire/kafka/messages/heartbeat.ts'
import { LEAVE_GROUP } from '../../../../src/wire/kafka/messages/leave-group.ts'
import { LIST_GROUPS } from '../../../../src/wire/kafka/messages/list-groups.ts'
import { OFFSET_COMMIT } from '../../../../src/wire/kafka/messages/offset-commit.ts'
import { OFFSET_DELETE } from '../../../../src/wire/kafka/messages/offset-delete.ts'
import { OFFSET_FETCH } from '../../../../src/wire/kafka/messages/offset-fetch.ts'
import { type Beat, type Consumer, Group } from './consumer-group.ts'
import type { Sequence } from './sequence.ts'
import { Producer } from './transaction-steps.ts'

const STEPS = 50
const PARTITIONS = 4
const RACKS = ['east', 'west']
const UNCHANGED: Beat = { rebalanceTimeoutMs: -1, subscribedTopicNames: null, serverAssignor: null }
const INVALID_JOINS: readonly Beat[] = [
  { groupId: '' },
  { groupId: ' ' },
  { memberId: '' },
  { instanceId: '' },
  { rackId: '' },
  { rebalanceTimeoutMs: -1 },
  { subscribedTopicNames: null },
  { topicPartitions: null },
  { topicPartitions: [{ partitions: [0] }] },
  { serverAssignor: 'unknown' },
  { subscribedTopicRegex: '(' },
  { subscribedTopicRegex: '(?=a)' },
  { memberEpoch: -3 },
  { memberEpoch: -2 },
  { memberEpoch: -1 },
  { memberEpoch: 1 },
  { memberEpoch: 1, groupId: 'unknown' },
  { memberEpoch: -1, groupId: 'unknown' },
]

export async function consumerGroups(run: Sequence): Promise<void> {
  const topics = run.ownTopics
    .slice(0, 2)
    .map((name) => ({ name, numPartitions: PARTITIONS, replicationFactor: 1 }))
  await run.ask(CREATE_TOPICS, { topics, timeoutMs: 30_000 }, CREATE_TOPICS.versions[1])
  await run.settle()
  await new Walk(run).walk()
  await run.pick([pattern, generatedId, customAssignor, droppedTopic])(run)
  await knownDifferences(run)
}

function groupOf(run: Sequence, name: string): Group {
  return new Group(run, `s${run.seed}-${name}`, run.ownTopics[0] ?? '')
}

class Walk {
  private readonly run: Sequence
  private readonly group: Group
  private readonly producer: Producer
  private readonly topic: string
  private readonly otherTopic: string
  private partitions = PARTITIONS
  private joins = 0

  constructor(run: Sequence) {
    this.run = run
    this.group = groupOf(run, 'consumers')
    this.producer = new Producer(run, this.group.groupId)
    ;[this.topic = '', this.otherTopic = ''] = run.ownTopics
  }

  async walk(): Promise<void> {
    const { run, group } = this
    await this.producer.fence()
    if (run.chance(0.5)) await group.joinClassic(run.pick([null, 'classic']), PARTITIONS)
    else if (run.chance(0.4)) await this.commit(group.newConsumer(''), -1)
    await group.describe()
    await this.join()
    const steps: ((consumer: Consumer) => Promise<unknown>)[] = [
      () => this.join(),
      (consumer) => this.leave(consumer),
      (consumer) => this.restart(consumer),
      (consumer) => group.beat(consumer),
      (consumer) => group.beat(consumer, UNCHANGED),
      (consumer) => group.beat(consumer, { ...UNCHANGED, topicPartitions: null }),
      () => group.beatClassic(),
      (consumer) => this.subscribe(consumer),
      (consumer) => this.invalidBeat(consumer),
      () => this.invalidJoin(),
      (consumer) => this.commit(consumer),
      (consumer) => this.commitInTransaction(consumer),
      (consumer) => this.fetch(consumer),
      () => group.describe(),
      (consumer) => this.administer(consumer),
    ]
    for (let step = 0; step < STEPS; step++) await run.pick(steps)(run.pick([...group.consumers]))
    await this.end()
  }

  private async join(): Promise<void> {
    const { run, group } = this
    if (group.consumers.size >= 4) return
    const id = this.nextId()
    await group.add(id, run.pick([null, `instance-${id}`]), { rackId: run.pick(RACKS) })
  }

  /** They sort after the ids that a broker gives to classic members. */
  private nextId(): string {
    return `z${++this.joins}`
  }

  private async leave(consumer: Consumer): Promise<void> {
    const { run, group } = this
    if (group.consumers.size === 1) return
    await (run.chance(0.7) ? group.beat(consumer, { memberEpoch: -1 }) : this.remove(consumer))
    // Only EastGuard would compute the assignment for a classic member's heartbeat.
    if (group.classic !== undefined) await group.beat(run.pick([...group.consumers]))
  }

  private async remove(consumer: Consumer): Promise<void> {
    const { run, group } = this
    const { memberId, instanceId: groupInstanceId } = consumer
    const members = [{ memberId: groupInstanceId === null ? memberId : '', groupInstanceId }]
    await run.ask(LEAVE_GROUP, { groupId: group.groupId, members }, run.version(LEAVE_GROUP, 3))
    group.consumers.delete(consumer)
  }

  /** A dynamic member joins again with its id. A static one is replaced. */
  private async restart(consumer: Consumer): Promise<void> {
    const { group } = this
    const { instanceId } = consumer
    if (instanceId === null)
      return group.beat(consumer, { memberEpoch: 0, topicPartitions: [], rackId: 'east' })
    await group.add(this.nextId(), instanceId)
    const fenced = { ...consumer }
    await group.beat(consumer, { memberEpoch: -2 })
    await group.describe()
    await group.add(this.nextId(), instanceId, { rackId: this.run.pick(RACKS) })
    await group.beat(fenced)
    await this.commit(fenced)
  }

  private async subscribe(consumer: Consumer): Promise<void> {
    const { run, topic, otherTopic } = this
    if (run.chance(0.3)) {
      const topics = [{ name: topic, count: ++this.partitions, assignments: null }]
      await run.ask(CREATE_PARTITIONS, { topics, timeoutMs: 30_000 })
      await run.settle()
    } else consumer.topics = run.pick([[topic], [topic, otherTopic], [otherTopic, 'unknown'], []])
    await this.group.beat(consumer)
  }

  private invalidBeat(consumer: Consumer): Promise<unknown> {
    const fault = this.run.pick<Beat>([
      { memberEpoch: consumer.memberEpoch + 1 },
      { memberEpoch: Math.max(1, consumer.memberEpoch - 1), topicPartitions: null },
      { memberId: 'stranger' },
      { memberId: 'stranger', memberEpoch: -1 },
      { instanceId: 'nobody' },
      { instanceId: 'nobody', memberEpoch: -2 },
      { serverAssignor: 'unknown' },
    ])
    return this.group.beat(consumer, fault)
  }

  private invalidJoin(): Promise<unknown> {
    const { run, group } = this
    const request = { ...group.fullBeat(group.newConsumer('new')), ...run.pick(INVALID_JOINS) }
    return run.ask(CONSUMER_GROUP_HEARTBEAT, request, 1)
  }

  /** Mostly the member itself, and sometimes with one field wrong. */
  private claim({ memberId, memberEpoch, instanceId }: Consumer) {
    const { run, group } = this
    const { classic } = group
    const own =
      classic !== undefined && run.chance(0.3)
        ? classic
        : { memberId, generationId: memberEpoch, groupInstanceId: instanceId }
    const wrong = [
      { generationId: own.generationId + 1 },
      { generationId: own.generationId - 1 },
      { generationId: own.generationId - 2 },
      { generationId: -1 },
      { memberId: 'stranger' },
      { memberId: '', generationId: -1, groupInstanceId: null },
      { groupInstanceId: 'nobody' },
    ]
    return { ...own, groupId: group.groupId, ...(run.chance(0.4) ? {} : run.pick(wrong)) }
  }

  private offsets() {
    const { random } = this.run
    const partition = {
      partitionIndex: random.below(PARTITIONS),
      committedOffset: random.below(100),
    }
    return [{ name: this.topic, partitions: [partition] }]
  }

  private commit(consumer: Consumer, epoch?: number): Promise<unknown> {
    const sender = this.claim(consumer)
    const request = { ...sender, generationIdOrMemberEpoch: epoch ?? sender.generationId }
    return this.run.ask(
      OFFSET_COMMIT,
      { ...request, topics: this.offsets() },
      this.run.mostly(9, 8, 2),
    )
  }

  private async commitInTransaction(consumer: Consumer): Promise<void> {
    await this.producer.commitAs({ ...this.claim(consumer), topics: this.offsets() })
    await this.fetch(consumer)
  }

  private fetch(consumer: Consumer): Promise<unknown> {
    const { groupId, memberId, generationId: memberEpoch } = this.claim(consumer)
    const topics = this.run.pick([null, [{ name: this.topic, partitionIndexes: [0, 1, 2, 3] }]])
    const groups = [{ groupId, memberId: memberId || null, memberEpoch, topics }]
    return this.run.ask(OFFSET_FETCH, { groups, requireStable: true }, this.run.mostly(9, 8))
  }

  private administer(consumer: Consumer): Promise<unknown> {
    const { run } = this
    const { groupId } = this.group
    const name = run.pick([this.topic, this.otherTopic])
    return run.pick<() => Promise<unknown>>([
      () => this.list(),
      () => this.list(),
      () => run.ask(DESCRIBE_GROUPS, { groups: [groupId] }),
      () => run.ask(DELETE_GROUPS, { groupsNames: [groupId] }),
      () => run.ask(OFFSET_DELETE, { groupId, topics: [{ name, partitions: [{}] }] }),
      () => run.ask(HEARTBEAT, this.claim(consumer)),
    ])()
  }

  private list(): Promise<unknown> {
    const { run } = this
    return run.ask(LIST_GROUPS, {
      statesFilter: run.pick([[], [], ['Stable'], ['reconciling', 'Assigning'], ['Empty']]),
      typesFilter: run.pick([[], ['Consumer'], ['classic'], ['share']]),
    })
  }

  /** The group becomes classic again, or empty. */
  private async end(): Promise<void> {
    const { run, group } = this
    for (const consumer of group.consumers) {
      await group.reconcile()
      await group.describe()
      await group.beat(consumer, { memberEpoch: -1 })
    }
    await group.describe()
    await this.list()
    await this.commit(group.newConsumer(''), -1)
    if (group.classic === undefined) await group.joinClassic(null)
    else await group.beatClassic()
    await run.ask(DESCRIBE_GROUPS, { groups: [group.groupId] })
    await this.list()
  }
}

/** Kafka resolves a pattern in the background, so each broker is only required to get there. */
async function pattern(run: Sequence): Promise<void> {
  const group = groupOf(run, 'pattern')
  const [subscribedTopicRegex, topics] = run.pick([
    [`s${run.seed}-[ab]`, 2],
    [`(?i)S${run.seed}-A|b`, 1],
    [`^s${run.seed}-\\pL$`, 2],
  ])
  const request = {
    ...group.fullBeat(group.newConsumer('z')),
    subscribedTopicNames: null,
    subscribedTopicRegex,
  }
  await run.ask(CONSUMER_GROUP_HEARTBEAT, request, 1)
  await run.until(
    CONSUMER_GROUP_HEARTBEAT,
    request,
    ({ assignment }) =>
      assignment?.topicPartitions.filter(({ partitions }) => partitions.length >= PARTITIONS)
        .length === topics,
  )
}

async function generatedId(run: Sequence): Promise<void> {
  const group = groupOf(run, 'generated')
  const consumer = group.newConsumer('')
  await group.beat(consumer, { serverAssignor: null }, 0)
  await group.beat(consumer, UNCHANGED, 0)
  await group.describe()
  await group.beat(consumer, { memberEpoch: -1 }, 0)
  await run.ask(DELETE_GROUPS, { groupsNames: [group.groupId] })
  await group.describe()
}

/** A member drops its topic while it is releasing some of the partitions. */
async function droppedTopic(run: Sequence): Promise<void> {
  const group = groupOf(run, 'dropped')
  const first = await group.add('z1')
  await group.add('z2')
  const topicPartitions = first.assigned
  await group.beat(first)
  first.topics = run.ownTopics.slice(1, 2)
  await group.beat(first, { topicPartitions })
  await group.describe()
  await group.reconcile()
}

async function customAssignor(run: Sequence): Promise<void> {
  const group = groupOf(run, 'custom')
  await group.joinClassic(null, PARTITIONS, 'data')
  await group.add('z')
  await group.beatClassic()
}

/** Each has a group of its own, by which `allowed.ts` knows it. */
async function knownDifferences(run: Sequence): Promise<void> {
  await groupOf(run, 'static-join').add('z', 'instance')
  await groupOf(run, 'static-join').add('z', 'instance')

  const moved = groupOf(run, 'moved')
  await moved.beat(await moved.add('z1', 'instance', { rackId: 'east' }), { memberEpoch: -2 })
  await moved.add('z2', 'instance')
  await moved.describe()

  const idle = groupOf(run, 'idle')
  await idle.add('z1')
  await idle.add('z2', null, { subscribedTopicNames: [] })

  const elsewhere = { subscribedTopicNames: run.ownTopics.slice(1, 2) }
  const mixed = groupOf(run, 'mixed')
  await mixed.add('z1', null, elsewhere)
  const leaving = await mixed.add('z2', null, elsewhere)
  await mixed.joinClassic(null)
  await mixed.beat(leaving, { memberEpoch: -1 })
  await run.ask(HEARTBEAT, { ...mixed.classic })

  const missing = groupOf(run, 'missed')
  const silent = await missing.add('z1')
  for (const memberId of ['z2', 'z3', 'z4']) {
    await missing.add(memberId, null, elsewhere)
    await missing.beat({ ...silent })
  }

  const replaced = groupOf(run, 'replaced')
  await replaced.beat(await replaced.add('z', 'instance', { serverAssignor: null }), {
    memberEpoch: -2,
  })
  await replaced.joinClassic('instance')
  await run.ask(HEARTBEAT, { ...replaced.classic })

  const incomplete = groupOf(run, 'incomplete')
  await incomplete.joinClassic(null, 1)
  await incomplete.add('z')

  // The first topic may have grown.
  const behind = new Group(run, `s${run.seed}-behind`, run.ownTopics[1] ?? '')
  await behind.joinClassic(null, PARTITIONS)
  await behind.beat(await behind.add('z'), { memberEpoch: -1 })
  await run.ask(CONSUMER_GROUP_DESCRIBE, { groupIds: [behind.groupId] })

  const twice = new Group(run, `s${run.seed}-twice`, run.ownTopics[1] ?? '')
  const releasing = await twice.add('z1')
  await twice.add('z2')
  await twice.beat(releasing)
  await twice.add('z3')
  const waiting = await twice.add('z4')
  await twice.beat(releasing, { topicPartitions: releasing.assigned })
  await twice.beat(waiting)
}
