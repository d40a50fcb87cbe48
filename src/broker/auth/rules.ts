// The permissions that each call of BrokerApi needs. ../secure-api.ts lists the areas.

import { nextTurn } from '../../base/timing.ts'
import { ADMINISTER } from '../../model/access/grants.ts'
import { FORCE_END_DRY_RUN } from '../../model/cluster/admin.ts'
import { isDynamicKey } from '../../model/cluster/config.ts'
import { isScheduleLog } from '../../model/topic/name.ts'
import type { NamedTopic } from '../../model/topic/summary.ts'
import { type BackupsApi } from '../api/backups.ts'
import type { ClusterApi } from '../api/cluster.ts'
import type { RecordsApi } from '../api/records.ts'
import type { RequestContext } from '../api/request-context.ts'
import type { SchedulesApi } from '../api/schedules.ts'
import type { TopicsApi } from '../api/topics.ts'
import { audited, logged, loggedOnce } from './change-rules.ts'
import type { Guard } from './guard.ts'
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

const TOPICS_PER_TURN = 4096

export const RECORD_RULES: Rules<RecordsApi> = {
  produce: produceRule,
  produceDenial: produceDenialRule,
  keepOrder: unrestricted,
  // These reveal no records, and can only delay the fetches of the same client.
  beginFetch: unrestricted,
  endFetch: unrestricted,
  isCongested: unrestricted,
  chargeQuota: chargeQuotaRule,
  commit: unrestricted,
  allocateProducerId: requires(() => []),
  openReader: openReaderRule,
  // Listeners call these two only after a read that was allowed.
  transactionBounds: unrestricted,
  findAborts: unrestricted,
  setReadState: unrestricted,
  newReadPacer: unrestricted,
  observeFetch: unrestricted,
  findOffsets: findOffsetsRule,
  producers: requires(([topicId]) => [onTopic('consume', { topicId })]),
}

export const TOPIC_RULES: Rules<TopicsApi> = {
  create: audited(([{ name }]) => [onTopic('create', name)]),
  delete: audited(([ref]) => [onTopic('delete', ref)]),
  undo: audited(([name]) => [onTopic('delete', name)]),
  purge: audited(([name]) => [onTopic('delete', name)]),
  describeRemovals: requires(([names]) => names.map((name) => onTopic('describe', name))),
  listWithRemovals: (call, guard, name) => async (context) => {
    guard.check(context, name, [])
    return await describable(guard, context, name, await call(context))
  },
  deleteRecords: audited(
    ([ref]) => [onTopic('delete', ref)],
    ([ref, before]) => [ref, before],
  ),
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
  remoteStorage: requires(([ref]) => [onTopic('describe', ref)]),
  // Routing to a schedule log creates it.
  route: requires(([ref]) => [
    onTopic(isScheduleLog(ref.name ?? '') ? 'produce' : 'describe', ref),
  ]),
  awaitNewer: requires(([known]) => known.map(({ name }) => onTopic('describe', name))),
  lookUp: requires(([ref]) => [onTopic('describe', ref)]),
  local: (call, guard, name) => (context, ref) => {
    const topic = call(context, ref)
    const isUnknownId = topic === undefined && ref.name === undefined
    guard.check(context, name, isUnknownId ? [] : [onTopic('describe', ref)])
    return topic
  },
  // By name, because a check by id would fetch each topic.
  usage: requires(([topics]) => topics.map(({ name }) => onTopic('describe', name))),
  segmentSizes: requires(([topicId]) => [onTopic('describe', { topicId })]),
  endOffsets: requires(([topicId]) => [onTopic('describe', { topicId })]),
  resolvePolicy: requiresSync(() => []),
  list: (call, guard, name) => async (context, page) => {
    guard.check(context, name, [])
    const topics = await call(context, { after: page?.after ?? '' })
    return await describable(guard, context, name, topics, page?.limit)
  },
  listLocal: (call, guard, name) => async (context) => {
    guard.check(context, name, [])
    return await describable(guard, context, name, await call(context))
  },
  heldBy: (call, guard, name) => async (context, node) => {
    guard.check(context, name, [])
    return await describable(guard, context, name, await call(context, node))
  },
}

/** The first `limit` topics that the caller may describe. That does not depend on their tier. */
async function describable<T extends NamedTopic>(
  guard: Guard,
  context: RequestContext,
  call: string,
  topics: readonly T[],
  limit: number = Infinity,
): Promise<T[]> {
  const visible: T[] = []
  for (let at = 0; at < topics.length && visible.length < limit; at++) {
    if (at > 0 && at % TOPICS_PER_TURN === 0) await nextTurn(guard.clock)
    const topic = topics[at] as T
    if (guard.allows(context, onTopic('describe', topic.name))) visible.push(topic)
  }
  // A login that has ended meanwhile would otherwise get a part of the list.
  guard.check(context, call, [])
  return visible
}

