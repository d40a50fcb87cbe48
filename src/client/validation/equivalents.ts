// Advice for names that people bring from kafkajs, or that need a consumer group.

import { EastGuardError } from '../../base/errors.ts'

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
  'a record': {
    messages: 'send takes one record, and sendBatch a list of them, each with its topic',
    acks: 'it is an option of the producer',
    compression: "use the producer's option codec",
  },
  'a consumer': {
    ...ANY_CONSUMER,
    ...Object.fromEntries(GROUP_OPTIONS.map((name) => [name, NEEDS_GROUP])),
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

function refuseRun(): Promise<never> {
  const message = `cannot call run(): ${NEEDS_GROUP}, or read with for await`
  return Promise.reject(new EastGuardError('INVALID_ARGUMENT', message))
}

/**
 * Makes `run()` on a consumer without a group name the fix. It is not a property, because programs
 * tell the two kinds of consumer apart with `'run' in consumer`.
 */
export function explainMissingRun(consumerClass: { readonly prototype: object }): void {
  const get = (target: object, name: string | symbol, receiver: unknown): unknown =>
    name === 'run' ? refuseRun : Reflect.get(target, name, receiver)
  Object.setPrototypeOf(consumerClass.prototype, new Proxy({}, { get }))
}
