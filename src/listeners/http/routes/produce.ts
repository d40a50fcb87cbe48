// Writing records. The broker partitions and batches them and forwards them to their leaders.

import { EastGuardError } from '../../../base/errors.ts'
import { ACKS_ALL, type AppendResult, append } from '../../../broker/api.ts'
import { BatchBuilder } from '../../../model/batch/encode.ts'
import type { TopicView } from '../../../model/topic/metadata.ts'
import { partitionOf } from '../../../model/topic/partitioner.ts'
import { isCompacted } from '../../../model/topic/policy.ts'
import { fromJsonBytes } from '../json-bytes.ts'
import { checkPartition } from '../offsets.ts'
import { type NewRecord, PRODUCE_BODY, toStoredForms } from '../record-body.ts'
import { errorBody } from '../responses.ts'
import { type Call, jsonRoute, PLAIN, type Route } from '../route.ts'
import { PRODUCED } from '../schemas.ts'

const TIMEOUT_MS = 30_000

interface Batch {
  readonly slot: number
  readonly partition: number
  readonly builder: BatchBuilder
}

/** Returns the batches, and each record's batch and index in it. */
function batchRecords(
  { ports }: Call,
  topic: TopicView,
  records: readonly NewRecord[],
): { batches: Batch[]; places: [Batch, number][] } {
  const { partitions, maxMessageBytes } = topic.policy
  const keyless = Math.floor(ports.random.float() * partitions)
  const now = ports.clock.wall()
  const batches: Batch[] = []
  const open = new Map<number, Batch>()
  const places = records.map((record, i): [Batch, number] => {
    const key = fromJsonBytes(record.key)
    if (key === null && isCompacted(topic.policy)) {
      throw new EastGuardError('KEY_REQUIRED', `the topic is compacted, and record ${i} has no key`)
    }
    const value = fromJsonBytes(record.value)
    const headers = record.headers.map((each) => ({ ...each, value: fromJsonBytes(each.value) }))
    const partition = record.partition ?? (key === null ? keyless : partitionOf(key, partitions))
    const addTo = ({ builder }: Batch): boolean =>
      builder.append(key, value, headers, record.timestamp ?? now, maxMessageBytes)
    let batch = open.get(checkPartition(topic, partition))
    if (batch === undefined || !addTo(batch)) {
      batch = { slot: batches.length, partition, builder: new BatchBuilder() }
      batches.push(batch)
      open.set(partition, batch)
      addTo(batch)
    }
    if (batch.builder.size > maxMessageBytes) {
      const message = `record ${i} exceeds the topic's max_message_bytes of ${maxMessageBytes}`
      throw new EastGuardError('BATCH_TOO_LARGE', message)
    }
    return [batch, batch.builder.count - 1]
  })
  return { batches, places }
}

export const PRODUCE_ROUTE: Route = jsonRoute(
  {
    id: 'produce',
    method: 'POST',
    path: '/v1/topics/:name/records',
    summary: 'Write records and wait for all in-sync replicas',
    cost: PLAIN,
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
    isPartial: ({ results }) => results.some(({ error }) => error !== null),
  },
  async (call, _query, { records }) => {
    const { api, context, name } = call
    const topic = await api.topics.route(context, { name })
    const { batches, places } = batchRecords(call, topic, records)
    const outcomes = await append(api.records, context, {
      acks: ACKS_ALL,
      timeoutMs: TIMEOUT_MS,
      batches: batches.map(({ partition, builder }) => ({
        topicId: topic.topicId,
        partition,
        batch: builder.finish(),
      })),
    })
    const failures = outcomes.filter((outcome) => outcome instanceof EastGuardError)
    if (failures[0] !== undefined && failures.length === outcomes.length) throw failures[0]
    return {
      results: places.map(([{ slot, partition }, index]) => {
        const outcome = outcomes[slot] as AppendResult
        return outcome instanceof EastGuardError
          ? { partition, offset: null, error: errorBody(outcome) }
          : { partition, offset: outcome.baseOffset + index, error: null }
      }),
    }
  },
)
