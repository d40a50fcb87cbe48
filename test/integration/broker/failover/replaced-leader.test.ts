// A leader is cut off from its peers while clients still reach it. Its range fails over, the
// successor acknowledges a write, and the old leader is asked while it still holds its lease.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EMPTY } from '../../../../src/base/bytes.ts'
import { EastGuardError } from '../../../../src/base/errors.ts'
import type { Scope } from '../../../../src/base/scope.ts'
import {
  ACKS_ALL,
  ACKS_LEADER,
  append,
  type BrokerApi,
  requestContext,
} from '../../../../src/broker/api.ts'
import type { ShardedLog } from '../../../../src/broker/metadata/sharded-log.ts'
import { activeRange, openOf } from '../../../../src/core/metadata/lookup.ts'
import type { TopicId } from '../../../../src/model/ids.ts'
import {
  groupPartition,
  OFFSETS_TOPIC,
  TRANSACTIONS_TOPIC,
} from '../../../../src/model/topic/system-topics.ts'
import type { Cluster } from '../../../../src/sim/cluster.ts'
import { newestTopic } from '../../../../src/sim/newest-topics.ts'
import { CLUSTER_PORT, DATA_PORT } from '../../../../src/sim/settings.ts'
import { controlOf } from '../../../support/broker/faults.ts'
import { batchOf } from '../../../support/broker/raw-client.ts'
import { simulate } from '../../../support/simulate.ts'

const REPLICATED = { settings: { defaultReplicationFactor: 3, metadataShards: 1 }, warmUpMs: 8000 }
/** The name of the group and of the transactional id. */
const ID = 'g'
/** An empty read, which does not say that the log ends there. */
const NO_CLAIM = Symbol('no claim')
const context = requestContext()

type Questions = Readonly<Record<string, (api: BrokerApi) => Promise<unknown>>>

interface Case {
  readonly topic: string
  readonly partition: number
  /** Runs on the first leader. Returns the write for its successor, which returns the questions. */
  prepare(api: BrokerApi, topicId: TopicId): Promise<(api: BrokerApi) => Promise<Questions>>
}

function orThrow<T>(result: T | EastGuardError | undefined): T {
  if (result === undefined || result instanceof EastGuardError) throw result
  return result
}

async function produce(
  api: BrokerApi,
  topicId: TopicId,
  sequence: number,
  acks: number = ACKS_ALL,
): Promise<number> {
  const producer = { producerId: 7, producerEpoch: 0, baseSequence: sequence }
  const batch = batchOf(['v'], sequence < 0 ? undefined : producer, 1000 + sequence)
  const request = { acks, timeoutMs: 5000, batches: [{ topicId, partition: 0, batch }] }
  return orThrow((await append(api.records, context, request))[0]).baseOffset
}

const RECORDS: Case = {
  topic: 't',
  partition: 0,
  async prepare(first, topicId) {
    const at = { topicId, partition: 0 }
    const find = async ({ records }: BrokerApi, when: 'latest' | number): Promise<unknown> =>
      orThrow((await records.findOffsets(context, [{ at: when, ...at }]))[0])
    await produce(first, topicId, 0)
    return async (next) => {
      await produce(next, topicId, 1)
      return {
        'the end offset': (api) => find(api, 'latest'),
        'a search by time': (api) => find(api, 1001),
        'a read at the end': async ({ records }) => {
          await orThrow(records.openReader(context, { offset: 2, ...at })).next(1)
          return NO_CLAIM
        },
        'the producers': ({ records }) => records.producers(context, topicId, 0),
        "a pipeline's outputs": ({ offsets }) =>
          offsets.findOutputs(context, { group: ID, output: topicId, inputs: [] }),
        'a hanging transaction': ({ transactions }) => transactions.abortHanging(context, at),
        'the next sequence number': (api) => produce(api, topicId, 2),
        'a write at acks=1': (api) => produce(api, topicId, -1, ACKS_LEADER),
      }
    }
  },
}

const JOIN = {
  group: ID,
  memberId: '',
  groupInstanceId: null,
  clientId: 'c',
  clientHost: 'h',
  sessionTimeoutMs: 30_000,
  rebalanceTimeoutMs: 30_000,
  protocols: [{ name: 'range', metadata: EMPTY }],
  protocolType: 'other',
  initialDelayMs: 0,
  requiresMemberId: false,
  canSkipAssignment: false,
}

