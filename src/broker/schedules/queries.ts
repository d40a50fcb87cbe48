// Answers the queries about a topic's scheduled records, on any replica that has loaded its log.

import { utf8 } from '../../base/bytes.ts'
import { EastGuardError } from '../../base/errors.ts'
import * as s from '../../base/schema.ts'
import { runStepsYielding } from '../../base/steps.ts'
import { deletionFault } from '../../core/metadata/pending-removals.ts'
import type { Topic } from '../../core/metadata/types.ts'
import type { StoredRecord } from '../../model/batch/decode.ts'
import { TOPIC_ID } from '../../model/id-bytes.ts'
import type { TopicId } from '../../model/ids.ts'
import { commandOf } from '../../model/schedule/commands.ts'
import { idOfOffset, requestOf } from '../../model/schedule/headers.ts'
import { isLogOf } from '../../model/schedule/log.ts'
import {
  DESCRIBE_SCHEDULES,
  type DescribedSchedules,
  FIND_CANCEL_OUTCOMES,
  LIST_SCHEDULES,
  type ListedSchedule,
  type ListSchedulesRequest,
  type SchedulesPage,
} from '../../model/schedule/messages.ts'
import { SCHEDULE_LOG_PREFIX } from '../../model/topic/name.ts'
import { MIB } from '../../model/topic/policy.ts'
import type { RecordsApi } from '../api/records.ts'
import { requestContext } from '../api/request-context.ts'
import type { SchedulesApi } from '../api/schedules.ts'
import { openReplicas } from '../forwarding/locations.ts'
import type { Router } from '../forwarding/router.ts'
import { refused } from '../metadata/refused.ts'
import { ifPresent, missingTopic } from '../metadata/topic-lookup.ts'
import type { Uses } from '../rpc/service-parts.ts'
import { copy, ownHeaders } from './delivery.ts'
import type { Dispatcher } from './dispatcher.ts'
import { SCAN_BYTES } from './log-reader.ts'
import { type LogReplica, withHeaders } from './log-replica.ts'
import { SCHEDULE_CALL_MS } from './timings.ts'

/** One record may exceed it. */
const PAGE_BYTES_MAX = MIB
const SCANNED_BYTES_MAX = 8 * MIB

const NO_SCHEDULES = { waiting: 0, recurring: 0, nextDueMs: undefined, lateMs: 0, upcoming: [] }

export interface LocalLog {
  readonly replica: LogReplica
  readonly dispatcher: Dispatcher
}

export interface QueryDeps extends Uses<'metadata' | 'runtimes' | 'calls'> {
  readonly router: Router
  readonly localLog: (topicId: TopicId) => LocalLog | undefined
}

export function schedulesApi(deps: QueryDeps, records: RecordsApi): SchedulesApi {
  const describe = query(deps, 'describe', DESCRIBE_SCHEDULES, (log, { upcoming }) =>
    describeLocal(log, upcoming),
  )
  const list = query(deps, 'list', LIST_SCHEDULES, listLocal)
  const findOutcomes = query(
    deps,
    'outcomes',
    FIND_CANCEL_OUTCOMES,
    ({ replica }, { offsets }) => ({
      outcomes: offsets.map((offset) => replica.index.outcomeAt(offset)),
    }),
  )
  const endOf = async ({ topicId }: Topic): Promise<number> => {
    const context = { ...requestContext(), routing: 'remote-reads' } as const
    const [found] = await records.findOffsets(context, [{ topicId, partition: 0, at: 'latest' }])
    if (found instanceof EastGuardError) throw found
    return found?.offset ?? 0
  }
  return {
    async describe(_context, request) {
      const log = await findLog(deps, request.topic)
      return log === undefined ? NO_SCHEDULES : await describe(log, await endOf(log), request)
    },
    async list(_context, request) {
      const log = await findLog(deps, request.topic)
      return log === undefined
        ? { records: [], next: undefined }
        : await list(log, await endOf(log), request)
    },
    async findCancelOutcomes(_context, request) {
      const { topic, offsets } = request
      const known = ifPresent(deps.metadata.watch({ name: SCHEDULE_LOG_PREFIX + topic }))
      const log = known ?? (await findLog(deps, topic))
      if (log === undefined) return { outcomes: offsets.map(() => undefined) }
      return await findOutcomes(log, Math.max(-1, ...offsets) + 1, request)
    },
  }
}

/** Undefined if nothing has been scheduled for the topic. Rejects with UNKNOWN_TOPIC. */
async function findLog({ metadata }: QueryDeps, name: string): Promise<Topic | undefined> {
  const [target, log] = await Promise.all([
    metadata.readBarrier({ name }),
    metadata.readBarrier({ name: SCHEDULE_LOG_PREFIX + name }),
  ])
  if (target === undefined) throw missingTopic({ name }, 'absent')
  const deleted = deletionFault(target)
  if (deleted !== undefined) throw refused(deleted)
  return log !== undefined && isLogOf(log, target) ? log : undefined
}

