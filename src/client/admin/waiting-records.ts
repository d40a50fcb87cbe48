// Lists, retries and gives up the waiting records of a group that uses `run`.

import { EastGuardError } from '../../base/errors.ts'
import type { Deadline } from '../../base/timing.ts'
import type { RecordRequest } from '../../model/group/progress.ts'
import { summariseProgress } from '../../model/group/progress-summary.ts'
import { retryAll } from '../../model/group/retry-all.ts'
import type { GroupProgress } from '../../model/group/summary.ts'
import * as wire from '../../wire/native/groups.ts'
import type { Cluster } from '../network/cluster.ts'
import { fetchGroupProgress } from '../offsets/progress.ts'
import { objectArgument, topicArgument, wholeArgument } from '../validation/arguments.ts'
import { groupArgument } from './groups.ts'
import type { RecordLocation } from './groups-api.ts'

export async function describeProgress(
  cluster: Cluster,
  group: string,
  deadline: Deadline,
): Promise<GroupProgress> {
  return summariseProgress(await fetchGroupProgress(cluster, groupArgument(group), deadline))
}

export async function retryAllRecords(
  cluster: Cluster,
  group: string,
  deadline: Deadline,
): Promise<number> {
  const what = `retrying the records of group '${groupArgument(group)}'`
  await cluster.checkSeeds(what, deadline)
  return retryAll(group, await fetchGroupProgress(cluster, group, deadline), (request) =>
    cluster.call(what, wire.addRecordRequest, request, deadline),
  )
}

export async function addRecordRequest(
  cluster: Cluster,
  action: RecordRequest['action'],
  group: string,
  record: RecordLocation,
  deadline: Deadline,
): Promise<void> {
  const what = `${action === 'retry' ? 'retrying' : 'giving up'} a record of group '${groupArgument(group)}'`
  const input = objectArgument('{ topic, partition, offset }', record)
  const topic = topicArgument(input['topic'])
  const partition = wholeArgument('partition', input['partition'])
  const offset = wholeArgument('offset', input['offset'], Number.MAX_SAFE_INTEGER)
  if (action === 'give-up') refuseBatch(offset, input['lastOffset'])
  await cluster.checkSeeds(what, deadline)
  const { topicId } = (await cluster.freshRoute(topic, deadline)).view
  const request = { group, topicId, partition, action, offset }
  await cluster.call(what, wire.addRecordRequest, request, deadline)
}

/** A listed batch has the fields of a RecordLocation, but its first record may be healthy. */
function refuseBatch(offset: number, lastOffset: unknown): void {
  if (typeof lastOffset !== 'number' || lastOffset <= offset) return
  const message = `offsets ${offset} to ${lastOffset} are a batch, and any of its records may be the one that fails; nothing was given up`
  throw new EastGuardError('INVALID_ARGUMENT', message, {
    hint: 'pass only { topic, partition, offset }, with the offset of the record that fails',
  })
}
