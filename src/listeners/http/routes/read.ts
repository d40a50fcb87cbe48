// Reading records: one page, or a stream of pages as server-sent events.

import * as z from 'zod'
import { EMPTY, utf8 } from '../../../base/bytes.ts'
import { sleep } from '../../../base/timing.ts'
import { toEastGuardError } from '../../../broker/api.ts'
import type { ApiRecordPage } from '../../../model/http-api.ts'
import { selectorOf } from '../../../model/search/filter.ts'
import type { TopicView } from '../../../model/topic/metadata.ts'
import { eventStream, failureEvent } from '../event-stream.ts'
import { startOfLast } from '../last-records.ts'
import { offsetsAt } from '../offsets.ts'
import { type Positions, parseCursor, type ReadCursor } from '../read-cursor.ts'
import { RecordPager } from '../record-pager.ts'
import { keyOf, queriedPartitions, RECORD_QUERY, readTopicOf } from '../record-query.ts'
import { invalid } from '../responses.ts'
import { type Call, jsonRoute, PLAIN, type Route } from '../route.ts'
import { RECORD_PAGE } from '../schemas.ts'
import { TAIL_HEARTBEAT_MS, TAIL_LINGER_MS } from '../timings.ts'
import { parseQuery, quantity, wholeNumber } from '../validation.ts'
import { SEARCH_ROUTE } from './search.ts'

/** Keeps a cursor within the size limit of request headers. */
const PARTITIONS_MAX = 512

const QUERY = z.strictObject({
  ...RECORD_QUERY,
  from: z.enum(['earliest', 'latest']).optional(),
  timestamp: wholeNumber(0).optional().describe('Start at this time, in ms since 1970.'),
  cursor: z.string().optional().describe('Continue a read. Overrides the start and `partition`.'),
  limit: wholeNumber(1, 10_000).default(500).describe('Records per page.'),
})
type Query = z.infer<typeof QUERY> & { readonly onOpenTransaction?: 'wait' | 'stop' }
type Edge = 'earliest' | 'latest'

function checkPartitionCount(count: number): void {
  if (count <= PARTITIONS_MAX) return
  throw invalid(
    `one read covers at most ${PARTITIONS_MAX} partitions`,
    'choose a partition, or search the topic',
  )
}

async function startOf(call: Call, topic: TopicView, query: Query, edge: Edge): Promise<Positions> {
  const { from, offset, timestamp, last } = query
  if ([from, offset, timestamp, last].filter((start) => start !== undefined).length > 1) {
    throw invalid(
      'give only one of from, offset, timestamp and last',
      'each of them sets the start',
    )
  }
  const partitions = queriedPartitions(topic, query)
  checkPartitionCount(partitions.length)
  if (offset !== undefined) return new Map(partitions.map((partition) => [partition, offset]))
  const read = readTopicOf(topic, query)
  if (last === undefined)
    return offsetsAt(call, topic, partitions, timestamp ?? from ?? edge, false, read.isolation)
  const ends = await offsetsAt(call, topic, partitions, 'latest', true, read.isolation)
  return startOfLast(call, read, topic.logStartOffsets, ends, last)
}

/** Partitions that were added during a read of the whole topic are read from their beginning. */
function includeAdded({ positions, isWholeTopic }: ReadCursor, topic: TopicView | undefined): void {
  if (!isWholeTopic || topic === undefined || topic.policy.partitions <= positions.size) return
  checkPartitionCount(topic.policy.partitions)
  for (const [partition, start] of topic.logStartOffsets.entries())
    if (!positions.has(partition)) positions.set(partition, start)
}

async function openPager(call: Call, query: Query, edge: Edge): Promise<RecordPager> {
  const topic = await call.api.topics.route(call.context, { name: call.name })
  const cursor =
    query.cursor === undefined
      ? {
          positions: await startOf(call, topic, query, edge),
          ends: new Map<number, number>(),
          isWholeTopic: query.partition === undefined,
        }
      : parseCursor(query.cursor, topic.topicId)
  includeAdded(cursor, topic)
  checkPartitionCount(cursor.positions.size)
  const selects = selectorOf({ key: keyOf(query) })
  return new RecordPager(call, readTopicOf(topic, query), cursor, { ...query, selects })
}

interface PageEvent {
  /** Dropped once they are sent. */
  bytes: Uint8Array
  readonly atEnd: boolean
}

function eventOf(page: ApiRecordPage): PageEvent {
  return { bytes: utf8(`id: ${page.cursor}\ndata: ${JSON.stringify(page)}\n\n`), atEnd: page.atEnd }
}

async function* events(
  { api, context, ports, responseCharge }: Call,
  pager: RecordPager,
  first: PageEvent,
): AsyncIterable<Uint8Array> {
  try {
    for (let event = first; ; event = eventOf(await pager.next(TAIL_HEARTBEAT_MS))) {
      responseCharge.set(event.bytes.length)
      yield event.bytes
      event.bytes = EMPTY
      responseCharge.release()
      await sleep(ports.clock, event.atEnd ? TAIL_LINGER_MS : 0)
      includeAdded(pager.cursor, api.topics.local(context, { topicId: pager.topic.topicId }))
    }
  } catch (error) {
    yield utf8(failureEvent(toEastGuardError(error)))
  }
}

export const READ_ROUTES: readonly Route[] = [
  jsonRoute(
    {
      id: 'read',
      method: 'GET',
      path: '/v1/topics/:name/records',
      summary: 'Read a page of records, by default from the earliest',
      cost: PLAIN,
      query: QUERY.extend({
        waitMs: quantity('duration', 0, 30_000)
          .default(0)
          .describe('How long to wait for a record, in ms or with a unit.'),
        onOpenTransaction: z
          .enum(['wait', 'stop'])
          .default('wait')
          .describe(
            'With `stop`, `atEnd` is true at an open transaction, although records follow it.',
          ),
      }),
      response: RECORD_PAGE,
    },
    async (call, query) => (await openPager(call, query, 'earliest')).next(query.waitMs),
  ),
  {
    id: 'tail',
    method: 'GET',
    path: '/v1/topics/:name/tail',
    summary: 'Stream pages of records as server-sent events, by default from the latest',
    cost: PLAIN,
    query: QUERY,
    response: RECORD_PAGE,
    stream: 'text/event-stream',
    async respond(call) {
      const query = parseQuery(QUERY, call.request.query)
      const cursor = call.request.headers['last-event-id'] ?? query.cursor
      const pager = await openPager(call, { ...query, cursor }, 'latest')
      // Read once before sending the status, so that a refusal is an HTTP error.
      return eventStream(events(call, pager, eventOf(await pager.next(0))))
    },
  },
  SEARCH_ROUTE,
]
