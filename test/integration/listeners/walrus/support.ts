// Three brokers with Walrus listeners.

import type { WalrusSettings } from '../../../../src/listeners/walrus/session.ts'
import type { Cluster } from '../../../../src/sim/cluster.ts'
import { walrusListener } from '../../../support/setups.ts'
import type { TestSetup } from '../../../support/simulate.ts'
import { connectWalrus } from '../../../support/walrus.ts'

/** Not in joining order, which would give the same numbers by default. */
export const NODE_NUMBERS: readonly number[] = [7, 3, 5]
export const ALL: readonly number[] = [0, 1, 2]

export function withWalrus(changes: Partial<WalrusSettings> = {}): TestSetup {
  return {
    diskLatencyMs: 2,
    warmUpMs: 6000,
    settings: (broker) => ({
      defaultReplicationFactor: 3,
      nodeNumber: NODE_NUMBERS[broker] ?? 0,
      walrus: walrusListener(broker, changes),
    }),
  }
}

/** Sends one command on a new connection. */
export async function sendTo(cluster: Cluster, broker: number, command: string): Promise<string> {
  const client = await connectWalrus(cluster, broker)
  return await client.request(command).finally(() => client.close())
}
