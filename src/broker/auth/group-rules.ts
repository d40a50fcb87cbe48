// The permissions for groups and their committed offsets.

import { EastGuardError } from '../../base/errors.ts'
import { waitAtMost } from '../../base/timing.ts'
import { positionKey } from '../../core/offsets/rules.ts'
import { JOIN_EPOCH } from '../../model/group/consumer-group.ts'
import { withVisibleTopics } from '../../model/group/hidden-topics.ts'
import type { GroupUpdate, SubscribedTopic } from '../../model/group/membership.ts'
import { isProducerGroup } from '../../model/group/name.ts'
import {
  type GroupOffsets,
  KAFKA_EARLIEST,
  type TopicPartition,
} from '../../model/group/offsets.ts'
import { decodeProgress } from '../../model/group/progress-codec.ts'
import type { GroupOffset } from '../../model/group/summary.ts'
import type { TopicId } from '../../model/ids.ts'
import type { GroupConfigsApi } from '../api/group-configs.ts'
import type { GroupsApi } from '../api/groups.ts'
import type { KafkaGroupsApi } from '../api/kafka-groups.ts'
import type { OffsetsApi } from '../api/offsets.ts'
import type { RequestContext } from '../api/request-context.ts'
import { PEER_REPORT_TIMEOUT_MS } from '../common/timings.ts'
import { logged } from './change-rules.ts'
import type { Guard, Permission } from './guard.ts'
import { mayResetAsMember, notesEmptyGroups } from './member-resets.ts'
import { protectsNames } from './producer-names.ts'
import {
  filtered,
  inOrder,
  onGroup,
  onTopic,
  type Rules,
  requires,
  requiresCurrent,
  unrestricted,
} from './rule.ts'

export function consuming(group: string, partitions: readonly TopicPartition[]): Permission[] {
  const topicIds = new Set(partitions.map(({ topicId }) => topicId))
  return [
    onGroup('consume', group),
    ...Array.from(topicIds, (topicId) => onTopic('consume', { topicId })),
  ]
}

type Offsets = readonly (TopicPartition & { readonly offset?: number })[]
type Commit = readonly [{ readonly group: string; readonly offsets: Offsets }]

const committing = ([{ group, offsets }]: Commit): Permission[] => consuming(group, offsets)
const deleting = ([group]: readonly [string, ...unknown[]]): Permission[] => [
  onGroup('delete', group),
]
const committed = ([{ group, offsets }]: Commit) => ({ group, topics: offsets })

/** The request for the audit log: with topic names, and without the commit metadata. */
function summarise([{ group, offsets }]: Commit, guard: Guard): object {
  const named = offsets.map(({ topicId, partition, offset }) => ({
    topic: topicName(guard, topicId),
    partition,
    offset,
  }))
  return { group, partitions: offsets.length, offsets: named }
}

function topicName(guard: Guard, topicId: TopicId): string {
  return guard.actionOf(onTopic('describe', { topicId }))?.name ?? topicId
}

/** The committed offsets of the request's partitions. reset-offsets raises 0 to the log start. */
async function readPrevious(
  [{ group, offsets }]: Commit,
  guard: Guard,
  context: RequestContext,
): Promise<readonly GroupOffset[]> {
  // Unlike `fetch`, this hides a change of the coordinator from the clients that need that.
  const stored = (await guard.offsets.fetchForKafka(context, group))?.offsets ?? []
  const byKey = new Map(
    stored
      .filter(({ offset }) => offset >= 0 || offset === KAFKA_EARLIEST)
      .map((each) => [positionKey(each), Math.max(0, each.offset)]),
  )
  return offsets.map((each) => ({
    topic: topicName(guard, each.topicId),
    partition: each.partition,
    offset: byKey.get(positionKey(each)) ?? null,
  }))
}

/** For a call that may be a consumer's commit, which must not depend on the group's other topics. */
async function readPreviousIfAvailable(
  commit: Commit,
  guard: Guard,
  context: RequestContext,
): Promise<readonly GroupOffset[]> {
  let previous: readonly GroupOffset[] = []
  const read = readPrevious(commit, guard, context).then((found) => (previous = found))
  await waitAtMost(guard.clock, PEER_REPORT_TIMEOUT_MS, Promise.allSettled([read]))
  return previous
}

