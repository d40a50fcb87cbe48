// A consumer that loses a partition during a call looks crashed to the next owner. It withdraws that
// crash when it gets the partition back. If it closes before, it asks for a retry, which does so too.

import type { Deadline } from '../../../base/timing.ts'
import type { TopicPartition } from '../../../model/group/offsets.ts'
import { addRecordRequest } from '../../../wire/native/groups.ts'
import { fetchProgress } from '../../offsets/progress.ts'
import type { WorkHost } from './host.ts'
import { isWithin, type RecordSpan } from './tracked-records.ts'

export interface Ownership extends TopicPartition {
  readonly epoch: number
  readonly survived: readonly RecordSpan[]
}

export async function reportSurvivedCalls(
  { cluster, settings: { group } }: WorkHost,
  ownerships: Iterable<Ownership>,
  deadline: Deadline,
): Promise<void> {
  const partitions = [...ownerships].filter(({ survived }) => survived.length > 0)
  if (partitions.length === 0) return
  const stored = await fetchProgress(cluster, { group, partitions }, deadline)
  const requests = partitions.flatMap(({ topicId, partition, epoch, survived }, i) =>
    (stored[i]?.progress?.records ?? [])
      .filter(
        ({ state, crashes }) =>
          crashes > 0 || (state === 'alone' && stored[i]?.progress?.epoch === epoch),
      )
      .filter(({ offset }) => isWithin(survived, offset))
      .map(({ offset }) => ({ group, topicId, partition, action: 'retry' as const, offset })),
  )
  const what = `retrying a record of group '${group}'`
  await Promise.all(requests.map((each) => cluster.call(what, addRecordRequest, each, deadline)))
}
