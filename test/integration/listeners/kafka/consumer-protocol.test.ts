import assert from 'node:assert/strict'
import { test } from 'node:test'
import { groupPartition, OFFSETS_TOPIC } from '../../../../src/model/topic/system-topics.ts'
import { CONSUMER_GROUP_HEARTBEAT } from '../../../../src/wire/kafka/messages/consumer-group-heartbeat.ts'
import { FIND_COORDINATOR } from '../../../../src/wire/kafka/messages/find-coordinator.ts'
import { LIST_GROUPS } from '../../../../src/wire/kafka/messages/list-groups.ts'
import { OFFSET_COMMIT } from '../../../../src/wire/kafka/messages/offset-commit.ts'
import { OFFSET_DELETE } from '../../../../src/wire/kafka/messages/offset-delete.ts'
import { OFFSET_FETCH } from '../../../../src/wire/kafka/messages/offset-fetch.ts'
import { numbers } from '../../../support/groups/records.ts'
import { connectKafka } from '../../../support/kafka/raw-client.ts'
import {
  commitAs,
  coordinatorFor,
  describeGroup,
  groupId,
  type Heartbeat,
  RawConsumer,
  settle,
} from '../../../support/kafka/raw-consumer.ts'
import { errorName } from '../../../support/kafka/raw-transaction.ts'
import { KAFKA_CLUSTER, setDiskFull, WITH_RESERVE } from '../../../support/setups.ts'
import { simulate } from '../../../support/simulate.ts'
import { assertError } from './support.ts'

test('a partition is granted only after its owner has released it', () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    const client = await coordinatorFor(cluster)
    const [a, b] = [new RawConsumer(client, 'a'), new RawConsumer(client, 'b')]
    await a.beat()
    const all = a.assigned
    assert.deepEqual([a.memberEpoch, a.partitions], [2, [0, 1, 2, 3]])
    await b.beat()
    await a.beat()
    assert.deepEqual([a.memberEpoch, a.partitions], [2, [0, 1]])
    for (const topicPartitions of [null, all]) {
      await a.beat({ topicPartitions })
      await b.beat()
      assert.deepEqual([b.memberEpoch, b.partitions], [3, []])
    }
    assert.equal((await b.send()).heartbeatIntervalMs, 500)
    assert.equal((await describeGroup(client)).groupState, 'Reconciling')
    assert.equal(await commitAs(client, a, 3), 'NONE')
    await settle(a, b)
    assert.deepEqual([a.memberEpoch, b.partitions], [3, [2, 3]])
    assert.equal((await b.send()).heartbeatIntervalMs, 5000)
    assert.equal((await describeGroup(client)).groupState, 'Stable')
    await a.beat({ memberEpoch: -1 })
    await b.beat()
    assert.deepEqual(b.partitions, [0, 1, 2, 3])
  }))

test('a member that is releasing partitions is described with them, and may drop a topic', () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    const client = await coordinatorFor(cluster)
    const [a, b] = [new RawConsumer(client, 'a'), new RawConsumer(client, 'b')]
    await a.beat()
    const all = a.assigned
    await b.beat()
    await a.beat()
    assert.deepEqual(a.partitions, [0, 1])
    const [described] = (await describeGroup(client)).members
    assert.deepEqual(described?.assignment.topicPartitions[0]?.partitions, [0, 1, 2, 3])
    await a.beat({ subscribedTopicNames: [], topicPartitions: all })
    await b.beat()
    assert.deepEqual([a.memberEpoch, a.partitions, b.partitions], [2, [], []])
    await settle(a, b)
    assert.deepEqual(b.partitions, [0, 1, 2, 3])
  }))

test('a member that reports a release gets its new epoch without an assignment', () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    const client = await coordinatorFor(cluster)
    const a = new RawConsumer(client, 'a')
    await a.beat()
    await new RawConsumer(client, 'b').beat()
    await a.beat()
    const { memberEpoch, assignment } = await a.send({ topicPartitions: a.assigned })
    assert.deepEqual([memberEpoch, assignment], [3, null])
  }))

