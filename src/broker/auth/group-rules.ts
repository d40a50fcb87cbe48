// The permissions for groups and their committed offsets.

import type { GroupOffsets, TopicPartition } from '../../model/group/offsets.ts'
import type { GroupsApi } from '../api/groups.ts'
import type { KafkaGroupsApi } from '../api/kafka-groups.ts'
import type { OffsetsApi } from '../api/offsets.ts'
import type { RequestContext } from '../api/request-context.ts'
import type { Guard, Permission } from './guard.ts'
import { audited, filtered, onGroup, onTopic, type Rules, requires } from './rule.ts'

function consuming(group: string, partitions: readonly TopicPartition[]): Permission[] {
  const topicIds = new Set(partitions.map(({ topicId }) => topicId))
  return [
    onGroup('consume', group),
    ...Array.from(topicIds, (topicId) => onTopic('consume', { topicId })),
  ]
}

/** Leaves out the offsets of topics that the caller may not describe. */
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
    const offsets = found.offsets.filter(({ topic }) =>
      guard.allows(context, onTopic('describe', topic)),
    )
    return { ...found, offsets }
  }
}

export const OFFSET_RULES: Rules<OffsetsApi> = {
  findCoordinator: requires(([group]) => [onGroup('describe', group)]),
  claim: requires(([{ group, partitions }]) => consuming(group, partitions)),
  commit: requires(([{ group, offsets }]) => consuming(group, offsets)),
  reset: audited(
    ([{ group, offsets }]) => consuming(group, offsets),
    ([{ group, offsets }]) => ({ group, partitions: offsets.length }),
  ),
  advance: requires(([request]) => consuming(request.group, [request])),
  fetch: describing,
  fetchForKafka: describing,
  describe: describing,
  delete: audited(([group]) => [onGroup('delete', group)]),
  deleteOffsets: audited(
    ([group]) => [onGroup('delete', group)],
    ([group, partitions]) => ({ group, partitions: partitions.length }),
  ),
  list: filtered(({ group }) => onGroup('describe', group)),
}

export const GROUP_RULES: Rules<GroupsApi> = {
  publish: requires(([{ group }]) => [onGroup('consume', group)]),
  watch: requires(([{ group }]) => [onGroup('describe', group)]),
}

export const KAFKA_GROUP_RULES: Rules<KafkaGroupsApi> = {
  join: requires(([{ group }]) => [onGroup('consume', group)]),
  sync: requires(([{ group }]) => [onGroup('consume', group)]),
  heartbeat: requires(([{ group }]) => [onGroup('consume', group)]),
  leave: requires(([{ group }]) => [onGroup('consume', group)]),
  commit: requires(([{ group, offsets }]) => consuming(group, offsets)),
  describe: requires(([group]) => [onGroup('describe', group)]),
  listLocal: filtered(({ group }) => onGroup('describe', group)),
}
