// Executes Walrus commands through BrokerApi.

import { concatBytes, EMPTY, fromUtf8, utf8 } from '../../base/bytes.ts'
import { EastGuardError } from '../../base/errors.ts'
import { type Deadline } from '../../base/timing.ts'
import { ACKS_ALL, append } from '../../broker/api.ts'
import type { StoredRecord } from '../../model/batch/decode.ts'
import { BatchBuilder, recordBytesMax } from '../../model/batch/encode.ts'
import { BATCH_HEADER_BYTES } from '../../model/batch/header.ts'
import { PRODUCER_WINDOW } from '../../model/limits.ts'
import type { TopicView } from '../../model/topic/metadata.ts'
import { isInternalTopic, topicNameFault } from '../../model/topic/name.ts'
import { MIB, type TopicPolicy } from '../../model/topic/policy.ts'
import type { WalrusRequest } from '../../wire/walrus/request.ts'
import type { Cursors } from './cursors.ts'
import type { WalrusClientSession } from './session.ts'
import { metricsJson, stateJson } from './status.ts'
import { limit, retry, timedOut, timeLeft } from './time-limits.ts'

const OK = utf8('OK')
const OK_PREFIX = utf8('OK ')
const NO_ENTRY = utf8('EMPTY')
const ERR_PREFIX = utf8('ERR ')
const METADATA_LEADER = 'the metadata leader'
/** Small, because a single GET reads a whole batch. */
const BATCH_BYTES = 64 * 1024
/** A batch is never split across segments, so it holds at most this share of one. */
const BATCH_SEGMENT_SHARE = 0.01

/** The size and age limits are the largest allowed, so that the record count decides. */
const POLICY: Partial<TopicPolicy> = {
  partitions: 1,
  leaderRotation: 'round-robin',
  replicationMode: 'auto',
  retentionMs: -1,
  retentionBytes: -1,
  segmentBytes: 16 * 1024 * MIB,
  segmentEntries: 100_000_000,
  segmentMs: 365 * 24 * 3600 * 1000,
}

export function isError(response: Uint8Array | undefined): boolean {
  return ERR_PREFIX.every((byte, i) => response?.[i] === byte)
}

export function errorResponse(message: string): Uint8Array {
  return utf8(`ERR ${message}`)
}

/**
 * Executes requests that share a command and a topic. Resolves with the responses to at least the
 * first; the caller submits the rest again. A rejection applies to all of them.
 */
export async function execute(
  session: WalrusClientSession,
  cursors: Cursors,
  requests: readonly WalrusRequest[],
  deadline: Deadline,
): Promise<Uint8Array[]> {
  const { command, topic: name } = requests[0] as WalrusRequest
  if (command === 'METRICS') return [utf8(metricsJson(session))]
  if (timeLeft(session, deadline) === 0)
    throw timedOut('an earlier request; this one was not executed')
  if (command === 'REGISTER') {
    await register(session, name, deadline)
    return [OK]
  }
  const local =
    command === 'STATE' ? undefined : session.broker.topics.local(session.context, { name })
  const topic = local ?? (await findTopic(session, name, deadline))
  if (topic === undefined) throw new EastGuardError('UNKNOWN_TOPIC', `unknown topic ${name}`)
  checkPartitions(topic)
  if (command === 'STATE') return [utf8(stateJson(session, topic))]
  if (command === 'PUT') return await put(session, topic, requests, deadline)
  const records = await cursors.take(session, topic, requests.length, deadline)
  return records.length === 0 ? requests.map(() => NO_ENTRY) : records.map(recordResponse)
}

export async function register(
  session: WalrusClientSession,
  name: string,
  deadline: Deadline,
): Promise<void> {
  const { broker, context, settings } = session
  if (topicNameFault(name) !== undefined || isInternalTopic(name)) {
    throw new EastGuardError('INVALID_TOPIC_NAME', 'invalid topic name')
  }
  const existing = await findTopic(session, name, deadline)
  if (existing !== undefined) return checkPartitions(existing)
  const policy = { ...POLICY, segmentRecords: settings.maxSegmentEntries }
  const request = { name, policy, creationToken: '', ifNotExists: true }
  try {
    await retry(session, deadline, METADATA_LEADER, () => broker.topics.create(context, request))
  } catch (error) {
    if (!(error instanceof EastGuardError) || error.code !== 'TOPIC_EXISTS') throw error
  }
}

async function findTopic(
  session: WalrusClientSession,
  name: string,
  deadline: Deadline,
): Promise<TopicView | undefined> {
  const { broker, context } = session
  if (topicNameFault(name) !== undefined) return undefined
  try {
    return await retry(session, deadline, METADATA_LEADER, () =>
      broker.topics.route(context, { name }),
    )
  } catch (error) {
    if (error instanceof EastGuardError && error.code === 'UNKNOWN_TOPIC') return undefined
    throw error
  }
}

function checkPartitions({ name, policy: { partitions } }: TopicView): void {
  if (partitions === 1) return
  const message = `topic ${name} has ${partitions} partitions, but the Walrus protocol supports only one`
  throw new EastGuardError('INVALID_ARGUMENT', message)
}

async function put(
  session: WalrusClientSession,
  { topicId, policy }: TopicView,
  requests: readonly WalrusRequest[],
  deadline: Deadline,
): Promise<Uint8Array[]> {
  const { broker, context, ports } = session
  const groups = groupPayloads(requests, policy)
  const now = ports.clock.wall()
  const batches = groups.map(({ payloads, bytes }) => {
    const builder = new BatchBuilder(bytes)
    for (const payload of payloads) builder.append(null, payload, undefined, now)
    return { topicId, partition: 0, batch: builder.finish() }
  })
  const results = await limit(
    session,
    deadline,
    'the leader of the topic; the entry may or may not be stored',
    append(broker.records, context, {
      acks: ACKS_ALL,
      timeoutMs: timeLeft(session, deadline),
      batches,
    }),
  )
  return groups.flatMap(({ payloads }, i) => {
    const result = results[i]
    const response = result instanceof EastGuardError ? errorResponse(result.message) : OK
    return payloads.map(() => response)
  })
}

interface PayloadGroup {
  readonly payloads: Uint8Array[]
  bytes: number
}

/** Packs the first requests into as many batches as one forwarded call carries. */
function groupPayloads(requests: readonly WalrusRequest[], policy: TopicPolicy): PayloadGroup[] {
  const bytesMax = Math.min(BATCH_BYTES, policy.maxMessageBytes)
  const recordsMax = (policy.segmentRecords ?? Infinity) * BATCH_SEGMENT_SHARE
  const groups: PayloadGroup[] = []
  for (const { payload } of requests) {
    const bytes = recordBytesMax(null, payload)
    const last = groups.at(-1)
    if (last !== undefined && last.payloads.length < recordsMax && last.bytes + bytes <= bytesMax) {
      last.payloads.push(payload)
      last.bytes += bytes
    } else if (groups.length === PRODUCER_WINDOW) break
    else groups.push({ payloads: [payload], bytes: BATCH_HEADER_BYTES + bytes })
  }
  return groups
}

function recordResponse({ offset, value }: StoredRecord): Uint8Array {
  try {
    fromUtf8(value ?? EMPTY)
  } catch {
    return errorResponse(`the entry at offset ${offset} is not valid utf-8 and was skipped`)
  }
  return concatBytes([OK_PREFIX, value ?? EMPTY])
}
