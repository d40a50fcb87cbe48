import { topicId } from '../../../model/ids.ts'
import { DELETE_TOPICS } from '../../../wire/kafka/messages/delete-topics.ts'
import { type Item, type RequestOf, ZERO_UUID } from '../../../wire/kafka/schema.ts'
import { type Failure, failure } from '../errors.ts'
import { type Handler, handler, type KafkaClientSession } from '../handler.ts'
import { distinct, mapInChunks, repeated } from '../items.ts'
import { type TopicRef, topicFailure } from '../topics.ts'

type Requested = Item<RequestOf<typeof DELETE_TOPICS>['topics']>

const NOT_ONE = failure('INVALID_REQUEST', 'give either a topic name or a topic id')
const TWICE = failure('INVALID_REQUEST', 'the request names the topic twice')

export const deleteTopics: Handler = handler(DELETE_TOPICS, async (request, session) => {
  const topics = [
    ...request.topics,
    ...request.topicNames.map((name) => ({ name, topicId: ZERO_UUID })),
  ]
  const valid = topics.filter(isUnambiguous)
  const twice = repeated(valid.map(keyOf))
  const found = await mapInChunks(session, distinct(valid, keyOf), async (requested) =>
    twice.has(keyOf(requested)) ? { ...requested, ...TWICE } : await lookUp(session, requested),
  )
  const byNameAndId = repeated(
    found.flatMap((topic) => ('errorCode' in topic ? [] : topic.topicId)),
  )
  const results = await mapInChunks(session, distinct(found, keyOf), async (topic) => {
    if ('errorCode' in topic) return topic
    if (byNameAndId.has(topic.topicId)) return { ...topic, ...TWICE }
    try {
      await session.broker.topics.delete(session.context, topic.ref)
      return topic
    } catch (error) {
      return { ...topic, ...topicFailure(topic.ref, error, 'REQUEST_TIMED_OUT') }
    }
  })
  const invalid = topics.filter((each) => !isUnambiguous(each))
  return { responses: [...results, ...invalid.map((each) => ({ ...each, ...NOT_ONE }))] }
})

/** Some clients send an empty name with an id. */
function isUnambiguous({ name, topicId: id }: Requested): boolean {
  return id === ZERO_UUID ? name !== null : !name
}

function keyOf({ name, topicId: id }: Requested): string {
  return `${id} ${name}`
}

/** The response has both the name and the id of a topic that exists. */
async function lookUp(
  { broker, context }: KafkaClientSession,
  requested: Requested,
): Promise<Requested & (Failure | { readonly ref: TopicRef })> {
  const ref =
    requested.topicId === ZERO_UUID
      ? { name: requested.name ?? '' }
      : { topicId: topicId(requested.topicId) }
  try {
    const { name, topicId: id } = await broker.topics.route(context, ref)
    return { name, topicId: id, ref }
  } catch (error) {
    return { ...requested, ...topicFailure(ref, error, 'REQUEST_TIMED_OUT') }
  }
}