const OFFSETS: Case = {
  topic: OFFSETS_TOPIC,
  partition: groupPartition(ID),
  async prepare(_first, topicId) {
    const offsets = [{ topicId, partition: 0, offset: 5, metadata: '' }]
    return async ({ kafkaGroups }) => {
      const joined = await kafkaGroups.join(context, JOIN)
      assert.equal(joined.status, 'NONE')
      const { memberId, generationId } = joined
      const member = { group: ID, memberId, groupInstanceId: null, generationId }
      const assignments = [{ memberId, assignment: EMPTY }]
      await kafkaGroups.sync(context, {
        protocolType: null,
        protocolName: null,
        assignments,
        ...member,
      })
      assert.equal(await kafkaGroups.commit(context, { offsets, ...member }), 'NONE')
      return {
        'the committed offset': (api) => api.offsets.fetch(context, ID),
        'a deletion of offsets': (api) => api.offsets.deleteOffsets(context, ID, offsets),
        'a Kafka heartbeat': (api) => api.kafkaGroups.heartbeat(context, member),
        'a Kafka commit': (api) => api.kafkaGroups.commit(context, { offsets, ...member }),
        'the Kafka group': (api) => api.kafkaGroups.describe(context, ID),
      }
    }
  },
}

const TRANSACTIONS: Case = {
  topic: TRANSACTIONS_TOPIC,
  partition: groupPartition(ID),
  async prepare(first, topicId) {
    const request = { transactionalId: ID, timeoutMs: 60_000, resume: undefined }
    await first.transactions.init(context, request)
    return async (next) => {
      const producer = { transactionalId: ID, ...(await next.transactions.init(context, request)) }
      const end = { commit: true, raisesEpoch: false, awaitsMarkers: false, ...producer }
      return {
        'the state': ({ transactions }) => transactions.describe(context, ID),
        'the list': ({ transactions }) => transactions.listLocal(context),
        'a new partition': ({ transactions }) =>
          transactions.addPartitions(context, producer, [{ topicId, partition: 0 }]),
        'a commit': ({ transactions }) => transactions.end(context, end),
      }
    }
  },
}

function leaderOf(
  cluster: Cluster,
  { topic: name, partition }: Pick<Case, 'topic' | 'partition'>,
): number {
  const topic = newestTopic(cluster.machines, name)
  const range = topic && activeRange(topic, partition)
  return cluster.indexOf((range && openOf(range))?.replicas[0])
}

async function moveShardTo(cluster: Cluster, broker: number): Promise<void> {
  const { nodeId, shards } = cluster.broker(broker)
  await cluster.until('the shard has moved', () => {
    for (const other of cluster.brokers)
      if (other.nodeId !== nodeId) other.shards.transferLeadership(0, nodeId)
    return shards.view(0)?.role === 'leader'
  })
  // The rebalancer would hand it back.
  shards.transferLeadership = () => 'not-leader'
}

function cutOff({ machines, world }: Cluster, broker: number): void {
  const refused = { refusedPorts: [CLUSTER_PORT, DATA_PORT] }
  for (const from of machines)
    for (const to of machines)
      if (from !== to && [from, to].includes(machines[broker] as typeof from))
        world.network.change(from.host, to.host, refused)
}

/** Returns the old leader's API, and the questions for it. */
async function replaceLeader(
  cluster: Cluster,
  subject: Case,
  leadsShard: boolean,
): Promise<[BrokerApi, Questions]> {
  const { topicId } = await cluster.admin.createTopic('t', { policy: { partitions: 1 } })
  const apiOf = (broker: number): BrokerApi => cluster.machine(broker).internals.api
  await apiOf(0).offsets.findCoordinator(context, ID)
  await apiOf(0).transactions.findCoordinator(context, ID)
  await cluster.sleep(1000)
  const old = leaderOf(cluster, subject)
  const write = await subject.prepare(apiOf(old), topicId)
  const topic = newestTopic(cluster.machines, subject.topic) ?? assert.fail('no topic')
  const range = activeRange(topic, subject.partition) ?? assert.fail('no range')
  const key = { topicId: topic.topicId, range: range.range, segment: openOf(range)?.segment ?? 0 }
  await moveShardTo(cluster, leadsShard ? old : (old + 1) % 3)
  // A leader that still watches its last write would notice the cut, and stop by itself.
  await cluster.sleep(300)
  cutOff(cluster, old)
  await cluster.until('the range has failed over', () => leaderOf(cluster, subject) !== old)
  await cluster.sleep(20)
  const questions = await write(apiOf(leaderOf(cluster, subject)))
  assert.ok(controlOf(cluster.machine(old)).leased(key), 'the old leader still has its lease')
  const { parts, runtimes } = cluster.machine(old).internals
  assert.ok(runtimes.get(key.topicId)?.leaderOf(subject.partition)?.segment?.mayAppend)
  const { shards } = parts.metadata as ShardedLog
  assert.equal(shards.holdsLease(0), leadsShard)
  return [apiOf(old), questions]
}

