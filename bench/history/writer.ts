// Writes one record per batch, as small services do, but with hundreds of batches per request.

import { randomBytes, randomUUID } from 'node:crypto'
import { fromUtf8, utf8 } from '../../src/base/bytes.ts'
import type { Admin } from '../../src/index.ts'
import { nodeHashes } from '../../src/io/secrets/node-hashes.ts'
import { tlsClientStreams } from '../../src/io/tcp/node-streams.ts'
import { clientFinal, clientFirst } from '../../src/model/access/scram.ts'
import { BatchBuilder, NOT_IDEMPOTENT } from '../../src/model/batch/encode.ts'
import { ENVELOPE_BYTES } from '../../src/model/segment/entry.ts'
import { authenticate } from '../../src/wire/native/access.ts'
import { ACKS_ALL } from '../../src/wire/native/produce.ts'
import { RawClient, slotOf } from '../../test/support/broker/raw-client.ts'
import { SERVICE } from '../../test/support/deployment.ts'
import { pause } from '../../test/support/time.ts'
import { openSegments } from '../replicas.ts'

export const VALUE_BYTES = 800
/** The stored size of one record. */
export const ENTRY_BYTES: number = ENVELOPE_BYTES + singleRecord().length
const BATCHES_PER_REQUEST = 960
const IN_FLIGHT = 4
const TIMEOUT_MS = 60_000
const REDIRECT_MS = 50

function singleRecord(): Uint8Array {
  const builder = new BatchBuilder()
  builder.append(null, randomBytes(VALUE_BYTES), [], Date.now())
  return builder.finish(NOT_IDEMPOTENT)
}

/** Writes to the partitions in turn. The topic must have one range. */
export async function writeSingleRecords(
  admin: Admin,
  name: string,
  recordsPerPartition: number,
): Promise<void> {
  const { topicId, policy } = await admin.describeTopic(name)
  const batches = Array.from({ length: BATCHES_PER_REQUEST }, singleRecord)
  const total = recordsPerPartition * policy.partitions
  /** The partitions of the batches that a former leader has refused. */
  const refused: number[] = []
  let next = 0
  const hasMore = (): boolean => next < total || refused.length > 0
  const writeUntilRedirected = async (leader: RawClient): Promise<void> => {
    do {
      const partitions = refused.splice(0, batches.length)
      while (partitions.length < batches.length && next < total)
        partitions.push(next++ % policy.partitions)
      if (partitions.length === 0) return
      const slots = partitions.map((each, i) => slotOf(topicId, each, batches[i] as Uint8Array))
      const results = await leader.produce(slots, ACKS_ALL, TIMEOUT_MS)
      for (const [i, { error, message }] of results.entries()) {
        if (error === 'NOT_LEADER') refused.push(partitions[i] as number)
        else if (error !== undefined) throw new Error(`a batch failed with ${error}: ${message}`)
      }
    } while (refused.length === 0)
  }
  while (hasMore()) {
    const leader = await connectToLeader(admin, name)
    const writers = Array.from({ length: IN_FLIGHT }, () => writeUntilRedirected(leader))
    await Promise.all(writers).finally(() => leader.close())
    await pause(REDIRECT_MS)
  }
}

async function connectToLeader(admin: Admin, topic: string): Promise<RawClient> {
  const leader = openSegments(await admin.describeTopic(topic))[0]?.replicas[0]
  const broker = (await admin.describeCluster()).brokers.find(({ nodeId }) => nodeId === leader)
  if (broker === undefined) throw new Error(`${topic} has no leader`)
  const { tls, credentials } = SERVICE
  const client = await RawClient.ready(broker.clientPort, broker.host, tlsClientStreams(tls))
  const mechanism = 'SCRAM-SHA-256'
  const step = async (text: string): Promise<string> =>
    fromUtf8((await client.ask(authenticate, { mechanism, message: utf8(text) })).response)
  const first = clientFirst(credentials.user, randomUUID())
  const challenge = await step(first.header + first.bare)
  const final = await clientFinal(nodeHashes, mechanism, first, credentials.password, challenge)
  await step(final.message)
  return client
}