test('a member that does not release in time, or falls silent, is removed', () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    const client = await coordinatorFor(cluster)
    const [slow, silent, last] = ['a', 'b', 'c'].map((id) => new RawConsumer(client, id)) as [
      RawConsumer,
      RawConsumer,
      RawConsumer,
    ]
    await slow.beat()
    await silent.beat()
    await slow.beat()
    await cluster.sleep(19_000)
    assert.equal(await slow.beat({ topicPartitions: null }), 'NONE')
    await cluster.sleep(2000)
    assert.equal(await slow.beat(), 'UNKNOWN_MEMBER_ID')
    await silent.beat()
    assert.equal(silent.partitions.length, 4)
    for (const expected of [0, 0, 4]) {
      await last.beat()
      assert.equal(last.partitions.length, expected)
      await cluster.sleep(23_000)
    }
  }))

test('stale epochs are refused in heartbeats, commits and fetches, but a lost response is not', () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    const client = await coordinatorFor(cluster)
    const [a, b] = [new RawConsumer(client, 'a'), new RawConsumer(client, 'b')]
    await settle(a, b)
    const old = { memberId: 'a', memberEpoch: a.memberEpoch }
    await b.beat({ memberEpoch: -1 })
    for (const _ of [1, 2]) await a.send({ topicPartitions: a.assigned })
    assert.equal(await a.beat({ topicPartitions: null }), 'FENCED_MEMBER_EPOCH')
    assert.equal(await a.beat({ rebalanceTimeoutMs: 20_000, subscribedTopicNames: ['t'] }), 'NONE')
    assert.deepEqual(a.partitions, [0, 1, 2, 3])
    for (const memberEpoch of [1, a.memberEpoch + 1])
      assert.equal(await a.beat({ memberEpoch }), 'FENCED_MEMBER_EPOCH')
    assert.equal(await commitAs(client, old, 0), 'NONE')
    assert.equal(await commitAs(client, old, 3), 'STALE_MEMBER_EPOCH')
    assert.equal(await commitAs(client, { ...old, memberEpoch: 99 }, 0), 'STALE_MEMBER_EPOCH')
    assert.equal(await commitAs(client, { ...old, memberId: 'b' }, 3), 'UNKNOWN_MEMBER_ID')
    assert.equal(await commitAs(client, { memberId: '', memberEpoch: -1 }, 3), 'UNKNOWN_MEMBER_ID')
    assert.equal(await commitAs(client, a, 0, 8), 'UNSUPPORTED_VERSION')
    for (const [member, error] of [
      [{ memberId: 'a', memberEpoch: a.memberEpoch }, 'NONE'],
      [{}, 'NONE'],
      [old, 'STALE_MEMBER_EPOCH'],
      [{ ...old, memberId: 'b' }, 'UNKNOWN_MEMBER_ID'],
    ] as const) {
      const { groups } = await client.call(OFFSET_FETCH, { groups: [{ groupId, ...member }] })
      assert.equal(errorName(groups[0]?.errorCode), error)
      assert.equal(groups[0]?.topics.length, error === 'NONE' ? 1 : 0)
    }
  }))

test('a heartbeat that arrives after a newer one does not get its member fenced', () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    const client = await coordinatorFor(cluster)
    const [a, b, c] = [
      new RawConsumer(client, 'a'),
      new RawConsumer(client, 'b'),
      new RawConsumer(client, 'c'),
    ]
    await settle(a, b, c)
    const delayed = { memberEpoch: a.memberEpoch, topicPartitions: a.assigned }
    await b.beat({ memberEpoch: -1 })
    await settle(a, c)
    await c.beat({ memberEpoch: -1 })
    assert.equal(errorName((await a.send(delayed)).errorCode), 'NONE')
    assert.equal(await a.beat({ topicPartitions: null }), 'NONE')
    assert.deepEqual(a.partitions, [0, 1, 2, 3])
  }))

test('a static member gets its partitions back after a restart, and its id cannot be shared', () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    const client = await coordinatorFor(cluster)
    const first = new RawConsumer(client, 'a1', { instanceId: 'a' })
    const second = new RawConsumer(client, 'a2', { instanceId: 'a' })
    const other = new RawConsumer(client, 'b')
    await settle(first, other)
    const { partitions, memberEpoch } = first
    assert.equal(await second.beat(), 'UNRELEASED_INSTANCE_ID')
    await first.beat({ memberEpoch: -2 })
    await settle(other, second)
    assert.deepEqual(
      [second.partitions, second.memberEpoch, other.memberEpoch],
      [partitions, memberEpoch, memberEpoch],
    )
    assert.equal(await first.beat({ memberEpoch }), 'FENCED_INSTANCE_ID')
  }))

