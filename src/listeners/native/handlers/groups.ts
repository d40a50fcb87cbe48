// Handlers for group membership, committed offsets and group administration.

import { EastGuardError } from '../../../base/errors.ts'
import { partitionKey } from '../../../model/group/membership.ts'
import {
  claimOffsets,
  commitOffsets,
  deleteGroup,
  fetchOffsets,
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
    // The response would repeat the partition's commit metadata.
    if (new Set(request.partitions.map(partitionKey)).size < request.partitions.length)
      throw new EastGuardError('INVALID_ARGUMENT', 'the claim names a partition more than once')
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
]
