import type { NodeId } from '../../../model/ids.ts'
import type { TopicView } from '../../../model/topic/metadata.ts'
import { isInternalTopic } from '../../../model/topic/name.ts'
import { heldBy } from '../../../model/topic/summary.ts'
import { DESCRIBE_LOG_DIRS } from '../../../wire/kafka/messages/describe-log-dirs.ts'
import { failureOf } from '../errors.ts'
import { type Handler, handler } from '../handler.ts'
import { mapInChunks } from '../items.ts'

export const describeLogDirs: Handler = handler(DESCRIBE_LOG_DIRS, async (request, session) => {
  const { broker, context } = session
  const requested =
    request.topics &&
    new Map(request.topics.map(({ topic, partitions }) => [topic, new Set(partitions)]))
  // Clients need a name for the directory, but have no use for its path.
  const logDir = 'data_dir'
  try {
    const listed = (await broker.topics.listLocal(context)).filter(
      ({ name }) => requested?.has(name) ?? !isInternalTopic(name),
    )
    const topics = await mapInChunks(session, listed, async (topic) => {
      const { name } = topic
      if (heldBy(broker.identity.nodeId, topic) === undefined) return { name, partitions: [] }
      const sizes = localSizes(
        await broker.topics.describe(context, { name }),
        broker.identity.nodeId,
      )
      const partitions = [...sizes]
        .filter(([index]) => requested?.get(name)?.has(index) ?? true)
        .map(([partitionIndex, size]) => ({ partitionIndex, partitionSize: Math.ceil(size) }))
      return { name, partitions }
    })
    const { brokers } = await broker.cluster.describe(context)
    const self = brokers.find((each) => each.nodeId === broker.identity.nodeId)
    return {
      results: [
        {
          logDir,
          topics: topics.filter(({ partitions }) => partitions.length > 0),
          totalBytes: self?.diskTotalBytes,
          usableBytes: self?.diskFreeBytes,
        },
      ],
    }
  } catch (error) {
    return { results: [{ logDir, ...failureOf(error, 'REQUEST_TIMED_OUT') }] }
  }
})

/** The partitions of a range share its segment files, so each is given an equal part. */
function localSizes({ ranges }: TopicView, self: NodeId): Map<number, number> {
  const sizes = new Map<number, number>()
  for (const { segments, firstPartition, endPartition } of ranges) {
    if (!segments.some(({ replicas }) => replicas.includes(self))) continue
    const bytes = segments.reduce((sum, { held }) => sum + (held?.bytes ?? 0), 0)
    for (let index = firstPartition; index < endPartition; index++) {
      sizes.set(index, (sizes.get(index) ?? 0) + bytes / (endPartition - firstPartition))
    }
  }
  return sizes
}
