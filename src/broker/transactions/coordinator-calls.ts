// The calls through which any broker reaches a transaction's coordinator, which may be itself.

import { unknownTransactionalId } from '../../core/transactions/rules.ts'
import { partitionKey } from '../../model/group/membership.ts'
import { groupPartition, TRANSACTIONS_TOPIC } from '../../model/topic/system-topics.ts'
import { checkTransactionalId, isEnding } from '../../model/transaction/types.ts'
import type { PeerMethod } from '../rpc/method.ts'
import { type LeaderCallDeps, leaderCall } from '../system/leader-call.ts'
import type { TransactionCoordinator } from './coordinator.ts'
import { ABORT, DESCRIBE, END, FIND_OWNER, INIT, IS_ENDING, JOIN, LIST } from './methods.ts'

type CallOf<Method> =
  Method extends PeerMethod<infer Q, infer R> ? (request: Q) => Promise<R> : never

export interface CoordinatorCalls {
  readonly init: CallOf<typeof INIT>
  readonly join: CallOf<typeof JOIN>
  readonly end: CallOf<typeof END>
  readonly abort: CallOf<typeof ABORT>
  readonly isEnding: CallOf<typeof IS_ENDING>
  readonly describe: CallOf<typeof DESCRIBE>
  readonly list: CallOf<typeof LIST>
  readonly findOwner: CallOf<typeof FIND_OWNER>
}

export function coordinatorCalls(
  deps: LeaderCallDeps,
  local: TransactionCoordinator,
): CoordinatorCalls {
  const decide = <R>(logPartition: number, request: () => Promise<R>): Promise<R> =>
    deps.systemTopics.decide(TRANSACTIONS_TOPIC, logPartition, request)
  const byId = <Q extends { readonly transactionalId: string }, R>(
    method: PeerMethod<Q, R>,
    handler: (request: Q) => Promise<R>,
  ): ((request: Q) => Promise<R>) => {
    const call = leaderCall(deps, TRANSACTIONS_TOPIC, method, (request) =>
      decide(groupPartition(request.transactionalId), () => handler(request)),
    )
    return async (request) => {
      checkTransactionalId(request.transactionalId)
      const isFirstUse = method.name === INIT.name
      if (!isFirstUse && (await deps.systemTopics.find(TRANSACTIONS_TOPIC)) === undefined)
        throw unknownTransactionalId(request.transactionalId)
      return await call(groupPartition(request.transactionalId), request)
    }
  }
  const byPartition = <Q extends { readonly logPartition: number }, R>(
    method: PeerMethod<Q, R>,
    handler: (request: Q) => Promise<R>,
    withoutLog: R,
  ): ((request: Q) => Promise<R>) => {
    const call = leaderCall(deps, TRANSACTIONS_TOPIC, method, (request) =>
      decide(request.logPartition, () => handler(request)),
    )
    return async (request) =>
      (await deps.systemTopics.find(TRANSACTIONS_TOPIC)) === undefined
        ? withoutLog
        : await call(request.logPartition, request)
  }
  return {
    init: byId(INIT, (request) => local.init(request)),
    join: byId(JOIN, ({ partitions, adds, ...producer }) => local.join(producer, partitions, adds)),
    end: byId(END, ({ awaitsMarkers, ...request }) => local.end(request, awaitsMarkers)),
    abort: byId(ABORT, ({ transactionalId }) => local.abort(transactionalId).then(() => ({}))),
    isEnding: byId(IS_ENDING, async ({ transactionalId, serial }) => {
      const header = (await local.load(transactionalId))?.header
      return header?.serial === serial && isEnding(header.phase)
    }),
    describe: byId(DESCRIBE, async ({ transactionalId }) => {
      const { header, partitions } = await local.describe(transactionalId)
      return { ...header, partitions: [...partitions.values()] }
    }),
    list: byPartition(
      LIST,
      ({ logPartition, all }) =>
        local.read(logPartition, (table) =>
          Array.from((all ? table.all : table.open).values(), ({ header }) => header),
        ),
      [],
    ),
    findOwner: byPartition(
      FIND_OWNER,
      (request) =>
        local.read(request.logPartition, ({ open }) => {
          for (const { header, partitions } of open.values()) {
            const { producerId } = isEnding(header.phase) ? header.marked : header
            if (producerId === request.producerId && partitions.has(partitionKey(request)))
              return header.transactionalId
          }
          return undefined
        }),
      undefined,
    ),
  }
}
