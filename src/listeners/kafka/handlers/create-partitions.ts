import { checkLimitStaysPerPartition } from '../../../model/topic/added-partitions.ts'
import { PARTITIONS_MAX } from '../../../model/topic/policy.ts'
import { CREATE_PARTITIONS } from '../../../wire/kafka/messages/create-partitions.ts'
import type { Item, RequestOf } from '../../../wire/kafka/schema.ts'
import { type Failure, failure } from '../errors.ts'
import { type Handler, handler, type KafkaClientSession } from '../handler.ts'
import { distinct, mapInChunks, repeated } from '../items.ts'
import {
  invalidAssignment,
  MANUAL_RANGES_MAX,
  placementFailure,
  resolveRuns,
} from '../replica-assignment.ts'

export const createPartitions: Handler = handler(CREATE_PARTITIONS, async (request, session) => {
  const twice = repeated(request.topics.map(({ name }) => name))
  const named = distinct(request.topics, ({ name }) => name)
  return {
    results: await mapInChunks(session, named, async (requested) => {
      const { name, assignments } = requested
      if (twice.has(name))
        return { name, ...failure('INVALID_REQUEST', 'the request names the topic twice') }
      try {
        return { name, ...(await grow(session, requested, request.validateOnly)) }
      } catch (error) {
        return { name, ...placementFailure(error, Boolean(assignments?.length)) }
      }
    }),
  }
})

async function grow(
  session: KafkaClientSession,
  { name, count, assignments }: Item<RequestOf<typeof CREATE_PARTITIONS>['topics']>,
  validateOnly: boolean,
): Promise<Failure | undefined> {
  const { broker, context } = session
  if (validateOnly)
    await broker.access.require(context, { operation: 'reshape', resource: 'topic', name })
  const { policy } = await broker.topics.route(context, { name })
  if (count <= policy.partitions || count > PARTITIONS_MAX) {
    return failure(
      'INVALID_PARTITIONS',
      `the topic has ${policy.partitions} partitions; the count can only grow, up to ${PARTITIONS_MAX}`,
    )
  }
  const added = count - policy.partitions
  // kafkajs sends an empty list for no assignment.
  const lists = assignments?.map(({ brokerIds }) => brokerIds) ?? []
  if (lists.length > 0 && lists.length !== added)
    return invalidAssignment(`${added} partitions are added, but ${lists.length} are assigned`)
  const runs =
    lists.length === 0
      ? [{ partitions: added, replicas: undefined }]
      : resolveRuns(session, lists, policy.replicationFactor)
  if ('errorCode' in runs) return runs
  if (runs.length > MANUAL_RANGES_MAX)
    return invalidAssignment(
      `at most ${MANUAL_RANGES_MAX} added partitions can have differing replicas`,
    )
  checkLimitStaysPerPartition({ name, policy }, count)
  if (validateOnly) return undefined
  // Kafka's size limit is per partition, so the topic's limit grows too.
  let total = policy.partitions
  for (const { partitions, replicas } of runs) {
    total += partitions
    await broker.topics.addPartitions(context, { name }, total, true, replicas)
  }
  return undefined
}
