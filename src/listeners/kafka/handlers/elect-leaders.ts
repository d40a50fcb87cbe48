// A leader is always its partition's first replica, which Kafka calls the preferred one, and the
// cluster replaces a failed leader by itself. So this request reports and changes nothing.

import type { TopicView } from '../../../model/topic/metadata.ts'
import type { TopicSummary } from '../../../model/topic/summary.ts'
import { KAFKA_ERROR } from '../../../wire/kafka/errors.ts'
import { ELECT_LEADERS } from '../../../wire/kafka/messages/elect-leaders.ts'
import { Brokers } from '../brokers.ts'
import { type Failure, failure, failureOf } from '../errors.ts'
import { type Handler, handler } from '../handler.ts'
import { mapInChunks, partitionsByTopic } from '../items.ts'
import { findTopic, openSegment } from '../topics.ts'

const LEADER_DOWN = 'the leader is down; the cluster replaces it once that loses no records'
/** By election type: preferred, unclean. */
const UNAVAILABLE = [
  failure('PREFERRED_LEADER_NOT_AVAILABLE', LEADER_DOWN),
  failure('ELIGIBLE_LEADERS_NOT_AVAILABLE', LEADER_DOWN),
]
const NOT_NEEDED = failure('ELECTION_NOT_NEEDED', 'the preferred replica is the leader')
const NO_PARTITION = failure('UNKNOWN_TOPIC_OR_PARTITION', 'the topic has no such partition')

export const electLeaders: Handler = handler(
  ELECT_LEADERS,
  async (request, session, { version }) => {
    const unavailable = UNAVAILABLE[request.electionType]
    if (unavailable === undefined) {
      const errorCode = KAFKA_ERROR.INVALID_REQUEST
      const replicaElectionResults = request.topicPartitions?.map(({ topic, partitions }) => ({
        topic,
        partitionResult: partitions.map((partitionId) => ({ partitionId, errorCode })),
      }))
      return { errorCode, replicaElectionResults }
    }
    const brokers = new Brokers(session)
    if (request.topicPartitions === null) {
      const topics = await session.broker.topics
        .list(session.context)
        .catch((error: unknown) => failureOf(error, 'REQUEST_TIMED_OUT'))
      if ('errorCode' in topics) {
        // Version 0 has no error code for the whole request.
        if (version > 0) return { errorCode: topics.errorCode }
        session.close(topics.errorMessage)
        return undefined
      }
      return {
        replicaElectionResults: await mapInChunks(session, topics, async (topic) => ({
          topic: topic.name,
          partitionResult: leaderless(topic, brokers).map((partitionId) => ({
            partitionId,
            ...unavailable,
          })),
        })),
      }
    }
    const resultFor = (topic: TopicView | Failure, partition: number): Failure => {
      if ('errorCode' in topic) return topic
      const open = openSegment(topic, partition)
      if (open === undefined) return NO_PARTITION
      return brokers.node(open.replicas[0]) === undefined ? unavailable : NOT_NEEDED
    }
    const requested = partitionsByTopic(
      request.topicPartitions.map(({ topic, partitions }) => ({
        name: topic,
        partitionIndexes: partitions,
      })),
    )
    return {
      replicaElectionResults: await mapInChunks(
        session,
        [...requested],
        async ([name, partitions]) => {
          const topic = await findTopic(session, { name })
          return {
            topic: name,
            partitionResult: await mapInChunks(session, [...partitions], async (partitionId) => ({
              partitionId,
              ...resultFor(topic, partitionId),
            })),
          }
        },
      ),
    }
  },
)

/** Kafka leaves the other partitions out of a response about all topics. */
function leaderless({ active }: TopicSummary, brokers: Brokers): number[] {
  return active
    .filter(({ segments }) => brokers.node(segments.at(-1)?.replicas[0]) === undefined)
    .flatMap(({ firstPartition, endPartition }) =>
      Array.from({ length: endPartition - firstPartition }, (_, index) => firstPartition + index),
    )
}
