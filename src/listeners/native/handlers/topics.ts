// Handlers for topic administration requests.

import { getOrAdd } from '../../../base/collections/maps.ts'
import { type BrokerApi, type RequestContext, toEastGuardError } from '../../../broker/api.ts'
import type { Upload } from '../../../model/segment/upload.ts'
import type { SegmentView, TopicView } from '../../../model/topic/metadata.ts'
import { isCompacted } from '../../../model/topic/policy.ts'
import { describeTopics, type TopicDescription } from '../../../wire/native/describe-topics.ts'
import { awaitRoutes, FAILOVER_POLL_MS, NO_VERSION } from '../../../wire/native/failover.ts'
import {
  addPartitions,
  alterTopic,
  createTopic,
  deleteTopic,
  endRemoval,
  listRemovals,
  listTopics,
} from '../../../wire/native/topics.ts'
import { pageOfRemovals } from '../../common/removals.ts'
import { type HandlerEntry, handler } from './handler.ts'

const NO_TOKEN = '0'.repeat(32)

export const TOPIC_HANDLERS: readonly HandlerEntry[] = [
  handler(createTopic, async (api, context, { name, policy, token, ifNotExists }) => {
    const request = { name, policy, creationToken: token === NO_TOKEN ? '' : token, ifNotExists }
    const { topic, existing } = await api.topics.create(context, request)
    return { topicId: topic.topicId, created: !existing, policy: topic.policy }
  }),
  handler(deleteTopic, async (api, context, { name }) => {
    await api.topics.delete(context, { name })
    return {}
  }),
  handler(listRemovals, pageOfRemovals),
  handler(endRemoval, async (api, context, { topic, outcome, ...removal }) => {
    await api.topics[outcome](context, topic, removal)
    return {}
  }),
  handler(alterTopic, async (api, context, { name, changes }) => ({
    policy: (await api.topics.alter(context, { name }, changes)).policy,
  })),
  handler(addPartitions, async (api, context, { name, partitions }) => {
    const topic = await api.topics.addPartitions(context, { name }, partitions)
    return { partitions: topic.policy.partitions }
  }),
  handler(
    describeTopics,
    async (api, context, { names, brief }) => {
      const described = new Map<string, Promise<TopicDescription>>()
      const topics = names.map((name) => {
        return getOrAdd(described, name, () => describe(api, context, name, brief))
      })
      return { topics: await Promise.all(topics) }
    },
    // A route is a reference to the metadata, and producers must not wait behind slow queries.
    ({ brief }) => (brief ? 'encode' : 'query'),
  ),
  handler(awaitRoutes, async (api, context, { topics }) => {
    const newer = await api.topics.awaitNewer(context, topics, FAILOVER_POLL_MS)
    const isBrief = topics.length > 1 || topics[0]?.version !== NO_VERSION
    return { topics: newer.map((topic) => descriptionOf(topic, isBrief)) }
  }),
  handler(listTopics, async (api, context, { after, limit }) => {
    const found = await api.topics.list(context, { after, limit: limit + 1 })
    return {
      more: found.length > limit,
      topics: found.slice(0, limit).map(({ name, topicId, policy, active }) => ({
        name,
        topicId,
        partitions: policy.partitions,
        ranges: active.length,
        replicationFactor: policy.replicationFactor,
      })),
    }
  }),
]

async function describe(
  { topics }: BrokerApi,
  context: RequestContext,
  name: string,
  brief: boolean,
): Promise<TopicDescription> {
  try {
    // One topic's fail-over must not hold up the others, so a client waits for it with AWAIT_ROUTES.
    const topic = brief
      ? await topics.route(context, { name }, 0)
      : withOffloadedSizes(await topics.describe(context, { name }))
    return descriptionOf(topic, brief)
  } catch (error) {
    const known = toEastGuardError(error)
    // A retriable error fails the whole request, so that the client resends it.
    if (known.retriable) throw known
    return { error: known.code, message: known.message, name }
  }
}

function descriptionOf(topic: TopicView, brief: boolean): TopicDescription {
  return { topic: wasCompacted(topic) ? { ...topic, wasCompacted: true } : topic, brief }
}

/** Compaction replaces a range's first segments. A restore, too, can give segments a generation. */
function wasCompacted(
  topic: TopicView & {
    readonly compaction?: { readonly checkpoints: readonly unknown[] } | undefined
  },
): boolean {
  if (isCompacted(topic.policy) || !topic.compaction?.checkpoints.length) return false
  return topic.ranges.some(({ segments }) => segments[0]?.generation !== undefined)
}

/** No broker has a copy of an offloaded segment, so its `held` describes the object store's. */
function withOffloadedSizes(topic: TopicView): TopicView {
  const sized = (segment: SegmentView & { readonly upload?: Upload }): SegmentView => {
    const { upload, replicas, endEntry = 0 } = segment
    if (upload === undefined || replicas.length > 0) return segment
    return { ...segment, held: { entries: endEntry, bytes: upload.bytes } }
  }
  const ranges = topic.ranges.map((range) => ({ ...range, segments: range.segments.map(sized) }))
  return { ...topic, ranges }
}
