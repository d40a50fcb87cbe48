// Lets a former coordinator serve the members of a Kafka group, for callers with `hidesMoves`.
// @platformatic/kafka 1.35 never looks for a new coordinator, and kafkajs rejoins and repeats records.

import { EastGuardError } from '../../../base/errors.ts'
import { isConsumerGroup } from '../../../model/group/consumer-group.ts'
import { MIB } from '../../../model/topic/policy.ts'
import { groupPartition, OFFSETS_TOPIC } from '../../../model/topic/system-topics.ts'
import type { Clock } from '../../../ports/clock.ts'
import type { KafkaGroupsApi, ViewedHeartbeat } from '../../api/kafka-groups.ts'
import { type RequestContext, requestContext } from '../../api/request-context.ts'
import { encodeBody, type PeerMethod } from '../../rpc/method.ts'
import { type LeaderCallDeps, leaderCall, withHiddenRetries } from '../../system/leader-call.ts'
import { REBALANCE_CALL_MS } from '../timings.ts'
import type { KafkaGroupCoordinator } from './coordinator.ts'
import { CHECK_FETCH, COMMIT, CONSUMER_HEARTBEAT, HEARTBEAT, JOIN, LEAVE, SYNC } from './methods.ts'

/** The limit applies per method. Waiting members must leave room for the other calls between brokers. */
const FORWARDED_BYTES_MAX = 8 * MIB
const OVERHEAD_BYTES = 4096

type Dependencies = LeaderCallDeps & { readonly clock: Clock }

interface GroupCall {
  readonly group: string
  readonly user: string | undefined
  /** For the methods whose answer depends on whether the client has seen an earlier one. */
  readonly isRetry?: boolean
}

export function kafkaGroupsApi(deps: Dependencies, local: KafkaGroupCoordinator): KafkaGroupsApi {
  const { api } = local
  const commit = atCoordinator(deps, COMMIT, (call) => api.commit(callerOf(call), call))
  const consumerHeartbeat = atCoordinator(deps, CONSUMER_HEARTBEAT, async (call) => {
    // Only the client's own broker can check its grants, so this member must find the coordinator.
    if (call.hasGrants && !('mayDescribe' in call) && (await hasPattern(api, call)))
      throw new EastGuardError('STALE_EPOCH', `group '${call.group}' has another coordinator`)
    return await api.consumerHeartbeat(callerOf(call), call)
  })
  return {
    ...api,
    consumerHeartbeat: (context, request) =>
      consumerHeartbeat(context, {
        hasGrants: request.mayDescribe !== undefined,
        isRetry: false,
        ...request,
      }),
    join: atCoordinator(deps, JOIN, (call) => api.join(callerOf(call), call), REBALANCE_CALL_MS),
    sync: atCoordinator(deps, SYNC, (call) => api.sync(callerOf(call), call), REBALANCE_CALL_MS),
    heartbeat: atCoordinator(deps, HEARTBEAT, (call) => api.heartbeat(callerOf(call), call)),
    leave: atCoordinator(deps, LEAVE, (call) => api.leave(callerOf(call), call)),
    checkFetch: atCoordinator(deps, CHECK_FETCH, (call) => api.checkFetch(callerOf(call), call)),
    commit: (context, request) => commit(context, { mayHaveMemberEpoch: false, ...request }),
  }
}

/** A heartbeat leaves out a pattern that has not changed. */
async function hasPattern(api: KafkaGroupsApi, request: ViewedHeartbeat): Promise<boolean> {
  if (request.pattern !== null) return request.pattern !== ''
  const group = await api.describe(requestContext(), request.group)
  if (group === undefined || !isConsumerGroup(group)) return false
  return group.members.some(
    ({ memberId, groupInstanceId, subscription }) =>
      (memberId === request.memberId ||
        (groupInstanceId !== null && groupInstanceId === request.groupInstanceId)) &&
      group.subscriptions[subscription]?.pattern !== '',
  )
}

/** The caller is already authorised. The coordinator needs its name only to charge its share. */
function callerOf({ user }: GroupCall): RequestContext {
  const context = requestContext()
  if (user !== undefined)
    context.principal = { name: user, method: '', tokenId: undefined, usedPassword: false }
  return context
}

/** Registers `serve`, and returns a function that runs it here or on the group's coordinator. */
export function atCoordinator<Q extends GroupCall, R>(
  deps: Dependencies,
  method: PeerMethod<Q, R>,
  serve: (call: Q) => Promise<R>,
  timeoutMs?: number,
): (context: RequestContext, request: Omit<Q, 'user'>) => Promise<R> {
  const { systemTopics, clock } = deps
  const callLeader = leaderCall(deps, OFFSETS_TOPIC, method, serve, timeoutMs)
  let forwardedBytes = 0
  const forward = async (partition: number, call: Q): Promise<R> => {
    if (forwardedBytes >= FORWARDED_BYTES_MAX)
      throw new EastGuardError('NOT_READY', 'too many requests wait for other group coordinators')
    const bytes = encodeBody(method.request, call).length + OVERHEAD_BYTES
    forwardedBytes += bytes
    try {
      return await callLeader(partition, call)
    } finally {
      forwardedBytes -= bytes
    }
  }
  return async (context, request) => {
    const call = { user: context.principal?.name, ...request } as Q
    if (context.hidesMoves !== true) return await serve(call)
    const partition = groupPartition(call.group)
    const leads = (): boolean => systemTopics.leads(OFFSETS_TOPIC, partition)
    if (!leads() && !systemTopics.hasRolled(OFFSETS_TOPIC, partition)) return await serve(call)
    let attempts = 0
    return await withHiddenRetries(clock, context, () => {
      const attempt = attempts++ === 0 ? call : { ...call, isRetry: true }
      return leads() ? serve(attempt) : forward(partition, attempt)
    })
  }
}
