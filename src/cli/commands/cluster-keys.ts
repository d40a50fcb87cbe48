// The cluster keys of each broker, as describe-cluster shows them.

import type { BrokerInfo } from '../../client/api.ts'
import type { ProcessReport } from '../../model/cluster/processes.ts'
import type { NodeId } from '../../model/ids.ts'
import type { CommandContext } from '../context.ts'
import { ifAvailable } from './broker-survey.ts'

type KeysByBroker = ReadonlyMap<NodeId, NonNullable<ProcessReport['status']>>

/** Leaves out the brokers that are down or have no key. */
export async function keysByBroker({ client, call }: CommandContext): Promise<KeysByBroker> {
  const brokers = (await ifAvailable(client.admin().describeProcesses(call))) ?? []
  return new Map(
    brokers.flatMap(({ nodeId, process }) =>
      process?.status?.clusterKeys.length ? [[nodeId, process.status]] : [],
    ),
  )
}

export function keyWarnings(keys: KeysByBroker, brokers: readonly BrokerInfo[]): string[] {
  return brokers.flatMap(({ nodeId, nodeNumber }) => {
    const state = keys.get(nodeId)?.keyFile
    if (state === 'refused')
      return `broker ${nodeNumber} refuses its cluster key file and keeps its previous keys; its log says why. Correct the file before the broker restarts`
    if (state === 'waiting')
      return `broker ${nodeNumber} waits for the other brokers to get the same cluster key file`
    return []
  })
}
