import { type Deadline } from '../../base/timing.ts'
import type { OffsetAt, PartitionOffset } from '../api.ts'
import type { Cluster } from '../network/cluster.ts'
import { highWatermarks, offsetsAt, recordEndsOf } from '../offsets/lookup.ts'
import { type Fields, partitionsArgument, topicArgument } from '../validation/arguments.ts'
import { flagArgument, isolationArgument, offsetAtArgument } from './arguments.ts'

export async function listOffsets(
  cluster: Cluster,
  topic: string,
  at: OffsetAt,
  input: Fields,
  deadline: Deadline,
): Promise<PartitionOffset[]> {
  const chosen = partitionsArgument(input['partitions'])
  const position = offsetAtArgument(at)
  const beforeMarkers = flagArgument('beforeMarkers', input['beforeMarkers'])
  const isolation = isolationArgument(input['isolation'])
  const route = await cluster.freshRoute(topicArgument(topic), deadline)
  const count = route.view.policy.partitions
  const partitions = chosen ?? Array.from({ length: count }, (_, i) => i)
  if (!beforeMarkers || position !== 'latest')
    return offsetsAt(cluster, route, partitions, position, deadline, isolation)
  if (isolation === 'read-uncommitted') {
    const ends = await highWatermarks(cluster, route, partitions, deadline)
    return ends.map(({ recordsEnd, ...end }) => ({ ...end, offset: recordsEnd ?? end.offset }))
  }
  const found = await offsetsAt(cluster, route, partitions, position, deadline)
  const { topicId } = route.view
  const all = partitions.map((partition) => ({ topicId, partition }))
  const ends = await recordEndsOf(cluster, all, deadline)
  return found.map((each) => ({ ...each, offset: ends.get(each.partition) ?? each.offset }))
}