/** Leaves out the offsets and assignments of topics that the caller may not describe. */
function describing<Result extends GroupOffsets | undefined>(
  call: (context: RequestContext, group: string) => Promise<Result>,
  guard: Guard,
  name: string,
): typeof call {
  const checked = requires<[string], Result>(([group]) => [onGroup('describe', group)])(
    call,
    guard,
    name,
  )
  return async (context, group) => {
    const found = await checked(context, group)
    if (found === undefined) return found
    return withVisibleTopics(found, (topic) => guard.allows(context, onTopic('describe', topic)))
  }
}

/** An error text can quote a record or the handler's own data, so it needs the grants of a member. */
const hidingErrors: Rules<OffsetsApi>['describeProgress'] =
  (call, guard) => async (context, group) =>
    (await call(context, group)).map((each) => {
      const needed = [onGroup('consume', group), onTopic('consume', each.topic)]
      if (needed.every((permission) => guard.allows(context, permission))) return each
      const progress = each.progress.subarray(0, decodeProgress(each.progress)?.errorsAt ?? 0)
      return { ...each, progress, hidesErrors: true }
    })

export const OFFSET_RULES: Rules<OffsetsApi> = {
  findCoordinator: requires(([group]) => [onGroup('describe', group)]),
  claim: inOrder(
    requires(([{ group, partitions }]) => consuming(group, partitions)),
    protectsNames(([{ group, partitions }]) => ({ group, topics: partitions })),
  ),
  claimProgress: inOrder(
    requires(([{ group, partitions }]) => consuming(group, partitions)),
    protectsNames(([{ group, partitions }]) => ({ group, topics: partitions })),
  ),
  commit: inOrder(
    requires(committing),
    protectsNames(committed),
    logged(committing, { summarise, when: ([{ group }]) => isProducerGroup(group) }),
  ),
  commitProgress: inOrder(
    requires(committing),
    protectsNames(committed),
    logged(committing, { summarise, when: ([{ group }]) => isProducerGroup(group) }),
  ),
  fetchProgress: requires(([{ group, partitions }]) => consuming(group, partitions)),
  describeProgress: inOrder(
    requires(([group]) => [onGroup('describe', group)]),
    hidingErrors,
    filtered(({ topic }) => onTopic('describe', topic)),
  ),
  fetchRecordRequests: requires(([group]) => [onGroup('consume', group)]),
  findOutputs: requires(([{ group, inputs, output }]) => [
    ...consuming(group, inputs),
    onTopic('produce', { topicId: output }),
  ]),
  addRecordRequest: inOrder(
    requiresCurrent(([request]) => consuming(request.group, [request])),
    logged(([request]) => consuming(request.group, [request]), {
      summarise: ([{ action, partition, offset }]) => ({ action, partition, offset }),
    }),
  ),
  reset: inOrder(
    requiresCurrent(committing),
    protectsNames(committed),
    logged(committing, { summarise, readPrevious }),
  ),
  advance: inOrder(
    requires(([request]) => consuming(request.group, [request])),
    protectsNames(([request]) => ({ group: request.group, topics: [request] })),
  ),
  fetch: describing,
  fetchForKafka: describing,
  describe: describing,
  lastWriter: requires(([group]) => [onGroup('describe', group)]),
  delete: inOrder(
    requiresCurrent(deleting),
    protectsNames(([group]) => ({ group })),
    logged(deleting),
  ),
  deleteOffsets: inOrder(
    requiresCurrent(deleting),
    protectsNames(([group]) => ({ group })),
    logged(([group, partitions]) => consuming(group, partitions), {
      summarise: ([group, offsets], guard) => summarise([{ group, offsets }], guard),
      readPrevious: ([group, offsets], ...rest) => readPrevious([{ group, offsets }], ...rest),
    }),
  ),
  list: filtered(({ group }) => onGroup('describe', group)),
  listReaders: inOrder(
    requires(([topicId]) => [onTopic('describe', { topicId })]),
    filtered(({ group }) => onGroup('describe', group)),
  ),
}

