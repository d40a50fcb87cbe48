// Checks the replica lists of a manual assignment or a reassignment.

import { hasCode } from '../../base/has-code.ts'
import type { NodeId } from '../../model/ids.ts'
import { type Failure, failure, failureOf } from './errors.ts'
import type { KafkaClientSession } from './handler.ts'

/** The ranges that one assignment may create. */
export const MANUAL_RANGES_MAX = 1000

/** Consecutive partitions with the same replicas. */
export interface Run {
  readonly partitions: number
  readonly replicas: readonly NodeId[]
}

export function invalidAssignment(message: string): Failure {
  return failure('INVALID_REPLICA_ASSIGNMENT', message)
}

/** The cluster's brokers by their Kafka ids, including those that are down. */
export function nodesById({ broker, context }: KafkaClientSession): ReadonlyMap<number, NodeId> {
  return new Map(
    broker.cluster
      .brokers(context)
      .filter(({ isRemoved }) => !isRemoved)
      .map(({ nodeNumber, nodeId }) => [nodeNumber, nodeId]),
  )
}

export function resolveReplicas(
  nodes: ReadonlyMap<number, NodeId>,
  brokerIds: readonly number[],
): readonly NodeId[] | Failure {
  if (brokerIds.length === 0) return invalidAssignment('a replica list is empty')
  const replicas: NodeId[] = []
  for (const id of brokerIds) {
    const node = nodes.get(id)
    if (node === undefined)
      return invalidAssignment(
        `there is no broker ${id}; eg-cli describe-cluster lists their numbers`,
      )
    if (replicas.includes(node)) return invalidAssignment(`a replica list has broker ${id} twice`)
    replicas.push(node)
  }
  return replicas
}

/** `lists` has the broker ids of consecutive partitions. */
export function resolveRuns(
  session: KafkaClientSession,
  lists: readonly (readonly number[])[],
  replicationFactor: number,
): readonly Run[] | Failure {
  const nodes = nodesById(session)
  const runs: { partitions: number; replicas: readonly NodeId[] }[] = []
  for (const brokerIds of lists) {
    const replicas = resolveReplicas(nodes, brokerIds)
    if ('errorCode' in replicas) return replicas
    if (replicas.length !== replicationFactor)
      return invalidAssignment(
        `every partition needs ${replicationFactor} replicas, not ${replicas.length}`,
      )
    const last = runs.at(-1)
    if (last?.replicas.every((node, at) => node === replicas[at])) last.partitions++
    else runs.push({ partitions: 1, replicas })
  }
  return runs
}

/** The failure of a request that creates partitions, with or without a manual assignment. */
export function placementFailure(error: unknown, isManual: boolean): Failure {
  return isManual && hasCode(error, 'NOT_ENOUGH_REPLICAS')
    ? invalidAssignment(error.message)
    : failureOf(error, 'REQUEST_TIMED_OUT')
}
