// Topics in the form of the API.

import type { ApiTopic, ApiTopicSummary } from '../../model/http-api.ts'
import { isBoundary } from '../../model/segment/boundary.ts'
import { isLost } from '../../model/segment/lost.ts'
import type { SegmentView, TopicView } from '../../model/topic/metadata.ts'
import { compactionPolicy, retentionLimits } from '../../model/topic/policy.ts'
import { policyTexts } from '../../model/topic/policy-keys.ts'
import { summarize, type TopicSummary } from '../../model/topic/summary.ts'
import { TOPIC } from './schemas.ts'

export function summaryOf({ name, policy, active, createdAtMs }: TopicSummary): ApiTopicSummary {
  const { partitions, replicationFactor, retentionMs, tier } = policy
  const limits = retentionLimits(policy)
  return {
    name,
    partitions,
    activeRanges: active.length,
    replicationFactor,
    retentionMs,
    retention: { ms: limits.retentionMs, bytes: limits.retentionBytes },
    cleanupPolicy: compactionPolicy(policy).cleanupPolicy,
    tier,
    createdAtMs,
  }
}

export function detailsOf(topic: TopicView): ApiTopic {
  const policy = Object.fromEntries(policyTexts(topic.policy))
  // Parsing drops the internal fields of ranges and segments.
  return TOPIC.parse({
    ...summaryOf(summarize(topic)),
    topicId: topic.topicId,
    policy,
    ranges: topic.ranges.map((range) => ({
      ...range,
      segments: range.segments.map((segment) => ({ missing: missingOf(segment), ...segment })),
    })),
  })
}

function missingOf(segment: SegmentView): 'lost' | 'dropped' | undefined {
  if (isLost(segment)) return 'lost'
  return isBoundary(segment) ? 'dropped' : undefined
}
