// Metadata shard 0 stands for Kafka's metadata partition. An offset is a count of Raft entries.

import type { QuorumProgress, ReplicaProgress } from '../../../model/cluster/raft-status.ts'
import { DESCRIBE_QUORUM } from '../../../wire/kafka/messages/describe-quorum.ts'
import type { Item, ResponseOf } from '../../../wire/kafka/schema.ts'
import { Brokers } from '../brokers.ts'
import { failure, failureOf } from '../errors.ts'
import { type Handler, handler } from '../handler.ts'

type PartitionResponse = Item<Item<ResponseOf<typeof DESCRIBE_QUORUM>['topics']>['partitions']>

const METADATA_TOPIC = '__cluster_metadata'
const UNKNOWN = failure(
  'UNKNOWN_TOPIC_OR_PARTITION',
  `ask for partition 0 of ${METADATA_TOPIC} alone`,
)

export const describeQuorum: Handler = handler(DESCRIBE_QUORUM, async ({ topics }, session) => {
  const { broker, context, ports } = session
  const [topic] = topics
  const isKnown =
    topics.length === 1 &&
    topic?.topicName === METADATA_TOPIC &&
    topic.partitions.length === 1 &&
    topic.partitions[0]?.partitionIndex === 0
  if (!isKnown) {
    return {
      topics: topics.map(({ topicName, partitions }) => ({
        topicName,
        partitions: partitions.map(({ partitionIndex }) => ({ partitionIndex, ...UNKNOWN })),
      })),
    }
  }
  const brokers = new Brokers(session)
  try {
    const progress = await broker.cluster.quorumProgress(context)
    const { addresses } = broker.cluster.quorum(context)
    return {
      topics: [
        {
          topicName: METADATA_TOPIC,
          partitions: [describe(progress, brokers, ports.clock.wall())],
        },
      ],
      nodes: progress.replicas.flatMap(({ nodeId: id, isVoter }) => {
        const address = isVoter ? addresses.get(id) : undefined
        const listeners = [{ name: 'CLUSTER', ...address }]
        return address === undefined
          ? []
          : brokers.ids([id]).map((nodeId) => ({ nodeId, listeners }))
      }),
    }
  } catch (error) {
    const partitions = [failureOf(error, 'NOT_LEADER_OR_FOLLOWER')]
    return { topics: [{ topicName: METADATA_TOPIC, partitions }] }
  }
})

function describe(progress: QuorumProgress, brokers: Brokers, wallMs: number): PartitionResponse {
  const stateOf = ({ nodeId, matchIndex, ackAgoMs }: ReplicaProgress) => {
    const ackedAtMs = ackAgoMs === undefined ? -1 : Math.floor(wallMs - ackAgoMs)
    return brokers.ids([nodeId]).map((replicaId) => ({
      replicaId,
      logEndOffset: matchIndex ?? -1,
      lastFetchTimestamp: ackedAtMs,
      lastCaughtUpTimestamp: matchIndex === progress.lastIndex ? ackedAtMs : -1,
    }))
  }
  return {
    leaderId: brokers.ids([progress.leader])[0] ?? -1,
    leaderEpoch: progress.term,
    highWatermark: progress.appliedIndex,
    currentVoters: progress.replicas.filter(({ isVoter }) => isVoter).flatMap(stateOf),
    observers: progress.replicas.filter(({ isVoter }) => !isVoter).flatMap(stateOf),
  }
}
