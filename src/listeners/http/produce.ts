// Writing records: their partitions, their deduplication ids and their results.

import { EastGuardError } from '../../base/errors.ts'
import { type Deadline, deadlineIn } from '../../base/timing.ts'
import { withId } from '../../model/batch/deduplication.ts'
import type { ApiError } from '../../model/http-api.ts'
import { targetName } from '../../model/schedule/log.ts'
import type { TopicView } from '../../model/topic/metadata.ts'
import { isScheduleLog } from '../../model/topic/name.ts'
import { partitionOf } from '../../model/topic/partitioner.ts'
import { checkPartition } from '../../model/topic/partitions.ts'
import { isCompacted } from '../../model/topic/policy.ts'
import { idempotencyKey, idOfRecord, type RequestScopes, scopesOf } from './idempotency-key.ts'
import { fromJsonBytes } from './json-bytes.ts'
import { type NewRecord } from './record-body.ts'
import { type Outcome, RecordWriter } from './record-writer.ts'
import { errorBody } from './responses.ts'
import { type Call } from './route.ts'
import { HTTP_PRODUCE_TIMEOUT_MS } from './timings.ts'

export interface Written {
  readonly partition: number
  readonly hasId: boolean
  readonly outcome: Outcome
}

/** The Idempotency-Key of a request. */
interface RequestKey {
  readonly key: string
  readonly scopes?: RequestScopes
  /** The results of an attempt without scopes. Only the records that failed then are sent. */
  readonly earlier?: readonly Written[] | undefined
}

/** Throws KEY_REQUIRED. A schedule log is compacted too, but not by key. */
export function checkKey({ name, policy }: TopicView, { key }: NewRecord, index: number): void {
  if (key !== null || !isCompacted(policy) || isScheduleLog(name)) return
  throw new EastGuardError('KEY_REQUIRED', `the topic is compacted, and record ${index} has no key`)
}

/** With `requestKey`, every record has an id. An invalid record rejects before anything is sent. */
async function write(
  call: Call,
  topic: TopicView,
  records: readonly NewRecord[],
  deadline: Deadline,
  requestKey?: RequestKey,
): Promise<Written[]> {
  const { partitions } = topic.policy
  const keyless = Math.floor(call.ports.random.float() * partitions)
  const now = call.ports.clock.wall()
  const scopes = requestKey?.scopes
  const writer = new RecordWriter(call, topic, deadline, {
    barriers: scopes === undefined ? [] : [0, Math.max(0, scopes.first)],
    isUnscoped: requestKey !== undefined && scopes === undefined,
    isCharged: requestKey?.earlier !== undefined,
  })
  const places = records.map((record, index) => {
    const earlier = requestKey?.earlier?.[index]
    if (earlier !== undefined && !hasFailed(earlier)) return earlier
    const key = fromJsonBytes(record.key)
    checkKey(topic, record, index)
    const id =
      fromJsonBytes(record.deduplicationId) ??
      (requestKey === undefined ? null : idOfRecord(requestKey.key, index))
    const [scope, digest] =
      index === scopes?.first
        ? [scopes.user, scopes.digest]
        : [record.deduplicationId === null ? scopes?.digest : undefined]
    const hasId = id !== null
    const placedBy = key ?? id
    const partition =
      record.partition ?? (placedBy === null ? keyless : partitionOf(placedBy, partitions))
    const headers = record.headers.map((each) => ({ ...each, value: fromJsonBytes(each.value) }))
    writer.add({
      index,
      partition: checkPartition(topic, partition),
      key,
      value: fromJsonBytes(record.value),
      headers: hasId ? withId(headers, id, scope, digest) : headers,
      timestamp: record.timestamp ?? now,
      hasId,
    })
    return { partition, hasId }
  })
  const outcomes = await writer.write()
  return places.map((place, index) =>
    'outcome' in place
      ? place
      : { partition: place.partition, hasId: place.hasId, outcome: outcomes[index] as Outcome },
  )
}

/**
 * The leaders decide whether the ids need scopes: this broker's policy may be stale, and a topic
 * that is no longer strict may still hold strict ids.
 */
