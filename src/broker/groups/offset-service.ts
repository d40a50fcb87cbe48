// Implements OffsetsApi by calling the group's coordinator, which may be this broker.

import { type GroupState } from '../../core/offsets/rules.ts'
import { unknownGroup } from '../../model/group/errors.ts'
import { checkGroupName } from '../../model/group/name.ts'
import type { GroupMember, GroupSummary } from '../../model/group/summary.ts'
import { SYSTEM_PARTITIONS } from '../../model/segment/state-section.ts'
import {
  ASSIGNMENTS_TOPIC,
  groupPartition,
  OFFSETS_TOPIC,
} from '../../model/topic/system-topics.ts'
import type { Clock } from '../../ports/clock.ts'
import type { OffsetsApi, ProgressApi } from '../api/offsets.ts'
import type { RequestContext } from '../api/request-context.ts'
import type { MetadataLog } from '../metadata/types.ts'
import type { PeerMethod } from '../rpc/method.ts'
import {
  findCoordinator,
  type LeaderCallDeps,
  leaderCall,
  withHiddenRetries,
} from '../system/leader-call.ts'
import {
  ADD_RECORD_REQUEST,
  ADVANCE,
  CLAIM,
  CLAIM_PROGRESS,
  COMMIT,
  COMMIT_PROGRESS,
  DELETE,
  DELETE_OFFSETS,
  DESCRIBE_PROGRESS,
  FETCH,
  FETCH_PROGRESS,
  FETCH_RECORD_REQUESTS,
  FETCH_WITH_EPOCHS,
  LAST_WRITER,
  LIST,
  LIST_READERS,
  NATIVE_MEMBERS,
  RESET,
} from './methods.ts'
import { forKafka } from './negative-offsets.ts'
import type { OffsetCoordinator } from './offset-coordinator.ts'
import { ProgressCoordinator } from './progress-coordinator.ts'
import type { RecordAges } from './record-ages.ts'

export function offsetsApi(
  deps: LeaderCallDeps & { readonly clock: Clock; readonly metadata: MetadataLog },
  local: OffsetCoordinator,
  ages: RecordAges,
): OffsetsApi {
  const { systemTopics } = deps
  const progress = new ProgressCoordinator(local, ages)
  const change: typeof forwarded = (...args) => {
    const call = forwarded(...args)
    return async (context, request) => {
      deps.metadata.refuseAfterStall()
      return await call(context, request)
    }
  }
  const remove = change(deps, DELETE, ({ group }) => local.delete(group))
  const removeOffsets = change(deps, DELETE_OFFSETS, ({ group, partitions }) =>
    local.deleteOffsets(group, partitions),
  )
  const read = forwarded(deps, FETCH, ({ group, user, isQuery }) =>
    local.fetch(group, isQuery ? undefined : { user }),
  )
  const lastWriter = forwarded(deps, LAST_WRITER, ({ group }) => local.lastWriter(group))
  const readWithEpochs = forwarded(deps, FETCH_WITH_EPOCHS, ({ group }) => local.fetch(group))
  const mayExist = async (group: string): Promise<boolean> => {
    checkGroupName(group)
    return (await systemTopics.find(OFFSETS_TOPIC)) !== undefined
  }
  const fetch = async (context: RequestContext, group: string, isQuery: boolean) => {
    const found = (await mayExist(group)) ? await read(context, { group, isQuery }) : undefined
    return found && local.nativeView(found)
  }
  return {
    async findCoordinator(_context, group) {
      checkGroupName(group)
      return await findCoordinator(systemTopics, OFFSETS_TOPIC, groupPartition(group))
    },
    commit: forwarded(deps, COMMIT, (request) => local.commit(request)),
    reset: change(deps, RESET, (request) => local.reset(request)),
    advance: forwarded(deps, ADVANCE, (request) => local.advance(request)),
    fetch: (context, group) => fetch(context, group, false),
    async fetchForKafka(context, group) {
      if (!(await mayExist(group))) return undefined
      const found = await withHiddenRetries(deps.clock, context, () =>
        readWithEpochs(context, { group }),
      )
      return found && { ...found, offsets: found.offsets.map(forKafka) }
    },
    async describe(context, group) {
      const found = await fetch(context, group, true)
      if (found === undefined) throw unknownGroup(group)
      const topics = await local.topicsOf(found.offsets)
      const offsets = found.offsets.filter(({ topicId }) => topics.has(topicId))
      return { ...found, offsets, members: await local.membersOf(found) }
    },
    lastWriter: (context, group) => lastWriter(context, { group }),
    delete: (context, group) => remove(context, { group }),
    deleteOffsets: (context, group, partitions) => removeOffsets(context, { group, partitions }),
    findOutputs: (_context, query) => local.outputs.find(query),
    ...groupListers(deps, local),
    ...progressApi(deps, progress),
  }
}