/** The questions that get an answer or a final refusal. */
async function answered(api: BrokerApi, questions: Questions): Promise<string[]> {
  const outcomes = Object.entries(questions).map(([what, ask]) =>
    ask(api).then(
      (answer) => (answer === NO_CLAIM ? [] : [`${what}: ${JSON.stringify(answer)}`]),
      (error: EastGuardError) => (error.retriable ? [] : [`${what}: ${error.message}`]),
    ),
  )
  return (await Promise.all(outcomes)).flat()
}

const CASES = { records: RECORDS, groups: OFFSETS, transactions: TRANSACTIONS }

for (const [name, subject] of Object.entries(CASES)) {
  for (const leadsShard of [false, true]) {
    const who = leadsShard ? 'leader and shard leader' : 'leader'
    test(`a replaced ${who} with a lease answers nothing about ${name}`, () =>
      simulate(REPLICATED, async (cluster) => {
        const [api, questions] = await replaceLeader(cluster, subject, leadsShard)
        assert.deepEqual(await answered(api, questions), [])
      }))
  }

  test(`a replaced leader whose barrier passes answers nothing about ${name} from its own state`, () =>
    simulate(REPLICATED, async (cluster) => {
      const [api, questions] = await replaceLeader(cluster, subject, false)
      const outcome = answered(api, questions)
      await cluster.sleep(10)
      cluster.world.network.calm()
      assert.deepEqual(await outcome, [])
    }))

  test(`a replaced leader that is stopping answers nothing about ${name}`, () =>
    simulate(REPLICATED, async (cluster) => {
      const [api, questions] = await replaceLeader(cluster, subject, false)
      const old = cluster.machines.find(({ internals }) => internals.api === api) ?? assert.fail()
      const outcome = answered(api, questions)
      await cluster.sleep(10)
      // The first stage of a stop, after which its replicas live on until replication has stopped.
      await (old.internals as unknown as { scope: Scope }).scope.stop()
      cluster.world.network.calm()
      await cluster.sleep(2000)
      await old.stop()
      assert.deepEqual(await outcome, [])
    }))
}

test('a segment that is marked for acks=1 fails over only after the lease of its leader', () =>
  simulate(REPLICATED, async (cluster) => {
    const { topicId } = await cluster.admin.createTopic('t', { policy: { partitions: 1 } })
    const old = leaderOf(cluster, RECORDS)
    const machine = cluster.machine(old)
    await moveShardTo(cluster, (old + 1) % 3)
    await produce(machine.internals.api, topicId, -1, ACKS_LEADER)
    await cluster.sleep(300)
    cutOff(cluster, old)
    await produce(machine.internals.api, topicId, -1, ACKS_LEADER)
    await cluster.until('the range has failed over', () => leaderOf(cluster, RECORDS) !== old)
    assert.ok(!controlOf(machine).leased({ topicId, range: 0, segment: 1 }))
  }))

const RETURNS = {
  'a short cut': async (cluster: Cluster, _broker: number, awayMs: number) => {
    await cluster.sleep(awayMs)
    cluster.world.network.calm()
  },
  'a quick restart': async (cluster: Cluster, broker: number, awayMs: number) => {
    cluster.kill(broker)
    cluster.world.network.calm()
    await cluster.sleep(awayMs)
    await cluster.start(broker)
  },
}

for (const [name, comeBack] of Object.entries(RETURNS)) {
  for (const awayMs of [700, 1200]) {
    test(`a record at acks=1 that only its leader has survives ${name} of ${awayMs} ms`, () =>
      simulate(REPLICATED, async (cluster) => {
        const { topicId } = await cluster.admin.createTopic('t', { policy: { partitions: 1 } })
        const old = leaderOf(cluster, RECORDS)
        const { api } = cluster.machine(old).internals
        await moveShardTo(cluster, (old + 1) % 3)
        await produce(api, topicId, -1, ACKS_LEADER)
        await cluster.sleep(300)
        cutOff(cluster, old)
        await produce(api, topicId, -1, ACKS_LEADER)
        await comeBack(cluster, old, awayMs)
        const first = () => newestTopic(cluster.machines, 't')?.active[0]?.segments[0]
        await cluster.until('the range has rolled', () => first()?.state === 'sealed')
        assert.equal(first()?.endEntry, 2)
      }))
  }
}
