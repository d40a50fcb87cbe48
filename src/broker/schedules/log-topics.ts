// Creates a topic's schedule log on first use, keeps its policy in line, and deletes it after the topic.

import { getOrAdd } from '../../base/collections/maps.ts'
import { EastGuardError } from '../../base/errors.ts'
import { deletionFault } from '../../core/metadata/pending-removals.ts'
import type { Topic } from '../../core/metadata/types.ts'
import { TOPIC_ID_RANDOM_BYTES } from '../../model/cluster/shards.ts'
import { FEATURE_LEVEL_6 } from '../../model/cluster/versions.ts'
import type { TopicId } from '../../model/ids.ts'
import { invalidSchedule } from '../../model/schedule/headers.ts'
import {
  checkIsNoScheduleLog,
  isLogOf,
  scheduleLogChanges,
  scheduleLogId,
  scheduleLogPolicy,
  targetName,
} from '../../model/schedule/log.ts'
import { isInternalTopic } from '../../model/topic/name.ts'
import type { TopicPolicy } from '../../model/topic/policy.ts'
import { requireFeatureLevel } from '../metadata/feature-level.ts'
import { refused } from '../metadata/refused.ts'
import { IN_CLUSTER_SHARD, ifPresent, missingTopic } from '../metadata/topic-lookup.ts'
import type { MetadataLog } from '../metadata/types.ts'
import type { Uses } from '../rpc/service-parts.ts'

export interface LogTopicsDeps extends Uses<'ports' | 'metadata'> {
  readonly creator: {
    createScheduleLog(name: string, topicId: TopicId, policy: Partial<TopicPolicy>): Promise<void>
  }
}

/** By local metadata. It may be deleted, and still be in its undo window. */
export function knownTarget(metadata: MetadataLog, log: Topic): Topic | undefined {
  const target = ifPresent(metadata.watch({ name: targetName(log.name) }))
  return target !== undefined && isLogOf(log, target) ? target : undefined
}

/** Undefined if the log's target is gone for good. */
export async function freshTarget(metadata: MetadataLog, log: Topic): Promise<Topic | undefined> {
  const target = await metadata.readBarrier({ name: targetName(log.name) })
  return target !== undefined && isLogOf(log, target) ? target : undefined
}

export class LogTopics {
  private readonly deps: LogTopicsDeps
  private readonly creating = new Map<string, Promise<void>>()

  constructor(deps: LogTopicsDeps) {
    this.deps = deps
  }

  /** Rejects with UNKNOWN_TOPIC if the target does not exist. */
  async ensure(name: string): Promise<void> {
    const { metadata } = this.deps
    const known = ifPresent(metadata.watch({ name }))
    if (known !== undefined && knownTarget(metadata, known) !== undefined) return
    await getOrAdd(this.creating, name, () =>
      this.create(name).finally(() => this.creating.delete(name)),
    )
  }

  /** For the log's leader to call periodically. */
  async maintain(log: Topic): Promise<void> {
    const { metadata } = this.deps
    const known = knownTarget(metadata, log)
    if (known !== undefined && scheduleLogChanges(log.policy, known.policy) === undefined) return
    const target = await freshTarget(metadata, log)
    if (target === undefined) return await this.removeOrphan(log)
    const changes = scheduleLogChanges(log.policy, target.policy)
    if (changes === undefined) return
    const result = await metadata.propose({ kind: 'AlterTopic', topicId: log.topicId, changes })
    if (!result.ok) throw refused(result)
  }

  /** Rejects with TOPIC_PROTECTED for a log whose target exists. */
  async checkDeletable(log: Topic): Promise<void> {
    if ((await freshTarget(this.deps.metadata, log)) !== undefined)
      checkIsNoScheduleLog(log.name, 'deleted')
  }

  private async create(name: string): Promise<void> {
    const { metadata, creator, ports } = this.deps
    // The log is read first, so that one of a later target is not taken for an orphan.
    const log = await metadata.readBarrier({ name })
    const ref = { name: targetName(name) }
    if (isInternalTopic(ref.name))
      throw invalidSchedule(`records cannot be scheduled for the internal topic '${ref.name}'`)
    const target = await metadata.readBarrier(ref)
    if (target === undefined) throw missingTopic(ref, 'absent')
    if (log !== undefined && isLogOf(log, target)) return
    const deleted = deletionFault(target)
    if (deleted !== undefined) throw refused(deleted)
    await metadata.readBarrier(IN_CLUSTER_SHARD)
    requireFeatureLevel(metadata, { feature: 'scheduling', level: FEATURE_LEVEL_6 })
    if (log !== undefined && metadata.isCollectionSuspended) {
      const message = `${name} belongs to an earlier topic, and is kept after the recovery`
      const hint = 'save its records with consume, and delete it with delete-topic'
      throw new EastGuardError('TOPIC_EXISTS', message, { hint })
    }
    if (log !== undefined) await this.removeOrphan(log)
    const topicId = scheduleLogId(target, ports.random.bytes(TOPIC_ID_RANDOM_BYTES))
    await creator.createScheduleLog(name, topicId, scheduleLogPolicy(target.policy))
  }

  private async removeOrphan({ name, topicId }: Topic): Promise<void> {
    const { metadata, ports } = this.deps
    if (metadata.isCollectionSuspended) return
    const { ok } = await metadata.propose({ kind: 'DeleteTopic', topicId, reserveEpochs: true })
    if (ok) ports.log.info('deleted the schedule log of a deleted topic', { topic: name })
  }
}