test('a new coordinator keeps every epoch and partition, and an unfinished revocation', () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    const client = await coordinatorFor(cluster, { t: 3 })
    const members = ['a', 'b', 'c', 'idle'].map(
      (id) => new RawConsumer(client, id, { subscribedTopicNames: [], subscribedTopicRegex: 't' }),
    )
    await settle(...members)
    const state = () => members.map(({ memberEpoch, partitions }) => [memberEpoch, partitions])
    const [a, , , idle] = members as [RawConsumer, RawConsumer, RawConsumer, RawConsumer]
    await a.beat({ subscribedTopicRegex: '' })
    // These epochs are issued without being stored.
    for (const member of members.slice(1)) await member.beat()
    const before = state()
    const old = await client.call(FIND_COORDINATOR, { key: groupId }, 0)
    await cluster.machineAt(old.host).broker.stop()
    await cluster.sleep(5000)
    const survivor =
      cluster.brokers.find((broker) => broker.client.host !== old.host) ?? assert.fail()
    const seed = await connectKafka(cluster, { host: survivor.client.host, port: old.port })
    const next = await connectKafka(cluster, await seed.call(FIND_COORDINATOR, { key: groupId }, 0))
    assert.equal(await commitAs(next, idle, 0), 'NONE')
    for (const member of members) member.client = next
    for (const member of [...members, idle])
      assert.equal(await member.beat({ topicPartitions: null }), 'NONE')
    assert.deepEqual(state(), before)
    await settle(a, idle)
    assert.deepEqual([a.partitions, idle.partitions], [[], [0]])
  }))

test('a drained coordinator passes heartbeats on for longer than a session [long]', () =>
  simulate(KAFKA_CLUSTER, { brokers: 4 }, async (cluster) => {
    const client = await coordinatorFor(cluster, { t: 2 })
    const [a, b] = [new RawConsumer(client, 'a'), new RawConsumer(client, 'b')]
    await settle(a)
    const find = async () => (await client.call(FIND_COORDINATOR, { key: groupId }, 0)).host
    const former = await find()
    await cluster.admin.setBrokerRole(cluster.machineAt(former).broker.nodeId, 'draining')
    for (let i = 0; i < 12; i++, await cluster.sleep(5000)) assert.equal(await a.beat(), 'NONE')
    assert.notEqual(await find(), former)
    await settle(a, b)
    assert.deepEqual([a.partitions.length, b.partitions.length], [1, 1])
    assert.equal(await b.beat({ memberEpoch: 99 }), 'FENCED_MEMBER_EPOCH')
  }))

for (const change of ['loses', 'gains'] as const) {
  test(`a member ${change} partitions although a former coordinator missed the response`, () =>
    simulate(KAFKA_CLUSTER, { brokers: 4 }, async (cluster) => {
      const { network } = cluster.world
      const client = await coordinatorFor(cluster, { t: 2 })
      const find = () => client.call(FIND_COORDINATOR, { key: groupId }, 0)
      const former = (await find()).host
      await cluster.admin.setBrokerRole(cluster.machineAt(former).broker.nodeId, 'draining')
      await cluster.sleep(10_000)
      const current = await find()
      const a = new RawConsumer(client, 'a')
      const b = new RawConsumer(await connectKafka(cluster, current), 'b')
      await settle(a)
      if (change === 'gains') await settle(b, a)
      await b.beat(change === 'gains' ? { memberEpoch: -1 } : {})
      await cluster.sleep(2000)
      network.cut(current.host, former)
      const response = a.send()
      await cluster.sleep(5100)
      network.heal(current.host, former)
      const { errorCode, assignment } = await response
      assert.deepEqual(
        [errorName(errorCode), assignment?.topicPartitions[0]?.partitions.length],
        ['NONE', change === 'gains' ? 2 : 1],
      )
    }))
}