export const SCHEDULE_RULES: Rules<SchedulesApi> = {
  describe: requires(([{ topic, upcoming }]) => [
    onTopic(upcoming > 0 ? 'consume' : 'describe', topic),
  ]),
  list: requires(([{ topic }]) => [onTopic('consume', topic)]),
  findCancelOutcomes: requires(([{ topic }]) => [onTopic('produce', topic)]),
}

/** A backup holds every topic and the users' keys, and a restore creates both. */
export const BACKUP_RULES: Rules<BackupsApi> = {
  start: audited(() => [ADMINISTER]),
  // The URL has not been checked yet, and could hold credentials.
  restore: audited(
    () => [ADMINISTER],
    ([token, request]) => [token, { ...request, from: request.from.replace(/^.*@|[?#].*$/gs, '') }],
  ),
  status: requires(() => [ADMINISTER]),
  cancel: audited(() => [ADMINISTER]),
  list: requires(() => [ADMINISTER]),
  delete: audited(() => [ADMINISTER]),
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
  isCutOff: unrestricted,
  isStale: unrestricted,
  awaitDown: requires(() => []),
  quorum: requiresSync(() => []),
  quorumProgress: requires(() => []),
  // Kafka clients get them before they log in.
  featureLevels: unrestricted,
  describeUpgrade: requires(() => []),
  finalizeUpgrade: audited(() => [ADMINISTER]),
  describeConfig: requires(() => []),
  alterConfig: inOrder(
    requiresCurrent(() => [ADMINISTER]),
    logged(() => [ADMINISTER], {
      when: ([, validateOnly]) => validateOnly !== true,
      // A secret may have been given for a key that cannot change.
      summarise: ([changes]) => changes.filter(({ key }) => isDynamicKey(key)),
    }),
  ),
  defaultQuota: requires(() => []),
  resizeRanges: audited(([topic]) => [onTopic('reshape', topic)]),
  alerts: (call, guard, name) => async (context) => {
    guard.check(context, name, [])
    return (await call(context)).filter(
      ({ scope, subject }) =>
        scope !== 'group' || guard.allows(context, onGroup('describe', subject)),
    )
  },
  sample: requires(() => []),
  processes: requires(() => []),
  eventLoops: requires(() => []),
  resources: requires(() => []),
  moves: requires(() => []),
  margin: requires(() => []),
  usage: requires(() => []),
  setRole: audited(() => [ADMINISTER]),
  drain: inOrder(
    requiresCurrent(() => [ADMINISTER]),
    logged(() => [ADMINISTER], {
      refusalIn: (isDraining) => (isDraining ? undefined : 'METADATA_CONFLICT'),
    }),
  ),
  restartLockHolder: requires(() => []),
  // The token would let a reader of the log release the lock.
  lockRestarts: inOrder(
    requires(() => [ADMINISTER]),
    logged(() => [ADMINISTER], {
      isRoutine: true,
      summarise: ([{ origin }]) => [origin],
      refusalIn: (holder) => holder && 'METADATA_CONFLICT',
    }),
  ),
  unlockRestarts: inOrder(
    requires(() => [ADMINISTER]),
    logged(() => [ADMINISTER], { isRoutine: true, summarise: () => [] }),
  ),
  recoverMetadata: inOrder(
    requiresCurrent(() => [ADMINISTER]),
    logged(() => [ADMINISTER], { when: ([, dryRun]) => !dryRun }),
  ),
  // Like a backup, this reads every topic. Their grants may have been lost.
  readOrphans: inOrder(
    requires(() => [ADMINISTER]),
    logged(() => [ADMINISTER], { isRoutine: true }),
  ),
  resumeCollection: audited(() => [ADMINISTER]),
  // Forcing an end can lose records.
  forceEnd: audited(([{ topic, segment, end }]) =>
    segment === FORCE_END_DRY_RUN && end === FORCE_END_DRY_RUN
      ? [ADMINISTER]
      : [ADMINISTER, onTopic('delete', topic)],
  ),
  scrub: inOrder(
    requires(() => [ADMINISTER]),
    loggedOnce(
      ([, topic]) => (topic === '' ? [ADMINISTER] : [ADMINISTER, onTopic('describe', topic)]),
      (args) => args,
    ),
  ),
}
