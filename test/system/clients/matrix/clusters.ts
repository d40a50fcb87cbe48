// The clusters that the matrix runs on: five EastGuard brokers, or three of Apache Kafka. On both, the
// programs use TLS and SCRAM.

import assert from 'node:assert/strict'
import type { Admin } from '../../../../src/index.ts'
import { CREATE_TOPICS } from '../../../../src/wire/kafka/messages/create-topics.ts'
import { DELETE_TOPICS } from '../../../../src/wire/kafka/messages/delete-topics.ts'
import { METADATA } from '../../../../src/wire/kafka/messages/metadata.ts'
import type { ApiSchema, Decoded, Encodable } from '../../../../src/wire/kafka/schema.ts'
import { ADMIN, addService, Deployment, type Needs } from '../../../support/deployment.ts'
import { Connections } from '../differential/connection.ts'
import { parseRow } from '../drivers.ts'
import { type Harness, type Row, readAll } from '../harness.ts'
import { kcat } from '../install.ts'
import { startKafkaCluster } from '../kafka-server.ts'
import { PARTITIONS } from './programs/protocol.ts'

const REPLICAS = 3

export type Users = Readonly<Record<string, Needs>>

export interface Cluster {
  /** The programs' value of bootstrap.servers. */
  readonly bootstrap: string
  readonly brokers: readonly Record<'stop' | 'kill' | 'restart', () => Promise<void>>[]
  /** The programs' further environment variables, as `NAME=value`. */
  readonly variables?: readonly string[]
  /** Only EastGuard has it. */
  readonly admin?: Admin
  /** Resolves when another broker may be stopped. */
  healthy(): Promise<void>
  /** The brokers' logs, by name. */
  logs?(): [string, string][]
  /** The committed records. */
  read(topic: string): Promise<Row[]>
}

export async function startEastGuard(harness: Harness, users: Users): Promise<Cluster> {
  const deployment = new Deployment()
  const { cluster, native } = await harness.startCluster({
    brokers: 5,
    client: ADMIN,
    config: (index) => ({
      ...deployment.configOf(index),
      // The default outside tests.
      drain_timeout_ms: 10_000,
      // Otherwise a client could create a deleted topic before the test does.
      kafka_auto_create_topics: false,
      kafka_initial_rebalance_delay_ms: 0,
    }),
  })
  harness.login = ADMIN
  for (const [user, needs] of Object.entries(users)) await addService(cluster.seeds, user, needs)
  return {
    bootstrap: harness.brokers,
    brokers: cluster.brokers,
    logs: () => cluster.brokers.map((broker) => [broker.name, broker.log()]),
    admin: native.admin(),
    healthy: () => cluster.healthy(),
    read: (topic) => readAll(native, topic),
  }
}

export async function startKafka(harness: Harness, users: Users): Promise<Cluster> {
  const brokers = await startKafkaCluster(
    harness,
    REPLICAS,
    {
      'auto.create.topics.enable': false,
      'min.insync.replicas': 2,
      'offsets.topic.num.partitions': 6,
      'transaction.state.log.num.partitions': 6,
    },
    Object.keys(users),
  )
  harness.brokers = brokers.map(({ address }) => address).join(',')
  return {
    bootstrap: brokers.map(({ secureAddress }) => secureAddress).join(),
    brokers,
    // Kafka 4 refuses the SCRAM nonce of librdkafka before 2.6.1.
    variables: ['KCAT_MECHANISM=PLAIN'],
    healthy: () =>
      harness.until('all replicas are in sync', async () =>
        (await partitionsOf(harness, null)).every(({ isrNodes }) => isrNodes.length === REPLICAS),
      ),
    async read(topic) {
      const command = kcat('-b', harness.brokers, '-Ceq', '-t', topic, '-f', '%p %o - %s\n')
      return (await harness.output('kcat', command)).split('\n').filter(Boolean).map(parseRow)
    },
  }
}

/** Asks the first broker that is up. */
async function call<A extends ApiSchema>(
  harness: Harness,
  api: A,
  version: number,
  body: Encodable<A['request']>,
): Promise<Decoded<A['response']>> {
  for (const address of harness.brokers.split(',')) {
    const connections = new Connections(address, harness.login)
    const response = await connections.call(api, version, body).finally(() => connections.close())
    if (response !== undefined) return response
  }
  return assert.fail(`no broker answered ${api.name}`)
}

/** The partitions as a Kafka client sees them. Null stands for all topics. */
export async function partitionsOf(harness: Harness, names: readonly string[] | null) {
  const { topics } = await call(harness, METADATA, 9, {
    topics: names?.map((name) => ({ name })) ?? null,
  })
  return topics.flatMap(({ name, partitions }) =>
    partitions.map((partition) => ({ topic: name ?? '', ...partition })),
  )
}

export async function createTopics(harness: Harness, names: readonly string[]): Promise<void> {
  const { topics } = await call(harness, CREATE_TOPICS, 5, {
    topics: names.map((name) => ({
      name,
      numPartitions: PARTITIONS.length,
      replicationFactor: REPLICAS,
    })),
  })
  assert.deepEqual(
    topics.filter(({ errorCode }) => errorCode !== 0),
    [],
  )
}

export async function deleteTopics(harness: Harness, topicNames: readonly string[]): Promise<void> {
  const { responses } = await call(harness, DELETE_TOPICS, 5, { topicNames, timeoutMs: 60_000 })
  assert.deepEqual(
    responses.filter(({ errorCode }) => errorCode !== 0),
    [],
  )
}
