// Commands for Walrus listeners.

import { WalrusClient } from '../../src/app/walrus-client.ts'
import type { Cluster } from '../../src/sim/cluster.ts'
import { walrusListener } from './setups.ts'

export function numbered(prefix: string, count: number): string[] {
  return Array.from({ length: count }, (_, i) => `${prefix}${i}`)
}

export function pipeline(client: WalrusClient, commands: readonly string[]): Promise<string[]> {
  return Promise.all(commands.map((command) => client.request(command)))
}

export function connectWalrus(cluster: Cluster, broker: number = 0): Promise<WalrusClient> {
  const { host, port } = walrusListener(broker)
  return WalrusClient.connect(cluster.ports.streams, { host, port })
}