test('a group keeps running while all disks are full, and through a split of the offsets topic', () =>
  simulate(KAFKA_CLUSTER, { settings: WITH_RESERVE }, async (cluster) => {
    const client = await coordinatorFor(cluster)
    const [a, b] = [new RawConsumer(client, 'a'), new RawConsumer(client, 'b')]
    await settle(a, b)
    const setFull = async (isFull: boolean): Promise<void> => {
      for (const { client: address } of cluster.brokers) setDiskFull(cluster, address.host, isFull)
      await cluster.sleep(8000)
    }
    await setFull(true)
    await assert.rejects(
      cluster.client.producer({ deliveryTimeoutMs: 2000 }).send({ topic: 't', value: 'v' }),
      { code: 'STORAGE_FULL' },
    )
    // The coordinator may have moved to the broker that noticed its full disk last.
    const epochs = [a.memberEpoch, b.memberEpoch]
    a.client = await coordinatorFor(cluster, {})
    b.client = a.client
    await settle(a, b)
    assert.deepEqual([a.memberEpoch, b.memberEpoch], epochs)
    assert.equal(await commitAs(a.client, a, 0), 'NONE')
    await b.beat({ memberEpoch: -1 })
    await settle(a)
    assert.deepEqual(a.partitions, [0, 1, 2, 3])
    await setFull(false)
    const partition = groupPartition(groupId)
    const { ranges } = await cluster.admin.describeTopic(OFFSETS_TOPIC)
    const range = ranges.find(
      (each) => each.firstPartition <= partition && partition < each.endPartition,
    )
    await cluster.admin.splitRange(OFFSETS_TOPIC, range?.range ?? -1)
    const { memberEpoch } = a
    a.client = await coordinatorFor(cluster, {})
    await settle(a)
    assert.deepEqual([a.memberEpoch, a.partitions], [memberEpoch, [0, 1, 2, 3]])
  }))

test('a roll of the offsets topic does not delay the removal of a dead member [long]', () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    const client = await coordinatorFor(cluster)
    const openSegments = async (): Promise<unknown[]> =>
      (await cluster.admin.describeTopic(OFFSETS_TOPIC)).ranges.map(
        ({ segments }) => segments.at(-1)?.segment,
      )
    await cluster.admin.alterTopic(OFFSETS_TOPIC, { segmentEntries: 1000 })
    const [live, dead] = [new RawConsumer(client, 'live'), new RawConsumer(client, 'dead')]
    await settle(live, dead)
    const sessionEnded = cluster.sleep(46_000)
    await cluster.sleep(20_000)
    const before = await openSegments()
    for (const _ of numbers(1000)) assert.equal(await commitAs(client, live, 0), 'NONE')
    await settle(live)
    assert.notDeepEqual(await openSegments(), before)
    assert.deepEqual(live.partitions, [0, 1])
    await sessionEnded
    await settle(live)
    assert.deepEqual(live.partitions, [0, 1, 2, 3])
  }))

test('a join that the store refuses fails alone, and extends no session [long]', () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    const client = await coordinatorFor(cluster, { t: 4, wide: 500 })
    // For other clients, the broker retries a heartbeat that was stored together with the join.
    await client.identifyAs('apache-kafka-java')
    const [live, dead] = [new RawConsumer(client, 'live'), new RawConsumer(client, 'dead')]
    await settle(live, dead)
    const partitions = numbers(500).map((partitionIndex) => ({
      partitionIndex,
      committedMetadata: 'm'.repeat(4096),
    }))
    const filler = {
      groupId,
      memberId: 'live',
      generationIdOrMemberEpoch: live.memberEpoch,
      topics: [{ name: 'wide', partitions }],
    }
    assert.equal((await client.call(OFFSET_COMMIT, filler)).topics[0]?.partitions[0]?.errorCode, 0)
    const large = new RawConsumer(await coordinatorFor(cluster, {}), 'x'.repeat(30_000))
    const errors = new Set<string | undefined>()
    for (const round of numbers(12)) {
      const [joined, beat] = await Promise.all([
        large.beat(),
        cluster.sleep(round / 4).then(() => live.beat()),
      ])
      assert.equal(joined, 'GROUP_MAX_SIZE_REACHED')
      errors.add(beat)
      await cluster.sleep(5000)
    }
    assert.deepEqual(errors, new Set(['NONE', 'NOT_COORDINATOR']))
    await settle(live)
    assert.deepEqual(live.partitions, [0, 1, 2, 3])
  }))

