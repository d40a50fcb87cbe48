// Handlers for group membership, committed offsets and group administration.

import { EastGuardError } from '../../../base/errors.ts'
import { partitionKey } from '../../../model/group/membership.ts'
import type { TopicPartition } from '../../../model/group/offsets.ts'
import { withoutDetails } from '../../../model/group/progress-codec.ts'
import {
  addRecordRequest,
  claimOffsets,
  claimProgress,
  commitOffsets,
  commitProgress,
  deleteGroup,
  describeProgressDetails,
  fetchOffsets,
  fetchProgress,
  fetchRecordRequests,
  findOutputs,
  groupPublish,
  groupWatch,
  listGroups,
  resetOffsets,
} from '../../../wire/native/groups.ts'
import { type HandlerEntry, handler } from './handler.ts'

export const GROUP_HANDLERS: readonly HandlerEntry[] = [
  handler(groupPublish, (api, context, request) => api.groups.publish(context, request)),
  handler(groupWatch, (api, context, request) => api.groups.watch(context, request)),
  handler(claimOffsets, (api, context, request) => {
    checkDistinct('the claim', request.partitions)
    return api.offsets.claim(context, request)
  }),
  handler(commitOffsets, async (api, context, request) => {
    await api.offsets.commit(context, request)
    return {}
  }),
  handler(fetchOffsets, async (api, context, { group, liveMembers }) => {
    if (liveMembers) return api.offsets.describe(context, group)
    const found = await api.offsets.fetch(context, group)
    if (found !== undefined) return found
    throw new EastGuardError('UNKNOWN_GROUP', `there is no group named '${group}'`)
  }),
  handler(resetOffsets, async (api, context, request) => {
    await api.offsets.reset(context, request)
    return {}
  }),
  handler(deleteGroup, async (api, context, { group }) => {
    await api.offsets.delete(context, group)
    return {}
  }),
  handler(listGroups, async (api, context) => ({ groups: await api.offsets.list(context) })),
  handler(commitProgress, (api, context, request) => api.offsets.commitProgress(context, request)),
  handler(claimProgress, async (api, context, request) => {
    checkDistinct('the claim', request.partitions)
    return { claimed: await api.offsets.claimProgress(context, request) }
  }),
  handler(fetchProgress, async (api, context, query) => {
    checkDistinct('the request', query.partitions)
    const { isSupported, partitions } = await api.offsets.fetchProgress(context, query)
    return {
      isSupported,
      partitions: partitions.map((each) => ({ ...each, progress: withoutDetails(each.progress) })),
    }
  }),
  handler(fetchRecordRequests, async (api, context, { group }) => ({
    requests: await api.offsets.fetchRecordRequests(context, group),
  })),
  handler(findOutputs, async (api, context, query) => {
    checkDistinct('the request', query.inputs)
    return { outputs: await api.offsets.findOutputs(context, query) }
  }),
  handler(describeProgressDetails, async (api, context, { group }) => ({
    partitions: await api.offsets.describeProgress(context, group),
  })),
  handler(addRecordRequest, async (api, context, request) => {
    await api.offsets.addRecordRequest(context, request)
    return {}
  }),
]

/** The response would repeat the partition's commit metadata or progress. */
function checkDistinct(what: string, partitions: readonly TopicPartition[]): void {
  if (new Set(partitions.map(partitionKey)).size < partitions.length)
    throw new EastGuardError('INVALID_ARGUMENT', `${what} names a partition more than once`)
}