function progressApi(
  deps: LeaderCallDeps & { readonly metadata: MetadataLog },
  local: ProgressCoordinator,
): ProgressApi & Pick<OffsetsApi, 'claim'> {
  const describe = forwarded(deps, DESCRIBE_PROGRESS, ({ group }) => local.describe(group))
  const requests = forwarded(deps, FETCH_RECORD_REQUESTS, ({ group }) => local.requests(group))
  const addRequest = forwarded(deps, ADD_RECORD_REQUEST, (request) => local.addRequest(request))
  return {
    claim: forwarded(deps, CLAIM, (request) => local.claim(request)),
    claimProgress: forwarded(deps, CLAIM_PROGRESS, (request) => local.claimProgress(request)),
    commitProgress: forwarded(deps, COMMIT_PROGRESS, (request) => local.commit(request)),
    fetchProgress: forwarded(deps, FETCH_PROGRESS, (query) => local.fetch(query)),
    async describeProgress(context, group) {
      checkGroupName(group)
      if ((await deps.systemTopics.find(OFFSETS_TOPIC)) === undefined) throw unknownGroup(group)
      return await describe(context, { group })
    },
    fetchRecordRequests: (context, group) => requests(context, { group }),
    async addRecordRequest(context, request) {
      deps.metadata.refuseAfterStall()
      await addRequest(context, request)
    },
  }
}

function forwarded<Q extends { readonly group: string }, R>(
  deps: LeaderCallDeps,
  method: PeerMethod<Q, R>,
  handler: (request: Q) => Promise<R>,
): (context: RequestContext, request: Q) => Promise<R> {
  const call = leaderCall(deps, OFFSETS_TOPIC, method, handler)
  return async ({ principal }, request) => {
    checkGroupName(request.group)
    return await call(groupPartition(request.group), { ...request, user: principal?.name })
  }
}

function groupListers(
  deps: LeaderCallDeps,
  local: OffsetCoordinator,
): Pick<OffsetsApi, 'list' | 'listReaders'> {
  const summaryOf = ({ header: { group, kind } }: GroupState): GroupSummary => ({ group, kind })
  const list = leaderCall(deps, OFFSETS_TOPIC, LIST, async (partition) =>
    (await local.groupsIn(partition)).map(summaryOf),
  )
  const readers = leaderCall(deps, OFFSETS_TOPIC, LIST_READERS, async ({ partition, topicId }) =>
    (await local.readersIn(partition, topicId)).map(summaryOf),
  )
  const gather = async (ask: (partition: number) => Promise<GroupSummary[]>) => {
    if ((await deps.systemTopics.find(OFFSETS_TOPIC)) === undefined) return []
    const lists = await Promise.all(Array.from({ length: SYSTEM_PARTITIONS }, (_, p) => ask(p)))
    return lists.flat().sort((a, b) => (a.group < b.group ? -1 : 1))
  }
  return {
    list: () => gather((partition) => list(partition, partition)),
    listReaders: (_context, topicId) =>
      gather((partition) => readers(partition, { partition, topicId })),
  }
}

type MemberLookup = (group: string) => Promise<readonly GroupMember[]>

/** Looks up a native group's live members on the leader of its assignments partition. */
export function nativeMembers(deps: LeaderCallDeps, local: MemberLookup): MemberLookup {
  const call = leaderCall(deps, ASSIGNMENTS_TOPIC, NATIVE_MEMBERS, local)
  return async (group) => {
    if ((await deps.systemTopics.find(ASSIGNMENTS_TOPIC)) === undefined) return []
    return call(groupPartition(group), group)
  }
}