async function writeWithKey(
  call: Call,
  topic: TopicView,
  records: readonly NewRecord[],
  deadline: Deadline,
  key: string,
): Promise<Written[]> {
  const writeScoped = (earlier?: readonly Written[]): Promise<Written[]> => {
    const scopes = scopesOf(records, call.context.principal?.name)
    return write(call, topic, records, deadline, { key, scopes, earlier })
  }
  if (topic.policy.deduplicationMode === 'strict') return await writeScoped()
  const unscoped = await write(call, topic, records, deadline, { key })
  if (!unscoped.some(needsScope)) return unscoped
  try {
    return await writeScoped(unscoped)
  } catch (error) {
    // A record may be too large only with its scope, and others are stored by now.
    if (!(error instanceof EastGuardError)) throw error
    return unscoped.map((each) => (needsScope(each) ? { ...each, outcome: error } : each))
  }
}

function hasFailed({ outcome }: Written): boolean {
  return outcome instanceof EastGuardError
}

function needsScope({ outcome }: Written): boolean {
  return outcome instanceof EastGuardError && outcome.code === 'DEDUPLICATION_CONFLICT'
}

/** If this broker's policy may be stale, the leaders decide whether the topic has a window. */
async function writeAll(
  call: Call,
  name: string,
  records: readonly NewRecord[],
): Promise<Written[]> {
  const { api, context, ports, request } = call
  const { topic, isFresh } = await api.topics.lookUp(context, { name })
  const deadline = deadlineIn(ports.clock, HTTP_PRODUCE_TIMEOUT_MS)
  const hasWindow = (topic.policy.deduplicationWindowMs ?? 0) > 0
  const key = idempotencyKey(request)
  if (hasWindow || !isFresh) {
    const written =
      key === undefined
        ? await write(call, topic, records, deadline)
        : await writeWithKey(call, topic, records, deadline, key)
    if (isFresh || !written.every(foundNoWindow))
      return written.map((each) =>
        foundNoWindow(each) ? { ...each, outcome: windowInDoubt(name) } : each,
      )
  }
  const index = records.findIndex(({ deduplicationId }) => deduplicationId !== null)
  if (index < 0 && key === undefined) return await write(call, topic, records, deadline)
  const what =
    index < 0 ? 'the request has an Idempotency-Key' : `record ${index} has a deduplicationId`
  const message = `${what}, but the topic has no deduplication window`
  throw new EastGuardError('DEDUPLICATION_DISABLED', message)
}

function foundNoWindow({ outcome }: Written): boolean {
  return outcome instanceof EastGuardError && outcome.code === 'DEDUPLICATION_DISABLED'
}

function windowInDoubt(name: string): EastGuardError {
  const message = `the brokers do not yet agree whether the topic ${targetName(name)} has a deduplication window`
  return new EastGuardError('METADATA_UNAVAILABLE', message)
}

/** Clients repeat a request after a retriable status, which would store a record without an id twice. */
function partialFailure(
  written: readonly Written[],
  failures: readonly EastGuardError[],
): EastGuardError {
  const cause = failures.find(({ retriable }) => !retriable) ?? (failures[0] as EastGuardError)
  const message = `${failures.length} of ${written.length} records failed, and the others are stored: ${cause.message}`
  if (cause.retriable && written.every(({ hasId }) => hasId))
    return new EastGuardError(cause.code, message, {
      retriable: true,
      hint: 'repeat the whole request',
    })
  return new EastGuardError('PARTIALLY_STORED', message)
}

/** Rejects if no record was stored. `error` is present if only some were. */
export async function produce<Result>(
  call: Call,
  name: string,
  records: readonly NewRecord[],
  resultOf: (written: Written, index: number) => Result,
): Promise<{ error?: ApiError; results: Result[] }> {
  const written = await writeAll(call, name, records)
  const failures = written
    .map(({ outcome }) => outcome)
    .filter((outcome) => outcome instanceof EastGuardError)
  if (failures[0] !== undefined && failures.length === written.length) throw failures[0]
  const results = written.map(resultOf)
  if (failures.length === 0) return { results }
  return { error: errorBody(partialFailure(written, failures)), results }
}

/** Rejects unless the caller may write to the topic of the path. */
export async function authorizeProduce({ api, context, name }: Call): Promise<void> {
  const { topicId } =
    api.topics.local(context, { name }) ?? (await api.topics.route(context, { name }))
  const denial = api.records.produceDenial(context, topicId)
  if (denial !== undefined) throw denial
}
