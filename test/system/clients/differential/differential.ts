// Sends the same seeded sequences of requests to Apache Kafka and to EastGuard, one broker each.

import assert from 'node:assert/strict'
import { HANDLERS } from '../../../../src/listeners/kafka/requests.ts'
import { startBroker } from '../../../../src/testing.ts'
import { API_VERSIONS } from '../../../../src/wire/kafka/messages/api-versions.ts'
import { CONSUMER_GROUP_DESCRIBE } from '../../../../src/wire/kafka/messages/consumer-group-describe.ts'
import { CREATE_TOPICS } from '../../../../src/wire/kafka/messages/create-topics.ts'
import { DELETE_GROUPS } from '../../../../src/wire/kafka/messages/delete-groups.ts'
import { DELETE_TOPICS } from '../../../../src/wire/kafka/messages/delete-topics.ts'
import { DESCRIBE_GROUPS } from '../../../../src/wire/kafka/messages/describe-groups.ts'
import { FIND_COORDINATOR } from '../../../../src/wire/kafka/messages/find-coordinator.ts'
import { INIT_PRODUCER_ID } from '../../../../src/wire/kafka/messages/init-producer-id.ts'
import { LEAVE_GROUP } from '../../../../src/wire/kafka/messages/leave-group.ts'
import { LIST_GROUPS } from '../../../../src/wire/kafka/messages/list-groups.ts'
import { OFFSET_FETCH } from '../../../../src/wire/kafka/messages/offset-fetch.ts'
import type { Harness } from '../harness.ts'
import { startKafkaServer } from '../kafka-server.ts'
import { ALLOWED } from './allowed.ts'
import { Ids } from './compare.ts'
import { brokerConfigs, configs, groupConfigs, largestBatch } from './config-steps.ts'
import { Connections } from './connection.ts'
import { consumerGroups } from './consumer-steps.ts'
import { fetchLimits } from './fetch-limits.ts'
import { GROUP_STEPS, lastGroupStep } from './group-steps.ts'
import { RECORD_STEPS } from './record-steps.ts'
import { BROKER, type Comparison, Diverged, MARKER_TOPIC, Sequence } from './sequence.ts'
import { createTopics, type Step, TOPIC_STEPS } from './topic-steps.ts'
import { transactions } from './transaction-steps.ts'

const FIRST_SEED = Number(process.env['DIFFERENTIAL_SEED'] ?? 1)
const SEEDS_DEFAULT = 40
const SEEDS = Number(process.env['DIFFERENTIAL_COUNT'] ?? SEEDS_DEFAULT)
const STEPS_PER_SEED = 100
const STEPS = [...TOPIC_STEPS, ...RECORD_STEPS, ...GROUP_STEPS, configs]
/** These need a login, which neither broker has here. The `sasl` part covers them. */
const NOT_COMPARED = /^Sasl|UserScram/

const KAFKA_SETTINGS = {
  'num.partitions': 2,
  'producer.id.expiration.ms': 604_800_000,
  // Neither may change a log while it is compared.
  'log.cleaner.backoff.ms': 86_400_000,
  'log.retention.check.interval.ms': 86_400_000,
  // Kafka removes empty groups at each check.
  'offsets.retention.check.interval.ms': 86_400_000,
  'transaction.state.log.num.partitions': 1,
  'group.coordinator.append.linger.ms': 0,
  // Each heartbeat then has the assignment that it causes.
  'group.consumer.assignment.interval.ms': 0,
  'group.consumer.assignor.offload.enable': false,
}

export async function differential(harness: Harness): Promise<void> {
  const { address } = await startKafkaServer(harness, KAFKA_SETTINGS)
  await compareWith(harness, address)
}