test('adding a member to a group of 100 moves only its share [long]', () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    const client = await coordinatorFor(cluster, { t: 505 })
    const members = numbers(100).map((i) => new RawConsumer(client, `m${i}`))
    await settle(...members)
    const before = members.map(({ partitions }) => partitions)
    const added = new RawConsumer(client, 'added')
    const lost = new Set<number>()
    for (const member of numbers(3).flatMap(() => [added, ...members])) {
      assert.equal(await member.beat(), 'NONE')
      for (const partition of before[members.indexOf(member)] ?? [])
        if (!member.partitions.includes(partition)) lost.add(partition)
    }
    assert.equal(lost.size, 5)
    assert.deepEqual(new Set(added.partitions), lost)
    assert.ok(members.every(({ partitions }) => partitions.length === 5))
  }))

test("invalid requests get Kafka's errors and leave the group as it is", () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    const client = await coordinatorFor(cluster, { t: 4, wide: 20_000 })
    const member = new RawConsumer(client, 'a')
    assert.equal(await member.beat({ memberEpoch: 5 }), 'GROUP_ID_NOT_FOUND')
    assertError(await describeGroup(client), 'GROUP_ID_NOT_FOUND')
    await member.beat()
    const before = await describeGroup(client)
    const patterns = [
      '[',
      '(?=a)',
      '(a)\\1',
      'a'.repeat(4001),
      'a{1000}'.repeat(500),
      `(${'ab?'.repeat(300)})\\Q\\E{1000}`,
      `(${'a'.repeat(3000)}){1000}`,
      '(?i)[\\x{100}-\\x{1ffff}]'.repeat(100),
    ]
    const cases: [Heartbeat, string][] = [
      ...patterns.map((subscribedTopicRegex): [Heartbeat, string] => [
        { subscribedTopicRegex },
        'INVALID_REGULAR_EXPRESSION',
      ]),
      [{ serverAssignor: 'sticky' }, 'UNSUPPORTED_ASSIGNOR'],
      [{ subscribedTopicNames: ['wide'] }, 'GROUP_MAX_SIZE_REACHED'],
      [{ subscribedTopicRegex: '.*' }, 'GROUP_MAX_SIZE_REACHED'],
      [
        { subscribedTopicNames: numbers(5000).map((i) => `${i}`.padEnd(240, 'x')) },
        'GROUP_MAX_SIZE_REACHED',
      ],
      [{ memberId: '' }, 'INVALID_REQUEST'],
      [{ groupId: 'a\nb' }, 'INVALID_REQUEST'],
      [{ memberEpoch: -2 }, 'INVALID_REQUEST'],
      [{ memberEpoch: -3 }, 'INVALID_REQUEST'],
      [{ rebalanceTimeoutMs: -1 }, 'INVALID_REQUEST'],
      [{ topicPartitions: null }, 'INVALID_REQUEST'],
      [{ subscribedTopicNames: null }, 'INVALID_REQUEST'],
      [{ memberEpoch: 2 }, 'UNKNOWN_MEMBER_ID'],
    ]
    for (const [fields, error] of cases)
      assert.equal(
        await new RawConsumer(client, 'b').beat(fields),
        error,
        JSON.stringify(fields).slice(0, 80),
      )
    assert.deepEqual(await describeGroup(client), before)
    for (const name of ['wide', 't'])
      assert.equal(await member.beat({ subscribedTopicNames: [name] }), 'NONE')
    const old = await client.call(
      CONSUMER_GROUP_HEARTBEAT,
      { groupId, rebalanceTimeoutMs: 1000, subscribedTopicNames: ['t'], topicPartitions: [] },
      0,
    )
    assert.match(old.memberId ?? '', /-[0-9a-f]{32}$/)
  }))

