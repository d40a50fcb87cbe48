// Implements Admin.deleteRecords. A time or 'latest' is resolved to offsets first, and the topic is
// named by id, so a retry cannot delete records that were written in the meantime.

import { EastGuardError } from '../../base/errors.ts'
import type { Deadline } from '../../base/timing.ts'
import { REQUEST_PARTITIONS_MAX } from '../../model/limits.ts'
import { deleteRecords } from '../../wire/native/records.ts'
import type { PartitionOffset } from '../api.ts'
import type { Cluster } from '../network/cluster.ts'
import { offsetsAt } from '../offsets/lookup.ts'
import { wholeArgument } from '../validation/arguments.ts'
import { offsetAtArgument } from './arguments.ts'

export async function deleteRecordsBefore(
  cluster: Cluster,
  topic: string,
  before: unknown,
  chosen: readonly number[] | undefined,
  deadline: Deadline,
): Promise<readonly PartitionOffset[]> {
  const isOffset =
    typeof before === 'number' ||
    typeof before === 'bigint' ||
    (typeof before === 'string' && /^\d+$/.test(before))
  const at = isOffset
    ? wholeArgument('the offset', before, Number.MAX_SAFE_INTEGER)
    : offsetAtArgument(before)
  const what = `deleting records of '${topic}'`
  await cluster.checkSeeds(what, deadline)
  const route = await cluster.freshRoute(topic, deadline)
  const { topicId, policy } = route.view
  if (isOffset && chosen === undefined && policy.partitions > 1) {
    const message = `${what}: the topic has ${policy.partitions} partitions, each with its own offsets`
    throw new EastGuardError('INVALID_ARGUMENT', message, { hint: 'name the partition' })
  }
  const partitions = chosen ?? Array.from({ length: policy.partitions }, (_, i) => i)
  const offsets =
    typeof at === 'number'
      ? partitions.map((partition) => ({ partition, offset: at }))
      : await offsetsAt(cluster, route, partitions, at, deadline)
  const starts: PartitionOffset[] = []
  for (let i = 0; i < offsets.length; i += REQUEST_PARTITIONS_MAX) {
    const request = { topicId, partitions: offsets.slice(i, i + REQUEST_PARTITIONS_MAX) }
    const response = await cluster.call(what, deleteRecords, request, deadline)
    for (const start of response.partitions) starts.push({ ...start, timestamp: -1 })
  }
  return starts
}