async function compareWith(
  harness: Pick<Harness, 'cleanups'>,
  kafkaAddress: string,
): Promise<void> {
  const config = { default_partitions: 2, kafka_initial_rebalance_delay_ms: 0 }
  const broker = await startBroker({ kafka: true, config })
  const shared: Comparison = {
    kafka: new Connections(kafkaAddress),
    eastguard: new Connections(broker.kafkaBrokers.join()),
    ids: new Ids(),
    versions: new Map(),
    sent: new Map(),
    allowedSeen: new Set(),
    unexplained: new Map(),
    showsHistory: SEEDS < SEEDS_DEFAULT,
    marker: Date.now(),
  }
  harness.cleanups.push(
    () => broker.stop(),
    () => shared.kafka.close(),
    () => shared.eastguard.close(),
  )
  await prepare(shared)
  for (const step of [brokerConfigs, groupConfigs, largestBatch]) await runSequence(shared, 0, step)
  await fetchLimits(shared)
  for (let seed = FIRST_SEED; seed < FIRST_SEED + SEEDS; seed++) {
    await runSequence(shared, seed, mixedSteps)
    await runSequence(shared, seed, transactions)
    await runSequence(shared, seed, consumerGroups)
  }
  const { sent, unexplained, allowedSeen, versions } = shared
  console.log(
    `${[...sent.values()].reduce((sum, count) => sum + count)} requests in ${sent.size} API versions`,
  )
  for (const example of unexplained.values()) console.log(example)
  assert.deepEqual([...unexplained.keys()], [], 'differences that are not allowed')
  if (SEEDS < SEEDS_DEFAULT) return
  const unsent = [...HANDLERS.values()].flatMap(({ api }) =>
    (versions.get(api.key) ?? []).map((version) => `${api.name} ${version}`),
  )
  assert.deepEqual(
    unsent.filter((name) => !sent.has(name) && !NOT_COMPARED.test(name)),
    [],
    'versions that were never sent',
  )
  assert.deepEqual(
    ALLOWED.filter((each) => !allowedSeen.has(each)).map(({ subject }) => subject),
    [],
    'allowed differences that never occurred',
  )
}

/** Learns the common versions, and waits until both brokers can coordinate groups and transactions. */
async function prepare(shared: Comparison): Promise<void> {
  for (const { apiKey, minVersion, maxVersion } of (await shared.kafka.call(API_VERSIONS, 0, {}))
    ?.apiKeys ?? []) {
    const [least, most] = HANDLERS.get(apiKey)?.api.versions ?? [0, -1]
    // Both advertise Produce from version 0, for librdkafka, and serve it from version 3.
    const first = Math.max(least, minVersion, apiKey === 0 ? 3 : 0)
    shared.versions.set(
      apiKey,
      Array.from({ length: Math.min(most, maxVersion) - first + 1 }, (_, at) => first + at),
    )
  }
  const run = new Sequence(shared, 0)
  await run.until(INIT_PRODUCER_ID, {}, ({ errorCode }) => errorCode === 0)
  const topics = [{ name: MARKER_TOPIC, numPartitions: -1, replicationFactor: -1 }]
  await run.until(CREATE_TOPICS, { topics }, (response) =>
    [0, 36].includes(response.topics[0]?.errorCode ?? -1),
  )
  for (const keyType of [0, 1])
    await run.until(
      FIND_COORDINATOR,
      { keyType, coordinatorKeys: ['g'] },
      ({ coordinators }) => coordinators[0]?.nodeId === BROKER,
    )
  await run.until(
    OFFSET_FETCH,
    { groups: [{ groupId: 'g' }] },
    ({ groups }) => groups[0]?.errorCode === 0,
  )
}

async function mixedSteps(run: Sequence): Promise<void> {
  for (let step = 0; step < STEPS_PER_SEED; step++) {
    while (run.topics.size < 2) await createTopics(run)
    await run.pick(STEPS)(run)
  }
  await lastGroupStep(run)
}

async function runSequence(shared: Comparison, seed: number, steps: Step): Promise<void> {
  const run = new Sequence(shared, seed)
  try {
    await steps(run)
  } catch (error) {
    if (!(error instanceof Diverged)) throw error
  } finally {
    await cleanUp(shared, run)
  }
}

/** Removes the sequence's groups and topics, which would appear in the next one's listings. */
async function cleanUp({ kafka, eastguard }: Comparison, run: Sequence): Promise<void> {
  for (const broker of [kafka, eastguard]) {
    const listed = (await broker.call(LIST_GROUPS, 0, {}))?.groups ?? []
    const groups = listed.map(({ groupId }) => groupId)
    const converted = await broker.call(CONSUMER_GROUP_DESCRIBE, 1, { groupIds: groups })
    for (const { groupId, members } of converted?.groups ?? [])
      await broker.call(LEAVE_GROUP, 5, { groupId, members })
    for (const { groupId, members } of (await broker.call(DESCRIBE_GROUPS, 5, { groups }))
      ?.groups ?? [])
      await broker.call(LEAVE_GROUP, 5, { groupId, members })
    await broker.call(DELETE_GROUPS, 2, { groupsNames: groups })
    await broker.call(DELETE_TOPICS, 5, {
      topicNames: [...run.ownTopics, run.configTopic, run.transactionTopic],
      timeoutMs: 30_000,
    })
  }
  await run.settle()
}
