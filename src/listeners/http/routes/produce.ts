// Writing records: their partitions, their deduplication ids and their results.

import { EastGuardError } from '../../../base/errors.ts'
import { type Deadline, deadlineIn } from '../../../base/timing.ts'
import { withId } from '../../../model/batch/deduplication.ts'
import type { ApiProduced } from '../../../model/http-api.ts'
import type { TopicView } from '../../../model/topic/metadata.ts'
import { partitionOf } from '../../../model/topic/partitioner.ts'
import { isCompacted } from '../../../model/topic/policy.ts'
import {
  IDEMPOTENCY_KEY_HELP,
  idempotencyKey,
  idOfRecord,
  type RequestScopes,
  scopesOf,
} from '../idempotency-key.ts'
import { fromJsonBytes } from '../json-bytes.ts'
import { checkPartition } from '../offsets.ts'
import { type NewRecord, PRODUCE_BODY, toStoredForms } from '../record-body.ts'
import { type Outcome, RecordWriter } from '../record-writer.ts'
import { errorBody } from '../responses.ts'
import { type Call, jsonRoute, PLAIN, type Route } from '../route.ts'
import { PRODUCED } from '../schemas.ts'
import { HTTP_PRODUCE_TIMEOUT_MS } from '../timings.ts'

interface Written {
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
    if (key === null && isCompacted(topic.policy)) {
      const message = `the topic is compacted, and record ${index} has no key`
      throw new EastGuardError('KEY_REQUIRED', message)
    }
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
async function produce(call: Call, records: readonly NewRecord[]): Promise<Written[]> {
  const { api, context, name, ports, request } = call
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
  const message = `the brokers do not yet agree whether the topic ${name} has a deduplication window`
  return new EastGuardError('METADATA_UNAVAILABLE', message)
}

function resultOf({ partition, hasId, outcome }: Written): ApiProduced['results'][number] {
  if (outcome instanceof EastGuardError)
    return { partition, offset: null, error: errorBody(outcome) }
  const { offset, duplicate } = outcome
  return hasId ? { partition, offset, error: null, duplicate } : { partition, offset, error: null }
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

export const PRODUCE_ROUTE: Route = jsonRoute(
  {
    id: 'produce',
    method: 'POST',
    path: '/v1/topics/:name/records',
    summary: 'Write records and wait for all in-sync replicas',
    cost: PLAIN,
    headers: { 'Idempotency-Key': IDEMPOTENCY_KEY_HELP },
    body: PRODUCE_BODY,
    example: { records: [{ key: 'user123', value: { paid: true }, headers: { source: 'web' } }] },
    prepare: toStoredForms,
    response: PRODUCED,
    async authorize({ api, context, name }) {
      const { topicId } =
        api.topics.local(context, { name }) ?? (await api.topics.route(context, { name }))
      const denial = api.records.produceDenial(context, topicId)
      if (denial !== undefined) throw denial
    },
    errorOf: ({ error }) => error,
  },
  async (call, _query, { records }) => {
    const written = await produce(call, records)
    const failures = written
      .map(({ outcome }) => outcome)
      .filter((outcome) => outcome instanceof EastGuardError)
    if (failures[0] !== undefined && failures.length === written.length) throw failures[0]
    const results = written.map(resultOf)
    if (failures.length === 0) return { results }
    return { error: errorBody(partialFailure(written, failures)), results }
  },
)
