// Connections, requests about partition 0 of the topic `t`, and checks of Kafka's error codes.

import assert from 'node:assert/strict'
import type { TestContext } from 'node:test'
import { QuorumContact } from '../../../../src/broker/metadata/shards/quorum-contact.ts'
import { RepairClient } from '../../../../src/broker/repair/repair-transfer.ts'
import { PeerCalls } from '../../../../src/broker/rpc/peer-calls.ts'
import type { TopicPolicy } from '../../../../src/model/topic/policy.ts'
import type { Cluster } from '../../../../src/sim/cluster.ts'
import type { KAFKA_ERROR } from '../../../../src/wire/kafka/errors.ts'
import { LIST_OFFSETS } from '../../../../src/wire/kafka/messages/list-offsets.ts'
import { OFFSET_FOR_LEADER_EPOCH } from '../../../../src/wire/kafka/messages/offset-for-leader-epoch.ts'
import { PRODUCE } from '../../../../src/wire/kafka/messages/produce.ts'
import {
  batchAt,
  first,
  locate,
  produceRequest,
  send,
  withTopic,
} from '../../../support/kafka/partition.ts'
import { connectKafka, type RawClient } from '../../../support/kafka/raw-client.ts'
import { errorName } from '../../../support/kafka/raw-transaction.ts'
import { KAFKA_PORT } from '../../../support/setups.ts'

/** The first error code anywhere in a response, or 0. */
export function errorIn(response: object): number {
  return Number(/[eE]rrorCode":(-?[1-9]\d*)/.exec(JSON.stringify(response))?.[1] ?? 0)
}

export function assertError(
  { errorCode }: { readonly errorCode: number },
  expected: keyof typeof KAFKA_ERROR,
): void {
  assert.equal(errorName(errorCode), expected)
}

/** Checks the first error anywhere in the response. */
export function assertErrorIn(response: object, expected: keyof typeof KAFKA_ERROR): void {
  assertError({ errorCode: errorIn(response) }, expected)
}

export function connectTo(cluster: Cluster, host: string): Promise<RawClient> {
  return connectKafka(cluster, { host, port: KAFKA_PORT })
}

/** Moves partition 0, which then has one record with the timestamp 0. */
export async function afterMove(cluster: Cluster, policy: Partial<TopicPolicy> = {}) {
  const before = await withTopic(cluster, {
    leaderRotation: 'round-robin',
    retentionMs: -1,
    segmentEntries: 1,
    ...policy,
  })
  await send(before.leader, batchAt([0]))
  await cluster.sleep(1000)
  await cluster.admin.alterTopic('t', { segmentEntries: 100_000, leaderRotation: 'sticky' })
  const { leader, node } = await locate(cluster)
  assert.notEqual(node.host, before.node.host)
  return { former: before.leader, formerHost: before.node.host, leader, leaderHost: node.host }
}

/** Runs `write`, whose bytes reach the host after `ms`, as when TCP must send them again. */
export function delayed<T>({ world, sleep }: Cluster, host: string, ms: number, write: () => T): T {
  world.network.change('client', host, { latencyMs: [ms, ms] })
  void sleep(1).then(() => world.network.change('client', host, { latencyMs: [1, 1] }))
  return write()
}

/** Makes every broker answer UNKNOWN_OPERATION to the method. */
export function withoutPeerMethod(t: TestContext, { name }: { name: string }): void {
  const register = Reflect.get(PeerCalls.prototype, 'register')
  t.mock.method(
    PeerCalls.prototype,
    'register',
    function (this: PeerCalls, ...args: Parameters<typeof register>) {
      if (args[0].name !== name) register.apply(this, args)
    },
  )
}

/**
 * Lets a cut stand for any fault that keeps a batch from its leader. A broker that knows that it is
 * cut off closes the connection instead, which cut-off.test.ts covers.
 */
export function neverCountAsCutOff(t: TestContext): void {
  t.mock.method(QuorumContact.prototype, 'tick', () => {})
}

/** As `send` with acks=all, but with the request's time-out. */
export async function sendWithin(client: RawClient, batch: Uint8Array, timeoutMs: number) {
  const { responses } = await client.call(PRODUCE, { ...produceRequest(batch), timeoutMs })
  return first(first(responses).partitionResponses)
}

export async function listOffset(
  client: RawClient,
  timestamp: number,
  currentLeaderEpoch?: number,
) {
  const topics = [{ name: 't', partitions: [{ timestamp, currentLeaderEpoch }] }]
  return first(first((await client.call(LIST_OFFSETS, { topics })).topics).partitions)
}

export async function endOfEpoch(
  client: RawClient,
  leaderEpoch: number,
  currentLeaderEpoch?: number,
) {
  const topics = [{ topic: 't', partitions: [{ leaderEpoch, currentLeaderEpoch }] }]
  return first(first((await client.call(OFFSET_FOR_LEADER_EPOCH, { topics })).topics).partitions)
}

/** Keeps small sealed segments on a draining broker, as if they took long to copy. */
export function stallCopies(t: TestContext): void {
  t.mock.method(RepairClient.prototype, 'fetch', () => new Promise(() => {}))
}
