// The permissions that each call of BrokerApi needs. ../secure-api.ts lists the areas.

import { ADMINISTER } from '../../model/access/grants.ts'
import { FORCE_END_DRY_RUN } from '../../model/cluster/admin.ts'
import type { TopicView } from '../../model/topic/metadata.ts'
import type { ClusterApi } from '../api/cluster.ts'
import type { RecordsApi } from '../api/records.ts'
import type { TopicsApi } from '../api/topics.ts'
import { audited, loggedOnce } from './change-rules.ts'
import {
  chargeQuotaRule,
  findOffsetsRule,
  openReaderRule,
  produceDenialRule,
  produceRule,
} from './record-rules.ts'
import {
  inOrder,
  onGroup,
  onTopic,
  type Rules,
  requires,
  requiresCurrent,
  requiresSync,
  unrestricted,
} from './rule.ts'

export const RECORD_RULES: Rules<RecordsApi> = {
  produce: produceRule,
  produceDenial: produceDenialRule,
  keepOrder: unrestricted,
  isCongested: unrestricted,
  chargeQuota: chargeQuotaRule,
  commit: unrestricted,
  allocateProducerId: requires(() => []),
  openReader: openReaderRule,
  // Listeners call these two only after a read that was allowed.
  transactionBounds: unrestricted,
  findAborts: unrestricted,
  setReadState: unrestricted,
  observeFetch: unrestricted,
  findOffsets: findOffsetsRule,
  producers: requires(([topicId]) => [onTopic('consume', { topicId })]),
}

export const TOPIC_RULES: Rules<TopicsApi> = {
  create: audited(([{ name }]) => [onTopic('create', name)]),
  delete: audited(([ref]) => [onTopic('delete', ref)]),
  deleteRecords: audited(([ref]) => [onTopic('delete', ref)]),
  // The current tier decides, so lowering it needs a grant that names the topic.
  alter: audited(
    ([ref]) => [onTopic('reshape', ref)],
    ([ref, changes]) => [ref, changes],
  ),
  checkAlter: requiresCurrent(([ref]) => [onTopic('reshape', ref)]),
  compact: inOrder(
    requires(([ref]) => [onTopic('reshape', ref)]),
    loggedOnce(
      ([ref]) => [onTopic('reshape', ref)],
      ([ref, endOffsets], status) => [ref, status?.endOffsets ?? endOffsets],
    ),
  ),
  addPartitions: audited(([ref]) => [onTopic('reshape', ref)]),
  describe: requires(([ref]) => [onTopic('describe', ref)]),
  route: requires(([ref]) => [onTopic('describe', ref)]),
  local: (call, guard, name) => (context, ref) => {
    const topic = call(context, ref)
    const isUnknownId = topic === undefined && ref.name === undefined
    guard.check(context, name, isUnknownId ? [] : [onTopic('describe', ref)])
    return topic
  },
  usage: requires(([topicIds]) => topicIds.map((topicId) => onTopic('describe', { topicId }))),
  endOffsets: requires(([topicId]) => [onTopic('describe', { topicId })]),
  resolvePolicy: requiresSync(() => []),
  list: (call, guard, name) => (context, page) => {
    guard.check(context, name, [])
    const visible: TopicView[] = []
    for (const topic of call(context, { after: page?.after ?? '' })) {
      if (visible.length === page?.limit) break
      if (guard.allows(context, onTopic('describe', topic.name))) visible.push(topic)
    }
    return visible
  },
}

export const CLUSTER_RULES: Rules<ClusterApi> = {
  // Every client needs the broker addresses.
  describe: (call, guard, name) => async (context) => {
    guard.check(context, name, [])
    const cluster = await call(context)
    const issues = cluster.issues.filter(({ topic }) =>
      guard.allows(context, onTopic('describe', topic)),
    )
    return { ...cluster, issues }
  },
  brokers: requiresSync(() => []),
  quorum: requiresSync(() => []),
  quorumProgress: requires(() => []),
  // Kafka clients get them before they log in.
  featureLevels: unrestricted,
  resizeRanges: audited(([topic]) => [onTopic('reshape', topic)]),
  alerts: (call, guard, name) => async (context) => {
    guard.check(context, name, [])
    return (await call(context)).filter(
      ({ scope, subject }) =>
        scope !== 'group' || guard.allows(context, onGroup('describe', subject)),
    )
  },
  sample: requires(() => []),
  resources: requires(() => []),
  usage: requires(() => []),
  setRole: audited(() => [ADMINISTER]),
  // Forcing an end can lose records.
  forceEnd: audited(([{ topic, segment, end }]) =>
    segment === FORCE_END_DRY_RUN && end === FORCE_END_DRY_RUN
      ? [ADMINISTER]
      : [ADMINISTER, onTopic('delete', topic)],
  ),
  scrub: inOrder(
    requires(() => [ADMINISTER]),
    loggedOnce(
      ([, topic]) => (topic === '' ? [] : [onTopic('describe', topic)]),
      (args) => args,
    ),
  ),
}