function topicsIn(update: GroupUpdate): readonly SubscribedTopic[] {
  if ('members' in update) return update.members.flatMap(({ topics }) => topics)
  return update.changes.flatMap(({ message }) => ('topics' in message ? message.topics : []))
}

/** Members compute the assignment from all subscriptions, as in Kafka. Other users need not see them. */
const hidingSubscriptions: Rules<GroupsApi>['watch'] =
  (call, guard) => async (context, request) => {
    const update = await call(context, request)
    const { group } = request
    if (
      guard.allows(context, onGroup('consume', group)) ||
      topicsIn(update).every(({ name }) => guard.allows(context, onTopic('describe', name)))
    )
      return update
    const message = `group '${group}' reads a topic that the user may not describe`
    throw new EastGuardError('NOT_AUTHORIZED', message)
  }

export const GROUP_RULES: Rules<GroupsApi> = {
  publish: inOrder(
    requires(([{ group }]) => [onGroup('consume', group)]),
    protectsNames(([{ group, message }]) =>
      message.kind === 'join' ? { group, topics: message.topics } : undefined,
    ),
  ),
  watch: inOrder(
    requires(([{ group }]) => [onGroup('describe', group)]),
    hidingSubscriptions,
  ),
}

export const GROUP_CONFIG_RULES: Rules<GroupConfigsApi> = {
  local: unrestricted,
  describe: requires(([group]) => [onGroup('describe', group)]),
  list: filtered((group) => onGroup('describe', group)),
  // As in Kafka, a member's grant is not enough. `delete` is the grant that administers a group.
  alter: inOrder(
    requiresCurrent(([{ group }]) => [onGroup('delete', group)]),
    logged(([{ group }]) => [onGroup('delete', group)], {
      summarise: ([{ changes }]) => changes,
      when: ([{ validateOnly }]) => !validateOnly,
    }),
  ),
}

export const KAFKA_GROUP_RULES: Rules<KafkaGroupsApi> = {
  join: inOrder(
    requires(([{ group }]) => [onGroup('consume', group)]),
    protectsNames(([{ group }]) => ({ group, topics: [] })),
  ),
  sync: requires(([{ group }]) => [onGroup('consume', group)]),
  heartbeat: requires(([{ group }]) => [onGroup('consume', group)]),
  leave: inOrder(
    requires(([{ group }]) => [onGroup('consume', group)]),
    // Admin tools remove static members by their instance id alone.
    logged(([{ group }]) => [onGroup('consume', group)], {
      when: ([{ members }]) => members.some(({ memberId }) => memberId === ''),
      refusalIn: (statuses) => (statuses.includes('NONE') ? undefined : statuses[0]),
    }),
  ),
  commit: inOrder(
    requires(committing),
    protectsNames(committed),
    // A reset looks the same as the commit of a consumer that assigns its own partitions.
    logged(committing, {
      summarise,
      readPrevious: readPreviousIfAvailable,
      when: ([{ group, generationId }], guard, context) =>
        generationId < 0 || mayResetAsMember(guard, context, group),
      refusalIn: (status) => (status === 'NONE' ? undefined : status),
      isRoutine: true,
    }),
  ),
  consumerHeartbeat: inOrder(
    requires(([{ group, topics }]) => [
      onGroup('consume', group),
      ...(topics ?? []).map((name) => onTopic('describe', name)),
    ]),
    protectsNames(([{ group, memberEpoch }]) =>
      memberEpoch === JOIN_EPOCH ? { group, topics: [] } : undefined,
    ),
    (call, guard) => (context, request) =>
      call(context, {
        ...request,
        mayDescribe: (name) => guard.allows(context, onTopic('describe', name)),
      }),
  ),
  checkFetch: requires(([{ group }]) => [onGroup('describe', group)]),
  describe: inOrder(
    requires(([group]) => [onGroup('describe', group)]),
    notesEmptyGroups,
  ),
  listLocal: filtered(({ group }) => onGroup('describe', group)),
}
