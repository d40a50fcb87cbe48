// Finds a segment and adds a replica to it, for the zone spreader and the disk balancer.

import { rangeByNumber, segmentByNumber } from '../../../core/metadata/lookup.ts'
import type { Segment, Topic } from '../../../core/metadata/types.ts'
import type { NodeId } from '../../../model/ids.ts'
import type { SegmentKey } from '../../../model/segment/key.ts'
import { ifPresent } from '../../metadata/topic-lookup.ts'
import type { ControlOptions } from '../types.ts'

export interface LedSegment {
  readonly key: SegmentKey
  readonly topic: Topic
  readonly segment: Segment
  readonly term: number
}

/** Undefined if the segment is gone or has another coordinator. */
export function findLed(
  { metadata, shards }: ControlOptions,
  key: SegmentKey,
): LedSegment | undefined {
  const term = shards.leads(metadata.shardOf(key.topicId))
  const topic = ifPresent(metadata.topic(key.topicId))
  const range = topic && rangeByNumber(topic, key.range)
  const segment = range && segmentByNumber(range, key.segment)
  return topic && segment && term !== undefined ? { key, topic, segment, term } : undefined
}

export function hasSurplus(found: LedSegment | undefined): boolean {
  return found !== undefined && found.segment.replicas.length > found.topic.policy.replicationFactor
}

/** The segment's reconciler drops another replica once the copy is proven. Never rejects. */
export async function addReplica(
  { metadata, ports }: ControlOptions,
  { key, segment, term }: LedSegment,
  replica: NodeId,
): Promise<void> {
  await metadata
    .propose(
      { kind: 'ReassignSegment', ...key, change: 'add', replica, seen: segment.replicas },
      term,
    )
    .catch((err: unknown) => ports.log.debug('could not add a replica', { ...key, err }))
}
