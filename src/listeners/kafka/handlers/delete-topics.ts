import { topicId } from '../../../model/ids.ts'
import { DELETE_TOPICS } from '../../../wire/kafka/messages/delete-topics.ts'
import { ZERO_UUID } from '../../../wire/kafka/schema.ts'
import { failure } from '../errors.ts'
import { type Handler, handler } from '../handler.ts'
import { mapInChunks } from '../items.ts'
import { topicFailure } from '../topics.ts'

export const deleteTopics: Handler = handler(DELETE_TOPICS, async (request, session) => {
  const topics = [
    ...request.topics,
    ...request.topicNames.map((name) => ({ name, topicId: ZERO_UUID })),
  ]
  const responses = await mapInChunks(session, topics, async (requested) => {
    if (requested.name && requested.topicId !== ZERO_UUID)
      return {
        ...requested,
        ...failure('INVALID_REQUEST', 'give a topic name or a topic id, not both'),
      }
    const ref =
      requested.topicId === ZERO_UUID
        ? { name: requested.name ?? '' }
        : { topicId: topicId(requested.topicId) }
    try {
      await session.broker.topics.delete(session.context, ref)
      return requested
    } catch (error) {
      return { ...requested, ...topicFailure(ref, error, 'REQUEST_TIMED_OUT') }
    }
  })
  return { responses }
})