test('the admin calls show and protect a consumer group like any other', () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    const client = await coordinatorFor(cluster)
    const admin = cluster.admin
    await cluster.client.producer().send({ topic: 't', partition: 1, value: 'v' })
    const member = new RawConsumer(client, 'a', { serverAssignor: 'range' })
    await member.beat()
    await commitAs(client, member, 1)
    assert.equal((await describeGroup(client)).assignorName, 'range')
    const { kind, state, lag, partitions } = await admin.describeGroup(groupId)
    assert.deepEqual(
      [kind, state, lag, partitions.map(({ memberId }) => memberId)],
      ['kafka', 'active', 1, ['a', 'a', 'a', 'a']],
    )
    for (const [typesFilter, count] of [
      [['Consumer'], 1],
      [['classic'], 0],
    ] as const)
      assert.equal(
        (await client.call(LIST_GROUPS, { typesFilter, statesFilter: ['stable'] })).groups.length,
        count,
      )
    await assert.rejects(admin.resetOffsets(groupId, 'latest'), { code: 'GROUP_ACTIVE' })
    const deleted = await client.call(OFFSET_DELETE, {
      groupId,
      topics: [{ name: 't', partitions: [{ partitionIndex: 1 }] }],
    })
    assert.equal(
      errorName(deleted.topics[0]?.partitions[0]?.errorCode),
      'GROUP_SUBSCRIBED_TO_TOPIC',
    )
    await member.beat({ memberEpoch: -1 })
    assert.equal((await describeGroup(client)).groupState, 'Empty')
    await admin.resetOffsets(groupId, 'latest')
    assert.equal((await admin.describeGroup(groupId)).lag, 0)
    const native = cluster.client.consumer({ group: groupId, topic: 't' })
    void native[Symbol.asyncIterator]().next()
    await cluster.sleep(3000)
    assert.equal(await new RawConsumer(client, 'b').beat(), 'GROUP_ID_NOT_FOUND')
    await native.close()
    assert.equal(await new RawConsumer(client, 'b').beat(), 'NONE')
  }))

test('added partitions, and created, deleted and recreated topics are picked up', () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    const client = await coordinatorFor(cluster, { t: 1, 'log-a': 1, 'blog-a': 1 })
    await client.identifyAs('apache-kafka-java')
    const admin = cluster.admin
    const member = new RawConsumer(client, 'a', {
      subscribedTopicNames: ['t', 'later'],
      subscribedTopicRegex: 'log-.|__.*',
    })
    const expectAssigned = async (expected: Record<string, number>): Promise<void> => {
      await cluster.sleep(500)
      await settle(member)
      const topics = await admin.describeTopics(Object.keys(expected))
      assert.deepEqual(
        new Map(member.assigned.map(({ topicId, partitions }) => [topicId, partitions.length])),
        new Map(topics.map(({ topicId, name }) => [topicId, expected[name]])),
      )
    }
    await expectAssigned({ t: 1, 'log-a': 1 })
    await admin.addPartitions('t', 3)
    await admin.addPartitions('log-a', 2)
    for (const name of ['later', 'log-b', 'log-long'])
      await admin.createTopic(name, { policy: { partitions: 1 } })
    await expectAssigned({ t: 3, later: 1, 'log-a': 2, 'log-b': 1 })
    for (const name of ['t', 'later', 'log-a', 'log-b']) await admin.deleteTopic(name)
    for (const name of ['t', 'log-a']) await admin.createTopic(name, { policy: { partitions: 2 } })
    await expectAssigned({ t: 2, 'log-a': 2 })
    await member.beat({ subscribedTopicRegex: '' })
    await expectAssigned({ t: 2 })
  }))

for (const [software, isDelayed] of [
  ['platformatic-kafka', true],
  ['apache-kafka-java', false],
] as const) {
  test(`${software} is assigned a recreated topic ${isDelayed ? 'once its cached metadata has expired' : 'at once'}`, () =>
    simulate(KAFKA_CLUSTER, async (cluster) => {
      const client = await (await coordinatorFor(cluster, { t: 1 })).identifyAs(software)
      const member = new RawConsumer(client, 'a', { subscribedTopicNames: ['t', 'later'] })
      const msUntilAssigned = async (name: string): Promise<number> => {
        const { topicId } = await cluster.admin.createTopic(name, { policy: { partitions: 1 } })
        const sinceMs = cluster.now
        while (!member.assigned.some((each) => each.topicId === topicId)) {
          await cluster.sleep(100)
          const { memberEpoch } = member
          const beforeMs = cluster.now
          assert.equal(await member.beat(), 'NONE')
          // A commit of a fetch that was in flight neither waits nor has a stale epoch.
          assert.ok(cluster.now - beforeMs < 1000)
          if (member.assigned.length === 0) assert.equal(member.memberEpoch, memberEpoch)
        }
        return cluster.now - sinceMs
      }
      await settle(member)
      await cluster.admin.deleteTopic('t')
      const recreatedMs = await msUntilAssigned('t')
      assert.ok(isDelayed ? recreatedMs > 5000 && recreatedMs < 7000 : recreatedMs < 1000)
      assert.ok((await msUntilAssigned('later')) < 1000)
    }))
}
