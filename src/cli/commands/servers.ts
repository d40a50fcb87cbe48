// Finds the servers of the brokers, for the commands that show or take whole servers.

import type { BrokerInfo } from '../../client/api.ts'
import {
  coresBeside,
  type ListedBroker,
  serverName,
  unitAmong,
} from '../../model/cluster/servers.ts'
import type { CommandContext } from '../context.ts'

export type Core = BrokerInfo & Omit<ListedBroker, 'nodeId'>

/** Adds each broker's server and core, if some server has several. */
export async function withServers(
  { client, call }: CommandContext,
  brokers: readonly BrokerInfo[],
): Promise<readonly Core[]> {
  const places = await client.admin().describeCores(call)
  const cores = brokers.map((broker) => ({
    ...broker,
    ...places.find(({ nodeId }) => nodeId === broker.nodeId),
  }))
  return unitAmong(cores) === 'server' ? cores : brokers
}

export async function describeBrokers(context: CommandContext): Promise<readonly Core[]> {
  const { brokers } = await context.client.admin().describeCluster(context.call)
  return await withServers(context, brokers)
}

/** Such as "server east-1 (brokers 1, 4)", or "broker 2" for a server with one core. */
export function showServer(broker: Core, all: readonly Core[]): string {
  const numbers = coresBeside(broker, all).map(({ nodeNumber }) => nodeNumber)
  if (numbers.length === 1) return `broker ${broker.nodeNumber}`
  return `server ${serverName(broker, all)} (brokers ${numbers.join(', ')})`
}

/** Like `showServer`, but also gives the name of a server with one core. */
export function showNamedServer(broker: Core, all: readonly Core[]): string {
  const needsName = coresBeside(broker, all).length === 1 && broker.displayName !== ''
  return `${showServer(broker, all)}${needsName ? ` (${broker.displayName})` : ''}`
}