/** Registers `answer`, and returns a function that runs it on an index that has reached `end`. */
function query<Request, Response>(
  { calls, router, runtimes, localLog }: QueryDeps,
  name: string,
  message: { readonly request: s.Schema<Request>; readonly response: s.Schema<Response> },
  answer: (log: LocalLog, request: Request) => Response | Promise<Response>,
): (log: Topic, end: number, request: Request) => Promise<Response> {
  const method = {
    name: `schedules.${name}`,
    request: s.struct({ topicId: TOPIC_ID, end: s.u53, request: message.request }),
    response: message.response,
  }
  calls.register(method, async (call, { timeoutMs }) => {
    const log = localLog(call.topicId)
    if (log === undefined) throw new EastGuardError('NOT_READY', 'the schedule log has moved')
    await log.replica.reach(call.end, timeoutMs / 2)
    return await answer(log, call.request as Request)
  })
  return ({ topicId, name: logName }, end, request) => {
    const runtime = runtimes.get(topicId)
    if (runtime === undefined) throw missingTopic({ name: logName }, 'unknown')
    const ref = { runtime, partition: 0 }
    const call = { topicId, end, request } as s.ValueOf<typeof method.request>
    return router.run({
      what: `the query of ${logName}`,
      timeoutMs: SCHEDULE_CALL_MS,
      ref,
      isRead: true,
      candidates: () => openReplicas(ref),
      attempt: (node, ...limits) => calls.call(node, method, call, ...limits),
    })
  }
}

async function describeLocal(
  { replica, dispatcher }: LocalLog,
  limit: number,
): Promise<DescribedSchedules> {
  const { index } = replica
  await runStepsYielding(dispatcher.ticks.refresh(index), replica.scope.clock)
  const { nextDueMs, lateMs } = dispatcher
  const summary = { waiting: index.waitingCount, recurring: index.series.size, lateMs }
  const candidates = [...dispatcher.ticks.all()]
    .filter(({ series }) => limit > 0 && index.series.get(series.series) === series)
    .map(({ series, dueMs }) => ({ dueMs, ...index.recordOf(series) }))
  const ticks = candidates.length
  for (const record of index.waiting()) {
    if (candidates.length - ticks >= limit) break
    candidates.push(record)
  }
  let bytes = 0
  const first = candidates
    .sort((a, b) => a.dueMs - b.dueMs || a.offset - b.offset)
    .slice(0, limit)
    .filter((record, at) => (bytes += record.bytes) <= PAGE_BYTES_MAX || at === 0)
  const dueTimes = new Map(first.map(({ offset, dueMs }) => [offset, dueMs]))
  const found = new Map<number, ListedSchedule>()
  await replica.reader.fetch(dueTimes.keys(), (record, reader) =>
    found.set(record.offset, listed(withHeaders(record, reader), dueTimes.get(record.offset))),
  )
  const upcoming = first.flatMap(({ offset }) => found.get(offset) ?? [])
  return { ...summary, nextDueMs: nextDueMs < Infinity ? nextDueMs : undefined, upcoming }
}

async function listLocal(
  { replica, dispatcher }: LocalLog,
  { idPrefix, from, limit }: ListSchedulesRequest,
): Promise<SchedulesPage> {
  const { index, reader: log } = replica
  const end = index.position
  await runStepsYielding(dispatcher.ticks.refresh(index), replica.scope.clock)
  const records: ListedSchedule[] = []
  let [offset, pageBytes, scannedBytes] = [from, 0, 0]
  let next: number | undefined
  while (offset < end && next === undefined) {
    const scanned = await log.scan(offset, SCAN_BYTES, (skimmed, reader) => {
      if (next !== undefined || skimmed.offset >= end) return
      const record = withHeaders(skimmed, reader)
      const request = commandOf(record) === undefined ? requestOf(record) : undefined
      if (request === undefined || request.kind === 'cancel') return
      if (!(request.id ?? idOfOffset(record.offset)).startsWith(idPrefix)) return
      const waiting = index.find(request.id, record.offset)
      if (waiting?.offset !== record.offset) return
      records.push(listed(record, waiting.series && dispatcher.ticks.of(waiting.series)?.dueMs))
      pageBytes += reader.recordBytes
      if (records.length >= limit || pageBytes >= PAGE_BYTES_MAX) next = record.offset + 1
    })
    offset = scanned.end
    scannedBytes += scanned.bytes
    if (scannedBytes >= SCANNED_BYTES_MAX) next ??= offset
    await log.pace(scanned.bytes, scanned.bytes)
  }
  return { records, next }
}

function listed(record: StoredRecord, tickMs: number = Infinity): ListedSchedule {
  const request = requestOf(record)
  const dueMs = request.kind === 'once' ? request.dueMs : tickMs
  return {
    scheduleId: request.id ?? idOfOffset(record.offset),
    dueMs: dueMs < Infinity ? dueMs : undefined,
    recurrence: request.kind === 'cron' ? request : undefined,
    scheduledAtMs: record.timestamp,
    partition: request.kind === 'cancel' ? undefined : request.partition,
    key: copy(record.key) ?? undefined,
    value: copy(record.value) ?? undefined,
    headers: ownHeaders(record).map(({ key, value }) => ({
      key: utf8(key),
      value: copy(value) ?? undefined,
    })),
  }
}
