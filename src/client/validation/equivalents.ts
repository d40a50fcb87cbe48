// Advice for names that people bring from kafkajs or BullMQ, or that need a consumer group.

import type { ClientLog } from '../api.ts'

type Advice = Readonly<Record<string, string>>

const NEEDS_GROUP = "it needs a consumer group: add group: 'name' to the consumer's options"

const ANY_CONSUMER: Advice = {
  groupId: 'use group',
  'group.id': 'use group',
  fromBeginning: "use from: 'earliest' or from: 'latest'",
  autoOffsetReset: "use from: 'earliest' or from: 'latest'",
  sessionTimeout: 'use sessionTimeoutMs',
  rebalanceTimeout: 'use releaseTimeoutMs',
  groupInstanceId: 'use instanceId',
  maxBytes: 'use prefetchBytes',
  rackId: 'give the client a rackLabel',
}

const GROUP_OPTIONS = [
  'topics',
  'pattern',
  'autoCommit',
  'autoCommitIntervalMs',
  'sessionTimeoutMs',
  'releaseTimeoutMs',
  'metadataRefreshMs',
  'instanceId',
  'onAssigned',
  'onRevoked',
]

const ANY_SEND = each(['acks', 'codec', 'deliveryTimeoutMs'], 'it is an option of producer()')

const SCHEDULE_FIELDS = ['delay', 'delayMs', 'deliverAt', 'cron', 'timeZone', 'scheduleId']

const ANY_SCHEDULE: Advice = {
  delay: 'give the record delayMs',
  jobId:
    'give the record a scheduleId, which replaces a waiting record, or a deduplicationId, which keeps the first',
  repeat: 'give the record cron and timeZone',
  pattern: 'give the record cron',
  tz: 'give the record timeZone',
}

function each(names: readonly string[], advice: string): Advice {
  return Object.fromEntries(names.map((name) => [name, advice]))
}

/** By the owner that error messages name. */
const ADVICE: Readonly<Record<string, Advice>> = {
  'a client': {
    brokers: "use seeds, with the brokers' native port (2921 by default)",
    bootstrapServers: "use seeds, with the brokers' native port (2921 by default)",
    clientId: 'use clientName',
    ssl: 'use tls',
    sasl: 'use credentials: { user, password }',
    connectionTimeout: 'use connectTimeoutMs',
  },
  credentials: { username: 'use user' },
  'a producer': { compression: 'use codec', createPartitioner: 'use partitioner' },
  send: ANY_SEND,
  sendBatch: ANY_SEND,
  schedule: { ...each(SCHEDULE_FIELDS, 'it is a field of the record'), ...ANY_SCHEDULE },
  'a scheduled record': ANY_SCHEDULE,
  'a record': {
    ...each(SCHEDULE_FIELDS, 'use producer.schedule to deliver it later'),
    messages: 'send takes one record, and sendBatch a list of them, each with its topic',
    acks: 'it is an option of the producer',
    compression: "use the producer's option codec",
  },
  'a consumer': {
    ...ANY_CONSUMER,
    ...each(GROUP_OPTIONS, NEEDS_GROUP),
    partition: 'use partitions, a list',
  },
  'a group consumer': { ...ANY_CONSUMER, partitions: 'the group assigns them' },
  run: {
    eachMessage: 'use eachRecord, which gets the record itself',
    partitionsConsumedConcurrently: 'use concurrency',
    autoCommit: 'it is an option of the consumer',
  },
  createTopic: {
    partitions: 'use policy: { partitions }',
    numPartitions: 'use policy: { partitions }',
    replicationFactor: 'use policy: { replicationFactor }',
    configEntries: 'use policy, such as policy: { retentionMs }',
  },
  'a policy': { numPartitions: 'use partitions' },
}

export function adviceFor(owner: string, name: string): string | undefined {
  const advice = ADVICE[owner] ?? {}
  return Object.hasOwn(advice, name) ? advice[name] : undefined
}

/** The consumers without a group that have not warned yet. */
const logs = new WeakMap<object, ClientLog>()

const WARNS_ABOUT_RUN = new Proxy(
  {},
  {
    get(target, name, consumer: object): unknown {
      if (name === 'run') {
        logs
          .get(consumer)
          ?.warn(`this consumer has no run(): ${NEEDS_GROUP}, or read with for await`)
        logs.delete(consumer)
      }
      return Reflect.get(target, name, consumer)
    },
  },
)

/**
 * Logs the fix before `consumer.run()` throws its TypeError. A method that throws would not do,
 * because programs tell the two kinds of consumer apart by whether `run` exists.
 */
export function explainMissingRun(consumer: object, log: ClientLog): void {
  logs.set(consumer, log)
  Object.setPrototypeOf(Object.getPrototypeOf(consumer), WARNS_ABOUT_RUN)
}
