import { PARTITIONS_MAX } from '../../../model/topic/policy.ts'
import { CREATE_PARTITIONS } from '../../../wire/kafka/messages/create-partitions.ts'
import type { Item, RequestOf } from '../../../wire/kafka/schema.ts'
import { type Failure, failure, failureOf } from '../errors.ts'
import { type Handler, handler, type KafkaClientSession } from '../handler.ts'
import { mapInChunks } from '../items.ts'

export const createPartitions: Handler = handler(CREATE_PARTITIONS, async (request, session) => ({
  results: await mapInChunks(session, request.topics, async (requested) => {
    try {
      return { name: requested.name, ...(await grow(session, requested, request.validateOnly)) }
    } catch (error) {
      return { name: requested.name, ...failureOf(error, 'REQUEST_TIMED_OUT') }
    }
  }),
}))

async function grow(
  { broker: { topics }, context }: KafkaClientSession,
  { name, count, assignments }: Item<RequestOf<typeof CREATE_PARTITIONS>['topics']>,
  validateOnly: boolean,
): Promise<Failure | undefined> {
  if (assignments !== null && assignments.length > 0)
    return failure('INVALID_REPLICA_ASSIGNMENT', 'the cluster places replicas itself')
  const { policy } = await topics.route(context, { name })
  if (count <= policy.partitions || count > PARTITIONS_MAX) {
    return failure(
      'INVALID_PARTITIONS',
      `the topic has ${policy.partitions} partitions; the count can only grow, up to ${PARTITIONS_MAX}`,
    )
  }
  if (validateOnly) return undefined
  // Kafka's size limit is per partition, so the topic's limit grows with the count.
  await topics.addPartitions(context, { name }, count, true)
  return undefined
}
